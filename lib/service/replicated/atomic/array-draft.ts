/**
 * The draft of an array. Methods that would move or compare every element through the proxy work on
 * the array itself, so they cost what they cost without `atomic`.
 */

import { inspect } from 'node:util'
import { allKeys, clampIndex, draftOf, rawOf, type Tracker } from './draft.js'
import { inspectView, ObjectDraft } from './object-draft.js'

/** A call with more arguments could overflow the stack. */
const maxSpread = 8_192

export class ArrayDraft extends ObjectDraft {
  readonly list: unknown[]

  constructor(tracker: Tracker, raw: unknown[]) {
    const shadow: unknown[] & { [inspect.custom]?: unknown } = []
    shadow[inspect.custom] = inspectView
    super(tracker, raw, shadow)
    this.list = raw
    // Several methods read the array itself.
    tracker.monitor?.onRead?.(raw, allKeys)
  }

  /** Whether `list` is current, and any change to it can be undone. */
  get isDirect(): boolean {
    return !this.isDetached && Object.isExtensible(this.list)
  }

  override get(shadow: object, key: string | symbol): unknown {
    const value = super.get(shadow, key)
    return typeof value === 'function' ? (methods.get(key) ?? value) : value
  }

  /** Returns the removed elements, not their views. */
  splice(start: number, count: number, items: readonly unknown[]): unknown[] {
    const { list } = this
    let removed: unknown[] | undefined
    this.tracker.onChange(
      list,
      allKeys,
      () => removed && putBack(list, { start, count: items.length }, removed),
    )
    const stored = items.map((item, index) => this.store(start + index, item))
    // Unlike `splice`, `shift` rarely moves the other elements.
    const isShift = start === 0 && count === 1 && items.length === 0 && 0 in list
    removed = isShift ? [list.shift()] : list.splice(start, count, ...stored)
    return removed
  }

  push(items: readonly unknown[]): number {
    const { list } = this
    this.#saveLength()
    for (const item of items) list.push(this.store(list.length, item))
    return list.length
  }

  protected override overwrite(key: string | symbol, value: unknown): boolean {
    if (key !== 'length') return super.overwrite(key, value)
    if (!this.isDirect) return Reflect.set(this.change(), key, value)
    const { list } = this
    const length = Number(value)
    const from = clampIndex(length, list.length)
    const removed = list.slice(from)
    this.tracker.onChange(list, allKeys, () => {
      removed.forEach((item, index) => void Reflect.set(list, from + index, item))
    })
    return super.overwrite(key, length)
  }

  protected override add(key: string | symbol, value: unknown): boolean {
    this.#saveLength()
    return super.add(key, value)
  }

  protected override find(value: unknown, key: PropertyKey): PropertyKey | undefined {
    const place = super.find(value, key) ?? this.list.lastIndexOf(value)
    return place === -1 ? undefined : place
  }

  #saveLength(): void {
    const { list } = this
    const { length } = list
    this.tracker.onChange(list, allKeys, () => Reflect.set(list, 'length', length))
  }
}

/** Replaces `count` elements by `removed`, holes included. */
function putBack(
  list: unknown[],
  { start, count }: { readonly start: number; readonly count: number },
  removed: readonly unknown[],
): void {
  list.splice(start, count)
  for (let at = 0; at < removed.length; at += maxSpread) {
    list.splice(start + at, 0, ...removed.slice(at, at + maxSpread))
  }
  for (let at = 0; at < removed.length; at += 1) if (!(at in removed)) delete list[start + at]
}

type Direct = (draft: ArrayDraft, args: unknown[]) => unknown

const search =
  (name: 'includes' | 'indexOf' | 'lastIndexOf'): Direct =>
  ({ list }, args) =>
    Reflect.apply(list[name], list, args.map(rawOf))

const direct: Readonly<Record<string, Direct>> = {
  push: (draft, items) => draft.push(items),
  shift: (draft) => draft.tracker.read(draft.splice(0, 1, [])[0]),
  unshift(draft, items) {
    draft.splice(0, 0, items)
    return draft.list.length
  },
  splice(draft, args) {
    const { length } = draft.list
    const count = args.length === 1 ? length : Number(args[1])
    const removed = draft.splice(clampIndex(args[0], length), count, args.slice(2))
    return removed.map((item) => draft.tracker.read(item))
  },
  includes: search('includes'),
  indexOf: search('indexOf'),
  lastIndexOf: search('lastIndexOf'),
}

const methods: ReadonlyMap<PropertyKey, unknown> = new Map(
  Object.entries(direct).map(([name, run]) => [
    name,
    function (this: unknown, ...args: unknown[]): unknown {
      const draft = draftOf(this)
      if (draft instanceof ArrayDraft && draft.isDirect) return run(draft, args)
      return Reflect.apply(Reflect.get(Array.prototype, name), this, args)
    },
  ]),
)

/**
 * One run of a handler of an `atomic` service (docs/OBJECTS.md#atomic-commands).
 *
 * The handler sees each object of the state through a *draft*, made when it is first reached. Most
 * changes go straight to the state and into an undo log. Those that cannot be undone, such as a
 * deletion, which loses the key's place in the order, wait in their draft for the commit.
 *
 * Objects that the handler has made itself need no draft, so they keep their identity.
 */

import { tolerate } from '../../../globals/late-errors.js'
import type { Safeguards } from '../../strict.js'
import type { ClassRegistry } from '../classes/registry.js'
import { ArrayDraft } from './array-draft.js'
import { cloneValue } from './clone.js'
import { checkNotBypassed, viewOfMap, viewOfSet } from './collection-drafts.js'
import {
  type AccessMonitor,
  allKeys,
  type DeferringDraft,
  draftOf,
  isObject,
  type Resolve,
  rawOf,
  type Tracker,
  type Undo,
  type ViewStyle,
} from './draft.js'
import { EncodedInstances, InstanceDraft } from './instances.js'
import { kindOf } from './kinds.js'
import { viewOfLeaf } from './leaves.js'
import { removeViews, replaceEverywhere } from './new-objects.js'
import { ObjectDraft } from './object-draft.js'
import { checkStoredValues } from './store-check.js'

/** Most handlers reach no more objects than this. For so few, a list is faster than a Map. */
const maxListed = 12

type Options = Partial<Pick<Safeguards, 'checksStoredValues' | 'toleratesLateUse'>> & {
  readonly classes?: ClassRegistry | undefined
}

interface Listed {
  readonly raw: object
  readonly view: object
  readonly next: Listed | undefined
}

interface UndoLog {
  earlier: UndoLog | undefined
  revert(): void
}

/** A class, because V8 moves the objects of such a literal to the old generation (pretenuring). */
class Change<Raw, Key> {
  earlier: UndoLog | undefined
  former: unknown
  readonly #undo: Undo<Raw, Key>
  readonly #raw: Raw
  readonly #key: Key

  constructor(undo: Undo<Raw, Key>, raw: Raw, key: Key) {
    this.#undo = undo
    this.#raw = raw
    this.#key = key
  }

  revert(): void {
    this.#undo(this.#raw, this.#key, this.former)
  }
}

class Views {
  #first: Listed | undefined
  #listedCount = 0
  #others: Map<object, object> | undefined

  get(raw: object): object | undefined {
    for (let each = this.#first; each; each = each.next) if (each.raw === raw) return each.view
    return this.#others?.get(raw)
  }

  /** In the order in which they were set. */
  objects(): object[] {
    const listed: object[] = []
    for (let each = this.#first; each; each = each.next) listed.unshift(each.raw)
    return [...listed, ...(this.#others?.keys() ?? [])]
  }

  set(raw: object, view: object): void {
    if (this.#listedCount < maxListed) {
      this.#first = { raw, view, next: this.#first }
      this.#listedCount += 1
    } else this.#others = (this.#others ?? new Map<object, object>()).set(raw, view)
  }
}

export class Transaction implements Tracker {
  monitor: AccessMonitor | undefined
  readonly style: ViewStyle
  needsRawBytes = false
  /** What the handler holds for each object that it has reached or stored. */
  readonly #views = new Views()
  #lastChange: UndoLog | undefined
  #added: Set<object> | undefined
  #places: ((resolve: Resolve) => void)[] | undefined
  /** By raw object. */
  #deferring: Map<object, DeferringDraft> | undefined
  #isOpen = true
  readonly #options: Options
  #unusual: Set<unknown> | undefined
  #collections: object[] | undefined
  #substitutes: Map<unknown, object> | undefined
  #encoded: EncodedInstances | undefined

  /** The first `read` must be that of the state. */
  constructor(options: Options = {}, monitor?: AccessMonitor, style: ViewStyle = 'guarded') {
    this.style = style
    this.monitor = monitor
    this.#options = options
  }

  read<Value>(value: Value): Value {
    if (!isObject(value)) return value
    let view = this.#views.get(value)
    if (view === undefined) {
      view = this.#createView(value)
      this.#views.set(value, view)
    }
    // A view has the type of its object.
    return view as Value
  }

  store(value: unknown): unknown {
    if (typeof value === 'function' || typeof value === 'symbol') this.noteUnusual(value)
    if (!isObject(value)) return value
    const draft = draftOf(value)
    if (draft !== undefined) return draft.raw
    if (this.#views.get(value)) return value
    this.#views.set(value, value)
    this.#added ??= new Set()
    this.#added.add(value)
    return value
  }

  onChange<Raw extends object, Key>(
    raw: Raw,
    key: Key,
    undo: Undo<Raw, Key>,
    former?: unknown,
  ): void {
    this.checkOpen()
    this.monitor?.onWrite(raw, key)
    const change = new Change(undo, raw, key)
    change.former = former
    this.#log(change)
  }

  onRollback(undo: () => void): void {
    this.checkOpen()
    this.#log(new Change(undo, undefined, undefined))
  }

  #log(change: UndoLog): void {
    change.earlier = this.#lastChange
    this.#lastChange = change
  }

  defer(draft: DeferringDraft, key: unknown): void {
    this.checkOpen()
    this.monitor?.onWrite(draft.raw, key)
    this.#deferring ??= new Map()
    this.#deferring.set(draft.raw, draft)
  }

  onReplace(update: (resolve: Resolve) => void): void {
    this.#places ??= []
    this.#places.push(update)
  }

  noteUnusual(value: unknown): void {
    if (this.#options.checksStoredValues) this.#unusual = (this.#unusual ?? new Set()).add(value)
  }

  substitute(raw: object, substitute: object): void {
    this.#substitutes = (this.#substitutes ?? new Map<unknown, object>()).set(raw, substitute)
  }

  /** A deep copy of `value` as the handler sees it, without views. */
  clone<Value>(value: Value): Value {
    return cloneValue(value, this.#options.classes, (raw) => this.#sourceOf(raw))
  }

  /** The same data as `value`, for reading only, and without the cost of a view if possible. */
  peek(value: unknown): unknown {
    const draft = this.#deferring === undefined ? draftOf(value) : undefined
    if (draft) this.monitor?.onDeepRead?.(draft.raw)
    return draft ? draft.raw : value
  }

  /** If this throws, as a check or a getter of a new object may, `rollBack` is still possible. */
  commit(): void {
    this.#collections?.forEach(checkNotBypassed)
    const replace = this.#added && removeViews(this.#added, this.#options.classes)
    if (this.#options.checksStoredValues && (this.#added || this.#unusual)) this.#checkStored()
    this.#isOpen = false
    if (replace) for (const update of this.#places ?? []) update(replace)
    if (this.#deferring)
      for (const draft of this.#deferring.values()) draft.commit(replace ?? rawOf)
  }

  #checkStored(): void {
    checkStoredValues({
      added: this.#added,
      unusual: this.#unusual,
      classes: this.#options.classes,
      problemOf: (instance) => this.#encodedInstances()?.problemOf(instance, this.#added, this),
      reached: () => this.#views.objects(),
      sourceOf: (raw) => this.#sourceOf(raw),
    })
  }

  #encodedInstances(): EncodedInstances | undefined {
    const { classes } = this.#options
    this.#encoded ??= classes && new EncodedInstances(classes)
    return this.#encoded
  }

  /** Tells the monitor of changes to encoded instances, which no view has seen. */
  reportHiddenChanges(): void {
    if (this.#encoded)
      for (const each of this.#encoded.changed()) this.monitor?.onWrite(each, allKeys)
  }

  rollBack(): void {
    this.#isOpen = false
    for (let change = this.#lastChange; change; change = this.#lastChange) {
      this.#lastChange = change.earlier
      change.revert()
    }
    if (this.#encoded) {
      for (const [changed, substitute] of this.#encoded.substitutes()) {
        this.monitor?.onLeaf(substitute)
        this.substitute(changed, substitute)
      }
    }
    if (this.#substitutes)
      replaceEverywhere(this.#views.objects().slice(0, 1), this.#substitutes, this.#options.classes)
  }

  #sourceOf(raw: object): object {
    this.monitor?.onRead?.(raw, allKeys)
    return this.#deferring?.get(raw)?.view ?? raw
  }

  #watch(collection: object): object {
    if (this.style === 'version-1') return collection
    if (this.#collections) this.#collections.push(collection)
    else this.#collections = [collection]
    return collection
  }

  #viewOfEncoded(raw: object): object {
    this.monitor?.onLeaf(raw)
    if (!this.#isOpen) return this.clone(raw)
    this.#encodedInstances()?.save(raw)
    this.noteUnusual(raw)
    return raw
  }

  #createView(raw: object): object {
    const type = this.#options.classes?.classOf(raw)
    if (type) return type.converter ? this.#viewOfEncoded(raw) : new InstanceDraft(this, raw).view
    // `kindOf` checks the type.
    const checked = raw as never
    switch (kindOf(raw)) {
      case 'object':
        return new ObjectDraft(this, raw).view
      case 'array':
        return new ArrayDraft(this, checked).view
      case 'map':
        return this.#watch(viewOfMap(this, checked))
      case 'set':
        return this.#watch(viewOfSet(this, checked))
      case 'leaf':
        this.monitor?.onLeaf(raw)
        return this.#isOpen ? viewOfLeaf(this, raw) : this.clone(raw)
    }
  }

  checkOpen(): void {
    if (this.#isOpen) return
    const error = new TypeError('the state cannot be changed after its handler has ended')
    throw this.#options.toleratesLateUse ? tolerate(error) : error
  }
}

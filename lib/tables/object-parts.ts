import { types } from 'node:util'

/** Records the objects of which a row consists, so that a change to them can be undone in place. */
export class ObjectParts {
  readonly root: object
  /** Some part is frozen, sealed or read-only. */
  isFrozen = false
  /** Encoding keeps all of it: it has no `undefined`, no instance of a class and no part twice. */
  #isPlain = true
  readonly #undo = new Map<unknown, () => void>()

  constructor(root: object) {
    this.root = root
    this.#add(root)
  }

  /** Only its identity tells it from a decoded copy. */
  get isLikeCopy(): boolean {
    return this.#isPlain && !this.isFrozen
  }

  restore(): void {
    for (const undo of this.#undo.values()) undo()
  }

  #add(part: unknown): void {
    const isKnown = this.#undo.has(part)
    if (part === undefined || isKnown) this.#isPlain = false
    if (typeof part !== 'object' || part === null || isKnown) return
    if (types.isUint8Array(part)) {
      const bytes = new Uint8Array(part)
      this.#undo.set(part, () => part.set(bytes))
      return
    }
    this.isFrozen ||= !Object.isExtensible(part)
    const [items, undo] = this.#record(part)
    this.#undo.set(part, undo)
    for (const item of items) this.#add(item)
  }

  #record(part: object): [items: readonly unknown[], undo: () => void] {
    if (Array.isArray(part)) {
      const items = [...part]
      const undo = () => {
        if (!Object.isExtensible(part)) return
        part.length = 0
        Object.assign(part, items)
      }
      return [items, undo]
    }
    if (types.isDate(part)) return [[], part.setTime.bind(part, part.getTime())]
    if (types.isMap(part) || types.isSet(part)) {
      const entries = [...part.entries()]
      return [types.isSet(part) ? [...part] : entries.flat(), () => refill(part, entries)]
    }
    const fields = Object.entries(part)
    this.#isPlain &&= Object.getPrototypeOf(part) === Object.prototype
    this.isFrozen ||= fields.some(
      ([name]) => !Object.getOwnPropertyDescriptor(part, name)?.writable,
    )
    return [fields.map(([, value]) => value), () => restoreFields(part, fields)]
  }
}

function refill(
  part: Map<unknown, unknown> | Set<unknown>,
  entries: readonly [unknown, unknown][],
): void {
  // The methods of a frozen one throw.
  if (Object.isFrozen(part)) return
  part.clear()
  for (const [key, value] of entries) {
    if ('add' in part) part.add(key)
    else part.set(key, value)
  }
}

function restoreFields(part: object, fields: readonly [string, unknown][]): void {
  // All fields go first, so that their order returns too.
  if (Object.isExtensible(part))
    for (const name of Object.keys(part)) Reflect.deleteProperty(part, name)
  for (const [name, value] of fields) Reflect.set(part, name, value)
}

import { types } from 'node:util'

/** The objects of which a row consists, so that a change to them can be undone in place. */
export class ObjectParts {
  readonly root: object
  /** Some part is frozen, sealed or read-only. */
  isFrozen = false
  readonly #parts = new Set<unknown>()

  constructor(root: object) {
    this.root = root
    this.#add(root)
  }

  /** Gives the row the contents of `former`. Objects that have been put into it stay as they are. */
  restore(former: unknown): void {
    this.#restore(this.root, former)
  }

  #add(value: unknown): void {
    if (typeof value !== 'object' || value === null || this.#parts.has(value)) return
    this.#parts.add(value)
    if (ArrayBuffer.isView(value)) return
    this.isFrozen ||= !Object.isExtensible(value)
    if (Array.isArray(value) || types.isMap(value) || types.isSet(value)) {
      for (const item of value.values()) this.#add(item)
      return
    }
    for (const name of Object.keys(value)) {
      const field = Object.getOwnPropertyDescriptor(value, name)
      this.isFrozen ||= !field?.writable
      this.#add(field?.value)
    }
  }

  #restore(value: unknown, former: unknown): unknown {
    if (kindOf(value) !== kindOf(former) || !this.#parts.delete(value)) return former
    if (types.isDate(value)) value.setTime(Number(former))
    else if (types.isUint8Array(value) && types.isUint8Array(former)) {
      if (value.length !== former.length) return former
      value.set(former)
    } else if (types.isMap(value) && types.isMap(former)) {
      const changed = new Map(value)
      value.clear()
      for (const [key, item] of former) value.set(key, this.#restore(changed.get(key), item))
    } else if (types.isSet(value) && types.isSet(former)) {
      value.clear()
      for (const item of former) value.add(item)
    } else this.#restoreFields(Object(value), Object(former))
    return value
  }

  #restoreFields(value: object, former: object): void {
    const changed = new Map(Object.entries(value))
    // All fields go first, so that their order returns too.
    if (Object.isExtensible(value))
      for (const name of changed.keys()) Reflect.deleteProperty(value, name)
    for (const [name, item] of Object.entries(former))
      Reflect.set(value, name, this.#restore(changed.get(name), item))
    if (Array.isArray(former)) Reflect.set(value, 'length', former.length)
  }
}

function kindOf(value: unknown): string {
  return Object.prototype.toString.call(value)
}

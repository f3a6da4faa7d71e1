/**
 * What a load would change: values that a structured clone takes, and gives back otherwise.
 *
 * A class instance comes back as a plain object, two views of one buffer as two buffers, a pattern
 * with its `lastIndex` at 0. The member that loads such a state processes the next frame
 * otherwise, and the pair comes apart later and far away. So a state is looked through before it is
 * sent, and the first such value is named.
 */

import { types } from 'node:util'
import type { Locked, Repairs } from './clone-repairs.js'
import type { Bag } from './values.js'

/** Looks at each object of a state once; says what a load would change in it. */
export class Faithful implements Repairs {
  readonly dictionaries: object[] = []
  readonly causes: [object, unknown][] = []
  readonly locked: Locked = { frozen: [], sealed: [], closed: [] }

  /** Prototypes of the language itself, of any realm, and others. */
  readonly #areBuiltIn = new Map<object | null, boolean>()
  readonly #ranges = new Map<ArrayBufferLike, [from: number, to: number][]>()
  #objection: string | undefined

  /** The first objection, to be put behind "the state holds": asked for when all was looked at. */
  get objection(): string | undefined {
    this.#objection ??= this.#overlap()
    return this.#objection
  }

  /** Any object but a plain one and a list of our own realm. Returns the objection so far. */
  look(object: Bag, checksOverlap = true): string | undefined {
    this.#objection ??= this.#judge(object, checksOverlap)
    return this.#objection
  }

  /** Takes heap for each locked object, so only a walk that checks for room may call it. */
  noteLock(object: Bag): void {
    if (Object.isExtensible(object)) return
    const { frozen, sealed, closed } = this.locked
    // Freezing or sealing a typed array can throw.
    if (ArrayBuffer.isView(object) || !Object.isSealed(object)) closed.push(object)
    else if (Object.isFrozen(object)) frozen.push(object)
    else sealed.push(object)
  }

  #judge(object: Bag, checksOverlap: boolean): string | undefined {
    const prototype: object | null = Object.getPrototypeOf(object)
    if (!this.#isBuiltIn(prototype)) {
      return `an instance of the class ${nameOf(prototype)}, which would become a plain object`
    }
    if (prototype === null) this.dictionaries.push(object)
    if (!checksOverlap) return undefined
    if (ArrayBuffer.isView(object)) {
      return this.#note(object.buffer, object.byteOffset, object.byteLength)
    }
    if (types.isAnyArrayBuffer(object)) return this.#note(object, 0, object.byteLength)
    if (
      Object.hasOwn(object, 'cause') &&
      types.isNativeError(object) &&
      Object.isExtensible(object)
    ) {
      this.causes.push([object, object.cause])
    }
    if (types.isRegExp(object) && object.lastIndex !== 0) {
      return `the pattern ${String(object)} with a lastIndex of ${object.lastIndex}, which a load sets to 0`
    }
    // Without a prototype, or with that of another realm's literals, it is a plain object.
    if (prototype === null || Object.getPrototypeOf(prototype) === null) return undefined
    if (Array.isArray(object) || types.isBoxedPrimitive(object)) return undefined
    const [name] = Object.keys(object)
    if (name === undefined) return undefined
    return `an object of ${nameOf(prototype)} with the property ${JSON.stringify(name)}, which a load leaves out`
  }

  #note(buffer: ArrayBufferLike, from: number, length: number): undefined {
    if (length === 0) return
    const ranges = this.#ranges.get(buffer)
    if (ranges === undefined) this.#ranges.set(buffer, [[from, from + length]])
    else ranges.push([from, from + length])
  }

  /**
   * Two that share bytes would be apart after a load: writing to one would not change the other.
   * Sorted once: thousands of small views lie in one slab.
   */
  #overlap(): string | undefined {
    for (const ranges of this.#ranges.values()) {
      let last = 0
      for (const [from, to] of ranges.sort(([one], [other]) => one - other)) {
        if (from < last) {
          return 'two views of the same bytes of one ArrayBuffer, which a load takes apart'
        }
        last = to
      }
    }
    return undefined
  }

  #isBuiltIn(prototype: object | null): boolean {
    const known = this.#areBuiltIn.get(prototype)
    if (known !== undefined) return known
    const isBuiltIn = isOfTheLanguage(prototype)
    this.#areBuiltIn.set(prototype, isBuiltIn)
    return isBuiltIn
  }
}

function isOfTheLanguage(prototype: object | null): boolean {
  if (prototype === null || prototype === Buffer.prototype) return true
  const maker = prototype.constructor
  if (typeof maker !== 'function' || maker.prototype !== prototype) {
    // Literals of another realm end here too.
    return Object.getPrototypeOf(prototype) === null
  }
  return /\{\s*\[native code\]\s*\}$/.test(Function.prototype.toString.call(maker))
}

function nameOf(prototype: object | null): string {
  const name: unknown = prototype?.constructor?.name
  return typeof name === 'string' && name !== '' ? name : 'no name'
}

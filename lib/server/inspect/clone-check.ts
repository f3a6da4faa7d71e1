/** Checks that a snapshot would preserve a state, and collects what must be repaired afterwards. */

import { inspect, types } from 'node:util'
import type { LockedObjects, Repairs } from './clone-repairs.js'
import { requireHeap } from './heap-guard.js'

/** `namedKeysOf` lists the keys of arrays up to this length directly. */
const maxListedLength = 32
const withoutElements = { maxArrayLength: 0, depth: 0, customInspect: false, breakLength: 1e9 }

/** `CloneWalk` remembers its path whenever it has visited this many more values. */
const sampleEvery = 512
const checkHeapEvery = 65_536
/** Heap that the lists of repairs may need for each object. */
const repairBytes = 16

export type AnyObject = Readonly<Record<PropertyKey, unknown>>

export function isObject(value: unknown): value is AnyObject {
  return typeof value === 'object' && value !== null
}

/**
 * Runs a `CloneSafetyCheck` on everything reachable from a value, in a small part of the time that
 * serializing it takes. To be that fast it recurses, and remembers only a sample of the objects, so
 * a small shared object may be visited and listed again.
 */
export class CloneWalk {
  readonly safety: CloneSafetyCheck = new CloneSafetyCheck()
  /** The size of the state: its values, with 64 characters or bytes of data counted as one. */
  values = 0
  readonly #path: AnyObject[] = []
  readonly #seen = new Set<AnyObject>()
  /** How many levels of the path are in `#seen`. */
  #sampledDepth = 0
  /** The `values` at which the path is next sampled. */
  #sampleAt = 0

  /** Throws `ERR_HOTPAIR_NO_MEMORY`, or a RangeError if `value` is nested too deeply. */
  visit(value: unknown): void {
    if (!isObject(value)) this.values += weightOf(value)
    else if (!this.#seen.has(value)) this.#enter(value)
  }

  #enter(object: AnyObject): void {
    const { values } = this
    this.values += 1
    const prototype = Object.getPrototypeOf(object)
    const isPlain = prototype === Object.prototype
    // Most objects hold only primitives, and need no place on the path.
    if (!isPlain || !this.#countIfFlat(object)) {
      const path = this.#path
      if (path.includes(object, this.#sampledDepth)) return
      path.push(object)
      if (this.values >= this.#sampleAt) this.#sample()
      if (isPlain) for (const key in object) this.visit(object[key])
      else this.#enterSpecial(object, prototype)
      path.pop()
      if (this.#sampledDepth > path.length) this.#sampledDepth = path.length
    }
    if (this.values - values > sampleEvery) this.#seen.add(object)
    if (Object.isExtensible(object)) return
    this.safety.recordLock(object)
    this.safety.watchHeap(this.values)
  }

  #countIfFlat(object: AnyObject): boolean {
    let values = 0
    for (const key in object) {
      const value = object[key]
      if (isObject(value)) return false
      values += weightOf(value)
    }
    this.values += values
    return true
  }

  #sample(): void {
    for (const object of this.#path.slice(this.#sampledDepth)) this.#seen.add(object)
    this.#sampledDepth = this.#path.length
    this.#sampleAt = this.values + sampleEvery
    this.safety.watchHeap(this.values)
  }

  #enterSpecial(object: AnyObject, prototype: object | null): void {
    if (prototype !== Array.prototype) this.safety.check(object)
    if (Array.isArray(object)) {
      // Lists the named properties too, and skips the holes of a sparse array.
      for (const value of Object.values(object)) this.visit(value)
    } else if (types.isMap(object)) {
      object.forEach(this.#visitEntry)
    } else if (types.isSet(object)) {
      for (const value of object) this.visit(value)
    } else if (ArrayBuffer.isView(object) || types.isAnyArrayBuffer(object)) {
      // Visited twice, it would overlap itself.
      this.#seen.add(object)
      this.values += Math.floor(object.byteLength / 64)
    } else if (types.isNativeError(object)) {
      if (Object.hasOwn(object, 'cause')) this.visit(object.cause)
    } else if (!types.isBoxedPrimitive(object)) {
      for (const value of Object.values(object)) this.visit(value)
    }
  }

  readonly #visitEntry = (value: unknown, key: unknown): void => {
    this.visit(key)
    this.visit(value)
  }
}

function weightOf(primitive: unknown): number {
  return typeof primitive === 'string' ? 1 + (primitive.length >> 6) : 1
}

/**
 * Finds values that a structured clone accepts but changes, and collects the repairable ones.
 *
 * A class instance becomes a plain object, two views of one buffer get separate buffers, and a
 * RegExp loses its `lastIndex`. A standby restored from such a state would diverge much later, with
 * no visible cause, so the first such value is reported before the snapshot is sent.
 */
export class CloneSafetyCheck implements Repairs {
  readonly dictionaries: object[] = []
  readonly causes: [object, unknown][] = []
  readonly locked: LockedObjects = { frozen: [], sealed: [], closed: [] }

  /** Caches `isBuiltInPrototype`. */
  readonly #builtInCache = new Map<object | null, boolean>()
  readonly #ranges = new Map<ArrayBufferLike, [from: number, to: number][]>()
  #problem: string | undefined
  #checkHeapAt = checkHeapEvery

  /** The first problem found. Completes "the state holds …". Read it after the last `check`. */
  get problem(): string | undefined {
    this.#problem ??= this.#findOverlap()
    return this.#problem
  }

  /** Throws `ERR_HOTPAIR_NO_MEMORY` before the lists outgrow the heap. `values` is the progress. */
  watchHeap(values: number): void {
    if (values < this.#checkHeapAt) return
    this.#checkHeapAt = values + checkHeapEvery
    const { frozen, sealed, closed } = this.locked
    const lists = [frozen, sealed, closed, this.dictionaries, this.causes]
    const count = lists.reduce((sum, { length }) => sum + length, this.#ranges.size)
    requireHeap(repairBytes * count, 'the check of the state')
  }

  /** Returns the first problem so far. Callers skip this realm's plain objects and arrays. */
  check(object: AnyObject, checksOverlap = true): string | undefined {
    this.#problem ??= this.#findProblem(object, checksOverlap)
    return this.#problem
  }

  /** Records a non-extensible object. This allocates, so the caller must watch the heap. */
  recordLock(object: AnyObject): void {
    if (Object.isExtensible(object)) return
    const { frozen, sealed, closed } = this.locked
    // Freezing or sealing a typed array can throw.
    if (ArrayBuffer.isView(object) || !Object.isSealed(object)) closed.push(object)
    else if (Object.isFrozen(object)) frozen.push(object)
    else sealed.push(object)
  }

  #findProblem(object: AnyObject, checksOverlap: boolean): string | undefined {
    const prototype: object | null = Object.getPrototypeOf(object)
    if (!this.#isBuiltIn(prototype)) {
      return `an instance of the class ${nameOf(prototype)}, which would become a plain object`
    }
    if (prototype === null) this.dictionaries.push(object)
    if (!checksOverlap) return undefined
    if (ArrayBuffer.isView(object)) {
      return this.#recordRange(object.buffer, object.byteOffset, object.byteLength)
    }
    if (types.isAnyArrayBuffer(object)) return this.#recordRange(object, 0, object.byteLength)
    if (
      Object.hasOwn(object, 'cause') &&
      types.isNativeError(object) &&
      Object.isExtensible(object)
    ) {
      this.causes.push([object, object.cause])
    }
    if (types.isRegExp(object) && object.lastIndex !== 0) {
      return `the RegExp ${String(object)} with a lastIndex of ${object.lastIndex}, which a snapshot resets to 0`
    }
    // Objects with a null prototype, and literals from another realm, count as plain.
    if (prototype === null || Object.getPrototypeOf(prototype) === null) return undefined
    if (Array.isArray(object) || types.isBoxedPrimitive(object)) return undefined
    const [name] = Object.keys(object)
    if (name === undefined) return undefined
    return `an instance of ${nameOf(prototype)} with the property ${JSON.stringify(name)}, which a snapshot omits`
  }

  #recordRange(buffer: ArrayBufferLike, from: number, length: number): undefined {
    if (length === 0) return
    const ranges = this.#ranges.get(buffer)
    if (ranges === undefined) this.#ranges.set(buffer, [[from, from + length]])
    else ranges.push([from, from + length])
  }

  /**
   * Finds views that share bytes, which they would not after a restore. Ranges are sorted once at
   * the end, because one slab may hold thousands of small views.
   */
  #findOverlap(): string | undefined {
    for (const ranges of this.#ranges.values()) {
      let last = 0
      for (const [from, to] of ranges.sort(([a], [b]) => a - b)) {
        if (from < last) {
          return 'two views of the same bytes of one ArrayBuffer, which a snapshot would separate'
        }
        last = to
      }
    }
    return undefined
  }

  #isBuiltIn(prototype: object | null): boolean {
    const known = this.#builtInCache.get(prototype)
    if (known !== undefined) return known
    const isBuiltIn = isBuiltInPrototype(prototype)
    this.#builtInCache.set(prototype, isBuiltIn)
    return isBuiltIn
  }
}

export function isBuiltInPrototype(prototype: object | null): boolean {
  if (prototype === null || prototype === Buffer.prototype) return true
  const ctor = prototype.constructor
  if (typeof ctor !== 'function' || ctor.prototype !== prototype) {
    // This includes the prototype of another realm's literals.
    return Object.getPrototypeOf(prototype) === null
  }
  return /\{\s*\[native code\]\s*\}$/.test(Function.prototype.toString.call(ctor))
}

function nameOf(prototype: object | null): string {
  const name: unknown = prototype?.constructor?.name
  return typeof name === 'string' && name !== '' ? name : '(anonymous)'
}

/**
 * The string keys of an array or typed array that are not indexes. Listing keys costs time and heap
 * per element, so a long array is first checked with `inspect`, which can skip the elements.
 */
export function namedKeysOf(list: ArrayLike<unknown>): readonly string[] {
  const { length } = list
  if (length > maxListedLength && inspect(list, withoutElements).endsWith(' items ]')) return []
  const keys = Object.keys(list)
  // Indexes come first.
  return keys.slice(keys.findLastIndex((key) => isIndex(key, length)) + 1)
}

function isIndex(key: string, length: number): boolean {
  const index = Number(key) >>> 0
  return index < length && String(index) === key
}

/**
 * Describes a property that a snapshot would drop or change. The replies of `atomic` handlers hold
 * these words, so they must stay, and so must their order.
 */
export function flawOfProperty(
  key: PropertyKey,
  property: PropertyDescriptor,
  isOwnerFrozen: boolean,
): string | undefined {
  if (typeof key === 'symbol') return 'a property with a symbol key'
  if (!('value' in property)) return 'a getter or setter'
  if (!property.enumerable) return 'a non-enumerable property'
  return property.writable || isOwnerFrozen ? undefined : readOnlyFlaw
}

/** The only such property whose value a snapshot keeps. */
export const readOnlyFlaw = 'a read-only property'

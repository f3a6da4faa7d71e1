/**
 * The 64-bit digest of a whole state at one frame. `sliced-digest.ts` is its counterpart for large
 * states.
 *
 * Hashing the serialized bytes would not work, because equal values can serialize differently: a
 * number as an integer or a double, a string with one or two bytes per character. Instead, objects
 * are numbered when first reached and traversed in that order. Their own properties are hashed in
 * order, primitives by value and objects by number. Shared references and cycles therefore count,
 * and depth needs no stack. States that a program cannot tell apart have the same digest;
 * docs/DETERMINISM.md lists the exceptions, and docs/PROTOCOL.md#state-digests is the specification.
 */

import { types } from 'node:util'
import { PairError } from '../../api/errors.js'
import { Hash64 } from '../../util/hash64.js'
import { type AnyObject, isObject } from './clone-check.js'
import { requireHeap } from './heap-guard.js'

/** Type tags. Their values enter the digest, so never change one; only append. */
const tag = {
  undefined: 1,
  null: 2,
  true: 3,
  false: 4,
  whole: 5,
  double: 6,
  notANumber: 7,
  text: 8,
  bigint: 9,
  other: 10,
  object: 11,
  holes: 12,
  list: 13,
  plain: 14,
  map: 15,
  set: 16,
  date: 17,
  pattern: 18,
  error: 19,
  boxed: 20,
  buffer: 21,
  view: 22,
  instance: 23,
} as const

/** After this many consecutive holes, an array is traversed by its keys instead of by index. */
export const maxHoleRun = 1_024

const errorNames = [
  'EvalError',
  'RangeError',
  'ReferenceError',
  'SyntaxError',
  'TypeError',
  'URIError',
]

/** Hashed instead of the key count when an object has the same keys as the previous one. */
const sameKeys = -1

const noBytes = new Uint8Array(0)

const purpose = 'the state digest'
const checkHeapEvery = 16_384
/** V8's limit on the size of a Map. */
const maxObjects = 2 ** 24

/** The digest of everything reachable from `value`. Throws `ERR_HOTPAIR_NO_MEMORY`. */
export function digestOf(value: unknown): bigint {
  return new DigestWalk().run(value)
}

/**
 * Checks the heap before tracking more than `count` objects. The map doubles at each power of two;
 * the array grows at other times.
 */
function requireRoom(count: number): void {
  if (count === maxObjects) {
    throw new PairError('ERR_HOTPAIR_NO_MEMORY', `too many objects for ${purpose}`)
  }
  const doubles = (count & (count - 1)) === 0
  requireHeap(count * (doubles ? 72 : 16), purpose)
}

class DigestWalk {
  readonly #hash = new Hash64()
  /** Each object's index in `#objects`. This map accounts for half of the traversal's cost. */
  readonly #indexes = new Map<AnyObject, number>()
  readonly #objects: AnyObject[] = []
  /** The keys of the previous object. Runs of similar objects hash their keys only once. */
  #previousKeys: readonly string[] = []

  run(value: unknown): bigint {
    this.#value(value)
    // Visiting an object may append more.
    for (let visited = 1; visited <= this.#objects.length; visited += 1) {
      const object = this.#objects[visited - 1]
      if (visited % checkHeapEvery === 0) requireHeap(0, purpose)
      if (object !== undefined) this.#object(object)
    }
    return this.#hash.digest()
  }

  #value(value: unknown): void {
    if (isObject(value)) this.#reference(value)
    else hashPrimitive(this.#hash, value)
  }

  #reference(object: AnyObject): void {
    let number = this.#indexes.get(object)
    if (number === undefined) {
      number = this.#objects.length
      if (number > 0 && number % checkHeapEvery === 0) requireRoom(number)
      this.#indexes.set(object, number)
      this.#objects.push(object)
    }
    this.#hash.word(tag.object)
    this.#hash.word(number)
  }

  #object(object: AnyObject): void {
    const prototype = Object.getPrototypeOf(object)
    if (prototype === Object.prototype) return this.#properties(tag.plain, object)
    if (Array.isArray(object)) return this.#array(object)
    if (ArrayBuffer.isView(object)) return this.#view(object)
    if (types.isMap(object)) return this.#map(object)
    if (types.isSet(object)) return this.#set(object)
    return this.#otherObject(object, prototype)
  }

  #otherObject(object: AnyObject, prototype: object | null): void {
    const hash = this.#hash
    if (types.isDate(object)) {
      hash.word(tag.date)
      return hashNumber(hash, object.getTime())
    }
    if (types.isRegExp(object)) {
      hash.word(tag.pattern)
      hash.text(object.source)
      hash.text(object.flags)
      return hashNumber(hash, object.lastIndex)
    }
    if (types.isAnyArrayBuffer(object)) {
      hash.word(tag.buffer)
      return this.#bytes(object, 0, object.byteLength)
    }
    if (types.isNativeError(object)) return this.#error(object)
    if (types.isBoxedPrimitive(object)) {
      hash.word(tag.boxed)
      return this.#value(object.valueOf())
    }
    // Objects with a null prototype, and literals from another realm, count as plain.
    const isPlain = prototype === null || Object.getPrototypeOf(prototype) === null
    this.#properties(isPlain ? tag.plain : tag.instance, object)
  }

  /** Hashes own enumerable properties in order. */
  #properties(kind: number, object: AnyObject): void {
    const hash = this.#hash
    const keys = Object.keys(object)
    const hasSameKeys = areSameKeys(keys, this.#previousKeys)
    this.#previousKeys = keys
    hash.word(kind)
    hash.word(hasSameKeys ? sameKeys : keys.length)
    for (const name of keys) {
      if (!hasSameKeys) hash.text(name)
      this.#value(object[name])
    }
  }

  #array(list: readonly unknown[]): void {
    const hash = this.#hash
    const { length } = list
    hash.word(tag.list)
    hash.word(length | 0)
    let holes = 0
    for (let at = 0; at < length; at += 1) {
      const value = list[at]
      if (value === undefined && !Object.hasOwn(list, at)) {
        holes += 1
        if (holes >= maxHoleRun) return this.#sparse(list, at + 1, holes)
      } else {
        holes = this.#endHoles(holes)
        this.#value(value)
      }
    }
    this.#endHoles(holes)
  }

  /** Hashes the rest of a sparse array, from index `from`, which follows `before` holes. */
  #sparse(list: readonly unknown[], from: number, before: number): void {
    let next = from
    let holes = before
    for (const name of Object.keys(list)) {
      const at = Number(name)
      // Named properties follow the indexes, and are not elements.
      if (!(at < list.length) || String(at) !== name) break
      if (at < from) continue
      this.#endHoles(holes + at - next)
      holes = 0
      this.#value(list[at])
      next = at + 1
    }
    this.#endHoles(holes + list.length - next)
  }

  /** Hashes the length of a run of holes, if any. Returns the reset counter. */
  #endHoles(count: number): 0 {
    if (count > 0) {
      this.#hash.word(tag.holes)
      this.#hash.word(count | 0)
    }
    return 0
  }

  #map(map: ReadonlyMap<unknown, unknown>): void {
    this.#hash.word(tag.map)
    this.#hash.word(map.size)
    for (const [key, value] of map) {
      this.#value(key)
      this.#value(value)
    }
  }

  #set(set: ReadonlySet<unknown>): void {
    this.#hash.word(tag.set)
    this.#hash.word(set.size)
    for (const value of set) this.#value(value)
  }

  /** Omits the stack, whose file paths may differ between hosts. */
  #error(error: Error): void {
    const hash = this.#hash
    hash.word(tag.error)
    // A structured clone turns any other name into "Error".
    hash.text(errorNames.includes(error.name) ? error.name : 'Error')
    hash.text(String(error.message))
    this.#value(Object.hasOwn(error, 'cause') ? error.cause : undefined)
  }

  /** Hashes the elements of a view. All NaNs are equal. */
  #view(view: ArrayBufferView): void {
    const hash = this.#hash
    hash.word(tag.view)
    hash.text(viewTypeOf(view))
    const isFloat = view instanceof Float64Array || view instanceof Float32Array
    if (!isFloat || !hasNaN(view)) {
      return this.#bytes(view.buffer, view.byteOffset, view.byteLength)
    }
    hash.word(tag.list)
    for (const value of view) hashNumber(hash, value)
  }

  #bytes(buffer: ArrayBufferLike, from: number, length: number): void {
    // Creating a view of a detached buffer would throw.
    this.#hash.bytes(length === 0 ? noBytes : new Uint8Array(buffer, from, length))
  }
}

/** Hashes anything but an object. */
export function hashPrimitive(hash: Hash64, value: unknown): void {
  switch (typeof value) {
    case 'number':
      return hashNumber(hash, value)
    case 'string':
      hash.word(tag.text)
      return hash.text(value)
    case 'boolean':
      return hash.word(value ? tag.true : tag.false)
    case 'undefined':
      return hash.word(tag.undefined)
    case 'bigint':
      hash.word(tag.bigint)
      return hash.text(value.toString(16))
    default:
      // Functions and symbols cannot be in a snapshot.
      return hash.word(value === null ? tag.null : tag.other)
  }
}

function hashNumber(hash: Hash64, value: number): void {
  if ((value | 0) === value && (value !== 0 || 1 / value > 0)) {
    hash.word(tag.whole)
    hash.word(value)
  } else if (Number.isNaN(value)) {
    // The bit pattern of a NaN depends on the engine.
    hash.word(tag.notANumber)
  } else {
    hash.word(tag.double)
    hash.double(value)
  }
}

function areSameKeys(keys: readonly string[], others: readonly string[]): boolean {
  if (keys.length !== others.length) return false
  for (let at = 0; at < keys.length; at += 1) if (keys[at] !== others[at]) return false
  return true
}

/** A plain loop, because `some` is ten times slower. */
function hasNaN(view: Float32Array | Float64Array): boolean {
  for (let at = 0; at < view.length; at += 1) if (Number.isNaN(view[at])) return true
  return false
}

/** The view's type name, which a snapshot preserves. */
export function viewTypeOf(view: ArrayBufferView): string {
  if (Buffer.isBuffer(view)) return 'Buffer'
  return types.isTypedArray(view) ? view[Symbol.toStringTag] : 'DataView'
}

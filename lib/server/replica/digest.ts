/**
 * A 64-bit digest of the program's state over a canonical walk of its values: equal for equal
 * states, however the engine happens to hold them.
 *
 * Serialized bytes will not do: they differ for equal values (a number kept as an integer or as a
 * double, a text of one or of two bytes a character). Here every object gets a number when it is
 * first met; its own properties, in their order, are taken with primitives as values and objects by
 * number, and objects are walked in the order of their numbers. So shared references and cycles
 * count, depth costs no stack, and two states have the same digest if a program cannot tell them
 * apart, but for what docs/DETERMINISM.md lists. docs/PROTOCOL.md#16 has the rules.
 */

import { inspect, types } from 'node:util'
import { PairError } from '../../api/errors.js'
import { Hash64 } from '../../util/hash64.js'
import type { Locked, Repairs } from './clone-repairs.js'
import { requireHeap } from './heap-guard.js'

/** What a value is. The numbers are part of the digest: appended only. */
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

/** Runs of holes are looked for one by one up to here; then the indexes that exist are listed. */
const holesInRow = 1_024

const errorNames = [
  'EvalError',
  'RangeError',
  'ReferenceError',
  'SyntaxError',
  'TypeError',
  'URIError',
]

/** In place of a number of names: they are those of the object before. */
const likeBefore = -1

const noBytes = new Uint8Array(0)

/** The digest of `value` and all that can be reached from it. Throws `ERR_HOTPAIR_NO_MEMORY`. */
export function digestOf(value: unknown): bigint {
  return new Walk().run(value)
}

/** The digest of a state that is to be sent, and what a load would change in it. */
export function digestToSend(value: unknown): {
  readonly digest: bigint
  /** To be put behind "the state holds"; undefined: nothing would change. */
  readonly objection: string | undefined
  readonly repairs: Repairs
} {
  const faithful = new CloneSafetyCheck()
  return { digest: new Walk(faithful).run(value), objection: faithful.objection, repairs: faithful }
}

const purpose = 'the state digest'
const checkHeapEvery = 16_384
/** The most entries that V8 allows in a Map. */
const maxObjects = 2 ** 24

/** The table of `count` objects doubles at each power of two; their list grows at other times. */
function requireRoom(count: number): void {
  if (count === maxObjects) {
    throw new PairError('ERR_HOTPAIR_NO_MEMORY', `too many objects for ${purpose}`)
  }
  const doubles = (count & (count - 1)) === 0
  requireHeap(count * (doubles ? 72 : 16), purpose)
}

class Walk {
  readonly #hash = new Hash64()
  /** By object: its number, counted from 0 in the order of `#met`. Half of the walk's cost. */
  readonly #numbers = new Map<Bag, number>()
  readonly #met: Bag[] = []
  #walked = 0
  readonly #faithful: CloneSafetyCheck | undefined
  /** Named properties of arrays: a transfer carries them, but they are not part of the digest. */
  readonly #extras: unknown[] = []
  /** Names of the object before: rows of one kind come together, and say theirs once. */
  #names: readonly string[] = []

  constructor(faithful?: CloneSafetyCheck) {
    this.#faithful = faithful
  }

  run(value: unknown): bigint {
    this.#walk(value)
    const digest = this.#hash.digest()
    while (this.#extras.length > 0) this.#walk(this.#extras.pop())
    return digest
  }

  #walk(value: unknown): void {
    this.#value(value)
    // Walking one may meet more.
    while (this.#walked < this.#met.length) {
      const object = this.#met[this.#walked++]
      if (this.#walked % checkHeapEvery === 0) requireHeap(0, purpose)
      if (object !== undefined) this.#object(object)
    }
  }

  #value(value: unknown): void {
    const hash = this.#hash
    switch (typeof value) {
      case 'number':
        return this.#number(value)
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
      case 'object':
        return isBag(value) ? this.#reference(value) : hash.word(tag.null)
      default:
        // Functions and symbols: no load takes them.
        return hash.word(tag.other)
    }
  }

  #number(value: number): void {
    const hash = this.#hash
    if ((value | 0) === value && (value !== 0 || 1 / value > 0)) {
      hash.word(tag.whole)
      hash.word(value)
    } else if (Number.isNaN(value)) {
      // Which of its bit patterns an engine writes is chance.
      hash.word(tag.notANumber)
    } else {
      hash.word(tag.double)
      hash.double(value)
    }
  }

  #reference(object: Bag): void {
    let number = this.#numbers.get(object)
    if (number === undefined) {
      number = this.#met.length
      if (number > 0 && number % checkHeapEvery === 0) requireRoom(number)
      this.#numbers.set(object, number)
      this.#met.push(object)
    }
    this.#hash.word(tag.object)
    this.#hash.word(number)
  }

  #object(object: Bag): void {
    const prototype = Object.getPrototypeOf(object)
    this.#faithful?.noteLock(object)
    if (prototype === Object.prototype) return this.#properties(tag.plain, object)
    if (prototype !== Array.prototype) this.#faithful?.look(object)
    if (Array.isArray(object)) return this.#list(object)
    if (ArrayBuffer.isView(object)) return this.#view(object)
    if (types.isMap(object)) return this.#map(object)
    if (types.isSet(object)) return this.#set(object)
    return this.#rarer(object, prototype)
  }

  #rarer(object: Bag, prototype: object | null): void {
    const hash = this.#hash
    if (types.isDate(object)) {
      hash.word(tag.date)
      return this.#number(object.getTime())
    }
    if (types.isRegExp(object)) {
      hash.word(tag.pattern)
      hash.text(object.source)
      hash.text(object.flags)
      return this.#number(object.lastIndex)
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
    // Without a prototype, or with that of another realm's literals, it is as plain as ours.
    const isPlain = prototype === null || Object.getPrototypeOf(prototype) === null
    this.#properties(isPlain ? tag.plain : tag.instance, object)
  }

  /** Own enumerable properties in their order. */
  #properties(kind: number, object: Bag): void {
    const hash = this.#hash
    const names = Object.keys(object)
    const isAlike = areAlike(names, this.#names)
    this.#names = names
    hash.word(kind)
    hash.word(isAlike ? likeBefore : names.length)
    for (const name of names) {
      if (!isAlike) hash.text(name)
      this.#value(object[name])
    }
  }

  #list(list: readonly unknown[]): void {
    const hash = this.#hash
    const { length } = list
    if (this.#faithful)
      for (const key of namedKeysOf(list)) this.#extras.push(Reflect.get(list, key))
    hash.word(tag.list)
    hash.word(length | 0)
    let holes = 0
    for (let at = 0; at < length; at += 1) {
      const value = list[at]
      if (value === undefined && !Object.hasOwn(list, at)) {
        holes += 1
        if (holes >= holesInRow) return this.#sparse(list, at + 1, holes)
      } else {
        holes = this.#endHoles(holes)
        this.#value(value)
      }
    }
    this.#endHoles(holes)
  }

  /** From index `from` on, behind a run of `before` holes, by the indexes that exist. */
  #sparse(list: readonly unknown[], from: number, before: number): void {
    let next = from
    let holes = before
    for (const name of Object.keys(list)) {
      const at = Number(name)
      // Behind the indexes come names, which are not elements.
      if (!(at < list.length) || String(at) !== name) break
      if (at < from) continue
      this.#endHoles(holes + at - next)
      holes = 0
      this.#value(list[at])
      next = at + 1
    }
    this.#endHoles(holes + list.length - next)
  }

  /** Says how many holes there were, if any; the next run begins at 0. */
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

  /** Name and message; the stack names files, whose places may differ from host to host. */
  #error(error: Error): void {
    const hash = this.#hash
    hash.word(tag.error)
    // Of any other name nothing is left in a clone.
    hash.text(errorNames.includes(error.name) ? error.name : 'Error')
    hash.text(String(error.message))
    this.#value(Object.hasOwn(error, 'cause') ? error.cause : undefined)
  }

  /** The elements in view; of floating-point numbers all that are none count alike. */
  #view(view: ArrayBufferView): void {
    const hash = this.#hash
    hash.word(tag.view)
    hash.text(kindOf(view))
    const isFloat = view instanceof Float64Array || view instanceof Float32Array
    if (!isFloat || !hasNaN(view)) {
      return this.#bytes(view.buffer, view.byteOffset, view.byteLength)
    }
    hash.word(tag.list)
    for (const value of view) this.#number(value)
  }

  #bytes(buffer: ArrayBufferLike, from: number, length: number): void {
    // A buffer that was transferred has no bytes, and no view of it can be made.
    this.#hash.bytes(length === 0 ? noBytes : new Uint8Array(buffer, from, length))
  }
}

/* MERGED faithful.ts:
 * What a load would change: values that a structured clone takes, and gives back otherwise.
 *
 * A class instance comes back as a plain object, two views of one buffer as two buffers, a pattern
 * with its `lastIndex` at 0. The member that loads such a state processes the next frame
 * otherwise, and the pair comes apart later and far away. So a state is looked through before it is
 * sent, and the first such value is named.
 */

/** Looks at each object of a state once; says what a load would change in it. */
export class CloneSafetyCheck implements Repairs {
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

/* MERGED values.ts:
 * Small looks at the values of a state, for those who walk it: the digest, and the check of what a
 * load would change.
 */

/** Any object, by its properties. */
export type Bag = Readonly<Record<PropertyKey, unknown>>

/** Whether both name the same properties in the same order. */
export function areAlike(names: readonly string[], others: readonly string[]): boolean {
  if (names.length !== others.length) return false
  for (let at = 0; at < names.length; at += 1) if (names[at] !== others[at]) return false
  return true
}

const maxListedLength = 32
const withoutElements = { maxArrayLength: 0, depth: 0, customInspect: false, breakLength: 1e9 }

/**
 * The string keys of an array or typed array that are not indexes. Listing keys takes time and heap
 * for each element, so `inspect`, which can skip elements, first rules them out in a long one.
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

/** A plain loop: `some` calls back for each element, which costs ten times as much. */
export function hasNaN(view: Float32Array | Float64Array): boolean {
  for (let at = 0; at < view.length; at += 1) if (Number.isNaN(view[at])) return true
  return false
}

/** `Buffer` and the names of typed arrays: a load gives back the same. */
export function kindOf(view: ArrayBufferView): string {
  if (Buffer.isBuffer(view)) return 'Buffer'
  return types.isTypedArray(view) ? view[Symbol.toStringTag] : 'DataView'
}

export function isBag(value: unknown): value is Bag {
  return typeof value === 'object' && value !== null
}

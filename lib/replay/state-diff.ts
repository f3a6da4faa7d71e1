/**
 * Where two states differ: the path to the first value that is another one, and both values.
 *
 * They are walked side by side in the order of their names and elements. What the digest of a state
 * counts counts here: the order of names and keys, and which places hold one and the same object.
 * Long lists and deep ones cost no stack.
 */

import { inspect, types } from 'node:util'
import { type Bag, isBag, kindOf } from '../server/replica/digest.js'

/** A value as a person would look for it, in each state. */
export interface PathDifference {
  readonly path: string
  readonly values: readonly [string, string]
}

/** Characters of a value that are shown: a line or two. */
const mostShown = 200

/** Two values at one place. */
interface Pair {
  readonly place: Place
  readonly one: unknown
  readonly other: unknown
}

/** A path from its end: it is put together once, when it is wanted. */
interface Place {
  readonly above: Place | undefined
  readonly step: string | number
}

/** What a list, a map or an object does not have at some place. */
const nothing = Symbol('nothing')

/** The first difference in `one` and `other`, which are called `name`; undefined: none is seen. */
export function firstPath(name: string, one: unknown, other: unknown): PathDifference | undefined {
  return new Walk().run({ place: { above: undefined, step: name }, one, other })
}

class Walk {
  /** By object of the first state: its twin in the second, and where they were met. */
  readonly #met = new Map<Bag, { readonly twin: Bag; readonly place: Place }>()
  readonly #twins = new Map<Bag, Place>()

  run(root: Pair): PathDifference | undefined {
    const open: Iterator<Pair>[] = [[root][Symbol.iterator]()]
    for (let top = open.at(-1); top !== undefined; top = open.at(-1)) {
      const next = top.next()
      if (next.done) {
        open.pop()
        continue
      }
      const { place, one, other } = next.value
      if (!isBag(one) || !isBag(other)) {
        if (Object.is(one, other)) continue
        return differenceAt(place, shown(one), shown(other))
      }
      const known = this.#met.get(one)
      const before = this.#twins.get(other)
      if (known?.twin === other) continue
      if (known !== undefined || before !== undefined) {
        return differenceAt(place, sharedWith(known?.place), sharedWith(before))
      }
      this.#met.set(one, { twin: other, place })
      this.#twins.set(other, place)
      if (natureOf(one) !== natureOf(other)) return differenceAt(place, shown(one), shown(other))
      open.push(partsOf(place, one, other))
    }
    return undefined
  }
}

function* partsOf(place: Place, one: Bag, other: Bag): Generator<Pair> {
  const at = (step: string | number, ofOne: unknown, ofOther: unknown): Pair => {
    return { place: { above: place, step }, one: ofOne, other: ofOther }
  }
  if (ArrayBuffer.isView(one) && ArrayBuffer.isView(other)) {
    yield* elementsOf(at, listOf(one), listOf(other))
  } else if (Array.isArray(one) && Array.isArray(other)) {
    yield* elementsOf(at, one, other)
  } else if (types.isMap(one) && types.isMap(other)) {
    yield* keysOf(at, 'key', [...one.keys()], [...other.keys()])
    const values = other.values()
    for (const [key, value] of one) yield at(`.get(${shown(key)})`, value, values.next().value)
  } else if (types.isSet(one) && types.isSet(other)) {
    yield* keysOf(at, 'element', [...one], [...other])
  } else {
    const names = Object.keys(one)
    yield* keysOf(at, 'name', names, Object.keys(other))
    for (const name of names) yield at(propertyStep(name), one[name], other[name])
    const content = contentOf(one)
    if (content !== undefined) yield at('', content, contentOf(other))
  }
}

type At = (step: string | number, one: unknown, other: unknown) => Pair

/** Elements that both have, then what only one of them has. */
function* elementsOf(at: At, one: ArrayLike<unknown>, other: ArrayLike<unknown>): Generator<Pair> {
  const length = Math.max(one.length, other.length)
  for (let index = 0; index < length; index += 1) {
    // Most are alike, and a pair for each would cost more than the look.
    if (index in one && index in other && Object.is(one[index], other[index])) continue
    const ofOne = index in one ? one[index] : nothing
    yield at(index, ofOne, index in other ? other[index] : nothing)
  }
  // One may end with holes.
  yield at('.length', one.length, other.length)
}

/** Names or keys in their order, which counts. */
function* keysOf(
  at: At,
  what: string,
  one: readonly unknown[],
  other: readonly unknown[],
): Generator<Pair> {
  for (let index = 0; index < Math.max(one.length, other.length); index += 1) {
    const ofOne = index < one.length ? one[index] : nothing
    const ofOther = index < other.length ? other[index] : nothing
    if (!Object.is(ofOne, ofOther)) yield at(`, ${what} ${index + 1}`, ofOne, ofOther)
  }
}

function listOf(view: ArrayBufferView): ArrayLike<unknown> {
  if (types.isTypedArray(view)) return view
  return new Uint8Array(view.buffer, view.byteOffset, view.byteLength)
}

/** What an object holds that is no property of it. */
function contentOf(object: Bag): unknown {
  if (types.isDate(object)) return object.getTime()
  if (types.isBoxedPrimitive(object)) return object.valueOf()
  if (types.isAnyArrayBuffer(object)) return new Uint8Array(object)
  if (types.isNativeError(object)) return `${object.name}: ${object.message}`
  return types.isRegExp(object) ? String(object) : undefined
}

/** Two objects of different natures differ whatever they hold. */
function natureOf(object: Bag): string {
  if (ArrayBuffer.isView(object)) return kindOf(object)
  return Object.prototype.toString.call(object)
}

function differenceAt(place: Place, one: string, other: string): PathDifference {
  return { path: pathOf(place), values: [one, other] }
}

function pathOf(place: Place | undefined): string {
  const steps: string[] = []
  for (let each = place; each !== undefined; each = each.above) {
    steps.push(typeof each.step === 'number' ? `[${each.step}]` : each.step)
  }
  return steps.reverse().join('')
}

function propertyStep(name: string): string {
  return /^[\p{L}$_][\p{L}\p{N}$_]*$/u.test(name) ? `.${name}` : `[${JSON.stringify(name)}]`
}

function sharedWith(place: Place | undefined): string {
  return place === undefined ? 'an object of its own' : `the same object as ${pathOf(place)}`
}

function shown(value: unknown): string {
  if (value === nothing) return 'nothing'
  const text = inspect(value, { depth: 2, breakLength: Number.POSITIVE_INFINITY, compact: true })
  return text.length > mostShown ? `${text.slice(0, mostShown)}…` : text
}

/**
 * Finds the first difference between two states, for display.
 *
 * Both states are walked in parallel, without recursion, so depth cannot overflow the stack. As in
 * a state digest, key order and object identity are significant.
 */

import { inspect, types } from 'node:util'
import { type AnyObject, isObject } from '../server/inspect/clone-check.js'
import { viewTypeOf } from '../server/inspect/digest.js'

/** A path such as `state.orders[3].id`, and the value there in each state. */
export interface PathDifference {
  readonly path: string
  readonly values: readonly [string, string]
}

const maxValueLength = 200

/** The values of both states at one path. */
interface ValuePair {
  readonly path: Path
  readonly one: unknown
  readonly other: unknown
}

/** A path as a linked list from its last step, so that a string is built only for a difference. */
interface Path {
  readonly parent: Path | undefined
  readonly step: string | number
}

type ChildFactory = (step: string | number, one: unknown, other: unknown) => ValuePair

/** Stands for an element or key that only the other state has. */
const absent = Symbol('absent')

/** Returns undefined if the values are equal. `name` is the root of the path. */
export function firstDifference(
  name: string,
  one: unknown,
  other: unknown,
): PathDifference | undefined {
  return new StateWalker().run({ path: { parent: undefined, step: name }, one, other })
}

class StateWalker {
  /** For each visited object of the first state, its counterpart in the second and their path. */
  readonly #visitedFirst = new Map<
    AnyObject,
    { readonly counterpart: AnyObject; readonly path: Path }
  >()
  /** The path of each visited object of the second state. */
  readonly #visitedSecond = new Map<AnyObject, Path>()

  run(root: ValuePair): PathDifference | undefined {
    const stack: Iterator<ValuePair>[] = [[root][Symbol.iterator]()]
    for (let top = stack.at(-1); top !== undefined; top = stack.at(-1)) {
      const next = top.next()
      if (next.done) {
        stack.pop()
        continue
      }
      const { path, one, other } = next.value
      if (!isObject(one) || !isObject(other)) {
        if (Object.is(one, other)) continue
        return valuesAt(next.value)
      }
      const known = this.#visitedFirst.get(one)
      const secondPath = this.#visitedSecond.get(other)
      if (known?.counterpart === other) continue
      if (known !== undefined || secondPath !== undefined) {
        const values = [formatAlias(known?.path), formatAlias(secondPath)] as const
        return { path: formatPath(path), values }
      }
      this.#visitedFirst.set(one, { counterpart: other, path })
      this.#visitedSecond.set(other, path)
      if (typeTagOf(one) !== typeTagOf(other)) return valuesAt(next.value)
      stack.push(childrenOf(path, one, other))
    }
    return undefined
  }
}

function* childrenOf(path: Path, one: AnyObject, other: AnyObject): Generator<ValuePair> {
  const child = (step: string | number, ofOne: unknown, ofOther: unknown): ValuePair => {
    return { path: { parent: path, step }, one: ofOne, other: ofOther }
  }
  if (ArrayBuffer.isView(one) && ArrayBuffer.isView(other)) {
    yield* elementsOf(child, listOf(one), listOf(other))
  } else if (Array.isArray(one) && Array.isArray(other)) {
    yield* elementsOf(child, one, other)
  } else if (types.isMap(one) && types.isMap(other)) {
    yield* keysOf(child, 'key', [...one.keys()], [...other.keys()])
    const values = other.values()
    for (const [key, value] of one) {
      yield child(`.get(${formatValue(key)})`, value, values.next().value)
    }
  } else if (types.isSet(one) && types.isSet(other)) {
    yield* keysOf(child, 'element', [...one], [...other])
  } else {
    const names = Object.keys(one)
    yield* keysOf(child, 'name', names, Object.keys(other))
    for (const name of names) yield child(propertyStep(name), one[name], other[name])
    const content = contentOf(one)
    if (content !== undefined) yield child('', content, contentOf(other))
  }
}

/** Yields the elements that are not identical, then the lengths. */
function* elementsOf(
  child: ChildFactory,
  one: ArrayLike<unknown>,
  other: ArrayLike<unknown>,
): Generator<ValuePair> {
  const length = Math.max(one.length, other.length)
  for (let index = 0; index < length; index += 1) {
    // Most elements are identical, and checking that is cheaper than allocating a pair.
    if (index in one && index in other && Object.is(one[index], other[index])) continue
    const ofOne = index in one ? one[index] : absent
    yield child(index, ofOne, index in other ? other[index] : absent)
  }
  // Lengths can still differ, through trailing holes.
  yield child('.length', one.length, other.length)
}

/** Compares keys by position, because their order is significant. */
function* keysOf(
  child: ChildFactory,
  label: string,
  one: readonly unknown[],
  other: readonly unknown[],
): Generator<ValuePair> {
  for (let index = 0; index < Math.max(one.length, other.length); index += 1) {
    const ofOne = index < one.length ? one[index] : absent
    const ofOther = index < other.length ? other[index] : absent
    if (!Object.is(ofOne, ofOther)) yield child(`, ${label} ${index + 1}`, ofOne, ofOther)
  }
}

function listOf(view: ArrayBufferView): ArrayLike<unknown> {
  if (types.isTypedArray(view)) return view
  return new Uint8Array(view.buffer, view.byteOffset, view.byteLength)
}

/** The internal value of a built-in object, which no property exposes. */
function contentOf(object: AnyObject): unknown {
  if (types.isDate(object)) return object.getTime()
  if (types.isBoxedPrimitive(object)) return object.valueOf()
  if (types.isAnyArrayBuffer(object)) return new Uint8Array(object)
  if (types.isNativeError(object)) return `${object.name}: ${object.message}`
  return types.isRegExp(object) ? String(object) : undefined
}

/** Objects of different types differ regardless of their contents. */
function typeTagOf(object: AnyObject): string {
  if (ArrayBuffer.isView(object)) return viewTypeOf(object)
  return Object.prototype.toString.call(object)
}

function valuesAt({ path, one, other }: ValuePair): PathDifference {
  return { path: formatPath(path), values: [formatValue(one), formatValue(other)] }
}

function formatPath(path: Path | undefined): string {
  const steps: string[] = []
  for (let each = path; each !== undefined; each = each.parent) {
    steps.push(typeof each.step === 'number' ? `[${each.step}]` : each.step)
  }
  return steps.reverse().join('')
}

function propertyStep(name: string): string {
  return /^[\p{L}$_][\p{L}\p{N}$_]*$/u.test(name) ? `.${name}` : `[${JSON.stringify(name)}]`
}

function formatAlias(path: Path | undefined): string {
  return path === undefined ? 'a separate object' : `the same object as ${formatPath(path)}`
}

function formatValue(value: unknown): string {
  if (value === absent) return 'nothing'
  const text = inspect(value, { depth: 2, breakLength: Number.POSITIVE_INFINITY, compact: true })
  return text.length > maxValueLength ? `${text.slice(0, maxValueLength)}…` : text
}

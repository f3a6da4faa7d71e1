/**
 * Finds the plain data of a state that its restored copy lacks.
 *
 * Class instances, functions, proxies and accessors are neither compared nor called: a library may
 * rebuild its objects in another shape. What the copy has in addition is ignored.
 */

import { types } from 'node:util'
import { isObject } from './clone-check.js'
import { pathOf } from './state-scan.js'

/** The search is breadth-first, so a large state has its upper levels compared. */
const maxValues = 20_000
const maxResults = 5
const maxComparedBytes = 1_048_576

/** Stand for a value that the copy lacks, and for one that cannot be read without running code. */
const absent = Symbol('absent')
const opaque = Symbol('opaque')

export interface MissingData {
  readonly path: string
  /** `path` without indexes and map keys, so that it is the same for all entries of a collection. */
  readonly pattern: string
  readonly isChanged: boolean
}

interface Place {
  readonly live: unknown
  readonly copy: unknown
  readonly parent?: Place
  readonly key?: unknown
  /** Whether `key` is an index or the key of a map or set. */
  readonly isEntry?: boolean
}

type Kind = 'primitive' | 'object' | 'array' | 'map' | 'set' | 'date' | 'binary' | 'other'

/**
 * Returns at most `maxResults` places, each with another pattern. `mask` is what has been applied to
 * the values of `live`.
 */
export function findMissingData(
  live: unknown,
  copy: unknown,
  mask = (value: unknown): unknown => value,
): MissingData[] {
  const found = new Map<string, MissingData>()
  const seen = new Set<unknown>()
  /** Absent values, and collections with an absent entry, of which one report is enough. */
  const settled = new Set<Place | undefined>()
  const queue: Place[] = [{ live, copy }]
  for (const place of queue) {
    if (place.copy === absent && settled.has(scopeOf(place))) continue
    const kind = kindOf(place.live)
    if (kind === 'other' || place.live === undefined || seen.has(place.live)) continue
    if (kind !== 'primitive') seen.add(place.live)
    if (place.copy !== absent && kindOf(place.copy) === 'other') continue
    const isDifferent =
      place.copy !== absent && differs(kind, { live: place.live, copy: mask(place.copy) })
    // Half of the room is left for the siblings of a large collection.
    const room = Math.ceil((maxValues - queue.length) / 2)
    if (!isDifferent && room === 0 && kind !== 'primitive') continue
    const hasChildren = !isDifferent && addChildren(queue, place, room)
    // An absent container counts only if it is empty, or once plain data is found in it.
    if (!isDifferent && (hasChildren || place.copy !== absent)) continue
    if (place.copy === absent) settled.add(scopeOf(place))
    const missing = describe(place)
    if (!found.has(missing.pattern)) found.set(missing.pattern, missing)
    if (found.size === maxResults) break
  }
  return [...found.values()]
}

export function kindOf(value: unknown): Kind {
  if (typeof value === 'function' || typeof value === 'symbol') return 'other'
  if (!isObject(value)) return 'primitive'
  if (types.isProxy(value)) return 'other'
  if (ArrayBuffer.isView(value) || types.isArrayBuffer(value)) return 'binary'
  if (types.isDate(value)) return 'date'
  return kinds.get(Object.getPrototypeOf(value)) ?? 'other'
}

const kinds = new Map<object | null, Kind>([
  [null, 'object'],
  [Object.prototype, 'object'],
  [Array.prototype, 'array'],
  [Map.prototype, 'map'],
  [Set.prototype, 'set'],
])

/** Compares two values, apart from their children. */
function differs(kind: Kind, { live, copy }: Place): boolean {
  if (kind !== kindOf(copy)) return true
  if (kind === 'primitive') return live !== copy && !Object.is(live, copy)
  if (types.isDate(live) && types.isDate(copy)) return !Object.is(live.getTime(), copy.getTime())
  if (kind !== 'binary') return false
  const [first, second] = [bytesOf(live), bytesOf(copy)]
  if (first.length !== second.length) return true
  return first.length <= maxComparedBytes && Buffer.compare(first, second) !== 0
}

export function bytesOf(value: unknown): Uint8Array {
  if (types.isArrayBuffer(value)) return new Uint8Array(value)
  if (!ArrayBuffer.isView(value)) return new Uint8Array()
  return new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
}

/** Appends at most `room` children of `parent`. Returns whether it has any. */
function addChildren(queue: Place[], parent: Place, room: number): boolean {
  if (!isObject(parent.live)) return false
  const start = queue.length
  for (const child of childrenOf(parent)) {
    if (queue.push(child) - start === room) break
  }
  return queue.length > start
}

function* childrenOf(parent: Place): Generator<Place> {
  const { live, copy } = parent
  if (types.isMap(live) || types.isSet(live)) {
    yield* entriesOf(live, parent)
  } else if (isObject(live) && ['array', 'object'].includes(kindOf(live))) {
    const isEntry = Array.isArray(live)
    for (const key of isEntry ? live.keys() : Object.keys(live)) {
      yield { live: propertyOf(live, key), copy: propertyOf(copy, key), parent, key, isEntry }
    }
  }
}

function* entriesOf(
  live: ReadonlyMap<unknown, unknown> | ReadonlySet<unknown>,
  parent: Place,
): Generator<Place> {
  const copy = types.isMap(parent.copy) || types.isSet(parent.copy) ? parent.copy : new Set()
  // A key that is an object has another identity in the copy, so only the sizes can be compared.
  const unmatched = copy.size < live.size ? absent : opaque
  for (const [key, value] of live.entries()) {
    let other: unknown = kindOf(key) === 'primitive' ? absent : unmatched
    if (copy.has(key)) other = types.isMap(copy) ? copy.get(key) : key
    yield { live: value, copy: other, parent, key, isEntry: true }
  }
}

export function propertyOf(object: unknown, key: PropertyKey): unknown {
  const property = isObject(object) ? Object.getOwnPropertyDescriptor(object, key) : undefined
  if (property === undefined) return absent
  if (!('value' in property)) return opaque
  return property.value
}

/** The outermost absent value around an absent `place`, or the collection that it is an entry of. */
function scopeOf(place: Place): Place | undefined {
  let at = place
  while (at.parent?.copy === absent) at = at.parent
  return at.isEntry ? at.parent : at
}

/** Names the outermost value that the copy lacks. */
function describe(place: Place): MissingData {
  const steps: Place[] = []
  for (let at = place; at.parent !== undefined; at = at.parent) {
    if (at.parent.copy !== absent) steps.push(at)
  }
  steps.reverse()
  return {
    path: pathOf(steps.map(({ key }) => ({ key }))),
    pattern: pathOf(steps.map(({ key, isEntry }) => ({ key: isEntry ? undefined : key }))),
    isChanged: place.copy !== absent,
  }
}

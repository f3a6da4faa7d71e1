/**
 * A partial copy of a state's plain data, which travels in a snapshot. The member that restores the
 * snapshot passes it to `findMissingData`, so that `restore` never has to run just for a check.
 */

import { createHash } from 'node:crypto'
import { types } from 'node:util'
import { bytesOf, kindOf, propertyOf } from './missing-data.js'

/** These bound a sample to a few milliseconds and, with keys of usual length, about 50 kB. */
const maxValues = 4_000
const maxKeyLength = 200
const maxHashedLength = 4_096
/** Serialization is recursive. */
const maxDepth = 32

export interface Sample {
  /** What was not copied is undefined, which `findMissingData` skips. */
  data: unknown
  /** The state has a class instance, a function or a proxy. */
  hasOpaque: boolean
  /** The length of the longest string. */
  maxText: number
  hasBytes: boolean
}

type Slot = readonly [value: unknown, put: (copy: unknown) => void]

/** Breadth-first, so that a large state has its upper levels copied. Runs no code of the state. */
export function sampleOf(state: unknown): Sample {
  const sample: Sample = { data: undefined, hasOpaque: false, maxText: 0, hasBytes: false }
  const root: Slot = [state, (data) => Object.assign(sample, { data })]
  const queue = [{ slot: root, depth: 0 }]
  const seen = new Set<unknown>()
  for (const { slot, depth } of queue) {
    const [value, put] = slot
    const kind = kindOf(value)
    // A getter is read as a symbol.
    sample.hasOpaque ||= kind === 'other' && typeof value !== 'symbol'
    sample.hasBytes ||= kind === 'binary'
    if (typeof value === 'string') sample.maxText = Math.max(sample.maxText, value.length)
    // Half of the room is left for the siblings of a large collection.
    const end = Math.ceil((maxValues + queue.length) / 2)
    if (kind === 'primitive' || kind === 'date' || kind === 'binary') put(mask(value))
    else if (kind === 'other' || seen.has(value) || depth === maxDepth || queue.length === end)
      put(undefined)
    else {
      seen.add(value)
      for (const child of copyContainer(Object(value), put)) {
        if (queue.push({ slot: child, depth: depth + 1 }) === end) break
      }
    }
  }
  return sample
}

/** Replaces text and bytes by a short checksum, because `snapshot` may omit a secret on purpose. */
export function mask(value: unknown): unknown {
  const kind = kindOf(value)
  if (typeof value !== 'string' && kind !== 'binary') return value
  const whole = typeof value === 'string' ? value : bytesOf(value)
  const hash = createHash('sha256').update(`${kind} ${whole.length} `)
  return hash.update(whole.slice(0, maxHashedLength)).digest('base64').slice(0, 3)
}

/** Puts an empty container of the same kind, and yields the slots that fill it. */
function* copyContainer(from: object, put: Slot[1]): Generator<Slot> {
  if (types.isMap(from)) {
    const map = new Map<unknown, unknown>()
    put(map)
    // An object as a key makes `findMissingData` compare only the sizes.
    for (const [key, value] of from) yield [value, (copy) => map.set(isShort(key) ? key : {}, copy)]
  } else if (types.isSet(from)) {
    const set = new Set<unknown>()
    put(set)
    for (const item of from)
      yield [item, (copy) => set.add(typeof copy === 'string' ? [copy] : copy)]
  } else {
    const object = Array.isArray(from) ? [] : Object.create(null)
    put(object)
    for (const key of Array.isArray(from) ? from.keys() : Object.keys(from)) {
      if (isShort(key)) yield [propertyOf(from, key), (copy) => Reflect.set(object, key, copy)]
    }
  }
}

function isShort(key: unknown): boolean {
  return kindOf(key) === 'primitive' && String(key).length <= maxKeyLength
}

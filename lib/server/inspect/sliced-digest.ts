/**
 * The digest of a large state, computed in slices between which frames are processed
 * (docs/PROTOCOL.md#state-digests). The result describes no single frame. It is equal on two members that
 * compute slices of the same size after the same frames, unless their states differ.
 *
 * The walk is depth-first and remembers few objects (`VisitedObjects`), so it needs little memory. A
 * small shared object may be hashed again, at a bounded cost. Logs hold these digests, so a change of
 * the walk needs a new version in `wire/verification.ts`.
 */

import { types } from 'node:util'
import type { InstanceLookup } from '../../api/program.js'
import { Hash64 } from '../../util/hash64.js'
import { type AnyObject, isObject } from './clone-check.js'
import { digestOf, hashPrimitive, maxHoleRun } from './digest.js'
import { requireHeap } from './heap-guard.js'
import { VisitedObjects } from './visited-objects.js'

/** Work is counted in values. These amounts of text and binary data take as long as one value. */
const charactersPerValue = 16
const bytesPerValue = 64
const floatsPerValue = 4
/** The work for which long strings and binary data are hashed without a check of the budget. */
const chunkValues = 64
const maxShortText = chunkValues * charactersPerValue

/** The work between two samples of the path. */
const sampleEvery = 256
/** An object that takes this much work is remembered for the rest of the walk. */
const largeWork = 1_024
const checkHeapEveryLevels = 4_096

/** Hashed before an object's contents. The values are part of the protocol. */
const kinds = {
  properties: 32,
  elements: 33,
  map: 34,
  set: 35,
  bytes: 36,
  floats: 37,
  text: 38,
  leaf: 39,
} as const
const visitedTag = 40
const holeTag = 41
const endTag = 42
const differsTag = 43
type Kind = (typeof kinds)[keyof typeof kinds]

const noText: AnyObject = {}

/** A container on the path, and how far it is hashed. */
class Level {
  no = 0
  object: AnyObject
  readonly kind: Kind
  /** The walk's total work when this level began. */
  readonly startedAt: number
  position = 0
  /** The size at the start, so that a growing container cannot keep the walk from ending. */
  end = 0
  keys: readonly string[] | undefined
  entries: Iterator<readonly [unknown, unknown]> | undefined
  text = ''
  holes = 0
  /** The key under which the next level was found, or that level's object if `isAtKey`. */
  key: unknown
  isAtKey = false
  /** `object` is the data of an instance, which no frame can change. */
  isEncoded = false

  constructor(object: AnyObject, kind: Kind, startedAt: number) {
    this.object = object
    this.kind = kind
    this.startedAt = startedAt
  }
}

export class SlicedDigest {
  /** How many keys the last slice listed in one step, which is work that cannot be divided. */
  mostKeys = 0
  readonly #hash = new Hash64()
  readonly #path: Level[] = []
  readonly #visited: VisitedObjects
  readonly #instances: InstanceLookup | undefined
  #levels = 0
  #work = 0

  constructor(root: unknown, instances?: InstanceLookup) {
    this.#instances = instances
    this.#visited = new VisitedObjects(
      this.#path,
      instances && ((one, other) => areEqualInstances(one, other, instances)),
    )
    this.#visit(root)
  }

  get isComplete(): boolean {
    return this.#path.length === 0
  }

  /** The work done so far. */
  get work(): number {
    return this.#work
  }

  /** Those of the last slice, unless it had a guide. */
  get repeats(): readonly number[] {
    return this.#visited.repeats
  }

  /**
   * Hashes about `work` more values. Returns the digest of all values so far. With the `repeats` of
   * another state as `guide`, object identity does not count.
   */
  advance(work: number, guide?: readonly number[]): bigint {
    this.#visited.beginSlice(guide)
    const path = this.#path
    this.mostKeys = 0
    this.#followReplacements()
    // Resuming costs time for each level, so a slice makes at least as much progress.
    const end = this.#work + work + path.length
    let sampleAt = 0
    for (let level = path.at(-1); level && this.#work < end; level = path.at(-1)) {
      if (this.#work >= sampleAt) {
        this.#visited.samplePath()
        sampleAt = this.#work + sampleEvery
      }
      if (level.position < level.end || (level.isAtKey && level.kind === kinds.map)) {
        this.#step(level)
        continue
      }
      path.pop()
      this.#visited.finish(level, this.#work - level.startedAt >= largeWork)
    }
    return this.#hash.digest()
  }

  /**
   * Frames may have removed or replaced containers on the path. Those that left the state are no
   * longer replicated and must not be read, so the walk continues in their replacements.
   */
  #followReplacements(): void {
    const path = this.#path
    for (let depth = 1; depth < path.length; depth += 1) {
      const [parent, level] = [path[depth - 1], path[depth]]
      if (parent === undefined || level === undefined || level.kind === kinds.text) return
      if (level.isEncoded) return
      const current = childOf(parent)
      if (current === level.object) continue
      if (!isObject(current) || kindOf(current) !== level.kind) {
        path.length = depth
        return
      }
      level.object = current
      if (!isCollection(current)) continue
      level.entries = current.entries()
      for (let left = Math.min(level.position, current.size); left > 0; left -= 1) {
        level.entries.next()
      }
    }
  }

  #step(level: Level): void {
    const { object, keys, position } = level
    if (keys !== undefined) {
      const key = keys[position] ?? ''
      level.position += 1
      level.key = key
      this.#hash.text(key)
      return this.#visit(ownValue(object, key))
    }
    if (level.entries !== undefined) return this.#stepEntry(level, level.entries)
    if (level.kind === kinds.elements) return this.#stepElement(level)
    this.#stepChunk(level)
  }

  #stepElement(level: Level): void {
    const { object: list, position } = level
    const value = list[position]
    level.position += 1
    level.key = position
    level.holes = value === undefined && !Object.hasOwn(list, position) ? level.holes + 1 : 0
    if (level.holes === 0) return this.#visit(value)
    this.#work += 1
    this.#hash.word(holeTag)
    if (level.holes < maxHoleRun) return
    // A sparse array may be 2^32 long.
    level.keys = this.#keysOf(list)
    level.position = 0
    level.end = level.keys.length
  }

  /** A step visits one key. A map's value is visited with it, unless the key has contents. */
  #stepEntry(level: Level, entries: NonNullable<Level['entries']>): void {
    const depth = this.#path.length
    if (level.isAtKey && level.kind === kinds.map) {
      level.isAtKey = false
      return this.#visit(childOf(level))
    }
    const { done, value: entry } = entries.next()
    level.position = done ? level.end : level.position + 1
    if (done) return
    level.key = entry[0]
    this.#visit(entry[0])
    level.isAtKey = this.#path.length > depth
    if (!level.isAtKey && level.kind === kinds.map) this.#visit(entry[1])
  }

  #stepChunk(level: Level): void {
    const { object, position, kind } = level
    const perValue =
      kind === kinds.text
        ? charactersPerValue
        : kind === kinds.bytes
          ? bytesPerValue
          : floatsPerValue
    const end = Math.min(level.end, position + chunkValues * perValue)
    level.position = end
    this.#work += Math.ceil((end - position) / perValue)
    if (kind === kinds.text) this.#hash.text(level.text.slice(position, end))
    else if (kind === kinds.bytes) this.#hash.bytes(bytesOf(object).subarray(position, end))
    else for (let at = position; at < end; at += 1) hashPrimitive(this.#hash, object[at])
  }

  #visit(value: unknown): void {
    this.#work += 1
    if (isObject(value))
      return this.#instances ? this.#enterInstance(value, this.#instances) : this.#enter(value)
    if (typeof value !== 'string') return hashPrimitive(this.#hash, value)
    if (value.length > maxShortText) {
      this.#push(noText, kinds.text, value.length).text = value
      return
    }
    this.#work += Math.floor(value.length / charactersPerValue)
    hashPrimitive(this.#hash, value)
  }

  #enterInstance(object: AnyObject, instances: InstanceLookup): void {
    const name = instances.nameOf(object)
    if (name === undefined) return this.#enter(object)
    this.#hash.text(name)
    const [depth, encoded] = [this.#path.length, instances.encode(object)]
    this.#enter(encoded ?? object)
    const level = this.#path[depth]
    if (level && encoded) level.isEncoded = true
  }

  #enter(object: AnyObject): void {
    const found = this.#visited.classify(object)
    if (found !== 'new') return this.#hash.word(found === 'repeat' ? visitedTag : differsTag)
    const kind = kindOf(object)
    if (kind === kinds.properties) this.#enterProperties(object)
    else if (kind === kinds.leaf) this.#hashLeaf(object)
    else if (kind === kinds.bytes) this.#push(object, kind, bytesOf(object).length)
    else if (isCollection(object)) this.#push(object, kind, object.size).entries = object.entries()
    else this.#push(object, kind, Number(object['length']))
  }

  /** Most objects hold a few primitives, and are hashed without a place on the path. */
  #enterProperties(object: AnyObject): void {
    const keys = this.#keysOf(object)
    let position = 0
    for (; position < chunkValues; position += 1) {
      const key = keys[position]
      if (key === undefined) return this.#hash.word(endTag)
      const value = object[key]
      if (isObject(value) || (typeof value === 'string' && value.length > maxShortText)) break
      this.#hash.text(key)
      this.#visit(value)
    }
    const level = this.#push(object, kinds.properties, keys.length)
    level.keys = keys
    level.position = position
  }

  #keysOf(object: AnyObject): readonly string[] {
    const keys = Object.keys(object)
    this.mostKeys = Math.max(this.mostKeys, keys.length)
    return keys
  }

  #push(object: AnyObject, kind: Kind, size: number): Level {
    const level = new Level(object, kind, this.#work)
    level.end = size
    level.no = this.#levels++
    this.#hash.word(kind)
    this.#hash.word(size | 0)
    if (this.#path.push(level) % checkHeapEveryLevels === 0) requireHeap(0, 'the state digest')
    return level
  }

  /** An error's cause is left out, because it may lead to any amount of data. */
  #hashLeaf(object: AnyObject): void {
    this.#hash.word(kinds.leaf)
    if (types.isDate(object)) return hashPrimitive(this.#hash, object.getTime())
    if (types.isNativeError(object)) return this.#visit(String(object.message))
    this.#work += chunkValues
    hashPrimitive(this.#hash, digestOf(object))
  }
}

/** Whether two states hold the same values, however they share objects. */
export function areEqualByValue(one: unknown, other: unknown): boolean {
  const reference = new SlicedDigest([one])
  const digest = reference.advance(Number.POSITIVE_INFINITY)
  return new SlicedDigest([other]).advance(reference.work + 1, reference.repeats) === digest
}

/** Compares what `isDeepStrictEqual` would not: the data of encoded instances, and none of their caches. */
function areEqualInstances(one: object, other: object, instances: InstanceLookup): boolean {
  const pairs: (readonly [unknown, unknown])[] = [[one, other]]
  const compared = new Map<object, Set<object>>()
  const partsOf = (object: AnyObject): readonly unknown[] => {
    const data = instances.encode(object) ?? object
    const kind = kindOf(data)
    if (isCollection(data)) return [kind, ...[...data.entries()].flat()]
    if (kind !== kinds.properties && kind !== kinds.elements) return [digestOf(data)]
    return [kind, instances.nameOf(object), ...Object.entries(data).flat()]
  }
  // The list grows during this loop.
  for (const [left, right] of pairs) {
    if (Object.is(left, right)) continue
    if (!isObject(left) || !isObject(right)) return false
    const known = compared.get(left) ?? new Set()
    if (known.has(right)) continue
    compared.set(left, known.add(right))
    const [lefts, rights] = [partsOf(left), partsOf(right)]
    if (lefts.length !== rights.length) return false
    for (const [at, part] of lefts.entries()) pairs.push([part, rights[at]])
  }
  return true
}

/** What `level` holds now at the place where the next level was found. */
function childOf({ object, kind, key, isAtKey }: Level): unknown {
  if (kind !== kinds.map && kind !== kinds.set) return ownValue(object, String(key))
  if (isAtKey) return isCollection(object) && object.has(key) ? key : undefined
  return types.isMap(object) ? object.get(key) : undefined
}

/** A listed key may have been deleted since, and must not be looked up in the prototype. */
function ownValue(object: AnyObject, key: string): unknown {
  return Object.hasOwn(object, key) ? object[key] : undefined
}

function kindOf(object: AnyObject): Kind {
  if (Array.isArray(object)) return kinds.elements
  if (Object.getPrototypeOf(object) === Object.prototype) return kinds.properties
  if (types.isMap(object)) return kinds.map
  if (types.isSet(object)) return kinds.set
  // Floats are hashed by value, because the bits of a NaN depend on the engine.
  if (types.isFloat64Array(object) || types.isFloat32Array(object)) return kinds.floats
  if (ArrayBuffer.isView(object) || types.isAnyArrayBuffer(object)) return kinds.bytes
  const isLeaf =
    types.isDate(object) ||
    types.isRegExp(object) ||
    types.isNativeError(object) ||
    types.isBoxedPrimitive(object)
  return isLeaf ? kinds.leaf : kinds.properties
}

function isCollection(
  object: unknown,
): object is ReadonlyMap<unknown, unknown> | ReadonlySet<unknown> {
  return types.isMap(object) || types.isSet(object)
}

/** Creating a view of a detached buffer would throw, so empty data gets a new array. */
function bytesOf(object: unknown): Uint8Array {
  if (ArrayBuffer.isView(object) && object.byteLength > 0) {
    return new Uint8Array(object.buffer, object.byteOffset, object.byteLength)
  }
  const hasBytes = types.isAnyArrayBuffer(object) && object.byteLength > 0
  return hasBytes ? new Uint8Array(object) : new Uint8Array(0)
}

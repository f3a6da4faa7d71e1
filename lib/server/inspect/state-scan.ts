/**
 * Searches a state for values that a state transfer would refuse or alter, and reports their path.
 *
 * The scan can pause between any two values while the state changes, and it needs little memory.
 * Instead of remembering every object, it remembers those on the current path at regular intervals.
 * A small shared object may be visited again, but each interval costs at most `markEvery` values.
 */

import { types } from 'node:util'
import { deserialize, serialize } from 'node:v8'
import { reasonOf } from '../../api/errors.js'
import type { InstanceLookup } from '../../api/program.js'
import {
  type AnyObject,
  CloneSafetyCheck,
  flawOfProperty,
  isObject,
  namedKeysOf,
  readOnlyFlaw,
} from './clone-check.js'

const markEvery = 256
/** Typed arrays that are checked for overlap; each takes about 200 bytes of heap. */
const maxViews = 20_000
/** From this depth on, every hundredth level tests whether the serializer can nest that deeply. */
const safeDepth = 1_000
const maxPathLength = 120
const errorKeys: readonly PropertyKey[] = ['stack', 'message', 'cause']

interface Level {
  readonly object: AnyObject
  readonly children: IterableIterator<readonly [key: unknown, value: unknown]>
  /** The key of the child being visited. */
  key: unknown
}

export interface ScanOptions {
  /** See `Traits.userKey`. Paths leave that level out. */
  readonly userKey?: string | undefined
  readonly recordsLocks?: boolean
  readonly instances?: InstanceLookup | undefined
}

export class StateScan {
  readonly safety: CloneSafetyCheck = new CloneSafetyCheck()
  /** Estimated serialized size. Shared objects may be counted several times. */
  bytes = 0
  /** The first value that fails a transfer. Completes "the state holds …". */
  refused: string | undefined
  /** The first value that a transfer would alter without failing. */
  altered: string | undefined
  readonly #wrapperLevels: number
  readonly #recordsLocks: boolean
  readonly #instances: InstanceLookup | undefined
  readonly #path: Level[] = []
  readonly #seen = new Set<object>()
  /** How many levels of the path are in `#seen`. */
  #marked = 0
  #steps = 0
  #views = 0
  #untriedDepth = safeDepth

  /** With `recordsLocks`, `advance` may throw `ERR_HOTPAIR_NO_MEMORY`. */
  constructor(state: unknown, { recordsLocks = false, instances, userKey }: ScanOptions = {}) {
    this.#instances = instances
    this.#recordsLocks = recordsLocks
    this.#wrapperLevels = userKey === undefined ? 0 : 1
    this.#visit(state)
  }

  /** Visits at most `count` values. Returns whether the scan is complete. */
  advance(count: number): boolean {
    const path = this.#path
    for (let left = count; left > 0 && this.refused === undefined; left -= 1) {
      const level = path.at(-1)
      if (level === undefined) {
        this.refused = this.safety.problem
        return true
      }
      const next = level.children.next()
      if (next.done) {
        path.pop()
        this.#marked = Math.min(this.#marked, path.length)
        continue
      }
      this.#steps += 1
      if (this.#steps % markEvery === 0) {
        for (const { object } of path.slice(this.#marked)) this.#seen.add(object)
        this.#marked = path.length
      }
      level.key = next.value[0]
      this.#visit(next.value[1])
    }
    return this.refused !== undefined
  }

  #visit(value: unknown): void {
    this.bytes += sizeOf(value)
    if (typeof value === 'function' || typeof value === 'symbol') this.#refuse(`a ${typeof value}`)
    if (!isObject(value) || this.#isVisited(value)) return
    if (types.isProxy(value)) return this.#refuse('a Proxy')
    if (this.#recordsLocks) {
      this.safety.recordLock(value)
      this.safety.watchHeap(this.#steps)
    }
    const children = this.#childrenOf(value)
    if (children === undefined) return
    this.#path.push({ object: value, children, key: undefined })
    if (this.#path.length < this.#untriedDepth) return
    this.#untriedDepth += 100
    const chain = this.#path.reduce<unknown>(
      (next, { object }) => (Array.isArray(object) ? [next] : { next }),
      null,
    )
    if (cloneError(chain)) this.#refuse(`values nested too deeply, ${this.#path.length} levels`)
  }

  #isVisited(object: AnyObject): boolean {
    for (let at = this.#marked; at < this.#path.length; at += 1) {
      if (this.#path[at]?.object === object) return true
    }
    return this.#seen.has(object)
  }

  #childrenOf(object: AnyObject): Level['children'] | undefined {
    const prototype = Object.getPrototypeOf(object)
    // These two have the prototypes of plain objects, but cannot be serialized.
    if (types.isArgumentsObject(object)) this.#refuse('an arguments object')
    if (prototype === null && types.isModuleNamespaceObject(object)) this.#refuse('a module')
    if (prototype === Object.prototype) return this.#properties(object)
    const name = this.#instances?.nameOf(object)
    if (name !== undefined) {
      const encoded = this.#instances?.encode(object)
      if (encoded === undefined) this.bytes += sizeOf(`$class: ${name}`)
      return this.#properties(encoded ?? object)
    }
    if (ArrayBuffer.isView(object) || types.isArrayBuffer(object)) return this.#binary(object)
    if (prototype !== Array.prototype) this.#refuse(this.safety.check(object))
    if (this.refused !== undefined) return undefined
    if (Array.isArray(object)) return this.#array(object)
    if (types.isNativeError(object)) return this.#error(object)
    if (prototype === null || Object.getPrototypeOf(prototype) === null) {
      const [inherited] = Object.keys(prototype ?? {})
      if (inherited !== undefined) this.#alter('an inherited property', inherited, this.#path)
      return this.#properties(object)
    }
    const [symbol] = Object.getOwnPropertySymbols(object)
    if (symbol !== undefined) this.#alter('a property with a symbol key', symbol, this.#path)
    if (types.isDate(object)) return undefined
    if (types.isMap(object) || types.isSet(object)) return entriesOf(object)
    const error = cloneError(object)
    if (error) this.#refuse(`a value that cannot be serialized: ${error}`)
    return undefined
  }

  #binary(object: AnyObject & { readonly byteLength: number }): undefined {
    this.bytes += object.byteLength
    this.#views += 1
    const checksOverlap = this.#views <= maxViews
    // Visited twice, it would overlap itself.
    if (checksOverlap) this.#seen.add(object)
    this.#refuse(this.safety.check(object, checksOverlap))
    const [extra] = types.isTypedArray(object) ? extraKeysOf(object) : Reflect.ownKeys(object)
    if (extra !== undefined) this.#alter('a property on binary data', extra, this.#path)
  }

  *#array(list: readonly unknown[]): Level['children'] {
    yield* elementsOf(list)
    const extras = extraKeysOf(list)
    if (extras.length > 0) yield* this.#properties(list, extras)
  }

  *#properties(
    object: object,
    keys: readonly PropertyKey[] = Reflect.ownKeys(object),
  ): Level['children'] {
    const isFrozen = Object.isFrozen(object)
    for (const key of keys) {
      const property = Object.getOwnPropertyDescriptor(object, key)
      if (property === undefined) continue
      const flaw = flawOfProperty(key, property, isFrozen)
      if (flaw !== undefined) this.#alter(flaw, key)
      if (flaw !== undefined && flaw !== readOnlyFlaw) continue
      this.bytes += sizeOf(key)
      yield [key, property.value]
    }
  }

  *#error(error: Error): Level['children'] {
    const extra = Reflect.ownKeys(error).find((key) => !errorKeys.includes(key))
    if (extra !== undefined) this.#alter('an extra property of an error', extra)
    yield ['cause', error.cause]
  }

  #refuse(what: string | undefined): void {
    if (what !== undefined)
      this.refused ??= `${what} (at ${pathOf(this.#path.slice(this.#wrapperLevels))})`
  }

  /** `owner` is the path of the object that has `key`. Default: the object being iterated. */
  #alter(what: string, key: PropertyKey, owner?: readonly Level[]): void {
    this.altered ??= `${what} (at ${pathOf([...(owner ?? this.#path.slice(0, -1)), { key }].slice(this.#wrapperLevels))})`
  }
}

/** Bounded by the initial length, so that a growing array cannot keep the scan from ending. */
function* elementsOf(list: readonly unknown[]): Level['children'] {
  let holes = 0
  for (let at = 0, { length } = list; at < length && at < list.length; at += 1) {
    holes = at in list ? 0 : holes + 1
    // A sparse array may be 2^32 long.
    if (holes > markEvery) {
      for (const key of Object.keys(list)) yield [key, Reflect.get(list, key)]
      return
    }
    yield [at, list[at]]
  }
}

function* entriesOf(from: ReadonlyMap<unknown, unknown> | ReadonlySet<unknown>): Level['children'] {
  let left = from.size
  for (const entry of from.entries()) {
    if (entry[0] !== entry[1]) yield [undefined, entry[0]]
    yield entry
    left -= 1
    if (left === 0) return
  }
}

function extraKeysOf(list: ArrayLike<unknown>): readonly PropertyKey[] {
  return [...namedKeysOf(list), ...Object.getOwnPropertySymbols(list)]
}

function sizeOf(value: unknown): number {
  if (typeof value === 'string') return value.length + 2
  return typeof value === 'number' && (value | 0) !== value ? 9 : 4
}

function cloneError(value: unknown): string | undefined {
  try {
    deserialize(serialize(value))
    return undefined
  } catch (error) {
    return reasonOf(error)
  }
}

export function pathOf(levels: readonly Pick<Level, 'key'>[]): string {
  const steps = levels.slice(0, maxPathLength).map(({ key }) => {
    if (typeof key === 'string')
      return /^[a-z_]\w*$/i.test(key) ? `.${key}` : `[${JSON.stringify(key)}]`
    return typeof key === 'number' || typeof key === 'symbol' ? `[${String(key)}]` : '[…]'
  })
  const path = `state${steps.join('')}`
  return path.length > maxPathLength ? `${path.slice(0, maxPathLength)}…` : path
}

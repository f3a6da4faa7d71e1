/**
 * The drafts of maps and sets. Their views are real maps and sets with other methods, because
 * libraries ask `util.types.isMap` before they copy the entries. Code that bypasses the methods, as
 * `structuredClone` does, finds a single entry that throws when it is used.
 *
 * Deleted keys stay in the collection until the commit. From the first deletion on, new keys wait in
 * a *tail*, because a deleted key may return at the end.
 */

import { inspect } from 'node:util'
import {
  allKeys,
  type DeferringDraft,
  draftKey,
  isObject,
  type Resolve,
  rawOf,
  type Tracker,
} from './draft.js'

type Collection = Map<unknown, unknown> | Set<unknown>

class Deferred {
  readonly deleted = new Set<unknown>()
  readonly tail = new Map<unknown, unknown>()
  isCleared = false
  /**
   * The collection's first keys, of which `#skipped` are known to be deleted. Iterators share them, or
   * a loop that removes the oldest entry would pass all deleted keys each time.
   */
  readonly #listed: unknown[] = []
  readonly #unlisted: Iterator<unknown>
  #skipped = 0

  constructor(raw: Collection) {
    this.#unlisted = raw.keys()
  }

  hides(key: unknown): boolean {
    return this.isCleared || this.deleted.has(key)
  }

  *remainingKeys(): Generator<unknown> {
    for (let at = this.#skipped; !this.isCleared; at += 1) {
      if (at === this.#listed.length) {
        const { done, value } = this.#unlisted.next()
        if (done) return
        this.#listed.push(value)
      }
      if (!this.deleted.has(this.#listed[at])) yield this.#listed[at]
      else if (at === this.#skipped) this.#skipped += 1
    }
  }
}

/** Takes and returns the handler's values. A set is treated as a map without values. */
class CollectionDraft implements DeferringDraft {
  readonly tracker: Tracker
  readonly raw: Collection
  readonly view: object
  readonly #map: Map<unknown, unknown> | undefined
  #deferred: Deferred | undefined

  constructor(tracker: Tracker, raw: Collection, view: object) {
    this.tracker = tracker
    this.raw = raw
    this.view = view
    this.#map = 'get' in raw ? raw : undefined
  }

  get size(): number {
    this.tracker.monitor?.onRead?.(this.raw, allKeys)
    if (this.#deferred === undefined) return this.raw.size
    const { isCleared, deleted, tail } = this.#deferred
    return tail.size + (isCleared ? 0 : this.raw.size - deleted.size)
  }

  has(given: unknown): boolean {
    const key = rawOf(given)
    this.tracker.monitor?.onRead?.(this.raw, key)
    return this.#isInRaw(key) || this.#deferred?.tail.has(key) === true
  }

  get(given: unknown): unknown {
    const key = rawOf(given)
    this.tracker.monitor?.onRead?.(this.raw, key)
    const holder = this.#deferred && !this.#isInRaw(key) ? this.#deferred.tail : this.#map
    return this.tracker.read(holder?.get(key))
  }

  set(givenKey: unknown, given: unknown): void {
    const { tracker, raw } = this
    const key = tracker.store(givenKey)
    const value = tracker.store(given)
    const former = this.#map?.get(key)
    if ((former !== undefined || raw.has(key)) && !this.#deferred?.hides(key)) {
      tracker.onChange(raw, key, put, former)
    } else if (this.#deferred || (isObject(key) && key === givenKey)) {
      // The commit may replace a new object, and a key cannot be replaced in its place.
      return void this.#defer(key).tail.set(key, value)
    } else tracker.onChange(raw, key, remove)
    put(this.raw, key, value)
    if (isObject(value) && value === given) this.#onNewObject(key)
  }

  #onNewObject(key: unknown): void {
    this.tracker.onReplace((resolve) => put(this.raw, key, resolve(this.#map?.get(key))))
  }

  delete(given: unknown): boolean {
    if (!this.has(given)) return false
    const key = rawOf(given)
    const { tail, deleted } = this.#defer(key)
    if (!tail.delete(key)) deleted.add(key)
    return true
  }

  clear(): void {
    const deferred = this.#defer(allKeys)
    deferred.isCleared = true
    deferred.tail.clear()
  }

  /** Yields `itemOf` each raw key. Like a built-in iterator, it sees the changes made meanwhile. */
  iterate<Item>(itemOf: (key: unknown) => Item): IterableIterator<Item> {
    const items = this.#items(itemOf)
    this.tracker.monitor?.onRead?.(this.raw, allKeys)
    // A built-in iterator can continue after a `break`.
    return Object.defineProperty(items, 'return', { value: undefined })
  }

  commit(resolve: Resolve): void {
    const { isCleared = false, deleted = [], tail = [] } = this.#deferred ?? {}
    this.#deferred = undefined
    if (isCleared) this.raw.clear()
    for (const key of deleted) this.raw.delete(key)
    for (const [key, value] of tail) put(this.raw, resolve(key), resolve(value))
  }

  *#items<Item>(itemOf: (key: unknown) => Item): Generator<Item> {
    for (const key of this.#deferred?.remainingKeys() ?? this.raw.keys()) {
      if (this.#deferred?.isCleared) break
      if (!this.#deferred?.hides(key)) yield itemOf(key)
    }
    for (const key of this.#deferred?.tail.keys() ?? []) yield itemOf(key)
  }

  #isInRaw(key: unknown): boolean {
    return this.raw.has(key) && !this.#deferred?.hides(key)
  }

  #defer(key: unknown): Deferred {
    this.tracker.defer(this, key)
    this.#deferred ??= new Deferred(this.raw)
    return this.#deferred
  }
}

function put(raw: Collection, key: unknown, value: unknown): void {
  if ('get' in raw) raw.set(key, value)
  else raw.add(key)
}

function remove(raw: Collection, key: unknown): void {
  raw.delete(key)
}

type Visit = (value: unknown, key: unknown, collection: unknown) => void

function refuseBypass(): never {
  throw new TypeError(
    'with atomic, a Map or Set of the state works only through its own methods; copy it with ctx.clone()',
  )
}

/** Every operation on it throws, and no serializer accepts a proxy. */
const unusable: object = new Proxy({}, new Proxy({}, { get: () => refuseBypass }))

/** Without their methods' types, which the views do not keep. */
const [BareMap, BareSet]: readonly [new () => object, new () => object] = [Map, Set]
const { set: setInMap } = Map.prototype
const { add: addToSet } = Set.prototype
const [sizeOfMap, sizeOfSet] = [Map, Set].map(
  ({ prototype }) => Object.getOwnPropertyDescriptor(prototype, 'size')?.get,
)

/** Throws if a call such as `Map.prototype.set.call(view, …)` has made a change that would be lost. */
export function checkNotBypassed(view: object): void {
  if ((view.constructor === Map ? sizeOfMap : sizeOfSet)?.call(view) !== 1) refuseBypass()
}

class MapView extends BareMap {
  readonly #draft: CollectionDraft

  constructor(tracker: Tracker, raw: Collection) {
    super()
    setInMap.call(this, unusable, unusable)
    this.#draft = new CollectionDraft(tracker, raw, this)
  }

  get [draftKey](): CollectionDraft {
    return this.#draft
  }

  get(key: unknown): unknown {
    return this[draftKey].get(key)
  }

  set(key: unknown, value: unknown): this {
    this[draftKey].set(key, value)
    return this
  }

  values(): IterableIterator<unknown> {
    return this[draftKey].iterate((key) => this.get(key))
  }

  entries(): IterableIterator<unknown[]> {
    return this[draftKey].iterate((key) => [this[draftKey].tracker.read(key), this.get(key)])
  }

  [Symbol.iterator](): IterableIterator<unknown> {
    return this.entries()
  }
}

class SetView extends BareSet {
  readonly #draft: CollectionDraft

  constructor(tracker: Tracker, raw: Collection) {
    super()
    addToSet.call(this, unusable)
    this.#draft = new CollectionDraft(tracker, raw, this)
  }

  get [draftKey](): CollectionDraft {
    return this.#draft
  }

  add(value: unknown): this {
    this[draftKey].set(value, undefined)
    return this
  }

  values(): IterableIterator<unknown> {
    return common.keys.call(this)
  }

  entries(): IterableIterator<unknown[]> {
    const { tracker } = this[draftKey]
    return this[draftKey].iterate((key) => [tracker.read(key), tracker.read(key)])
  }

  [Symbol.iterator](): IterableIterator<unknown> {
    return this.values()
  }
}

type View = MapView | SetView

/** The methods of both views. They cannot have a base class, because they inherit from Map and Set. */
const common = {
  has(this: View, key: unknown): boolean {
    return this[draftKey].has(key)
  },
  delete(this: View, key: unknown): boolean {
    return this[draftKey].delete(key)
  },
  clear(this: View): void {
    this[draftKey].clear()
  },
  keys(this: View): IterableIterator<unknown> {
    return this[draftKey].iterate((key) => this[draftKey].tracker.read(key))
  },
  forEach(this: View, visit: Visit, thisArg?: unknown): void {
    for (const [key, value] of this.entries()) visit.call(thisArg, value, key, this)
  },
  [inspect.custom](this: View): unknown {
    return this[draftKey].tracker.clone(this)
  },
}

const setOperations = [
  ...['union', 'intersection', 'difference', 'symmetricDifference'],
  ...['isSubsetOf', 'isSupersetOf', 'isDisjointFrom'],
]

/** Methods that only later versions of Node.js have. */
const later = {
  getOrInsert(this: MapView, key: unknown, value: unknown): unknown {
    return later.getOrInsertComputed.call(this, key, () => value)
  },
  getOrInsertComputed(this: MapView, key: unknown, compute: (key: unknown) => unknown): unknown {
    if (!this[draftKey].has(key)) this.set(key, compute(key))
    return this.get(key)
  },
  ...Object.fromEntries(
    setOperations.map((name) => [
      name,
      function (this: SetView, other: unknown): unknown {
        return Reflect.get(Set.prototype, name).call(new Set(this), other)
      },
    ]),
  ),
}

/** Makes the instances of a view pass for those of `builtIn`. */
function imitate(
  { prototype }: { readonly prototype: View },
  builtIn: typeof Map | typeof Set,
): void {
  const available = Object.entries(later).filter(([name]) => name in builtIn.prototype)
  const methods = { ...common, ...Object.fromEntries(available), constructor: builtIn }
  for (const name of Reflect.ownKeys(methods)) {
    Object.defineProperty(prototype, name, { value: Reflect.get(methods, name) })
  }
  Object.defineProperty(prototype, 'size', {
    get(this: View) {
      return this[draftKey].size
    },
  })
  // A property of the view would vanish with it.
  const set = (_target: object, key: PropertyKey) => {
    throw new TypeError(`a ${builtIn.name} in the state cannot have the property ${String(key)}`)
  }
  Object.setPrototypeOf(prototype, new Proxy(Object.create(builtIn.prototype), { set }))
}

imitate(MapView, Map)
imitate(SetView, Set)

const draftsOfVersion1 = new WeakMap<object, CollectionDraft>()

/** Such a view has the same methods, but is an ordinary object, which libraries copy without its entries. */
function version1Of(methods: View): (tracker: Tracker, raw: Collection) => object {
  const prototype: object = Object.create(methods, {
    [draftKey]: {
      get(this: object) {
        return draftsOfVersion1.get(this) ?? refuseBypass()
      },
    },
  })
  return (tracker, raw) => {
    const view: object = Object.create(prototype)
    draftsOfVersion1.set(view, new CollectionDraft(tracker, raw, view))
    return view
  }
}

const mapOfVersion1 = version1Of(MapView.prototype)
const setOfVersion1 = version1Of(SetView.prototype)

export function viewOfMap(tracker: Tracker, raw: Map<unknown, unknown>): object {
  if (tracker.style === 'version-1') return mapOfVersion1(tracker, raw)
  return new MapView(tracker, raw)
}

export function viewOfSet(tracker: Tracker, raw: Set<unknown>): object {
  if (tracker.style === 'version-1') return setOfVersion1(tracker, raw)
  return new SetView(tracker, raw)
}

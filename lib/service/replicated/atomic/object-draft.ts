/**
 * The draft of an object or error, which is also the handler of its proxy.
 *
 * The proxy's target is a *shadow*, because a proxy of a frozen object would have to return its raw
 * children. A change of attributes, as by `Object.freeze`, cannot be undone. The draft then
 * *detaches*: it copies the properties to the shadow, and works on that until the commit.
 */

import { inspect, types } from 'node:util'
import {
  allKeys,
  type DeferringDraft,
  draftKey,
  draftOf,
  isObject,
  type Properties,
  type Resolve,
  type Tracker,
} from './draft.js'
import { copyProperties, ordinary } from './kinds.js'

type Key = string | symbol

/** `console.log` shows a proxy's target, but calls this method on the proxy. */
export function inspectView(this: object): unknown {
  const draft = draftOf(this)
  return draft instanceof ObjectDraft ? draft.tracker.clone(this) : this
}

class Shadow {}
Reflect.set(Shadow.prototype, inspect.custom, inspectView)

export class ObjectDraft implements DeferringDraft, ProxyHandler<object> {
  readonly tracker: Tracker
  readonly raw: Properties
  readonly view: object
  protected isDetached = false
  readonly #shadow: object
  /** Keys that `raw` keeps until the commit. */
  #deleted: Set<Key> | undefined
  /** The keys that belong at the end, in order, from the first that was deleted and set again. */
  #last: Set<Key> | undefined

  constructor(tracker: Tracker, raw: object, shadow: object = new Shadow()) {
    this.tracker = tracker
    // Any object can be indexed.
    this.raw = raw as Properties
    this.#shadow = shadow
    // A proxy looks its trap up for each access, and finds an own property sooner.
    this.get = new.target.prototype.get
    this.set = new.target.prototype.set
    this.view = new Proxy(shadow, this)
  }

  get(shadow: object, key: Key): unknown {
    if (typeof key === 'symbol') {
      if (key === draftKey) return this
      // Libraries recognize an error by `Object.prototype.toString`, which ignores a proxy's target.
      const isTag = key === Symbol.toStringTag && this.tracker.style !== 'version-1'
      if (isTag && types.isNativeError(this.raw)) return 'Error'
    }
    this.tracker.monitor?.onRead?.(this.raw, key)
    if (this.isDetached) return Reflect.get(shadow, key)
    const holder = this.#deleted?.has(key) ? Object.getPrototypeOf(this.raw) : this.raw
    return this.tracker.read(holder?.[key])
  }

  has(shadow: object, key: Key): boolean {
    this.tracker.monitor?.onRead?.(this.raw, key)
    if (this.isDetached) return key in shadow
    const holder = this.#deleted?.has(key) ? Object.getPrototypeOf(this.raw) : this.raw
    return holder !== null && key in holder
  }

  ownKeys(shadow: object): Key[] {
    this.tracker.monitor?.onRead?.(this.raw, allKeys)
    if (this.isDetached) return Reflect.ownKeys(shadow)
    const [keys, deleted, last] = [Reflect.ownKeys(this.raw), this.#deleted, this.#last]
    if (deleted === undefined) return keys
    return [...keys.filter((key) => !deleted.has(key) && !last?.has(key)), ...(last ?? [])]
  }

  getOwnPropertyDescriptor(shadow: object, key: Key): PropertyDescriptor | undefined {
    this.tracker.monitor?.onRead?.(this.raw, key)
    if (this.isDetached) return Reflect.getOwnPropertyDescriptor(shadow, key)
    const property = this.#propertyOf(key)
    // A proxy may report such a property only if its target has it, as an array has `length`.
    const isLength = key === 'length' && Array.isArray(shadow) && property?.writable
    if (property?.configurable === false && !isLength) this.#detach()
    return property
  }

  getPrototypeOf(): object | null {
    this.tracker.monitor?.onRead?.(this.raw, '__proto__')
    return Object.getPrototypeOf(this.isDetached ? this.#shadow : this.raw)
  }

  isExtensible(shadow: object): boolean {
    this.tracker.monitor?.onRead?.(this.raw, allKeys)
    if (!Object.isExtensible(this.raw)) this.#detach()
    return Object.isExtensible(shadow)
  }

  set(shadow: object, key: Key, value: unknown, receiver: unknown): boolean {
    // Each `Reflect.set` here ends in a setter, or in `defineProperty` of the receiver.
    if (this.isDetached || receiver !== this.view) return Reflect.set(shadow, key, value, receiver)
    if (this.hasOwn(key)) return this.overwrite(key, value)
    if (key !== '__proto__' || !this.has(shadow, key)) return this.add(key, value)
    return Reflect.set({}, key, value, receiver)
  }

  defineProperty(_shadow: object, key: Key, property: PropertyDescriptor): boolean {
    const isAddition = !this.isDetached && !this.hasOwn(key) && isOrdinary(property)
    if (isAddition) return this.add(key, property.value)
    this.tracker.store(property.value)
    return Reflect.defineProperty(this.change(), key, property)
  }

  deleteProperty(_shadow: object, key: Key): boolean {
    const { raw, tracker } = this
    if (!this.isDetached && !this.hasOwn(key)) return true
    const property = Reflect.getOwnPropertyDescriptor(raw, key) ?? {}
    if (this.isDetached || !isOrdinary(property) || !Object.isExtensible(raw)) {
      return Reflect.deleteProperty(this.change(), key)
    }
    if (isIndex(key)) {
      tracker.onChange(raw, key, () => Reflect.defineProperty(raw, key, property))
      return Reflect.deleteProperty(raw, key)
    }
    tracker.defer(this, key)
    this.#deleted ??= new Set()
    this.#deleted.add(key)
    this.#last?.delete(key)
    return true
  }

  preventExtensions(): boolean {
    return Reflect.preventExtensions(this.change())
  }

  setPrototypeOf(_shadow: object, prototype: object | null): boolean {
    this.tracker.store(prototype)
    return Reflect.setPrototypeOf(this.change(), prototype)
  }

  commit(resolve: Resolve): void {
    if (this.isDetached) return this.#commitShadow(resolve)
    const { raw } = this
    for (const key of this.#deleted ?? []) delete raw[key]
    for (const key of this.#last ?? []) {
      const value = raw[key]
      delete raw[key]
      Reflect.defineProperty(raw, key, { ...ordinary, value })
    }
    this.#deleted = undefined
    this.#last = undefined
  }

  protected overwrite(key: Key, value: unknown): boolean {
    const { raw } = this
    this.tracker.onChange(raw, key, Reflect.set, raw[key])
    return assign(raw, key, this.store(key, value))
  }

  protected add(key: Key, value: unknown): boolean {
    const { raw } = this
    if (this.#deleted?.delete(key)) {
      this.#last ??= new Set()
      this.#last.add(key)
      return this.overwrite(key, value)
    }
    this.tracker.onChange(raw, key, () => delete raw[key])
    if (typeof key === 'symbol' || raw instanceof Error) this.tracker.noteUnusual(raw)
    if (this.#last && !isIndex(key)) this.#last.add(key)
    const stored = this.store(key, value)
    if (key !== '__proto__') return assign(raw, key, stored)
    return Reflect.defineProperty(raw, key, { ...ordinary, value: stored })
  }

  /** Returns what to put under `key` for `value`. */
  protected store(key: PropertyKey, value: unknown): unknown {
    const stored = this.tracker.store(value)
    if (isObject(value) && stored === value) this.#onNewObject(key, value)
    return stored
  }

  #onNewObject(key: PropertyKey, value: object): void {
    this.tracker.onReplace((resolve) => {
      const place = resolve(value) === value ? undefined : this.find(value, key)
      if (place !== undefined) Reflect.set(this.raw, place, resolve(value))
    })
  }

  /** Where `value`, which was put under `key`, is now. */
  protected find(value: unknown, key: PropertyKey): PropertyKey | undefined {
    return this.raw[key] === value ? key : undefined
  }

  /** Returns the shadow, on which any change can be made. */
  protected change(): object {
    this.tracker.defer(this, allKeys)
    this.tracker.noteUnusual(this.raw)
    this.#detach()
    return this.#shadow
  }

  protected hasOwn(key: Key): boolean {
    return Object.hasOwn(this.raw, key) && !this.#deleted?.has(key)
  }

  #propertyOf(key: Key): PropertyDescriptor | undefined {
    if (this.#deleted?.has(key)) return undefined
    const property = Reflect.getOwnPropertyDescriptor(this.raw, key)
    if (property && 'value' in property) property.value = this.tracker.read(property.value)
    return property
  }

  #detach(): void {
    if (this.isDetached) return
    const shadow = this.#shadow
    Reflect.deleteProperty(shadow, inspect.custom)
    Reflect.setPrototypeOf(shadow, Object.getPrototypeOf(this.raw))
    for (const key of this.ownKeys(shadow)) {
      Reflect.defineProperty(shadow, key, this.#propertyOf(key) ?? {})
    }
    if (!Object.isExtensible(this.raw)) Object.preventExtensions(shadow)
    this.isDetached = true
  }

  #commitShadow(resolve: Resolve): void {
    const [raw, shadow] = [this.raw, this.#shadow]
    const keys = Reflect.ownKeys(shadow)
    // Keys that are out of order are added again below.
    let kept = 0
    for (const key of Reflect.ownKeys(raw)) {
      if (key === keys[kept]) kept += 1
      else Reflect.deleteProperty(raw, key)
    }
    copyProperties(shadow, raw, resolve)
    // An object resolves to an object.
    Reflect.setPrototypeOf(raw, resolve(Object.getPrototypeOf(shadow)) as object | null)
    if (!Object.isExtensible(shadow)) Object.preventExtensions(raw)
  }
}

/** The same as `Reflect.set`, and several times as fast. */
function assign(raw: Properties, key: Key, value: unknown): boolean {
  try {
    raw[key] = value
    return true
  } catch {
    return Reflect.set(raw, key, value)
  }
}

function isOrdinary({ writable, enumerable, configurable }: PropertyDescriptor): boolean {
  return writable === true && enumerable === true && configurable === true
}

/** Such keys are listed in ascending order, whenever they were added. */
function isIndex(key: Key): boolean {
  return typeof key === 'string' && String(Number(key) >>> 0) === key && key !== '4294967295'
}

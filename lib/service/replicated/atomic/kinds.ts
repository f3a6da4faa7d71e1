/** The kinds of object that a plain state may hold (docs/DETERMINISM.md#what-the-state-may-hold). */

import { types } from 'node:util'
import { inThisRealm } from '../../../util/realm.js'

/** An error is an `object`. A `leaf` holds no other object: bytes, a date, a RegExp or a box. */
export type Kind = 'object' | 'array' | 'map' | 'set' | 'leaf'

/** `raw` must not be a view. The slower tests at the end also work for another realm's objects. */
export function kindOf(raw: object): Kind {
  if (Array.isArray(raw)) return 'array'
  // This takes a fraction of the time of `Object.getPrototypeOf`.
  const { constructor: type } = raw
  if (type === Object || type === undefined) return 'object'
  if (raw instanceof Map) return 'map'
  if (raw instanceof Set || types.isSet(raw)) return 'set'
  if (types.isMap(raw)) return 'map'
  const isLeaf =
    isBinary(raw) || types.isDate(raw) || types.isRegExp(raw) || types.isBoxedPrimitive(raw)
  return isLeaf ? 'leaf' : 'object'
}

export function isBinary(raw: object): raw is ArrayBufferView | ArrayBufferLike {
  return types.isArrayBufferView(raw) || types.isAnyArrayBuffer(raw)
}

/** What `object` holds, without calling a getter. The keys of a map or set come without a key. */
export function* childrenOf(
  object: object,
  kind: Kind = kindOf(object),
): Generator<readonly [key: unknown, value: unknown]> {
  if (kind === 'map' || kind === 'set') {
    // `kindOf` has checked the type.
    for (const entry of (object as Set<unknown>).entries()) {
      yield [undefined, entry[0]]
      if (kind === 'map') yield entry
    }
  } else if (Array.isArray(object)) {
    const values = Object.values(object)
    // Listing the keys is slow, and needed only with holes or named properties.
    yield* values.length === object.length ? values.entries() : Object.entries(object)
  } else if (kind === 'object') {
    for (const key of Reflect.ownKeys(object)) {
      yield [key, Reflect.getOwnPropertyDescriptor(object, key)?.value]
    }
  }
}

/** An array, error or object like `raw`, without its properties. */
export function emptyLike(
  raw: object,
  prototype: object | null = Object.getPrototypeOf(raw),
): object {
  if (Array.isArray(raw)) return []
  if (!types.isNativeError(raw)) return Object.create(prototype)
  return Object.setPrototypeOf(Object.assign(new Error(), { stack: raw.stack }), prototype)
}

export function copyLeaf(raw: object): object {
  if (Buffer.isBuffer(raw)) return Buffer.from(raw)
  if (types.isDate(raw)) return new Date(raw.getTime())
  return types.isTypedArray(raw) ? raw.slice() : inThisRealm(structuredClone(raw))
}

/** Copies the own properties of `from` with their attributes, and passes each value through `map`. */
export function copyProperties(from: object, to: object, map: (value: unknown) => unknown): void {
  for (const key of Reflect.ownKeys(from)) {
    const property = Reflect.getOwnPropertyDescriptor(from, key) ?? {}
    if ('value' in property) property.value = map(property.value)
    Reflect.defineProperty(to, key, property)
  }
}

/** The attributes that an assignment gives a new property. */
export const ordinary = { writable: true, enumerable: true, configurable: true } as const

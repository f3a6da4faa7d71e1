/**
 * Jest runs a test, and this package with it, in a realm of its own. What Node.js deserializes belongs
 * to the main realm, so a transferred `Map` would fail `instanceof Map`, here and in the application.
 */

/** Maps the main realm's prototypes to this realm's. Empty in the main realm. */
let ownPrototypes: Map<unknown, object> | undefined

function findPrototypes(): Map<unknown, object> {
  // A simulated browser has no `structuredClone`.
  if ((globalThis.structuredClone?.({}) ?? {}) instanceof Object) return new Map()
  const views = [Int8Array, Uint8Array, Uint8ClampedArray, Int16Array, Uint16Array, Int32Array]
  const wideViews = [Uint32Array, Float32Array, Float64Array, BigInt64Array, BigUint64Array]
  const errors = [Error, EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError]
  const types: (new () => object)[] = [Object, Array, Map, Set, ...views, ...wideViews, ...errors]
  const bytes = new ArrayBuffer(0)
  const samples = [
    ...types.map((Type) => new Type()),
    ...[new Date(0), /./, bytes, new DataView(bytes), ...['', 0, 0n, true].map(Object)],
  ]
  const { getPrototypeOf } = Object
  return new Map(samples.map((own) => [getPrototypeOf(structuredClone(own)), getPrototypeOf(own)]))
}

/** Gives a value that was just deserialized the prototypes of this realm, at every level. */
export function inThisRealm<Value>(root: Value): Value {
  ownPrototypes ??= findPrototypes()
  if (ownPrototypes.size === 0) return root
  // The set grows during this loop.
  const found = new Set<unknown>([root])
  for (const value of found) {
    if (typeof value !== 'object' || value === null) continue
    const own = ownPrototypes.get(Object.getPrototypeOf(value))
    if (own !== undefined) Object.setPrototypeOf(value, own)
    for (const child of childrenOf(value)) if (typeof child === 'object') found.add(child)
  }
  return root
}

function childrenOf(value: object): Iterable<unknown> {
  if (value instanceof Map) return [...value.keys(), ...value.values()]
  if (value instanceof Set) return value
  if (value instanceof Error) return [value.cause]
  return ArrayBuffer.isView(value) ? [] : Object.values(value)
}

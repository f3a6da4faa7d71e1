/** A deep copy that, unlike `structuredClone`, accepts the views of a transaction. */

import { types } from 'node:util'
import { isObject, type Properties, type Resolve, rawOf } from './draft.js'
import { emptyLike, kindOf, ordinary } from './kinds.js'

/** Keeps prototypes, shared references and cycles. `sourceOf` says where to read an object. */
export function cloneValue<Value>(
  root: Value,
  sourceOf: (raw: object) => object = (raw) => raw,
): Value {
  const copies = new Map<object, object>()
  const copyOf: Resolve = (value) => {
    if (!isObject(value)) return value
    const raw = rawOf(value)
    const copy = copies.get(raw) ?? beginCopy(raw, sourceOf(raw))
    copies.set(raw, copy)
    return copy
  }
  // A copy has the type of its original.
  const result = copyOf(root) as Value
  // The map grows during this loop.
  for (const [raw, copy] of copies) fill(copy, sourceOf(raw), copyOf)
  return result
}

function beginCopy(raw: object, source: object): object {
  const kind = kindOf(raw)
  if (kind === 'map') return new Map()
  if (kind === 'set') return new Set()
  if (kind !== 'leaf') return emptyLike(raw, Object.getPrototypeOf(source))
  if (Buffer.isBuffer(raw)) return Buffer.from(raw)
  if (types.isDate(raw)) return new Date(raw.getTime())
  return types.isTypedArray(raw) ? raw.slice() : structuredClone(raw)
}

function fill(copy: object, original: object, copyOf: Resolve): void {
  // It is of the same kind as `copy`.
  const source = original as Properties & Iterable<[unknown, unknown]>
  if (copy instanceof Map) {
    for (const [key, value] of source) copy.set(copyOf(key), copyOf(value))
  } else if (copy instanceof Set) {
    for (const value of source) copy.add(copyOf(value))
  } else if (isObject(copy) && kindOf(copy) !== 'leaf') {
    const [from, to] = [source, copy]
    if (Array.isArray(from)) to['length'] = from.length
    for (const key of copy instanceof Error ? ['message', 'cause', 'errors'] : []) {
      if (!Object.hasOwn(from, key)) continue
      Reflect.defineProperty(to, key, { ...ordinary, enumerable: false, value: copyOf(from[key]) })
    }
    for (const key of Object.keys(from)) {
      const value = copyOf(from[key])
      if (key in to) Reflect.defineProperty(to, key, { ...ordinary, value })
      else to[key] = value
    }
  }
}

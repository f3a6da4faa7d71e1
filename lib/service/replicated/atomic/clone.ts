/** A deep copy that, unlike `structuredClone`, accepts the views of a transaction. */

import type { ClassRegistry } from '../classes/registry.js'
import { readInstance, writeInstance } from '../classes/stored-form.js'
import { isObject, type Properties, type Resolve, rawOf } from './draft.js'
import { copyLeaf, emptyLike, kindOf, ordinary } from './kinds.js'

/** Keeps prototypes, shared references and cycles. `sourceOf` says where to read an object. */
export function cloneValue<Value>(
  root: Value,
  classes?: ClassRegistry,
  sourceOf: (raw: object) => object = (raw) => raw,
): Value {
  const copies = new Map<object, object>()
  const begin = (raw: object, source: object) =>
    classes?.isEncoded(raw)
      ? readInstance(classes, writeInstance(classes, raw))
      : beginCopy(raw, source)
  const copyOf: Resolve = (value) => {
    if (!isObject(value)) return value
    const raw = rawOf(value)
    const copy = copies.get(raw) ?? begin(raw, sourceOf(raw))
    copies.set(raw, copy)
    return copy
  }
  // A copy has the type of its original.
  const result = copyOf(root) as Value
  // The map grows during this loop.
  for (const [raw, copy] of copies) if (!classes?.isEncoded(raw)) fill(copy, sourceOf(raw), copyOf)
  return result
}

function beginCopy(raw: object, source: object): object {
  const kind = kindOf(raw)
  if (kind === 'map') return new Map()
  if (kind === 'set') return new Set()
  return kind === 'leaf' ? copyLeaf(raw) : emptyLike(raw, Object.getPrototypeOf(source))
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

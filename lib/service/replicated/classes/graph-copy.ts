/** Copies plain data with its shared references, cycles and frozen objects, and replaces instances. */

import { types } from 'node:util'
import { isBuiltInPrototype, namedKeysOf } from '../../../server/inspect/clone-check.js'
import { requireHeap } from '../../../server/inspect/heap-guard.js'
import { isObject, type Properties } from '../atomic/draft.js'
import { copyLeaf, emptyLike, type Kind, kindOf, ordinary } from '../atomic/kinds.js'

const checkHeapEvery = 65_536
/** What the map of copies needs for each object when it doubles. */
const bytesPerObject = 72

export interface CopyRules {
  /** The complete replacement of `object`, if it has one. */
  replace(object: Properties): object | undefined
  /** What takes the properties of `object`, if it is an instance or stands for one. */
  create(object: Properties): object | undefined
  /** The name of a property in the copy, or undefined to leave it out. */
  rename(key: string): string | undefined
}

/** What cannot be transferred stays as it is, for the checks to find. Bytes and dates may be shared. */
export function copyGraph(root: unknown, rules: CopyRules, leaves: 'share' | 'copy'): unknown {
  if (!isObject(root)) return root
  const copies = new Map<Properties, object>()
  const begin = (object: Properties) => {
    const kind = plainKindOf(object)
    if (kind === 'leaf') return leaves === 'copy' ? copyLeaf(object) : undefined
    return kind === 'map' ? new Map() : kind === 'set' ? new Set() : kind && emptyLike(object)
  }
  const copyOf = (value: unknown): unknown => {
    if (!isObject(value)) return value
    const known = copies.get(value) ?? rules.replace(value)
    if (known) return known
    const copy = rules.create(value) ?? begin(value)
    if (copy === undefined) return value
    if (copies.set(value, copy).size % checkHeapEvery === 0)
      requireHeap(copies.size * bytesPerObject, 'converting the instances of classes')
    return copy
  }
  const result = copyOf(root)
  // The map grows during this loop.
  for (const [from, to] of copies) fill(from, Object(to), { copyOf, rules })
  return result
}

/** Undefined for an instance of a class. */
export function plainKindOf(object: object): Kind | undefined {
  const prototype: object | null = Object.getPrototypeOf(object)
  if (prototype === Object.prototype || prototype === null) return 'object'
  if (prototype === Array.prototype) return 'array'
  if (!builtIns.has(prototype) && !isBuiltInPrototype(prototype)) return undefined
  builtIns.add(prototype)
  const kind = kindOf(object)
  const isPlain = kind !== 'object' || !Object.getPrototypeOf(prototype)
  return isPlain || types.isNativeError(object) ? kind : undefined
}

/** Prototypes that have passed, because the test reads the source of their constructors. */
const builtIns = new WeakSet<object>()

function fill(
  from: Properties,
  to: Properties,
  { copyOf, rules }: { readonly copyOf: (value: unknown) => unknown; readonly rules: CopyRules },
): void {
  const kind = kindOf(from)
  if (kind === 'leaf') return
  if (Array.isArray(from)) {
    from.forEach((value, at) => {
      to[at] = copyOf(value)
    })
    to['length'] = from.length
  } else if (to instanceof Map) {
    for (const [key, value] of Object(from)) to.set(copyOf(key), copyOf(value))
  } else if (to instanceof Set) {
    for (const value of Object(from)) to.add(copyOf(value))
  } else if ('stack' in from && types.isNativeError(from)) {
    for (const key of ['message', 'cause'].filter((each) => Object.hasOwn(from, each)))
      Reflect.defineProperty(to, key, { ...ordinary, enumerable: false, value: copyOf(from[key]) })
  }
  for (const name of Array.isArray(from) ? namedKeysOf(from) : Object.keys(from)) {
    const key = rules.rename(name)
    if (key === undefined) continue
    const value = copyOf(from[name])
    // An assignment would call a setter.
    if (key in to) Reflect.defineProperty(to, key, { ...ordinary, value })
    else to[key] = value
  }
  if (Object.isExtensible(from)) return
  if (Object.isFrozen(from)) Object.freeze(to)
  else if (Object.isSealed(from)) Object.seal(to)
  else Object.preventExtensions(to)
}

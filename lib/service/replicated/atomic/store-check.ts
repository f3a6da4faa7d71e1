/**
 * Finds what a handler has stored that a state transfer would refuse or alter.
 *
 * Only the handler's own objects, and those that it may have changed unusually, are examined. If one is
 * suspect, a search shows whether the state still holds it, and where. The verdict is replicated, so
 * its wording must not come from the engine.
 */

import { types } from 'node:util'
import { PairError } from '../../../api/errors.js'
import {
  CloneSafetyCheck,
  flawOfProperty,
  namedKeysOf,
} from '../../../server/inspect/clone-check.js'
import { pathOf } from '../../../server/inspect/state-scan.js'
import type { ClassRegistry } from '../classes/registry.js'
import { isObject, type Properties, rawOf } from './draft.js'
import { childrenOf, isBinary, kindOf } from './kinds.js'

/** The serializer's stack overflows at a few times this depth. */
const maxDepth = 1_000
const errorKeys: readonly PropertyKey[] = ['stack', 'message', 'cause']

/** The call fails with this error's own code. */
export class StoreError extends PairError {}

/** What a transaction knows just before its commit. */
export interface Changes {
  /** The handler's own objects that it has stored, at any depth. */
  readonly added: ReadonlySet<object> | undefined
  /** Stored functions and symbols, and the state's objects that may have become untransferable. */
  readonly unusual: ReadonlySet<unknown> | undefined
  readonly classes: ClassRegistry | undefined
  /** Why an instance of a class with `encode` cannot be stored. */
  problemOf(instance: object): string | undefined
  /** The objects that the handler has reached or stored, beginning with the state. */
  reached(): readonly object[]
  /** Where to read an object as the commit will leave it. */
  sourceOf(raw: object): object
}

interface Flaw {
  readonly what: string
  /** The property at fault, if it is not the object itself. */
  readonly key?: unknown
  readonly remedy?: string
}

interface Place {
  readonly parent: Place | undefined
  readonly key: unknown
}

/** Throws StoreError. */
export function checkStoredValues(changes: Changes): void {
  const { added, unusual } = changes
  let flaws: Map<unknown, Flaw> | undefined
  const binaries: Properties[] = []
  const examine = (value: unknown) => {
    const flaw = isObject(value) ? flawOf(value, changes) : flawOfValue(value)
    if (flaw) flaws = (flaws ?? new Map()).set(value, flaw)
    else if (isObject(value) && value.constructor !== Object && isBinary(value))
      binaries.push(value)
  }
  added?.forEach(examine)
  for (const value of unusual ?? []) if (!isObject(value) || !added?.has(value)) examine(value)
  const deep = added && added.size > maxDepth ? findTooDeep(added) : undefined
  if (deep) flaws = (flaws ?? new Map()).set(deep, { what: `over ${maxDepth} nested levels` })
  if (flaws || (added && overlapIn(binaries))) refuseIfHeld(changes, flaws ?? new Map(), binaries)
}

function flawOfValue(value: unknown, key?: unknown): Flaw | undefined {
  const isRefused = typeof value === 'function' || typeof value === 'symbol'
  return isRefused ? { what: `a ${typeof value}`, key } : undefined
}

/** Does not look into the objects that `raw` holds. */
function flawOf(
  raw: Properties,
  { added, sourceOf, classes, problemOf }: Changes,
): Flaw | undefined {
  if (types.isProxy(raw)) return { what: 'a Proxy' }
  // A view can be indexed like its object.
  const source = sourceOf(raw) as Properties
  const prototype: object | null = Object.getPrototypeOf(source)
  if (prototype === Object.prototype) {
    return types.isArgumentsObject(raw) ? { what: 'an arguments object' } : flawOfProperties(source)
  }
  const type = classes?.classOf(source)
  if (type?.converter) {
    const remedy = problemOf(raw)
    return remedy === undefined ? undefined : { what: `an instance of ${type.name}`, remedy }
  }
  if (type) {
    const flaw = flawOfProperties(source)
    return (
      flaw && {
        ...flaw,
        remedy: `keep plain data in the fields of ${type.name}, or declare it as { type, encode, decode }`,
      }
    )
  }
  const problem = prototype === Array.prototype ? undefined : classProblemOf(source, prototype)
  if (problem) return problem
  const kind = kindOf(raw)
  if (kind === 'object' && !types.isNativeError(raw)) {
    if (types.isModuleNamespaceObject(raw)) return { what: 'a module' }
    const isPlain = prototype === null || isObjectPrototype(prototype)
    return isPlain ? flawOfProperties(source) : { what: describeInstance(prototype) }
  }
  if (types.isSharedArrayBuffer(raw)) return { what: 'a SharedArrayBuffer' }
  if (types.isSymbolObject(raw)) return { what: 'a symbol' }
  // Listing the names on bytes takes microseconds, which a mere read should not cost.
  if (types.isStringObject(raw) || (isBinary(raw) && !added?.has(raw))) return undefined
  for (const [key, value] of childrenOf(source, kind)) {
    const flaw = flawOfValue(value, key)
    if (flaw) return flaw
  }
  if (kind === 'array') return flawOfProperties(source, extraKeysOf(source))
  const known = kind === 'object' ? errorKeys : ['lastIndex']
  const key = extraKeysOf(source).find((each) => !known.includes(each))
  return key === undefined ? undefined : { what: 'an extra property of a built-in object', key }
}

/** Of any realm. */
function isObjectPrototype(prototype: object): boolean {
  return Object.getPrototypeOf(prototype) === null && Object.keys(prototype).length === 0
}

/** Prototypes that have passed, because the test reads the source of their constructors. */
const builtIns = new WeakSet<object>()

function classProblemOf(object: Properties, prototype: object | null): Flaw | undefined {
  if (prototype === null) return undefined
  if (!builtIns.has(prototype)) {
    if (new CloneSafetyCheck().check(object, false))
      return {
        what: describeInstance(prototype, object),
        remedy: "add its class to the service's classes, or store plain data",
      }
    builtIns.add(prototype)
  }
  const hasMatched = types.isRegExp(object) && object.lastIndex !== 0
  return hasMatched ? { what: 'a RegExp whose lastIndex is not 0' } : undefined
}

/** Some libraries, such as decimal.js, put `constructor` on the instance. */
function describeInstance(prototype: object, object: object = prototype): string {
  const name: unknown = object.constructor?.name
  const isNamed = typeof name === 'string' && name !== '' && name !== 'Object'
  return isNamed ? `an instance of ${name}` : 'an object with a custom prototype'
}

function extraKeysOf(object: object): readonly PropertyKey[] {
  if (!Array.isArray(object) && !types.isTypedArray(object)) return Reflect.ownKeys(object)
  return [...namedKeysOf(object), ...Object.getOwnPropertySymbols(object)]
}

function flawOfProperties(
  object: object,
  keys: readonly PropertyKey[] = Reflect.ownKeys(object),
): Flaw | undefined {
  for (const key of keys) {
    const property = Reflect.getOwnPropertyDescriptor(object, key) ?? {}
    const what = flawOfProperty(key, property, !property.writable && Object.isFrozen(object))
    if (what !== undefined) return { what, key }
    const flaw = flawOfValue(property.value, key)
    if (flaw) return flaw
  }
  return undefined
}

function overlapIn(binaries: readonly Properties[]): string | undefined {
  if (binaries.length < 2) return undefined
  const safety = new CloneSafetyCheck()
  for (const each of binaries) safety.check(each)
  return safety.problem
}

/** An object from which a chain of more than `maxDepth` others of `objects` descends. */
function findTooDeep(objects: ReadonlySet<object>): object | undefined {
  const heights = new Map<object, number>()
  const heightOf = (object: object, depth: number): number => {
    let height = heights.get(object)
    if (height !== undefined || depth > maxDepth) return height ?? 1
    // This ends a cycle.
    heights.set(object, 0)
    height = 1
    for (const [, child] of childrenOf(object)) {
      if (isObject(child) && objects.has(child))
        height = Math.max(height, 1 + heightOf(child, depth + 1))
    }
    heights.set(object, height)
    return height
  }
  return [...objects].find((object) => heightOf(object, 1) > maxDepth)
}

/** Searches only what the handler has reached, so that the cost does not follow the state's size. */
function refuseIfHeld(
  changes: Changes,
  flaws: ReadonlyMap<unknown, Flaw>,
  binaries: readonly Properties[],
): void {
  const { added = new Set(), sourceOf } = changes
  const reached = changes.reached()
  const unvisited = new Set<unknown>([...reached, ...added, ...flaws.keys()])
  const search = (start: object, origin: string) => {
    const places = new Map<unknown, Place | undefined>([[start, undefined]])
    for (const [value, parent] of places) {
      const flaw = flaws.get(value)
      if (flaw) throw refusal(flaw, origin, parent)
      for (const [key, held] of isObject(value) ? childrenOf(sourceOf(value), kindOf(value)) : []) {
        const child = unvisited.has(held) ? held : rawOf(held)
        if (unvisited.delete(child)) places.set(child, { parent, key })
      }
    }
    return places
  }
  for (const start of reached) {
    if (added.has(start) || !unvisited.delete(start)) continue
    // An object that was removed in one place may still be held in another.
    const isState = start === reached[0]
    const places = search(start, isState ? 'state' : 'state[…]')
    const held = isState ? binaries.filter((each) => places.has(each)) : []
    const what = overlapIn(held)
    if (what === undefined) continue
    const isAtFault = (one: Properties) =>
      added.has(one) && held.some((other) => other !== one && overlapIn([one, other]))
    const fault = held.find(isAtFault)
    if (fault)
      throw refusal({ what: 'a second view of the same bytes' }, 'state', places.get(fault))
  }
}

function refusal(
  { what, key, remedy = 'store plain data' }: Flaw,
  origin: string,
  place: Place | undefined,
): StoreError {
  const steps: { readonly key: unknown }[] = key === undefined ? [] : [{ key }]
  for (let at = place; at; at = at.parent) steps.push(at)
  const path = pathOf(steps.reverse()).replace('state', origin)
  const text = `${path} would hold ${what}, which cannot be transferred, so nothing was changed; ${remedy}`
  return new StoreError('ERR_HOTPAIR_STATE', text)
}

/** Takes the views out of the objects that a handler has made and stored, as in `{ ...order }`. */

import { namedKeysOf } from '../../../server/inspect/clone-check.js'
import type { ClassRegistry } from '../classes/registry.js'
import { draftKey, draftOf, isObject, type Properties, type Resolve, rawOf } from './draft.js'
import { copyProperties, emptyLike, kindOf } from './kinds.js'

/**
 * Replaces the views in `objects`, and in the new objects that they lead to, which it adds. A frozen
 * object must be copied for that. The result is then a function that gives the copies.
 */
export function removeViews(objects: Set<object>, classes?: ClassRegistry): Resolve | undefined {
  const visit: Resolve = (value) => {
    const draft = draftOf(value)
    if (draft === undefined && isObject(value)) objects.add(value)
    return draft?.raw ?? value
  }
  let isComplete = true
  for (const object of objects) {
    if (classes?.isEncoded(object)) continue
    // A copy made by `Object.create(view.__proto__)` inherits from a view.
    if (Reflect.get(object, draftKey))
      Object.setPrototypeOf(object, rawOf(Object.getPrototypeOf(object)))
    isComplete = replaceChildren(object, visit) && isComplete
  }
  if (isComplete) return undefined
  return copyReadOnly([...objects].filter((each) => !classes?.isEncoded(each)))
}

/** Replaces objects in everything that `roots` lead to, which takes a walk of it all. */
export function replaceEverywhere(
  roots: readonly object[],
  substitutes: ReadonlyMap<unknown, object>,
  classes?: ClassRegistry,
): void {
  const objects = new Set(roots)
  const visit: Resolve = (value) => {
    if (isObject(value) && !classes?.isEncoded(value)) objects.add(value)
    return substitutes.get(value) ?? value
  }
  let isComplete = true
  for (const object of objects) isComplete = replaceChildren(object, visit) && isComplete
  if (!isComplete) copyReadOnly([...objects], substitutes)
}

function copyReadOnly(
  objects: readonly object[],
  substitutes?: ReadonlyMap<unknown, object>,
): Resolve {
  const readOnly = objects.filter(hasReadOnlyChild)
  const copies = new Map<unknown, object>(readOnly.map((each) => [each, emptyLike(each)]))
  const resolve: Resolve = (value) => copies.get(value) ?? substitutes?.get(value) ?? rawOf(value)
  for (const object of objects) {
    const copy = copies.get(object)
    if (copy === undefined) replaceChildren(object, resolve)
    else copyProperties(object, copy, resolve)
    if (copy && !Object.isExtensible(object)) Object.preventExtensions(copy)
  }
  return resolve
}

function hasReadOnlyChild(object: object): boolean {
  const isReadOnly = (key: PropertyKey) => {
    const { value, writable } = Reflect.getOwnPropertyDescriptor(object, key) ?? {}
    return isObject(value) && !writable
  }
  return ['object', 'array'].includes(kindOf(object)) && Reflect.ownKeys(object).some(isReadOnly)
}

/** Returns false if a property could not be set. */
function replaceChildren(object: object, resolve: Resolve): boolean {
  const kind = kindOf(object)
  // `kindOf` has checked the type.
  if (kind === 'map' || kind === 'set') replaceEntries(object as Set<unknown>, resolve)
  if (kind !== 'object' && kind !== 'array') return true
  let isComplete = true
  const replace = (value: unknown, key: PropertyKey) => {
    const next = isObject(value) ? resolve(value) : undefined
    if (next !== undefined && next !== value && !Reflect.set(object, key, next)) isComplete = false
  }
  if (Array.isArray(object)) object.forEach(replace)
  for (const key of Array.isArray(object) ? namedKeysOf(object) : Reflect.ownKeys(object)) {
    // Any object can be indexed by its own keys.
    replace((object as Properties)[key], key)
  }
  return isComplete
}

function replaceEntries(collection: Map<unknown, unknown> | Set<unknown>, resolve: Resolve): void {
  const entries = [...collection.entries()]
  // A digest in slices may be iterating, so the entries keep their places if they can.
  if (entries.some(([key]) => !Object.is(resolve(key), key))) collection.clear()
  for (const [key, value] of entries) {
    if ('get' in collection) collection.set(resolve(key), resolve(value))
    else collection.add(resolve(key))
  }
}

/**
 * Gives a kept state the properties that `init()` has gained. One that the former `init()` had too is
 * left alone, because a command may have deleted or replaced it.
 */

import { PairError } from '../../api/errors.js'
import { typeOf } from '../../service/replicated/state-shape.js'

/** The types in a result of `init()`. It is saved with the state. */
export interface Outline {
  readonly type: string
  readonly properties: ReadonlyMap<string, Outline>
}

/** Takes two results of `init()`, so that a random key does not count as a property. */
export function outlineOf(value: unknown, other: unknown, seen: Set<unknown> = new Set()): Outline {
  const type = typeOf(value)
  const keys = type === 'Object' && !seen.has(value) ? Object.keys(Object(value)) : []
  seen.add(value)
  const properties = keys
    .filter((key) => Object.hasOwn(Object(other), key))
    .map((key) => [key, outlineOf(Object(value)[key], Object(other)[key], seen)] as const)
  return { type, properties: new Map(properties) }
}

interface Change {
  /** A result of the new `init()`, whose parts the state may take. */
  readonly initial: unknown
  readonly outline: Outline
  readonly former: Outline | undefined
}

const anyType = ['undefined', 'Null']

/** Returns the paths that it has added. Throws `ERR_HOTPAIR_MIGRATE`. */
export function addNewProperties(state: unknown, change: Change, path = 'state'): string[] {
  const { initial, outline, former } = change
  const type = typeOf(state)
  if (type !== outline.type) {
    if (
      former?.type === outline.type ||
      [type, outline.type].some((each) => anyType.includes(each))
    )
      return []
    const text = `${path} is of type ${type}, but init() now gives it the type ${outline.type}`
    throw new PairError('ERR_HOTPAIR_MIGRATE', text)
  }
  return [...outline.properties].flatMap(([key, inner]) => {
    const [holder, value, known] = [
      Object(state),
      Object(initial)[key],
      former?.properties.get(key),
    ]
    const name = `${path}.${key}`
    if (Object.hasOwn(holder, key))
      return addNewProperties(holder[key], { initial: value, outline: inner, former: known }, name)
    if (known) return []
    const descriptor = { value, writable: true, enumerable: true, configurable: true }
    if (Reflect.defineProperty(holder, key, descriptor)) return [name]
    throw new PairError('ERR_HOTPAIR_MIGRATE', `${name} is new, but ${path} is frozen or sealed`)
  })
}

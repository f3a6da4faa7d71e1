/**
 * Gives a kept state the properties that `init()` has gained. One that the former `init()` had too is
 * left alone, because a command may have deleted or replaced it.
 */

import { PairError } from '../../api/errors.js'
import type { ClassRegistry } from '../../service/replicated/classes/registry.js'
import { typeOf } from '../../service/replicated/state-shape.js'

/** The types in a result of `init()`. It is saved with the state. */
export interface Outline {
  readonly type: string
  readonly properties: ReadonlyMap<string, Outline>
}

function typeIn(classes: ClassRegistry | undefined, value: unknown): string {
  return classes?.classOf(Object(value))?.name ?? typeOf(value)
}

/** Calls `init` twice, so that a random key does not count as a property. */
export function outlineOf(init: () => unknown, classes: ClassRegistry | undefined): Outline {
  const seen = new Set<unknown>()
  const visit = (value: unknown, other: unknown): Outline => {
    const object = Object(value)
    const isOpen = typeOf(value) === 'Object' && !seen.has(value) && !classes?.isEncoded(object)
    seen.add(value)
    const properties = (isOpen ? Object.keys(object) : [])
      .filter((key) => Object.hasOwn(Object(other), key))
      .map((key) => [key, visit(object[key], Object(other)[key])] as const)
    return { type: typeIn(classes, value), properties: new Map(properties) }
  }
  return visit(init(), init())
}

interface Change {
  /** A result of the new `init()`, whose parts the state may take. */
  readonly initial: unknown
  readonly outline: Outline
  readonly former: Outline | undefined
  readonly classes: ClassRegistry | undefined
}

const remedy = 'give the service a new version and a migrate function'
const anyType = ['undefined', 'Null']

/** Returns the paths that it has added. Throws `ERR_HOTPAIR_MIGRATE`. */
export function addNewProperties(state: unknown, change: Change, path = 'state'): string[] {
  const { initial, outline, former, classes } = change
  const type = typeIn(classes, state)
  if (type !== outline.type) {
    if (
      former?.type === outline.type ||
      [type, outline.type].some((each) => anyType.includes(each))
    )
      return []
    const text = `${path} is of type ${type}, but init() now gives it the type ${outline.type}; ${remedy}`
    throw new PairError('ERR_HOTPAIR_MIGRATE', text)
  }
  return [...outline.properties].flatMap(([key, inner]) => {
    const [holder, value] = [Object(state), Object(initial)[key]]
    const known = former?.properties.get(key)
    const name = `${path}.${key}`
    if (Object.hasOwn(holder, key))
      return addNewProperties(
        holder[key],
        { initial: value, outline: inner, former: known, classes },
        name,
      )
    if (known) return []
    const descriptor = { value, writable: true, enumerable: true, configurable: true }
    if (Reflect.defineProperty(holder, key, descriptor)) return [name]
    throw new PairError(
      'ERR_HOTPAIR_MIGRATE',
      `${name} is new, but ${path} is frozen or sealed; ${remedy}`,
    )
  })
}

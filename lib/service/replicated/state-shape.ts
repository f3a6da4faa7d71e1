/**
 * Checks that a state has what the `init()` of changed code would create. Commands may delete or
 * replace anything, so only a property that the former `init()` did not create is required. Each
 * snapshot therefore carries the shape of that `init()`.
 */

import { hasSameInit } from '../../api/fingerprint.js'
import type { InitShapes } from '../../api/program.js'
import type { AnyService } from '../definition.js'
import type { ClassRegistry } from './classes/registry.js'
import { InstanceWriter } from './classes/stored-form.js'
import type { ServiceState } from './handlers.js'

/** These keep a shape small, even if `init()` loads much data. The upper levels come first. */
const maxDepth = 8
const maxProperties = 1_000

/** The root of a state has an empty path. */
type Property = readonly [type: string, ...path: string[]]
type Shape = readonly Property[]

/** Each `root` has the user's state as a snapshot holds it. */
export class ServiceShapes<State> implements InitShapes {
  readonly #hooks: AnyService<State>
  readonly #code: string
  readonly #classes: ClassRegistry | undefined
  /** By the tables, which a state shares with the data of its snapshots. */
  readonly #shapes = new WeakMap<object, Shape>()

  constructor(hooks: AnyService<State>, code: string, classes?: ClassRegistry) {
    this.#classes = classes
    this.#hooks = hooks
    this.#code = code
  }

  record({ state, tables: bookkeeping }: ServiceState<unknown>): void {
    // After `migrate`, what commands had deleted before must remain optional.
    const all = [...shapeOf(state), ...(this.#shapes.get(bookkeeping) ?? [])]
    const distinct = new Map(all.map((property) => [idOf(property), property]))
    this.#shapes.set(bookkeeping, [...distinct.values()].slice(0, 2 * maxProperties))
  }

  save({ tables: bookkeeping }: ServiceState<unknown>): unknown {
    return this.#shapes.get(bookkeeping)
  }

  load({ tables: bookkeeping }: ServiceState<unknown>, saved: unknown): void {
    if (isShape(saved)) this.#shapes.set(bookkeeping, saved)
  }

  findMisfit(
    { state, tables: bookkeeping }: ServiceState<unknown>,
    from: string,
  ): string | undefined {
    const former = this.#shapes.get(bookkeeping)
    const isSameInit = hasSameInit(this.#code, from)
    // The text of `init` does not show the fields of a class.
    if (
      isSameInit &&
      !this.#classes &&
      spellsOut(String(this.#hooks.init), former ?? shapeOf(state))
    )
      return undefined
    const shape = this.#shapeOfInit()
    if (shape === undefined) return undefined
    this.#shapes.set(bookkeeping, shape)
    // Releases before 0.4.0 store no shape.
    const known = new Set((former ?? (isSameInit ? shape : [])).map(idOf))
    // Where the text is the same, a nested property is probably data that `init` reads.
    const depth = isSameInit ? 1 : maxDepth
    const instances = new Set(shape.filter((each) => each.at(-1) === '$class').map(parentOf))
    for (const property of shape) {
      const [type, ...path] = property
      const isChecked = path.length <= depth || instances.has(parentOf(property))
      if (!isChecked || known.has(idOf(property))) continue
      const misfit = describeMisfit(state, path, type)
      if (misfit !== undefined) return misfit
    }
    return undefined
  }

  #shapeOfInit(): Shape | undefined {
    const hooks = this.#hooks
    try {
      const initial = hooks.init()
      const writer = this.#classes && new InstanceWriter(this.#classes)
      const stored = writer?.write(initial)
      if (writer?.hasInstances) return shapeOf(stored)
      return shapeOf(hooks.snapshot ? hooks.snapshot(initial) : initial)
    } catch {
      // It may need a file that existed only for the first start.
      return undefined
    }
  }
}

/** Whether the text of `init` names all top-level properties, so that it need not be called. */
function spellsOut(init: string, shape: Shape): boolean {
  if (shape[0]?.[0] !== 'Object') return true
  const words = new Set(init.match(/[\p{ID_Continue}$]+/gu))
  const isNamed = ([, key]: Property) => key === undefined || words.has(key)
  return shape.length > 1 && !init.includes('...') && shape.every(isNamed)
}

/** Null and undefined stand for any type, and are left out. */
function shapeOf(state: unknown): Shape {
  const queue: { value: unknown; path: string[] }[] = [{ value: state, path: [] }]
  for (const { value, path } of queue) {
    const room = maxProperties - queue.length
    if (typeOf(value) !== 'Object' || path.length === maxDepth || room === 0) continue
    // The data of an encoded instance is a matter for its `decode`.
    const isEncoded = '$class' in Object(value) && '$value' in Object(value)
    for (const key of isEncoded ? ['$class'] : Object.keys(Object(value)).slice(0, room))
      queue.push({ value: Reflect.get(Object(value), key), path: [...path, key] })
  }
  return queue
    .filter(({ value }) => value !== null && value !== undefined)
    .map(({ value, path }) => [typeOf(value), ...path])
}

function describeMisfit(state: unknown, path: readonly string[], type: string): string | undefined {
  const name = ['state', ...path].join('.')
  let value = state
  for (const [index, key] of path.entries()) {
    // The parent has passed its own check, so a command has replaced or deleted it.
    if (typeOf(value) !== 'Object') return undefined
    if (!Object.hasOwn(Object(value), key) && index === path.length - 1)
      return key === '$class'
        ? `${name.slice(0, -key.length - 1)} is plain data, but an instance in init()`
        : `init() creates ${name}, which the state lacks`
    value = Reflect.get(Object(value), key)
  }
  if (value === undefined || value === null || typeOf(value) === type) return undefined
  return `${name} is of type ${typeOf(value)}, but of type ${type} in init()`
}

function isShape(value: unknown): value is Shape {
  const isProperty = (each: unknown) =>
    Array.isArray(each) && each.length > 0 && each.every((part) => typeof part === 'string')
  return Array.isArray(value) && value.every(isProperty)
}

function parentOf(property: Property): string {
  return JSON.stringify(property.slice(1, -1))
}

function idOf(property: Property): string {
  return JSON.stringify(property)
}

export function typeOf(value: unknown): string {
  return typeof value === 'object'
    ? Object.prototype.toString.call(value).slice(8, -1)
    : typeof value
}

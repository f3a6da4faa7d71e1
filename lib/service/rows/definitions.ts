/**
 * Reads from the definitions of Zod 3, Zod 4 and Valibot whether a value reaches a library's coercion. No probe can
 * tell that from an application's own `n ?? 0`, or see a coercion whose result the schema combines with others.
 */

import type { StandardSchema } from '../../api/service.js'
import { looseNameOf } from '../../operator/text/cells.js'
import { fieldOf, isContainer } from '../../tables/checks.js'
import { isEqual } from '../../tables/places.js'
import {
  apply,
  type Definition,
  definitionOf,
  fieldIn,
  hasFallback,
  innerOf,
  kindOf,
} from '../../tables/schema-definitions.js'
import { attempt } from '../../util/attempt.js'
import type { Coercion } from './probes.js'

/**
 * The coercion that gets the value, or null in its place. `nullable` if the schema takes null without one.
 * `unknown` for a function of the application, and for any definition that is not known.
 */
export type Declared = Exclude<Coercion, 'none'> | 'nullable'

interface Place {
  readonly value: unknown
  readonly path: readonly string[]
}

const takingNull = /^(null|nullable|nullish)$/
const wrappers = /^(optional|nullable|nullish|default)$/
const strictTypes = /^(number|bigint|boolean|date)$/
const coercions = new Map<unknown, Declared>([
  ['number', 'number'],
  ['bigint', 'number'],
  ['boolean', 'boolean'],
  ['string', 'string'],
  ['date', 'date'],
  [Number, 'number'],
  [BigInt, 'number'],
  [Boolean, 'boolean'],
  [String, 'string'],
])

/** The schema of one value of a row. */
export interface Field {
  readonly schema: StandardSchema
  /** What it gets. */
  readonly value: unknown
}

/** For one input, which must not change meanwhile. */
export class Definitions {
  readonly #root: Field
  /** By container and definition. Running a union or a preprocess for each value would take quadratic time. */
  readonly #results = new Map<unknown, Map<Definition, unknown>>()
  readonly #names = new Map<object, ReadonlyMap<string, string>>()

  constructor(schema: StandardSchema, value: unknown) {
    this.#root = { schema, value }
  }

  /** Undefined if a definition is not known, or the application changes the value before. */
  fieldAt(path: Place['path']): Field | undefined {
    return attempt(() => this.#within(this.#root.schema, { value: this.#root.value, path }))
  }

  #within(schema: unknown, place: Place): Field | undefined {
    const { value, path } = place
    const [step, ...rest] = path
    if (schema === undefined) return undefined
    const def = definitionOf(schema)
    if (kindOf(def) === 'never') return undefined
    const { transform } = def.effect?.type === 'preprocess' ? def.effect : definitionOf(def.in)
    if (typeof transform === 'function' && !coercions.has(transform)) {
      const prepared = this.#once(def, value, () => apply(transform, value))
      const next = step === undefined ? path : [this.#nameIn(prepared, step), ...rest]
      const found = next.reduce<unknown>(fieldOf, prepared)
      const isKept = found === null || isEqual(found, path.reduce<unknown>(fieldOf, value))
      return isKept
        ? this.#within(def.out ?? def.schema, { value: prepared, path: next })
        : undefined
    }
    if (step === undefined) return { schema: Object(schema), value }
    const inner = this.#once(def, value, () => innerOf(def, value))
    if (inner) return this.#within(inner, place)
    if (def.left === undefined)
      return this.#within(fieldIn(def, step), { value: fieldOf(value, step), path: rest })
    const left = this.#within(def.left, place)
    return declaredOf(left) === 'unknown' ? (this.#within(def.right, place) ?? left) : left
  }

  /** A `preprocess` often changes the case or spacing of names. */
  #nameIn(row: unknown, name: string): string {
    if (!isContainer(row) || Object.hasOwn(row, name)) return name
    const names =
      this.#names.get(row) ?? new Map(Object.keys(row).map((each) => [looseNameOf(each), each]))
    this.#names.set(row, names)
    return names.get(looseNameOf(name)) ?? name
  }

  #once(def: Definition, value: unknown, find: () => unknown): unknown {
    if (!isContainer(value)) return find()
    const known = this.#results.get(value) ?? new Map<Definition, unknown>()
    if (!known.has(def)) this.#results.set(value, known.set(def, attempt(find)))
    return known.get(def)
  }
}

export function declaredOf(field: Field | undefined): Declared {
  return attempt(() => field && ofStages(field)) ?? 'unknown'
}

/** `number`, `bigint`, `boolean` or `date`, if a field of an object takes no other value but null or none. */
export function strictTypeOf(row: StandardSchema, field: string): string | undefined {
  return attempt(() => {
    const root = definitionOf(row)
    if (!/^(strict_|loose_)?object$/.test(kindOf(root)) || 'fallback' in root) return undefined
    let def = definitionOf(fieldIn(root, field))
    while (wrappers.test(kindOf(def)) && !('fallback' in def))
      def = definitionOf(def.innerType ?? def.wrapped)
    const isStrict = strictTypes.test(kindOf(def)) && !def.coerce && !('fallback' in def)
    return isStrict ? kindOf(def) : undefined
  })
}

/** Whether its schema, or one that it wraps, has a fallback. */
export function fallsBack(field: Field | undefined): boolean {
  const { schema, value } = field ?? {}
  const def = definitionOf(schema)
  if (hasFallback(def)) return true
  const inner = attempt(() => innerOf(def, value))
  return inner !== undefined && fallsBack({ schema: Object(inner), value })
}

function ofStages({ schema, value }: Field): Declared {
  let current = value
  let declared: Declared = 'unknown'
  for (const stage of definitionsFor(schema, value)) {
    const [kind, convert] = [kindOf(stage), stage.operation ?? stage.transform]
    const name = stage.coerce ? kind : /^to_(\w+)/.exec(kind)?.[1]
    const coercion = coercions.get(name) ?? coercions.get(convert)
    if (coercion) return coercion
    if (takingNull.test(kind)) declared = 'nullable'
    if (kind !== 'transform' && kind !== 'preprocess') continue
    // The application answers for any other value that it passes on.
    current = attempt(() => apply(convert, current))
    if (current !== null) break
  }
  return declared
}

/** The definitions that `value` passes in order, including wrappers. */
function definitionsFor(schema: unknown, value: unknown): readonly Definition[] {
  const def = definitionOf(schema)
  const pipe: unknown[] | undefined = def.out ? [def.in, def.out] : def.pipe
  if (Array.isArray(pipe)) return pipe.flatMap((each) => definitionsFor(each, value))
  const inner = value === null && takingNull.test(kindOf(def)) ? undefined : innerOf(def, value)
  if (inner === undefined) return [def]
  const stages = definitionsFor(inner, value)
  if (def.effect?.type === 'preprocess') return [def.effect, ...stages]
  return def.effect ? [...stages, def.effect] : stages
}

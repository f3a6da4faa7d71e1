/**
 * Reads from the definitions of Zod 3, Zod 4 and Valibot whether a value reaches a library's coercion. No probe can
 * tell that from an application's own `n ?? 0`, or see a coercion whose result the schema combines with others.
 */

import { fieldOf } from '../../tables/checks.js'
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

type Definition = ReturnType<typeof definitionOf>

const takingNull = /^(null|nullable|nullish)$/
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

export function declaredFor(schema: unknown, input: unknown, path: Place['path']): Declared {
  return attempt(() => within(schema, { value: input, path })) ?? 'unknown'
}

function within(schema: unknown, place: Place): Declared {
  const { value, path } = place
  const [step, ...rest] = path
  if (schema === undefined) return 'unknown'
  const def = definitionOf(schema)
  const { transform } = def.effect?.type === 'preprocess' ? def.effect : definitionOf(def.in)
  if (typeof transform === 'function' && !coercions.has(transform)) {
    const prepared = transform(value, { addIssue() {}, issues: [], path: [] })
    const found = path.reduce<unknown>(fieldOf, prepared)
    const isKept = found === null || found === path.reduce<unknown>(fieldOf, value)
    return isKept ? within(def.out ?? def.schema, { value: prepared, path }) : 'unknown'
  }
  if (step === undefined) return ofStages(stagesOf(schema, value))
  const inner = innerOf(def, value)
  if (inner) return within(inner, place)
  if (def.left === undefined)
    return within(fieldIn(def, step), { value: fieldOf(value, step), path: rest })
  const left = within(def.left, place)
  return left === 'unknown' ? within(def.right, place) : left
}

function ofStages(stages: readonly Definition[]): Declared {
  let declared: Declared = 'unknown'
  for (const stage of stages) {
    const [kind, convert] = [kindOf(stage), stage.operation ?? stage.transform]
    const name = stage.coerce ? kind : /^to_(\w+)/.exec(kind)?.[1]
    const coercion = coercions.get(name) ?? coercions.get(convert)
    if (coercion || kind === 'transform' || kind === 'preprocess') return coercion ?? declared
    if (takingNull.test(kind)) declared = 'nullable'
  }
  return declared
}

/** The steps that `value` passes in order. */
function stagesOf(schema: unknown, value: unknown): readonly Definition[] {
  const def = definitionOf(schema)
  const pipe: unknown[] | undefined = def.out ? [def.in, def.out] : def.pipe
  if (Array.isArray(pipe)) return pipe.flatMap((each) => stagesOf(each, value))
  const inner = value === null && takingNull.test(kindOf(def)) ? undefined : innerOf(def, value)
  if (inner === undefined) return [def]
  const stages = stagesOf(inner, value)
  if (def.effect?.type === 'preprocess') return [def.effect, ...stages]
  return def.effect ? [...stages, def.effect] : stages
}

function definitionOf(schema: unknown) {
  const { _zod, _def } = Object(schema)
  return Object(_zod?.def ?? _def ?? schema)
}

function kindOf(def: Definition): string {
  return String(def.typeName?.slice('Zod'.length) ?? def.type).toLowerCase()
}

function innerOf(def: Definition, value: unknown): unknown {
  if (def.typeName === 'ZodBranded') return def.type
  if (def.options)
    return [...def.options].find((each) => {
      const result = each?.['~standard']?.validate(value)
      return result && !result.issues
    })
  return def.in ?? def.innerType ?? def.schema ?? def.wrapped ?? def.getter?.()
}

function fieldIn(def: Definition, name: string): unknown {
  const fields =
    typeof def.shape === 'function' ? def.shape() : (def.shape ?? def.entries ?? def.items)
  if (fields && Object.hasOwn(fields, name)) return fields[name]
  const item = def.typeName === 'ZodArray' ? def.type : (def.element ?? def.item)
  return item ?? def.valueType ?? def.value ?? def.catchall ?? def.rest
}

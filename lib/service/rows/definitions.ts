/**
 * Finds out whether null reaches a library's coercion. No probe can tell that from an application's own
 * `n ?? 0`, which gives the same results. So this reads the definitions of Zod 3, Zod 4 and Valibot.
 */

import { fieldOf } from '../../tables/checks.js'
import { attempt } from '../../util/attempt.js'

/** `unknown` for a function of the application, and for any definition that is not known. */
export type NullHandling = 'handled' | 'coerced' | 'unknown'

interface Place {
  readonly value: unknown
  readonly path: readonly string[]
}

const takingNull = /^(Zod)?(null|nullable|nullish)$/i
const coercingAction = /^to_(number|bigint|boolean|date|string)$/
const coercions: readonly unknown[] = [Number, BigInt, Boolean, String]

/** `input` has null at `path`. */
export function nullHandlingOf(schema: unknown, input: unknown, path: Place['path']): NullHandling {
  return attempt(() => handlingOf(schema, { value: input, path })) ?? 'unknown'
}

function handlingOf(schema: unknown, place: Place): NullHandling {
  if (schema === undefined) return 'unknown'
  const def = definitionOf(schema)
  const { value, path } = place
  const [step, ...rest] = path
  if (step === undefined && takingNull.test(String(def.typeName ?? def.type))) return 'handled'
  if (step === undefined && isCoercion(def)) return 'coerced'
  const { transform } = def.effect?.type === 'preprocess' ? def.effect : definitionOf(def.in)
  if (typeof transform === 'function') {
    const prepared = transform(value, { addIssue() {}, issues: [], path: [] })
    const isKept = path.reduce<unknown>(fieldOf, prepared) === null
    return isKept ? handlingOf(def.out ?? def.schema, { value: prepared, path }) : 'unknown'
  }
  const inner = def.options ? optionFor(def.options, value) : innerOf(def)
  if (inner || step === undefined) return handlingOf(inner, place)
  if (def.left === undefined)
    return handlingOf(fieldIn(def, step), { value: fieldOf(value, step), path: rest })
  const left = handlingOf(def.left, place)
  return left === 'unknown' ? handlingOf(def.right, place) : left
}

type Definition = ReturnType<typeof definitionOf>

function definitionOf(schema: unknown) {
  const { _zod, _def } = Object(schema)
  return Object(_zod?.def ?? _def ?? schema)
}

function isCoercion(def: Definition): boolean {
  const { type, operation, transform } = def.pipe?.[1] ?? def.effect ?? definitionOf(def.out)
  return (
    def.coerce || coercingAction.test(String(type)) || coercions.includes(operation ?? transform)
  )
}

function optionFor(options: Iterable<unknown>, value: unknown): unknown {
  return [...options].find((each) => !Object(each)['~standard'].validate(value).issues)
}

function innerOf(def: Definition): unknown {
  if (def.typeName === 'ZodBranded') return def.type
  return def.in ?? def.innerType ?? def.schema ?? def.wrapped ?? def.getter?.()
}

function fieldIn(def: Definition, name: string): unknown {
  const fields =
    typeof def.shape === 'function' ? def.shape() : (def.shape ?? def.entries ?? def.items)
  if (fields && Object.hasOwn(fields, name)) return fields[name]
  const item = def.typeName === 'ZodArray' ? def.type : (def.element ?? def.item)
  return item ?? def.valueType ?? def.value ?? def.catchall ?? def.rest
}

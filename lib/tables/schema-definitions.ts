/** Reads the definitions of Zod 3, Zod 4 and Valibot, which Standard Schema does not expose. */

import { attempt } from '../util/attempt.js'
import { copyOf } from './checks.js'

const primitiveKinds = /^(string|number|bigint|boolean|(native)?enum|literal|picklist|null|never)$/
const plainKinds =
  /^((strict_|loose_)?object|array|record|tuple|date|any|unknown|optional|null(able|ish)|default|(discriminated)?union|variant)$/
const modifying = new WeakMap<object, boolean>()

/** Its fields differ by library and kind. */
export type Definition = ReturnType<ObjectConstructor>

export function definitionOf(schema: unknown): Definition {
  const { _zod, _def } = Object(schema)
  return Object(_zod?.def ?? _def ?? schema)
}

export function kindOf(def: Definition): string {
  return String(def.typeName?.slice('Zod'.length) ?? def.type).toLowerCase()
}

/** Whether it gives a fixed value for whatever it refuses. */
export function hasFallback(def: Definition): boolean {
  return kindOf(def) === 'catch' || 'fallback' in def
}

export function innerOf(def: Definition, value: unknown): unknown {
  if (def.typeName === 'ZodBranded') return def.type
  if (def.options)
    return [...def.options].find((each) => {
      const result = each?.['~standard']?.validate(copyOf(value))
      return result && !result.issues
    })
  return def.in ?? def.innerType ?? def.schema ?? def.wrapped ?? def.getter?.()
}

export function fieldIn(def: Definition, name: string): unknown {
  const fields =
    typeof def.shape === 'function' ? def.shape() : (def.shape ?? def.entries ?? def.items)
  if (fields && Object.hasOwn(fields, name)) return fields[name]
  const item = def.typeName === 'ZodArray' ? def.type : (def.element ?? def.item)
  return item ?? def.valueType ?? def.value ?? def.catchall ?? def.rest
}

/** False only if no function of the application gets an object from it, so that its input needs no copy. */
export function mayModifyInput(schema: object): boolean {
  let answer = modifying.get(schema)
  if (answer === undefined) {
    const vendor = Object(schema)['~standard']?.vendor
    // A recursive schema overflows the stack.
    answer = !/^(zod|valibot)$/.test(vendor) || attempt(() => isPlain(schema)) !== true
    modifying.set(schema, answer)
  }
  return answer
}

function isPlain(schema: unknown): boolean {
  const def = definitionOf(schema)
  if (takesPrimitive(def)) return true
  const isCustom = (check: unknown) => /^(custom|overwrite)$/.test(definitionOf(check).check)
  if (!plainKinds.test(kindOf(def)) || def.pipe || def.checks?.some(isCustom)) return false
  const shape = typeof def.shape === 'function' ? def.shape() : (def.shape ?? def.entries)
  const parts = [...Object.values(shape ?? def.items ?? {}), ...(def.options ?? [])]
  return [...parts, fieldIn(def, '\0'), def.innerType, def.wrapped].every(
    (part) => part === undefined || part === null || isPlain(part),
  )
}

function takesPrimitive(def: Definition): boolean {
  const first = def.in ?? (def.effect?.type === 'preprocess' ? undefined : def.schema)
  return first ? takesPrimitive(definitionOf(first)) : primitiveKinds.test(kindOf(def))
}

/** Calls a transform outside its schema. */
export function apply(transform: (...args: unknown[]) => unknown, value: unknown): unknown {
  return transform(copyOf(value), contextOfTransform())
}

export function contextOfTransform(): object {
  return { addIssue() {}, issues: [], path: [] }
}

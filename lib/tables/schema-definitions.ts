/** Reads the definitions of Zod 3, Zod 4 and Valibot, which Standard Schema does not expose. */

import { copyOf } from './checks.js'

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

/** Calls a transform outside its schema. */
export function apply(transform: (...args: unknown[]) => unknown, value: unknown): unknown {
  return transform(copyOf(value), contextOfTransform())
}

export function contextOfTransform(): object {
  return { addIssue() {}, issues: [], path: [] }
}

/** Applies the `row` and `key` schemas of a table. */

import { inspect, isDeepStrictEqual } from 'node:util'
import type { StandardSchema } from '../api/service.js'
import { isThenable } from '../util/thenable.js'

const maxIssues = 3
const maxTextLength = 200
const maxShownLength = 80

export type Checked =
  | { readonly value: unknown; readonly problem?: undefined }
  | { readonly problem: string; readonly fields: readonly string[] }

/** A `problem` names the first fields that do not fit. */
export function check(schema: StandardSchema, value: unknown): Checked {
  const result = schema['~standard'].validate(value)
  if (isThenable(result)) {
    // An unhandled rejection would end the process.
    result.then(undefined, () => {})
    return { problem: 'the schema is asynchronous, or has thrown', fields: [] }
  }
  if (!('issues' in result && result.issues)) return { value: Object(result).value }
  const paths = result.issues.map(({ path = [] }) =>
    path.map((step) => String(typeof step === 'object' ? step.key : step)),
  )
  const texts = result.issues.slice(0, maxIssues).map(({ message }, at) => {
    const field = paths[at]?.length ? `field ${JSON.stringify(paths[at].join('.'))}: ` : ''
    return `${field}${message}`.slice(0, maxTextLength)
  })
  return { problem: texts.join('; '), fields: paths.map(([field = '']) => field) }
}

export function describeKey(key: unknown): string {
  const text = inspect(key, { breakLength: Infinity, compact: true, maxStringLength: 64 })
  return text.length > maxShownLength ? `${text.slice(0, maxShownLength)}…` : text
}

export function fieldOf(row: unknown, field: string): unknown {
  return isContainer(row) && Object.hasOwn(row, field) ? row[field] : undefined
}

interface Versions {
  /** What the schema was given. */
  readonly input: unknown
  /** The row that is replaced. It is called only if the schema has removed a field. */
  stored(): unknown
  onRestored?: ((path: string) => void) | undefined
}

/**
 * Puts back the stored fields that a handler has passed on unchanged, and the schema has removed. A
 * schema that lacks a field, as after a rollback, would otherwise erase it from each row that is written.
 */
export function withStoredFields(output: unknown, versions: Versions): unknown {
  return lacksField(output, versions.input)
    ? restore(output, { ...versions, former: versions.stored(), path: '' })
    : output
}

function lacksField(output: unknown, input: unknown): boolean {
  if (output === input || !areAlike(output, input) || !isContainer(input)) return false
  for (const field in input) {
    if (input[field] === undefined) continue
    if (!Object.hasOwn(output, field) || lacksField(output[field], input[field])) return true
  }
  return false
}

function restore(
  output: unknown,
  place: Omit<Versions, 'stored'> & { readonly former: unknown; readonly path: string },
): unknown {
  const { input, former, path, onRestored } = place
  if (!areAlike(output, input) || !isContainer(input) || !isContainer(former)) return output
  if (Array.isArray(output) && Array.isArray(input) && Array.isArray(former)) {
    const formerOf = (item: unknown, at: number) =>
      isDeepStrictEqual(former[at], item)
        ? item
        : (former.find((each) => isDeepStrictEqual(each, item)) ?? former[at])
    return output.map((item, at) =>
      lacksField(item, input[at])
        ? restore(item, { ...place, input: input[at], former: formerOf(input[at], at) })
        : item,
    )
  }
  const entries = Object.entries(output).map(([field, value]) => {
    const inner = { input: fieldOf(input, field), former: fieldOf(former, field) }
    return [field, restore(value, { ...inner, path: `${path}${field}.`, onRestored })]
  })
  for (const [field, value] of Object.entries(input)) {
    if (value === undefined || Object.hasOwn(output, field)) continue
    if (!isDeepStrictEqual(value, fieldOf(former, field))) continue
    entries.push([field, value])
    onRestored?.(path + field)
  }
  return Object.fromEntries(entries)
}

/** Two plain objects, or two arrays of one length. */
function areAlike(output: unknown, input: unknown): output is Record<string, unknown> {
  if (!Array.isArray(output)) return isContainer(output) && !Array.isArray(input)
  return Array.isArray(input) && input.length === output.length
}

/** Whether a row has fields. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null) return false
  return (
    Object.getPrototypeOf(value) === Object.prototype ||
    Object.prototype.toString.call(value) === '[object Object]'
  )
}

function isContainer(value: unknown): value is Record<string, unknown> {
  return Array.isArray(value) || isRecord(value)
}

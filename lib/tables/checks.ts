/** Applies the `row` and `key` schemas of a table. */

import { inspect, types } from 'node:util'
import type { SchemaIssue, StandardSchema } from '../api/service.js'
import { attempt } from '../util/attempt.js'
import { isThenable } from '../util/thenable.js'

const maxDepth = 100
const maxIssues = 3
const maxTextLength = 200
const maxShownLength = 80

export interface Issue {
  readonly path: readonly unknown[]
  readonly message: string
  /** Why each branch of a union has failed. Some libraries give each issue a list of its own. */
  readonly branches: readonly (readonly Issue[])[]
}

export interface Refusal {
  /** Names the first fields that do not fit. */
  readonly problem: string
  readonly fields: readonly string[]
  readonly issues: readonly Issue[]
}

export type Checked = { readonly value: unknown; readonly problem?: undefined } | Refusal

export function check(schema: StandardSchema, value: unknown): Checked {
  const result = schema['~standard'].validate(value)
  if (isThenable(result)) {
    // An unhandled rejection would end the process.
    result.then(undefined, () => {})
    return { problem: 'the schema is asynchronous, or has thrown', fields: [], issues: [] }
  }
  if (!('issues' in result && result.issues)) return { value: Object(result).value }
  return refusalOf(Array.from(result.issues, (issue) => issueOf(issue, [])))
}

/** A further run, which leaves `value` as it is. Undefined if the schema throws. */
export function checkCopy(schema: StandardSchema, value: unknown): Checked | undefined {
  return attempt(() => check(schema, snapshotOf(value)))
}

/** The standard has no issues of a union's branches, so these are those of Zod, Valibot and ArkType. */
function issueOf(issue: SchemaIssue, outer: readonly unknown[]): Issue {
  const steps = Array.from(issue.path ?? [], (step) =>
    typeof step === 'object' ? step?.key : step,
  )
  const path = [...outer, ...steps]
  const { errors, issues, propString } = Object(issue)
  const nested: unknown = errors ?? issues
  const branches = (Array.isArray(nested) ? nested : []).map((branch) =>
    [branch].flat().map((each) => issueOf(Object(each), propString === undefined ? path : [])),
  )
  return { path, message: String(issue.message), branches }
}

export function refusalOf(issues: readonly Issue[]): Refusal {
  const texts = issues.slice(0, maxIssues).map(({ path, message }) => {
    const field = path.length > 0 ? `field ${JSON.stringify(path.map(String).join('.'))}: ` : ''
    return `${field}${message}`.slice(0, maxTextLength)
  })
  const fields = issues.map(({ path: [field = ''] }) => String(field))
  return { problem: texts.join('; '), fields, issues }
}

export function describeKey(key: unknown): string {
  const text = inspect(key, { breakLength: Infinity, compact: true, maxStringLength: 64 })
  return text.length > maxShownLength ? `${text.slice(0, maxShownLength)}…` : text
}

export function fieldOf(row: unknown, field: string): unknown {
  return isContainer(row) && Object.hasOwn(row, field) ? row[field] : undefined
}

/** Whether a row has fields. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null) return false
  return (
    Object.getPrototypeOf(value) === Object.prototype ||
    Object.prototype.toString.call(value) === '[object Object]'
  )
}

export function isContainer(value: unknown): value is Record<string, unknown> {
  return Array.isArray(value) || isRecord(value)
}

/** Each run of a schema gets one, because a `preprocess` may change its argument. */
export function copyOf(value: unknown): unknown {
  if (!isContainer(value)) return snapshotOf(value)
  if (Array.isArray(value)) return value.map(copyOf)
  const copy = { ...value }
  for (const name in copy) if (typeof copy[name] === 'object') copy[name] = copyOf(copy[name])
  return copy
}

/** Copies what a schema could modify. Unlike `copyOf`, it keeps instances, and frozen objects stay frozen. */
export function snapshotOf(value: unknown): unknown {
  try {
    return copyMutable(value)
  } catch {
    // The encoder reports a cycle, unless the schema drops it.
    return value
  }
}

function copyMutable(value: unknown, depth = 0): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (depth > maxDepth) throw new RangeError('too deep')
  const inner = (part: unknown) => copyMutable(part, depth + 1)
  const prototype = Object.getPrototypeOf(value)
  let copy: object
  if (prototype === Object.prototype || prototype === null) {
    const fields: Record<string, unknown> = { ...value }
    for (const name in fields)
      if (typeof fields[name] === 'object') fields[name] = inner(fields[name])
    copy = fields
  } else if (prototype === Array.prototype) copy = Array.prototype.map.call(value, inner)
  else if (types.isDate(value)) copy = new Date(value.getTime())
  else if (value instanceof Map)
    copy = new Map(Array.from(value, ([key, each]) => [key, inner(each)]))
  else if (value instanceof Set) copy = new Set(Array.from(value, inner))
  else return value
  return Object.isFrozen(value) ? Object.freeze(copy) : copy
}

/** Tells the times in an `expires` field from the values that can only be mistakes. */

import { types } from 'node:util'
import { describeKey } from './checks.js'

/** As seconds, these are the years from 2001 on. As milliseconds, they end in March 1973. */
export const secondsRange = { from: 1e9, to: 1e11 } as const

/** Infinite for a value that never expires. */
export function timeOf(value: unknown): number {
  const time = typeof value === 'number' || types.isDate(value) ? Number(value) : Number.NaN
  return Number.isNaN(time) || isInSeconds(time) ? Infinity : time
}

/** Completes "its field …". HTTP, for one, turns a date into a string. */
export function mistakeIn(value: unknown): string | undefined {
  if (value === undefined || value === null) return undefined
  if (typeof value !== 'number' && !types.isDate(value))
    return `must be a date, milliseconds or null, but has the type ${typeof value}`
  if (!isInSeconds(Number(value))) return undefined
  return `has the time ${Number(value)}, which looks like seconds; multiply it by 1000`
}

/** The same for a schema that has coerced "no time" into 1970. */
export function inventionIn(given: unknown, output: unknown): string | undefined {
  const isNothing =
    given === null || given === false || (typeof given === 'string' && !given.trim())
  if (!isNothing || timeOf(output) !== 0) return undefined
  return `is ${describeKey(given)}, which the schema turns into 1970; let it accept null, as with .nullish()`
}

function isInSeconds(time: number): boolean {
  return time >= secondsRange.from && time < secondsRange.to
}

/** Other values for the fields of a row, to show what a schema computes from them. See `schema-trial.ts`. */

import { types } from 'node:util'
import type { StandardSchema } from '../api/service.js'
import { checkCopy, isRecord } from './checks.js'
import { type Place, withValues } from './places.js'
import { type Patch, wordsIn } from './stand-in-guesses.js'

/** A schema may count up to a number, or through the days up to a date. */
const far = 100_000
const farDate = new Date('2100-01-01')
const longList = 300
const maxChoices = 8

/** Patches that cross a threshold, remove or fill a value, empty a list, or choose another word of an enum. */
export function* variationsOf(
  schema: StandardSchema,
  row: unknown,
  leaves: readonly Place[],
): Generator<Patch> {
  const patchOf = (otherFor: (leaf: Place) => unknown): Patch =>
    leaves.map((leaf) => [leaf, otherFor(leaf)] as const).filter(([, other]) => other !== undefined)
  for (const bound of [0, 1, far, -1]) yield patchOf(({ value }) => boundFor(value, bound))
  for (const digit of '019') yield patchOf(({ value }) => withDigits(value, digit))
  for (const blank of [undefined, null]) yield leaves.map((leaf) => [leaf, blank])
  const lists = new Set(leaves.map(listAround))
  yield [...lists].flatMap((list) => (list ? [[list, []] as const] : []))

  const refused = withValues(
    row,
    patchOf(({ value }) => (typeof value === 'string' ? '\0' : undefined)),
  )
  const checked = checkCopy(schema, refused)
  const issues = checked?.problem === undefined ? [] : checked.issues
  const choices = new Map(issues.map(({ path, message }) => [path.at(-1), wordsIn(message)]))
  for (let at = 0; at < maxChoices; at += 1) yield patchOf(({ field }) => choices.get(field)?.[at])
}

/** Values that a schema is likely to treat differently, or to normalize, round, clamp or shorten. `literals` are from its source. */
export function unusualLike(
  value: unknown,
  literals: readonly (string | number)[],
): readonly unknown[] {
  const texts = literals.filter((each) => typeof each === 'string')
  const numbers = literals.flatMap((each) => (typeof each === 'number' ? [each, each + 1] : []))
  if (typeof value === 'number')
    return [-value - 1, value + 0.125, -value - 0.125, 1e15, ...numbers]
  if (typeof value === 'bigint') return [-value - 1n, 10n ** 15n]
  if (typeof value === 'boolean') return [!value]
  if (typeof value === 'string') {
    const cases = [value.toUpperCase(), value.toLowerCase()]
    const joined = texts.flatMap((text) => [text, text + value, value + text])
    return [
      ` Aa-0 ${value}.a0 `,
      '',
      value + value,
      value.replace(/Z$/, '+02:00'),
      ...cases,
      ...joined,
    ]
  }
  if (types.isDate(value)) return [new Date(value.getTime() + 1), farDate, new Date(0)]
  if (value === null || value === undefined)
    return ['', 'a', 'Aa-0'.repeat(8), 0, 1, far, true, ...literals]
  if (value instanceof Map) return [new Map()]
  if (value instanceof Set)
    return [new Set(), new Set([...value].flatMap((each) => [each, ...unusualLike(each, [])]))]
  if (isRecord(value))
    return [
      { ...value, other: 0 },
      { ...value, other: '' },
    ]
  if (!Array.isArray(value)) return []
  const long = Array.from({ length: longList }, (_, at) => value[at % value.length] ?? 0)
  return [[...value, ...value].reverse(), [...value, ''], [], long]
}

/** Another value of the same format, for a schema that refuses a distant one. */
export function shifted(value: unknown): unknown {
  if (typeof value === 'number') return value + 1
  if (typeof value !== 'string') return undefined
  return value.replace(/[a-e1-8]/i, (found) => String.fromCharCode(found.charCodeAt(0) + 1))
}

/** Text that has more items, whichever separator a schema splits it at. */
export function withMoreItems(value: unknown): unknown {
  return typeof value === 'string' ? `${value},1;2 3|4\n5\t6/7:8` : undefined
}

function boundFor(value: unknown, bound: number): unknown {
  if (typeof value === 'bigint') return BigInt(bound)
  if (types.isDate(value)) return new Date(bound === far ? farDate : bound)
  if (typeof value === 'number') return bound
  if (value === null && bound === 1) return bound
  const isText = typeof value === 'string' || value === null
  return isText && bound <= 1 ? (bound < 0 ? 'a' : '') : undefined
}

/** Text that a schema parses mostly stays valid with other numbers. */
function withDigits(value: unknown, digit: string): string | undefined {
  if (typeof value !== 'string' || !/\d/.test(value)) return undefined
  return value.replace(/\d+/g, ({ length }) => (length > 4 ? digit : digit.repeat(length)))
}

function listAround({ parent }: Place): Place | undefined {
  return parent && (Array.isArray(parent.value) ? parent : listAround(parent))
}

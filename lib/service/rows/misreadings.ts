/**
 * Judges what a schema has made of one value of a file. JavaScript's coercions accept nearly anything, so
 * their result counts only if the value is a known spelling of it. The application's own conversions
 * are trusted. A schema does not say which it uses, so it is *probed* with other values.
 */

import { types } from 'node:util'
import type { DecimalMark } from '../../api/rows.js'
import { describeKey, isContainer } from '../../tables/checks.js'
import { isEqual, typeOf } from '../../tables/places.js'
import { attempt } from '../../util/attempt.js'
import { spells } from './spellings.js'

/** A probe's result if the schema refuses its value. */
export const refused: unique symbol = Symbol('refused')
/** A probe's result once a record has had too many. */
export const untried: unique symbol = Symbol('untried')

export interface Conversion {
  /** As it is in the file. */
  readonly given: unknown
  /** What the schema has got in its place. Undefined for a missing field. */
  readonly offered: unknown
  readonly output: unknown
  readonly mark: DecimalMark | undefined
  /** The output for another value in this place. */
  probe(value: unknown): unknown
}

const anyText = 'no known word'
const decimalComma = /^\s*[-+]?[\d.]+,\d+\s*$/

/** Undefined if the output may be stored. */
export function misreadingOf(conversion: Conversion): string | undefined {
  return isRight(conversion) ? undefined : `would become ${describeKey(conversion.output)}`
}

/** Whether the schema makes true of any text, and so false of a missing value. */
export function coercesToBoolean({ probe }: Pick<Conversion, 'probe'>): boolean {
  const output = probe(anyText)
  return output === true || output === untried
}

/** Whether `output` is what one of JavaScript's coercions makes of `value`. */
export function isCoerced(value: unknown, output: unknown): boolean {
  const coerce = coercions[typeOf(output)]
  return (
    coerce !== undefined &&
    isEqual(
      attempt(() => coerce(value)),
      output,
    )
  )
}

const coercions: Readonly<Record<string, (value: unknown) => unknown>> = {
  string: String,
  number: Number,
  boolean: Boolean,
  bigint: (value) => Reflect.apply(BigInt, undefined, [value]),
  '[object Date]': (value) => Reflect.construct(Date, [value]),
}

function isRight(conversion: Conversion): boolean {
  const { given, offered, output, mark, probe } = conversion
  if (output === undefined || (output === offered && offered === given)) return true
  if (offered === undefined) {
    if (output === false && coercesToBoolean(conversion)) return probe(null) !== null
    return output !== 'undefined'
  }
  if (typeof offered === 'string') return isRightForText(conversion, offered)
  if (isContainer(offered)) return !isCoerced(offered, output)
  if (offered === null) return output === null || !coercesNull(conversion)
  if (offered === given || typeOf(output) === typeOf(offered)) return true
  if (typeof given === 'string' && spells(given, output, mark)) return true
  return probe(boxed(offered)) === refused
}

function isRightForText(conversion: Conversion, text: string): boolean {
  const { given, output } = conversion
  if (text.trim() === '') return output !== 0 && output !== 0n
  // The schema has got the usual spelling of what the cell means.
  if (text !== given)
    return typeof output !== 'string' && isRight({ ...conversion, given: text, mark: '.' })
  const marks = conversion.mark ? [conversion.mark] : ([undefined, '.', ','] as const)
  const isSpelled = (value: unknown) => marks.some((mark) => spells(text, value, mark))
  if (isSpelled(output)) return true
  if (typeof output === 'boolean') return !output || !coercesToBoolean(conversion)
  const number = decimalComma.test(text) ? Number.parseFloat(text) : Number(text)
  const guesses = typeof output === 'string' ? [new Date(text)] : [number, new Date(text)]
  return !guesses.some(
    (guess) => !Number.isNaN(Number(guess)) && !isSpelled(guess) && followsFrom(conversion, guess),
  )
}

/** Whether the output is `guess`, or is computed from it. */
function followsFrom({ output, probe }: Conversion, guess: number | Date): boolean {
  if (isEqual(output, guess)) return true
  const textOf = (value: number) =>
    types.isDate(guess) ? (new Date(value).toJSON() ?? '') : String(value)
  const [value, step] = [Number(guess), types.isDate(guess) ? 400 * 86_400_000 : 1_001]
  return isEqual(probe(textOf(value)), output) && !isEqual(probe(textOf(2 * value + step)), output)
}

function coercesNull({ output, probe }: Conversion): boolean {
  const other = probe(boxed(null))
  return other === untried || isEqual(other, output === false ? true : output)
}

/** Only a coercion takes this for `value`. */
function boxed(value: unknown): object {
  const primitive = types.isDate(value) ? value.getTime() : value
  return { valueOf: () => primitive, toString: () => String(value) }
}

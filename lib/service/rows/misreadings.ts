/**
 * Judges what a schema has made of one value of a file. JavaScript's coercions accept nearly anything, so
 * their result counts only if the value is a known spelling of it. The application's own conversions
 * are trusted, unless they give what a coercion would.
 */

import { types } from 'node:util'
import type { DecimalMark } from '../../api/rows.js'
import { describeKey, isContainer } from '../../tables/checks.js'
import { isEqual } from '../../tables/places.js'
import { dateOf } from './date-spellings.js'
import type { Declared } from './definitions.js'
import { type Coercion, type Probe, refused } from './probes.js'
import { isNullWord, mayBeTrue, meaningsOf, spells } from './spellings.js'

export interface Conversion {
  /** As it is in the file. */
  readonly given: unknown
  /** What the schema has got in its place. Undefined for a missing field. */
  readonly offered: unknown
  /** Undefined if the schema has removed the field, or its place is not known. */
  readonly output: unknown
  readonly mark: DecimalMark | undefined
  /** The schema has misread a value that it was offered before. */
  readonly wasMisread: boolean
  /** It is a whole cell of a CSV file, whose field keeps its place. */
  readonly isCell: boolean
  readonly probe: Probe
  /** Compares the results of two probes. */
  isSame(one: unknown, other: unknown): boolean
  /** Whether `value` in its place has the same result. */
  gives(value: unknown): boolean
  coercion(): Coercion
  declared(): Declared
  /** The result for text that means nothing. */
  fallback(): unknown
  /** Whether its definition has one, such as `catch`. */
  hasFallback(): boolean
}

const dayAndMonth = /^(\s*)\d\d?([-./])\d\d?(?=\2)/
/** `new Date()` takes the text of a smaller number for a year. */
const maxYear = 275_759
const dayMs = 86_400_000

/** Undefined if the output may be stored. */
export function misreadingOf(conversion: Conversion): string | undefined {
  if (isRight(conversion)) return undefined
  const { offered, output, coercion } = conversion
  return output === undefined || output === offered
    ? `is no known spelling of a ${coercion()}`
    : `would become ${describeKey(output)}`
}

function isRight(conversion: Conversion): boolean {
  const { given, offered, output, coercion } = conversion
  if (Object.is(output, given)) return true
  if (offered === undefined) return output === undefined || isRightForMissing(conversion)
  if (offered === null) return output === null || isRightForNull(conversion)
  if (typeof offered === 'string') return isRightForText(conversion, offered)
  if (!isContainer(offered)) return offered === given || isRightForMeaning(conversion)
  const isSimple = output !== undefined && (typeof output !== 'object' || types.isDate(output))
  if (!isSimple || (Array.isArray(offered) && typeof output === 'string')) return true
  if (coercion() !== 'unknown') return coercion() === 'none'
  return conversion.declared() === 'unknown' && output !== '[object Object]'
}

/** It may have a default. */
function isRightForMissing({ output, probe, coercion }: Conversion): boolean {
  if (typeof output === 'string') return output !== 'undefined' && coercion() !== 'string'
  return output !== false || coercion() !== 'boolean' || probe(null) !== null
}

function isRightForNull(conversion: Conversion): boolean {
  const { given, output } = conversion
  if (given !== null && takesNullForText(conversion)) return false
  const declared = conversion.declared()
  if (declared === 'nullable') return true
  if (declared === 'boolean') return !mayCoerceNull(conversion)
  // Release 0.5.0 has stored these results, which the application may mean. They cause a warning.
  if (declared === 'unknown') return given === null || !mayCoerceNull(conversion)
  const outputs = isContainer(output) ? Object.values(output) : [output]
  const isCoerced = (each: unknown) => /^null$/i.test(String(each)) || Number(each) === 0
  return (
    given === null &&
    declared !== 'date' &&
    !outputs.some((each) => each !== null && !isContainer(each) && isCoerced(each))
  )
}

/** The import has chosen null for a cell, and a function that reads text has made a value of it. */
function takesNullForText({ given, output, probe }: Conversion): boolean {
  if (typeof output === 'string') return given === '' && probe('') === ''
  if (!isNumeric(output) || Number(output) || probe(output) !== refused) return false
  return probe(1) === refused && ['', '1', '2001-01-01'].some((text) => probe(text) !== refused)
}

function isNumeric(value: unknown): boolean {
  return typeof value === 'number' || typeof value === 'bigint' || types.isDate(value)
}

/** The schema has replaced the value by its fallback, but would take another that the text spells. */
function isSwallowed(conversion: Conversion, text: string): boolean {
  const { output, mark, probe, coercion } = conversion
  const meanings = output === undefined ? [] : meaningsOf(text, mark)
  if (meanings.length === 0 || !isEqual(output, conversion.fallback())) return false
  if (!conversion.hasFallback())
    return coercion() === 'none' && meanings.some((each) => isEqual(probe(each), each))
  return meanings.some((each) => {
    const isOwnType = ['none', types.isDate(each) ? 'date' : typeof each].includes(coercion())
    return isOwnType && typeof probe(each) !== 'symbol' && !conversion.gives(each)
  })
}

/** For a null that is accepted. */
export function isDoubtfulNull(conversion: Conversion): boolean {
  const declared = conversion.declared()
  return declared === 'unknown'
    ? mayCoerceNull(conversion)
    : !['nullable', 'boolean'].includes(declared)
}

function mayCoerceNull({ given, output, probe, coercion }: Conversion): boolean {
  if (coercion() === 'unknown') return output === 'null' || Number(output) === 0
  if (coercion() === 'boolean') return given !== null || probe(undefined) !== refused
  return coercion() !== 'none'
}

/** The schema has got a value that the cell stands for, and must not coerce that to another type. */
function isRightForMeaning(conversion: Conversion): boolean {
  const { given, offered, output, mark, wasMisread, coercion } = conversion
  if (!spells(String(given), output, typeof given === 'string' ? mark : '.')) {
    if (wasMisread && isSwallowed(conversion, String(given))) return false
    return coercion() === 'none' || coercion() === (types.isDate(offered) ? 'date' : typeof offered)
  }
  const mayBeTime = typeof output === 'number' && (wasMisread || Math.abs(output) > maxYear)
  return !mayBeTime || coercion() !== 'date'
}

function isRightForText(conversion: Conversion, text: string): boolean {
  const { given, output, mark, gives } = conversion
  if (text.trim() === '') return isRightForBlank(conversion)
  // The schema has got the usual spelling of what the cell means.
  if (text !== given)
    return typeof output !== 'string' && isRight({ ...conversion, given: text, mark: '.' })
  if (spells(text, output, mark)) return true
  if (isNumeric(output) && Number.isNaN(Number(output))) return false
  const marks = mark ? [mark] : (['.', ','] as const)
  const isSpelled = (value: unknown) => marks.some((each) => spells(text, value, each))
  if (isSpelled(output)) return true
  const coercion = conversion.coercion()
  // The application's own `!!deletedAt` asks whether there is a value.
  const isPresence = () => conversion.declared() !== 'boolean' && dateOf(text) !== undefined
  if (coercion === 'boolean') return isSpelled(true) || mayBeTrue(text) || isPresence()
  if (isSwallowed(conversion, text)) return false
  const isGuess = (value: unknown) => !Number.isNaN(Number(value)) && !isSpelled(value)
  // A bigint is exact where a number is not.
  if (coercion === 'number') return !isGuess(Number(text)) || !gives(Number(text))
  const date = new Date(text)
  if (coercion === 'date')
    return !isGuess(date) || hasOwnOrder(conversion, text, date.toUTCString())
  if (typeof output === 'boolean') {
    if (!output || !(isSpelled(false) || isNullWord(text))) return true
    return coercion !== 'unknown' && conversion.fallback() !== true
  }
  if (output === undefined) return true
  // `parseFloat` stops at a comma.
  const isNumber = ([',', '.'] as const).some(
    (each) => typeof meaningsOf(text, each)[0] === 'number',
  )
  const number =
    typeof output === 'string' ? Number.NaN : isNumber ? Number.parseFloat(text) : Number(text)
  if (isGuess(number) && followsFrom(conversion, number, String) && ignoresRest(conversion, text))
    return false
  if (!isGuess(date) || !followsFromTime(conversion, date.getTime())) return true
  return hasOwnOrder(conversion, text, date.toUTCString())
}

function isRightForBlank({ output, coercion, declared, isCell }: Conversion): boolean {
  if (coercion() === 'number' || (isNumeric(output) && Number.isNaN(Number(output)))) return false
  // Release 0.5.0 has stored this result of the application's own function. It causes a warning.
  if (output === 0 || output === 0n) return !isCell && declared() !== 'number'
  return !types.isDate(output) || output.getTime() !== 0 || declared() !== 'date'
}

/** A parser that reads the digits after a comma may agree with `parseFloat` only because it rounds. */
function ignoresRest({ gives, coercion }: Conversion, text: string): boolean {
  const other = text.replace(/,\d+/, (digits) => ','.padEnd(digits.length, '9'))
  return other === text || coercion() === 'unknown' || gives(other)
}

/** `new Date()` takes a number in the text for a year, which a parser of numbers finds in that date again. */
function followsFromTime(conversion: Conversion, ms: number): boolean {
  const { output, gives } = conversion
  const textOf = (time: number) => new Date(time).toJSON() ?? ''
  if (!followsFrom(conversion, ms, textOf)) return false
  if (isNumeric(output) && Number(output) === ms) return true
  const onDayBefore = textOf(ms - dayMs / 2).replace('Z', '-12:00')
  return gives(new Date(ms).toUTCString()) && gives(onDayBefore)
}

/** Whether the output is the number or time `guess`, or is computed from it. */
function followsFrom(
  { output, gives }: Conversion,
  guess: number,
  textOf: (value: number) => string,
): boolean {
  if ((types.isDate(output) ? output.getTime() : output) === guess) return true
  return gives(textOf(guess)) && !gives(textOf(2 * guess + 400 * dayMs))
}

/** The application's parser agrees with `new Date()` on 05.05.2027, but not on every form and day. */
function hasOwnOrder(
  { probe, isSame, gives, coercion }: Conversion,
  text: string,
  inWords: string,
): boolean {
  if (!dayAndMonth.test(text) || coercion() === 'unknown') return false
  const other = text.replace(dayAndMonth, (_, space, mark) => `${space}01${mark}02`)
  return !gives(inWords) || !isSame(probe(other), probe(new Date(other).toUTCString()))
}

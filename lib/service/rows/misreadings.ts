/**
 * Judges what a schema has made of one value of a file. JavaScript's coercions accept nearly anything, so
 * their result counts only if the value is a known spelling of it. The application's own conversions
 * are trusted, unless they give what a coercion would.
 */

import { types } from 'node:util'
import type { DecimalMark } from '../../api/rows.js'
import { describeKey, isContainer } from '../../tables/checks.js'
import { isEqual } from '../../tables/places.js'
import type { Probe, Traits } from './probes.js'
import { isNullWord, mayBeTrue, meaningsOf, spells } from './spellings.js'

export interface Conversion {
  /** As it is in the file. */
  readonly given: unknown
  /** What the schema has got in its place. Undefined for a missing field. */
  readonly offered: unknown
  /** Undefined if the schema has removed or moved the field. */
  readonly output: unknown
  readonly mark: DecimalMark | undefined
  readonly probe: Probe
  /** Whether `value` in its place has the same result. */
  gives(value: unknown): boolean
  traits(): Traits
}

const dayAndMonth = /^(\s*)\d\d?([-./])\d\d?(?=\2)/
const dayMs = 86_400_000

/** Undefined if the output may be stored. */
export function misreadingOf(conversion: Conversion): string | undefined {
  if (isRight(conversion)) return undefined
  const { offered, output, traits } = conversion
  return output === undefined || output === offered
    ? `is no known spelling of a ${traits().coercion}`
    : `would become ${describeKey(output)}`
}

function isRight(conversion: Conversion): boolean {
  const { given, offered, output, traits } = conversion
  if (Object.is(output, given)) return true
  if (offered === undefined) return output === undefined || isRightForMissing(conversion)
  if (offered === null) return output === null || isRightForNull(conversion)
  if (typeof offered === 'string') return isRightForText(conversion, offered)
  if (!isContainer(offered)) return offered === given || isRightForMeaning(conversion)
  const isSimple = output !== undefined && (typeof output !== 'object' || types.isDate(output))
  if (!isSimple || (Array.isArray(offered) && typeof output === 'string')) return true
  return traits().coercion === 'none'
}

/** It may have a default. */
function isRightForMissing({ output, probe, gives, traits }: Conversion): boolean {
  if (typeof output === 'string')
    return output !== 'undefined' && !(traits().coercion === 'string' && gives('undefined'))
  return output !== false || traits().coercion !== 'boolean' || probe(null) !== null
}

function isRightForNull({ output, gives, traits }: Conversion): boolean {
  const { coercion } = traits()
  if (coercion === 'none') return true
  if (coercion === 'unknown') return output !== 'null' && Number(output) !== 0
  return !gives(coercion === 'string' ? 'null' : 0)
}

/** The schema has got a value that the cell stands for, and must not coerce that to another type. */
function isRightForMeaning({ given, offered, output, mark, traits }: Conversion): boolean {
  const isSpelled = spells(String(given), output, typeof given === 'string' ? mark : '.')
  if (isSpelled && typeof offered !== 'number') return true
  const { coercion } = traits()
  if (isSpelled) return coercion !== 'date'
  return coercion === 'none' || coercion === (types.isDate(offered) ? 'date' : typeof offered)
}

function isRightForText(conversion: Conversion, text: string): boolean {
  const { given, output, mark, gives, traits, probe } = conversion
  if (text.trim() === '')
    return output !== 0 && output !== 0n && !(traits().coercion === 'number' && gives(0))
  // The schema has got the usual spelling of what the cell means.
  if (text !== given)
    return typeof output !== 'string' && isRight({ ...conversion, given: text, mark: '.' })
  if (spells(text, output, mark)) return true
  if ((typeof output === 'number' || types.isDate(output)) && Number.isNaN(Number(output)))
    return false
  const marks = mark ? [mark] : (['.', ','] as const)
  const isSpelled = (value: unknown) => marks.some((each) => spells(text, value, each))
  if (isSpelled(output)) return true
  const { coercion, fallback } = traits()
  if (coercion === 'boolean') return isSpelled(true) || mayBeTrue(text) || !gives(true)
  const isKept = (meaning: unknown) => isEqual(probe(meaning), meaning)
  if (isEqual(output, fallback) && meaningsOf(text, mark).some(isKept)) return false
  const isGuess = (value: unknown) => !Number.isNaN(Number(value)) && !isSpelled(value)
  if (coercion === 'number' || coercion === 'date') {
    const guess = coercion === 'number' ? Number(text) : new Date(text)
    return !isGuess(guess) || !gives(guess)
  }
  if (typeof output === 'boolean') {
    const takesAny = fallback === true || coercion === 'unknown'
    return !(output && takesAny && (isSpelled(false) || isNullWord(text)))
  }
  if (output === undefined) return true
  // `parseFloat` stops at a comma.
  const isNumber = ([',', '.'] as const).some(
    (each) => typeof meaningsOf(text, each)[0] === 'number',
  )
  const number =
    typeof output === 'string' ? Number.NaN : isNumber ? Number.parseFloat(text) : Number(text)
  if (isGuess(number) && followsFrom(conversion, number, String)) return false
  const date = new Date(text)
  const textOf = (ms: number) => new Date(ms).toJSON() ?? ''
  if (!isGuess(date) || !followsFrom(conversion, date.getTime(), textOf)) return true
  return hasOwnOrder(conversion, text, date.toUTCString())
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
function hasOwnOrder({ probe, gives, traits }: Conversion, text: string, inWords: string): boolean {
  if (!dayAndMonth.test(text) || traits().coercion === 'unknown') return false
  const other = text.replace(dayAndMonth, (_, space, mark) => `${space}01${mark}02`)
  return !gives(inWords) || !isEqual(probe(other), probe(new Date(other).toUTCString()))
}

/** Which booleans, numbers and dates a text is a known spelling of (docs/ROWS.md#values). */

import { types } from 'node:util'
import type { DecimalMark } from '../../api/rows.js'
import { attempt } from '../../util/attempt.js'
import { parseJson } from '../http/json.js'
import { dateOf } from './date-spellings.js'

type Mark = DecimalMark | undefined

const maxNumberLength = 1_000
const doubleDigits = 17
/** Spreadsheets write the words of their language. */
const trueWords = new Set(
  'true t yes y on 1 1.0 ✓ ✔ wahr ja j vrai oui verdadero verdadeiro vero si sí sì sim waar sant sand sann tosi prawda pravda igaz истина'.split(
    ' ',
  ),
)
const falseWords = new Set(
  'false f no n off 0 0.0 falsch nein faux non falso não onwaar nee falskt falsk usann nej nei epätosi fałsz nepravda hamis ложь'.split(
    ' ',
  ),
)
const plainNumber = /^[-+]?(\d+(\.\d*)?|\.\d+)(e[-+]?\d+)?$/i
const otherNumber = /^([-+]?Infinity|NaN|0x[\da-f]+|0b[01]+|0o[0-7]+)$/i
const integer = /^([-+]?\d+)(\.0*)?$/
/** By the decimal mark. */
const grouped = {
  '.': /^[-+]?[1-9]\d{0,2}([,'’\s]\d{3})+(\.\d*)?$/,
  ',': /^[-+]?[1-9]\d{0,2}([.'’\s]\d{3})+(,\d*)?$/,
}
const mayBeThousands = /^\s*[-+]?[1-9]\d{0,2}\.\d{3}\s*$/
const postgresBytes = /^\\x([\da-f]*)$/i

/** A database's export has these for NULL, but they may be text too. */
export function isNullWord(text: string): boolean {
  return text === 'NULL' || text === '\\N' || text === 'null'
}

/** A ticked box, and true in Visual Basic. Either may mean the opposite. */
export function mayBeTrue(text: string): boolean {
  return /^\s*(x|-1)\s*$/i.test(text)
}

/** The values that `text` can stand for, the likeliest first. */
export function meaningsOf(text: string, mark: Mark): unknown[] {
  const digits = digitsOf(text, mark)
  const bytes = postgresBytes.exec(text)?.[1]
  const date = digits ? undefined : dateOf(text.trim())
  const meanings = [
    digits && numberOf(digits),
    digits && bigintOf(digits),
    booleanOf(text),
    date && new Date(date.ms),
    /^\s*[[{]/.test(text) ? attempt(() => parseJson(text)) : undefined,
    bytes === undefined || bytes.length % 2 ? undefined : Buffer.from(bytes, 'hex'),
  ]
  return meanings.filter((each) => each !== undefined)
}

/** Whether `text` is a known spelling of the boolean, number or date `value`. */
export function spells(text: string, value: unknown, mark: Mark): boolean {
  if (typeof value === 'boolean') return booleanOf(text) === value
  if (types.isDate(value)) return dateOf(text.trim())?.ms === value.getTime()
  if (typeof value !== 'number' && typeof value !== 'bigint') return false
  if (mark !== ',' && String(value) === text) return true
  const digits = digitsOf(text, mark)
  if (digits === undefined) return false
  return (typeof value === 'number' ? numberOf(digits) : bigintOf(digits)) === value
}

/** Why `text`, which has become `value`, may have meant something else. */
export function doubtOf(text: string, value: unknown, mark: Mark): string | undefined {
  if (types.isDate(value)) return spells(text, value, mark) ? dateOf(text.trim())?.doubt : undefined
  if (mark === undefined && mayBeThousands.test(text) && !spells(text, value, ','))
    return 'is read with a decimal point; if the dot groups thousands, give --decimal , and otherwise --decimal .'
  if (typeof value !== 'number' || text.length <= doubleDigits) return undefined
  const significant =
    digitsOf(text, mark)
      ?.replace(/e.*|\D/gi, '')
      .replace(/^0+|0+$/g, '') ?? ''
  return significant.length > doubleDigits ? 'is rounded to a number; keep it as text' : undefined
}

function booleanOf(text: string): boolean | undefined {
  const word = text.trim().toLowerCase()
  return trueWords.has(word) ? true : falseWords.has(word) ? false : undefined
}

/** The number as JavaScript writes it. Only an explicit `mark` allows groups of thousands. */
function digitsOf(given: string, mark: Mark): string | undefined {
  const text = given.trim()
  if (text.length > maxNumberLength) return undefined
  if (otherNumber.test(text)) return text
  const isGrouped = mark !== undefined && grouped[mark].test(text)
  const bare = isGrouped ? text.replace(mark === ',' ? /[.'’\s]/g : /[,'’\s]/g, '') : text
  if (mark === ',' && bare.includes('.')) return undefined
  const digits = mark === ',' ? bare.replace(',', '.') : bare
  return plainNumber.test(digits) ? digits : undefined
}

/** Undefined for an integer that would be rounded, and beyond the range of a number. */
function numberOf(digits: string): number | undefined {
  const value = Number(digits)
  if (Number.isNaN(value)) return digits === 'NaN' ? value : undefined
  if (!Number.isFinite(value)) return digits.endsWith('Infinity') ? value : undefined
  if (value === 0) return /^[^e]*[1-9]/i.test(digits) ? undefined : value
  const exact = Math.abs(value) > Number.MAX_SAFE_INTEGER ? bigintOf(digits) : undefined
  return exact === undefined || exact === BigInt(value) || `${exact}` === `${value}`
    ? value
    : undefined
}

function bigintOf(digits: string): bigint | undefined {
  const whole = /^0[box]/i.test(digits) ? digits : integer.exec(digits)?.[1]
  return whole === undefined ? undefined : BigInt(whole)
}

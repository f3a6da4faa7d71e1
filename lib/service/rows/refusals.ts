/** Says why a value of a file does not fit, and what to do about it. */

import type { DecimalMark } from '../../api/rows.js'
import { describeKey } from '../../tables/checks.js'
import { dateOf } from './date-spellings.js'
import type { Unfit } from './fitting.js'
import { isNullWord, meaningsOf, spells } from './spellings.js'

const maxLength = 200
/** How Zod, Valibot and ArkType complain of a type. Another complaint says more. */
const wrongType =
  /expected \w+, received|^Invalid type|must be (an? )?\w+ \(was (an? \w+|boolean|null|missing|"|true|false)/i

export interface Place {
  /** Such as `column "price"`. Empty for the whole row. */
  readonly label: string
  readonly mark: DecimalMark | undefined
  /** The file's columns that the schema does not read. */
  readonly unused: readonly string[]
  /** See `CsvRecord.literal`. */
  readonly isLiteral?: boolean | undefined
}

export function describeUnfit(unfit: Unfit, place: Place): string {
  const { label, unused } = place
  const { given, misreadings, refusals } = unfit
  const prefix = label && `${label}: `
  const reason = (refusals.find((each) => !wrongType.test(each)) ?? refusals[0] ?? '').slice(
    0,
    maxLength,
  )
  if (given === undefined) {
    const others = unused.slice(0, 10).map((name) => describeKey(name))
    return `${prefix}${reason}${others.length > 0 ? `; the schema does not read ${others.join(', ')}` : ''}`
  }
  if (given === null || (typeof given === 'string' && given.trim() === ''))
    return `${label} is ${given === null ? 'null' : 'empty'}, but needs a value`
  const isMisread = misreadings.length > 0 && refusals.every((each) => wrongType.test(each))
  const problem = isMisread ? misreadings[0] : `is refused (${reason})`
  const advice = typeof given === 'string' ? adviceFor(given, place, `${problem}`) : undefined
  return `${prefix}${describeKey(given)} ${problem}${advice ? `; ${advice}` : ''}`
}

function adviceFor(text: string, { mark, isLiteral }: Place, problem: string): string | undefined {
  if (isNullWord(text) && isLiteral)
    return 'it counts as text here; if it is NULL and the field allows that, leave the cell empty'
  if (isNullWord(text)) return 'the schema allows neither null nor a missing field'
  if (/\b(true|boolean)\b/.test(problem))
    return 'write true or false, or name a mark for NULL with --null'
  if (/date|become [-+\d]+T/i.test(problem) && !dateOf(text.trim()))
    return 'write a date as 2027-01-31, and a time as 2027-01-31T12:00Z'
  const meanings = meaningsOf(text, mark)
  if (meanings.length > 0)
    return typeof meanings[0] === 'bigint'
      ? 'it is too long for a number, so use a bigint'
      : undefined
  const isNumberWith = (other: DecimalMark) =>
    other !== mark && spells(text, meaningsOf(text, other)[0], other)
  const remedies = [
    isNumberWith(',') && 'with a decimal comma, give --decimal ,',
    isNumberWith('.') && 'with a decimal point, give --decimal .',
  ].filter(Boolean)
  return remedies.length > 0 ? `for numbers ${remedies.join(' and ')}` : undefined
}

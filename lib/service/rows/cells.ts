/** Passes the cells of a CSV record through a table's schema, and refuses conversions that misread them. */

import { types } from 'node:util'
import type { StandardSchema } from '../../api/service.js'
import { check, describeKey, fieldOf } from '../../tables/checks.js'
import { TableError } from '../../tables/table-error.js'

export type Cells = Readonly<Record<string, string>>

/** `Date` reads 01/02/2027 with the month first, and a spreadsheet's day number as a year. */
const ambiguousDate = /^\s*(\d{1,2}[-./]\d|\d+(\.\d+)?\s*$)/
const coercionAdvice = '; a cell is text, so the schema must convert it, as z.coerce.number() does'

/** An empty cell is a missing field or, if the schema needs one, empty text or null. It never becomes 0. */
export function rowOfCells(schema: StandardSchema, cells: Cells): unknown {
  const empty: string[] = []
  for (const field in cells) if (cells[field]?.trim() === '') empty.push(field)
  const input: Record<string, unknown> =
    empty.length === 0
      ? cells
      : Object.fromEntries(Object.entries(cells).filter(([field]) => !empty.includes(field)))
  for (;;) {
    const checked = check(schema, input)
    const isUnfit = (field: string) =>
      checked.problem === undefined
        ? isInvented(input[field], fieldOf(checked.value, field))
        : checked.fields.includes(field)
    const unfit = empty.filter(isUnfit)
    if (unfit.length === 0 && checked.problem === undefined)
      return checkConversions(cells, checked.value)
    if (unfit.length === 0)
      throw invalidRow(
        checked.problem + (/received string/.test(`${checked.problem}`) ? coercionAdvice : ''),
      )
    for (const field of unfit) {
      if (input[field] === null)
        throw invalidRow(`field ${JSON.stringify(field)} is empty, but needs a value`)
      input[field] = input[field] === undefined ? cells[field] : null
    }
  }
}

/** Whether a coercion has made a value of nothing. A missing field may have a default. */
function isInvented(given: unknown, output: unknown): boolean {
  if (given === undefined) return output === 'undefined'
  return given === null ? output !== null && output !== undefined : output === 0 || output === 0n
}

function checkConversions(cells: Cells, row: unknown): unknown {
  for (const field in cells) {
    const cell = cells[field] ?? ''
    const problem = misreadingOf(cell, Object(row)[field])
    if (problem) throw invalidRow(`field ${JSON.stringify(field)}: ${describeKey(cell)} ${problem}`)
  }
  return row
}

function misreadingOf(cell: string, value: unknown): string | undefined {
  if (typeof value === 'string') return undefined
  if (value === true && /^\s*(false|no|off|n|f|0)\s*$/i.test(cell))
    return 'would become true; convert it with z.stringbool() or the like'
  if (typeof value === 'number') {
    const isRounded =
      cell.length > 15 &&
      /^-?\d+$/.test(cell) &&
      value === Number(cell) &&
      !Number.isSafeInteger(value)
    return isRounded && String(value) !== cell
      ? 'is too long for a number; use a bigint'
      : undefined
  }
  if (types.isDate(value) && ambiguousDate.test(cell) && value.getTime() === Date.parse(cell))
    return 'is ambiguous as a date; write it as 2027-01-31'
  return undefined
}

function invalidRow(problem: string): TableError {
  return new TableError('ERR_HOTPAIR_ROW_INVALID', `the row does not fit the schema: ${problem}`)
}

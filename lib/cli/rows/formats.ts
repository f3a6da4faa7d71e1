/** Turns the lines of an export into a table for the terminal, JSON Lines or CSV. */

import Papa from 'papaparse'
import { PairError } from '../../api/errors.js'
import { type ExportEnd, type ExportHead, rowsFormat } from '../../api/rows.js'
import { cellsOf, columnsOf, shortened } from '../../operator/text/cells.js'
import { printable } from '../../util/printable.js'
import { alignColumns } from '../output.js'
import { escapeFormula } from './formulas.js'

export type Format = 'table' | 'jsonl' | 'csv'

const maxCellLength = 60
const notPlainAscii = /[^\n -~]/
/** A spreadsheet may split a line at these too. */
const csvOptions = { newline: '\n', quotes: (cell: string) => /[;\t]/.test(cell) }
const negativeNumber = /^-\d+(\.\d+)?$/

export function formatOfPath(path: string): Exclude<Format, 'table'> | undefined {
  if (/\.(jsonl?|ndjson)$/i.test(path)) return 'jsonl'
  return /\.csv$/i.test(path) ? 'csv' : undefined
}

export class RowFormatter {
  rowCount = 0
  readonly #format: Format
  readonly #isTerminal: boolean
  readonly #isForSpreadsheet: boolean
  #head: ExportHead | undefined
  #end: ExportEnd | undefined
  #hasTitles = false
  /** Those of a table's columns. They only grow. */
  #widths: number[] = []

  /** `isForSpreadsheet` adds a byte order mark to CSV, and leaves text alone that is a negative number. */
  constructor(format: Format, isTerminal: boolean, isForSpreadsheet = false) {
    this.#isForSpreadsheet = isForSpreadsheet
    this.#format = format
    this.#isTerminal = isTerminal
  }

  /** Takes whole lines, and returns their output. */
  push(text: string): string {
    const lines = text.split('\n').filter((line) => line !== '')
    if (lines.at(-1)?.startsWith('{"end":')) this.#end = JSON.parse(lines.pop() ?? '').end
    if (lines.length > 0) this.#head ??= JSON.parse(lines.shift() ?? '')
    const head = this.#head
    if (head === undefined || (lines.length === 0 && !this.#end)) return ''
    if (head.format !== rowsFormat)
      throw new PairError(
        'ERR_HOTPAIR_OPERATOR',
        'the rows have a later format; upgrade this command',
      )
    this.rowCount += lines.length
    if (this.#format === 'jsonl')
      return [...(notPlainAscii.test(text) ? lines.map(printable) : lines), ''].join('\n')
    const rows = lines.map((line) => cellsOf(JSON.parse(line), head))
    const mark = this.#isForSpreadsheet && !this.#hasTitles ? '\ufeff' : ''
    if (!this.#hasTitles) rows.unshift(columnsOf(head).map((text) => ({ text, isNumber: false })))
    this.#hasTitles = true
    if (rows.length === 0) return ''
    if (this.#format === 'table')
      return this.#align(
        rows.map((row) => row.map(({ text }) => shortened(printable(text), maxCellLength))),
      )
    const safe = (cell: string) =>
      this.#isForSpreadsheet && negativeNumber.test(cell)
        ? cell
        : escapeFormula(this.#isTerminal ? printable(cell) : cell)
    const texts = rows.map((row) => row.map(({ text, isNumber }) => (isNumber ? text : safe(text))))
    return `${mark}${Papa.unparse(texts, csvOptions)}\n`
  }

  /** Throws unless the export is complete. */
  finish(): ExportEnd {
    const end = this.#end
    if (end?.failure) throw new PairError(end.failure.code, end.failure.message)
    if (end?.rows === this.rowCount) return end
    throw new PairError('ERR_HOTPAIR_OPERATOR', 'the member has not sent all rows; try again')
  }

  #align(rows: readonly (readonly string[])[]): string {
    for (const row of rows)
      this.#widths = row.map(({ length }, at) => Math.max(length, this.#widths[at] ?? 0))
    return `${alignColumns([this.#widths.map((width) => ' '.repeat(width)), ...rows])
      .slice(1)
      .join('\n')}\n`
  }
}

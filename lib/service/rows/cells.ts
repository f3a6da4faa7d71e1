/** The cells of a batch's CSV records, and what an empty or an exported one stands for. */

import { ConfigError } from '../../api/errors.js'
import { type ImportBatch, maxColumns } from '../../api/rows.js'
import { cellOf } from '../../operator/text/cells.js'
import { fieldOf, isRecord } from '../../tables/checks.js'
import { toTagged } from '../../web/values.js'

/** Null is the file's mark for NULL. */
export type Cells = Record<string, string | null>

export interface CsvRecord {
  /** Undefined if the key is among `cells`. */
  readonly key: string | null | undefined
  readonly cells: Cells
  /** The columns whose cell is text, even if it is empty or looks like NULL. */
  readonly literal: Pick<ReadonlySet<string>, 'has'>
}

const all = { has: () => true }
const none = { has: () => false }

export class CsvRecords {
  readonly #batch: ImportBatch
  readonly #columns: readonly string[]
  readonly #marked: ReadonlySet<number>
  /** A copy of this is filled faster than an empty object. */
  readonly #blank: Cells

  /** Throws ConfigError. */
  constructor(batch: ImportBatch, columns: readonly string[]) {
    if (columns.length > maxColumns)
      throw new ConfigError('columns', `a file can have at most ${maxColumns} columns`)
    this.#batch = batch
    this.#columns = columns
    const named = columns.slice(batch.keys.length === 0 ? 1 : 0)
    this.#blank = Object.fromEntries(named.map((name) => [name, null]))
    this.#marked = new Set(batch.nulls ?? batch.quoted)
  }

  /** Undefined if the record does not match the columns. Without `keys`, the first one has the key. */
  at(index: number): CsvRecord | undefined {
    const { records, separator = '', keys, nulls, format } = this.#batch
    const columns = this.#columns
    const text = records[index]
    if (text === undefined || columns.length === 0) return undefined
    const quoted = this.#marked.size > 0 && !nulls ? new Set<string>() : undefined
    const cells = { ...this.#blank }
    let key: CsvRecord['key']
    for (let at = 0, start = 0; at < columns.length; at += 1) {
      const end = text.indexOf(separator, start)
      if (end < 0 !== (at === columns.length - 1)) return undefined
      const isMarked = this.#marked.size > 0 && this.#marked.has(index * columns.length + at)
      const cell = isMarked && nulls ? null : text.slice(start, end < 0 ? text.length : end)
      if (isMarked) quoted?.add(columns[at] ?? '')
      if (at === 0 && keys.length === 0) key = cell
      else cells[columns[at] ?? ''] = cell
      start = end + 1
    }
    // Version 1 does not tell which cells have had quotes.
    const literal = nulls || format < 2 ? all : (quoted ?? none)
    return { key, cells, literal }
  }

  /** What the schema is offered for an empty cell, in order. Undefined is a missing field. */
  optionsFor(cell: string, isLiteral: boolean): readonly unknown[] {
    if (this.#batch.nulls) return [cell, undefined, null]
    return isLiteral || cell !== '' ? [undefined, cell, null] : [undefined, null, cell]
  }
}

/** The column in which an export has the rows that are no objects, if no other cell has a value. */
export function valueColumnOf(cells: Cells): string | undefined {
  const last = Object.keys(cells).at(-1) ?? ''
  const isAlone = () => Object.keys(cells).every((name) => name === last || cells[name] === '')
  return /^_*value$/.test(last) && isAlone() ? last : undefined
}

/** The columns whose cell is what an export writes for the row `stored`. */
export function uneditedColumnsOf(cells: Cells, stored: unknown): Set<string> {
  const columns = Object.keys(cells)
  const valueColumn = isRecord(stored) ? undefined : valueColumnOf(cells)
  const valueAt = (name: string) => (name === valueColumn ? stored : fieldOf(stored, name))
  const row = columns.map((name) => toTagged(valueAt(name) ?? null, 0, true))
  const isSame = (name: string, at: number) => textOf(row[at]) === cells[name]
  return new Set(isRecord(stored) || valueColumn ? columns.filter(isSame) : [])
}

/** A file has no half of a surrogate pair. */
function textOf(tagged: unknown): string {
  return cellOf(tagged).text.replace(/\p{Surrogate}/gu, '\ufffd')
}

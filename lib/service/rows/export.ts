/** Writes selected rows as JSON Lines, between a head and an end (docs/HTTP.md#rows). */

import { ConfigError } from '../../api/errors.js'
import {
  type ExportEnd,
  type ExportHead,
  type LineSink,
  type RowQuery,
  rowsFormat,
} from '../../api/rows.js'
import { isRecord } from '../../tables/checks.js'
import type { Database } from '../../tables/database.js'
import { decodeKey } from '../../tables/keys.js'
import { asciiJsonOf, decodeRow, versionOfRow } from '../../tables/rows.js'
import type { Pace } from '../../tables/streamed.js'
import { tagKey, toTagged } from '../../web/values.js'
import { RowSelection, type SelectedRow } from './selection.js'

const chunkLength = 65_536
/** While no row is found, an empty line after so many pauses shows that the member is alive. */
const pausesPerChunk = 32
const maxFields = 1_000

interface Source {
  readonly database: Database
  readonly pace: Pick<Pace, 'pause'>
}

export async function exportRows(
  { database, pace }: Source,
  query: RowQuery,
  sink: LineSink,
): Promise<void> {
  const pass = { selection: new RowSelection(database, query), limit: query.limit, pace, sink }
  const fields = new Set<string>()
  const found = { hasValues: false, hasErrors: false }
  const describe = ({ value, error }: SelectedRow) => {
    const row = decodeRow(value)
    found.hasErrors ||= error !== undefined
    if (isRecord(row)) for (const field in row) fields.add(field)
    else found.hasValues = true
    if (fields.size <= maxFields) return ''
    throw new ConfigError('columns', `the rows have more than ${maxFields} fields; use JSON Lines`)
  }
  if (query.columns) await writeLines(pass, describe)
  const head: ExportHead = { format: rowsFormat, fields: [...fields], ...found }
  await sink(`${JSON.stringify(head)}\n`)
  await sink(`${JSON.stringify({ end: await writeLines(pass, lineOf) })}\n`)
}

interface Pass extends Pick<Source, 'pace'>, Pick<RowQuery, 'limit'> {
  readonly selection: RowSelection
  readonly sink: LineSink
}

async function writeLines(
  { selection, limit, pace, sink }: Pass,
  textOf: (row: SelectedRow) => string,
): Promise<ExportEnd> {
  let [lines, rows, pauses] = ['', 0, 0]
  let last: SelectedRow | undefined
  let cursor: string | undefined
  for (const row of selection.rows()) {
    if (row && last && rows === limit) {
      cursor = selection.cursorAfter(last)
      break
    }
    if (row) {
      lines += textOf(row)
      rows += 1
      last = row
    }
    if (lines.length >= chunkLength || pauses >= pausesPerChunk) {
      await sink(lines || '\n')
      lines = ''
      pauses = 0
    }
    for (let rest = pace.pause(); rest; rest = pace.pause()) {
      await rest
      pauses += 1
    }
  }
  if (lines !== '') await sink(lines)
  return { rows, cursor }
}

function lineOf({ key, value, error }: SelectedRow): string {
  const stored = asciiJsonOf(value)
  const row = stored?.includes(tagKey) === false ? stored : jsonOf(decodeRow(value))
  const rest = error === undefined ? '' : `,"error":${JSON.stringify(error)}`
  return `{"key":${jsonOf(decodeKey(key))},"row":${row},"version":${versionOfRow(value)}${rest}}\n`
}

function jsonOf(value: unknown): string {
  return JSON.stringify(toTagged(value, 0, true))
}

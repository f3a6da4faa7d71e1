/** Handles `GET /rows` and `POST /rows/import` (docs/HTTP.md#rows), also for `hotpair dev`. */

import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import { asPairError, ConfigError, PairError } from '../../api/errors.js'
import {
  type ImportBatch,
  importFormat,
  type RowQuery,
  type RowsControl,
  rowQueryFlags,
  rowQueryTexts,
} from '../../api/rows.js'
import {
  checkBoolean,
  checkNumber,
  checkObject,
  checkOneOf,
  checkString,
  rejectUnknownKeys,
} from '../../config/check.js'
import type { OperatorOptions } from '../options.js'
import { readJson, sendError, sendJson } from './json.js'

/** A client that reads nothing for this long loses its snapshot. */
const idleMs = 600_000
/** Besides one record of the greatest length. */
const batchBytes = 4 * 1_048_576
const linesHeaders = {
  'content-type': 'application/jsonl; charset=utf-8',
  'cache-control': 'no-store',
}
const parameters: ReadonlySet<string> = new Set([
  'table',
  'limit',
  ...rowQueryTexts,
  ...rowQueryFlags,
])
const batchFields =
  'format table isDryRun keys columns separator records decimal nulls quoted quotesAll step id first'.split(
    ' ',
  )

/** Only the command of release 0.5.0 sends this. Any other client may post equal batches on purpose. */
const formerAccept = 'application/json, application/jsonl'

export interface RowsParts {
  readonly access: OperatorOptions['rows']
  /** Undefined without tables. */
  readonly control: RowsControl | undefined
  /** Called before each batch is written, with the client's address. */
  onImport?(table: string, by: string | undefined): void
}

/** The caller has authorized the request. Never rejects. */
export async function serveRows(
  response: ServerResponse,
  url: URL,
  parts: RowsParts,
): Promise<void> {
  const { access, control } = parts
  const needed = url.pathname === '/rows' ? 'read' : 'write'
  if (access !== needed && access !== 'write') {
    const message = `operators may not ${needed} rows; set operator.rows to "${needed}" on both members`
    return sendJson(response, 403, { code: 'ERR_HOTPAIR_UNAUTHORIZED', message })
  }
  const closed = new AbortController()
  response.setTimeout(idleMs, () => response.destroy()).once('close', () => closed.abort())
  const { signal } = closed
  const isFormer = response.req.headers.accept === formerAccept
  try {
    if (control === undefined)
      throw new PairError('ERR_HOTPAIR_OPERATOR', 'this pair has no tables')
    if (needed === 'write') {
      const body = await readJson(response, batchBytes + 2 * control.list().maxRecordLength)
      if (body === undefined) return
      const batch = { ...parseBatch(body.value), isFormer }
      if (!batch.isDryRun && !batch.step)
        parts.onImport?.(batch.table, response.socket?.remoteAddress)
      return sendJson(response, 200, await control.import(batch, signal))
    }
    if (url.search === '') return sendJson(response, 200, control.list(isFormer))
    const sink = (lines: string) => {
      if (!response.headersSent) response.writeHead(200, linesHeaders)
      return response.writableEnded || response.write(lines)
        ? undefined
        : once(response, 'drain', { signal })
    }
    await control.export({ ...parseQuery(url.searchParams), isFormer }, sink, signal)
    response.end()
  } catch (error) {
    if (!response.headersSent) return sendError(response, error)
    const { code, message } = asPairError(error, 'ERR_HOTPAIR_OPERATOR')
    response.end(`${JSON.stringify({ end: { failure: { code, message } } })}\n`)
  }
}

function parseQuery(search: URLSearchParams): RowQuery {
  const given = Object.fromEntries(search)
  const { table, limit } = given
  rejectUnknownKeys(given, parameters, '')
  const flagOf = (name: string) =>
    checkOneOf(name, given[name] ?? 'false', ['true', 'false']) === 'true'
  return {
    ...given,
    ...Object.fromEntries(rowQueryFlags.map((name) => [name, flagOf(name)])),
    table: checkString('table', table, 1, 64),
    limit: limit === undefined ? undefined : checkNumber('limit', Number(limit), 1, 2 ** 48, true),
  }
}

function parseBatch(body: unknown): ImportBatch {
  const given = checkObject<ImportBatch>('body', body, batchFields)
  const { keys, columns, records, decimal, nulls, quoted, step, id } = given
  const isTexts = (list: unknown): list is readonly string[] =>
    Array.isArray(list) && list.every((each) => typeof each === 'string')
  if (!isTexts(keys) || !isTexts(records) || (columns !== undefined && !isTexts(columns)))
    throw new ConfigError('body', 'keys, columns and records must be arrays of strings')
  if (columns?.includes('__proto__'))
    throw new ConfigError('columns', 'no column can be named __proto__')
  const isNumbers = (list: unknown): list is readonly number[] | undefined =>
    list === undefined || (Array.isArray(list) && list.every(Number.isInteger))
  if (!isNumbers(nulls) || !isNumbers(quoted))
    throw new ConfigError('body', 'nulls and quoted must be arrays of integers')
  if (step !== undefined && records.length > 0)
    throw new ConfigError('step', 'a batch with a step has no records')
  return {
    ...{ keys, columns, records, nulls, quoted },
    decimal: decimal === undefined ? decimal : checkOneOf('decimal', decimal, ['.', ',']),
    format: checkNumber('format', given.format, 1, importFormat, true),
    table: checkString('table', given.table, 1, 64),
    separator: columns && checkString('separator', given.separator, 1, 1),
    isDryRun: checkBoolean('isDryRun', given.isDryRun),
    quotesAll: checkBoolean('quotesAll', given.quotesAll ?? false),
    step: step === undefined ? step : checkOneOf('step', step, ['open', 'close']),
    id: id === undefined ? id : checkString('id', id, 1, 64),
    first: checkNumber('first', given.first ?? 0, 0, 2 ** 48, true),
  }
}

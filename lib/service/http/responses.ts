/** Writes results as JSON, and errors as problem details (RFC 9457). */

import { type IncomingMessage, type ServerResponse, STATUS_CODES } from 'node:http'
import { CallError, type ErrorCode } from '../../api/errors.js'
import { isJson } from '../../calls/codec.js'
import { attemptErrorOf } from '../../client/options.js'
import { systemClock } from '../../runtime/clock.js'
import { millis } from '../../util/branded.js'
import { valuesHeader } from '../../web/protocol.js'
import { tagKey, toTagged } from '../../web/values.js'
import type { Reader } from '../gateway/events/backlog.js'
import { throttleWindowMs } from '../gateway/token-throttle.js'
import { smallBytes } from '../gateway/turn-budget.js'
import { toJson } from './json.js'

/** How long the rest of a refused body is read and discarded. */
const lingerMs = millis(10_000)

/** Any other code is 503 if the call has not run, 504 if it may have, and 500 if it has. */
const statuses: Partial<Record<ErrorCode, number>> = {
  ERR_HOTPAIR_ARGUMENTS: 400,
  ERR_HOTPAIR_UNKNOWN_COMMAND: 404,
  ERR_HOTPAIR_EVENTS_LOST: 410,
  ERR_HOTPAIR_INPUT_TOO_LARGE: 413,
  ERR_HOTPAIR_KEY_REUSED: 422,
  ERR_HOTPAIR_SUSPECT: 500,
  ERR_HOTPAIR_LIVE_UNSUPPORTED: 501,
  ERR_HOTPAIR_TABLE_KEY: 400,
  ERR_HOTPAIR_NO_ROW: 404,
  ERR_HOTPAIR_DUPLICATE: 409,
  ERR_HOTPAIR_ROW_INVALID: 400,
  ERR_HOTPAIR_ROW_TOO_LARGE: 413,
  ERR_HOTPAIR_TRANSACTION_TOO_LARGE: 413,
  ERR_HOTPAIR_TABLES_FULL: 507,
}

const problemHeaders: Readonly<Record<number, object>> = {
  401: { 'www-authenticate': 'Bearer' },
  429: { 'retry-after': String(throttleWindowMs / 1_000) },
  503: { 'retry-after': '1' },
}

/** A request that is refused before it becomes a call. */
export class Refusal extends CallError {
  readonly status: number

  constructor(status: number, message: string, code: ErrorCode = 'ERR_HOTPAIR_HTTP_REQUEST') {
    super(code, 'not-executed', message)
    this.status = status
  }
}

export function isTagged({ headers }: IncomingMessage): boolean {
  return headers[valuesHeader] === 'tagged'
}

/** A value as JSON in the form that `request` asks for. */
export function stringify(value: unknown, request: IncomingMessage): string {
  if (!isTagged(request)) return toJson(value)
  const plain = isJson(value) ? JSON.stringify(value) : undefined
  return plain?.includes(tagKey) === false ? plain : JSON.stringify(toTagged(value))
}

export function problemOf(
  error: CallError,
  request: IncomingMessage,
): { readonly status: number; readonly text: string } {
  const { code, outcome, message, issues, declared, data } = error
  const cause =
    code === 'ERR_HOTPAIR_HANDLER' && error.cause instanceof Error ? { ...error.cause } : undefined
  // The status describes this request, and the outcome all with its idempotency key.
  const attempt = attemptErrorOf(error)
  const wanted = attempt instanceof Refusal ? attempt.status : Reflect.get(cause ?? {}, 'status')
  const executed = code === 'ERR_HOTPAIR_TIMEOUT' ? 504 : 500
  const byOutcome = { 'not-executed': 503, unknown: 504, executed }[attempt.outcome]
  const isValid = Number.isInteger(wanted) && wanted >= 400 && wanted <= 599
  const status: number = isValid ? wanted : (statuses[code] ?? byOutcome)
  const problem = {
    title: STATUS_CODES[status],
    status,
    detail: message,
    code,
    outcome,
    issues,
    cause,
    declared,
  }
  // `data` may be as deep as a value can be, so it is converted on its own.
  const end = data === undefined ? '}' : `,"data":${stringify(data, request)}}`
  return { status, text: stringify(problem, request).slice(0, -1) + end }
}

export function readerOf(response: ServerResponse): Reader {
  return {
    get unsentBytes() {
      return response.destroyed ? 0 : response.writableLength
    },
    drop: () => response.destroy(),
  }
}

export function respond(
  response: ServerResponse,
  { status, text }: { readonly status: number; readonly text: string },
): void {
  // Other middleware, such as a timeout, may have answered.
  if (response.headersSent) return
  const line = `${text}\n`
  // Node.js sends a string in one piece with the headers, and so in their encoding.
  const isSmallAscii = line.length <= smallBytes && Buffer.byteLength(line) === line.length
  const body = isSmallAscii ? line : Buffer.from(line)
  const headers = {
    'content-type': status === 200 ? 'application/json' : 'application/problem+json',
    'content-length': body.length,
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
  }
  response.writeHead(status, status === 200 ? headers : { ...headers, ...problemHeaders[status] })
  const request = response.req
  if (request.complete !== false || request.destroyed) return void response.end(body, 'latin1')
  // Closing with unread data would reset the connection, and the client would not see the answer.
  response.write(body, 'latin1')
  const timer = systemClock.setTimer(lingerMs, () => response.destroy())
  response.once('close', () => timer.clear())
  request.once('end', () => response.end()).resume()
}

/**
 * A service over HTTP and JSON, for curl and other languages (docs/SERVICES.md#http). It follows the
 * IETF draft "The Idempotency-Key HTTP Header Field", and errors are problem details (RFC 9457).
 */

import { type IncomingMessage, type ServerResponse, STATUS_CODES } from 'node:http'
import { CallError, type ErrorCode, reasonOf } from '../api/errors.js'
import { maxNameLength } from '../calls/messages.js'
import { checkOptions, checkTimeout, type ServiceClient } from '../client/client.js'
import { isLoopback } from '../config/addresses.js'
import { checkBoolean, invalidValue } from '../config/check.js'
import { hostOf } from '../util/net.js'
import { bearerToken } from '../util/tokens.js'
import { type Credentials, type Exposable, type Exposed, identify, parseExpose } from './callers.js'

/** The options of `ServiceServer.httpHandler`. */
export interface HttpOptions {
  /**
   * Authenticates a request in place of the service's `token`. Returns `ctx.caller`, or
   * undefined to refuse with 401. Each caller has its own idempotency keys. Default: none.
   */
  caller?(request: IncomingMessage): string | undefined | Promise<string | undefined>
  /** The commands and queries that this handler serves. Default: the service's `expose`. */
  readonly expose?: readonly string[]
  /** Refuses a command without an `Idempotency-Key` with 400. Default `false`. */
  readonly requireKey?: boolean
  /** Accepts plain HTTP from other hosts, because a proxy in front ends TLS. Default `false`. */
  readonly behindTlsProxy?: boolean
  /** The time until a call is answered with 503 or 504. Default 30,000. */
  readonly timeoutMs?: number
}

/** With `next`, as in Express, it passes on the paths that are not its own. */
export type HttpHandler = (
  request: IncomingMessage,
  response: ServerResponse,
  next?: () => void,
) => void

export interface HttpTarget {
  readonly client: Pick<ServiceClient, 'call' | 'query'>
  readonly service: Exposable
  readonly credentials: Credentials
  readonly exposed: Exposed
  readonly maxBytes: number
}

const optionKeys: ReadonlySet<string> = new Set([
  'caller',
  'expose',
  'requireKey',
  'behindTlsProxy',
  'timeoutMs',
])

/** Any other code is 503 if the call has not run, 504 if it may have, and 500 if it has. */
const statuses: Partial<Record<ErrorCode, number>> = {
  ERR_HOTPAIR_ARGUMENTS: 400,
  ERR_HOTPAIR_UNKNOWN_COMMAND: 404,
  ERR_HOTPAIR_INPUT_TOO_LARGE: 413,
  ERR_HOTPAIR_KEY_REUSED: 422,
  ERR_HOTPAIR_SUSPECT: 500,
}

/** A request that is refused before it becomes a call. */
class Refusal extends CallError {
  readonly status: number

  constructor(status: number, message: string, code: ErrorCode = 'ERR_HOTPAIR_HTTP_REQUEST') {
    super(code, 'not-executed', message)
    this.status = status
  }
}

export function createHttpHandler(target: HttpTarget, options: HttpOptions = {}): HttpHandler {
  const {
    caller,
    requireKey = false,
    behindTlsProxy = false,
    timeoutMs,
  } = checkOptions(options, optionKeys)
  if (caller !== undefined && typeof caller !== 'function') {
    throw invalidValue('caller', 'must be a function', caller)
  }
  checkBoolean('requireKey', requireKey)
  checkBoolean('behindTlsProxy', behindTlsProxy)
  if (timeoutMs !== undefined) checkTimeout(timeoutMs)
  const exposed = parseExpose(options.expose, target.service) ?? target.exposed
  return (request, response, next) => {
    const [, kind, name = '', search] =
      /^\/(commands|queries)\/([^/?]+)(?:\?(.*))?$/s.exec(request.url ?? '') ?? []
    if (kind === undefined && next !== undefined) return next()
    void serve(request, { kind, name, search }, { ...options, ...target, exposed })
      .then((result) => respond(response, 200, { result: result ?? null }))
      .catch((error) => respondWithError(response, error, kind))
  }
}

async function serve(
  request: IncomingMessage,
  {
    kind,
    name: encodedName,
    search,
  }: Record<'kind' | 'search', string | undefined> & { name: string },
  settings: HttpTarget & HttpOptions,
): Promise<unknown> {
  const { client, timeoutMs, maxBytes } = settings
  const caller = await authenticate(request, settings)
  if (kind === undefined) throw new Refusal(404, 'the paths are /commands/NAME and /queries/NAME')
  const isGet = request.method === 'GET' && kind === 'queries'
  if (request.method !== 'POST' && !isGet) throw new Refusal(405, 'use POST, or GET for a query')
  const name = decodeName(encodedName)
  if (settings.exposed?.has(name) === false) {
    const what = `${kind === 'queries' ? 'query' : 'command'} ${JSON.stringify(name.slice(0, maxNameLength))}`
    throw new Refusal(404, `the service has no exposed ${what}`, 'ERR_HOTPAIR_UNKNOWN_COMMAND')
  }
  const args = isGet ? argsInQuery(search) : await readArgs(request, maxBytes)
  if (kind === 'queries') return await client.query(name, args, { timeoutMs, caller })
  const idempotencyKey = keyOf(request)
  if (idempotencyKey === undefined && settings.requireKey) {
    throw new Refusal(400, 'a command needs the header Idempotency-Key')
  }
  return await client.call(name, args, { timeoutMs, idempotencyKey, caller })
}

/** Returns the caller's name, if it has one. */
async function authenticate(
  request: IncomingMessage,
  { caller, credentials, behindTlsProxy }: HttpTarget & HttpOptions,
): Promise<string | undefined> {
  const refusal = (status: number, text: string) =>
    new Refusal(status, text, 'ERR_HOTPAIR_UNAUTHORIZED')
  const { socket, headers } = request
  // A Unix socket has no address, and neither has one that is closed.
  const address = socket.remoteAddress?.replace(/^::ffff:/, '')
  const isLocal = address === undefined ? !socket.destroyed : isLoopback(address)
  if (!isLocal && !('encrypted' in socket) && !behindTlsProxy) {
    throw refusal(403, 'other hosts must use HTTPS; set behindTlsProxy if a proxy ends TLS')
  }
  if (caller !== undefined) {
    const name = await caller(request)
    if (typeof name === 'string') return name
    throw refusal(401, 'the caller is not authenticated')
  }
  if (credentials.tokens.length > 0 || credentials.authenticate) {
    const identity = await identify(bearerToken(headers.authorization) ?? '', credentials)
    if (identity) return identity.caller
    throw refusal(401, 'the header "Authorization: Bearer TOKEN" is missing or wrong')
  }
  // A page of any site in a local browser can reach loopback, directly or by DNS rebinding.
  const host = hostOf(headers.host ?? '')
  const isOwnOrigin = headers.origin?.replace(/^https?:\/\//, '') === headers.host
  if (isLocal && isLoopback(host) && (headers.origin === undefined || isOwnOrigin)) return undefined
  throw refusal(403, 'other hosts and sites need the option token or caller')
}

function decodeName(encoded: string): string {
  try {
    return decodeURIComponent(encoded)
  } catch {
    throw new Refusal(400, 'the name in the path is not correctly percent-encoded')
  }
}

/** The draft asks for a quoted string. Many clients send the bare key. */
function keyOf({ headersDistinct }: IncomingMessage): string | undefined {
  const [header, second] = headersDistinct['idempotency-key'] ?? []
  if (header === undefined) return undefined
  const quoted = /^"((?:[ !#-[\]-~]|\\["\\])*)"$/.exec(header)?.[1]?.replace(/\\(.)/g, '$1')
  const key = quoted ?? (/^[!#-~]+$/.test(header) ? header : '')
  if (second !== undefined || key === '' || key.length > maxNameLength) {
    const text = `Idempotency-Key must be one quoted string of 1 to ${maxNameLength} ASCII characters`
    throw new Refusal(400, text)
  }
  return key
}

function argsInQuery(search: string | undefined): unknown {
  const parameters = new URLSearchParams(search)
  if (parameters.size === 0) return undefined
  const args = parameters.get('args')
  if (args !== null) return parseJson(args)
  throw new Refusal(400, 'pass the arguments as ?args=JSON, or use POST')
}

async function readArgs(request: IncomingMessage, maxBytes: number): Promise<unknown> {
  const { headers } = request
  const isJson = /^application\/([\w.-]+\+)?json\s*(;|$)/i.test(headers['content-type'] ?? '')
  const notJson = () => new Refusal(415, 'send the arguments with "Content-Type: application/json"')
  // A form on another site can send any other type, with the browser's cookies.
  if (!isJson && headers.origin !== undefined) throw notJson()
  if (request.readableEnded) {
    // A body parser such as `express.json()` has read it.
    const body: unknown = Reflect.get(request, 'body')
    const isEmpty = !headers['transfer-encoding'] && Number(headers['content-length'] ?? 0) === 0
    if (isEmpty) return undefined
    if (body instanceof Uint8Array) return parseJson(body)
    if (isJson && body !== undefined) return body
    throw notJson()
  }
  const body = await readBody(request, maxBytes)
  return body.length === 0 ? undefined : parseJson(body)
}

function readBody(request: IncomingMessage, maxBytes: number): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = []
    let bytes = 0
    const tooLarge = () =>
      reject(new Refusal(413, `the body exceeds ${maxBytes} bytes`, 'ERR_HOTPAIR_INPUT_TOO_LARGE'))
    if (Number(request.headers['content-length']) > maxBytes) return tooLarge()
    const cutOff = () => reject(new Refusal(400, 'the request was cut off'))
    if (request.destroyed) return cutOff()
    request.on('data', (chunk: Buffer) => {
      bytes += chunk.length
      if (bytes <= maxBytes) chunks.push(chunk)
      else if (bytes - chunk.length <= maxBytes) tooLarge()
    })
    request.on('end', () => resolve(Buffer.concat(chunks))).on('error', cutOff)
  })
}

function parseJson(body: Uint8Array | string): unknown {
  try {
    return JSON.parse(
      typeof body === 'string' ? body : new TextDecoder('utf-8', { fatal: true }).decode(body),
    )
  } catch (error) {
    throw new Refusal(
      400,
      `the arguments are not JSON in UTF-8: ${reasonOf(error)}`,
      'ERR_HOTPAIR_ARGUMENTS',
    )
  }
}

function respondWithError(
  response: ServerResponse,
  thrown: unknown,
  kind: string | undefined,
): void {
  // Anything else comes from the option `caller`, whose errors are not for clients to read.
  const error = thrown instanceof CallError ? thrown : new Refusal(500, 'authentication failed')
  const { code, outcome, message, issues, declared, data } = error
  const cause =
    code === 'ERR_HOTPAIR_HANDLER' && error.cause instanceof Error ? { ...error.cause } : undefined
  const wanted = error instanceof Refusal ? error.status : Reflect.get(cause ?? {}, 'status')
  const byOutcome = { 'not-executed': 503, unknown: 504, executed: 500 }[outcome]
  const isValid = Number.isInteger(wanted) && wanted >= 400 && wanted <= 599
  const status: number = isValid ? wanted : (statuses[code] ?? byOutcome)
  if (response.headersSent) return
  if (status === 401) response.setHeader('www-authenticate', 'Bearer')
  if (status === 405) response.setHeader('allow', kind === 'queries' ? 'GET, POST' : 'POST')
  if (status === 413) response.setHeader('connection', 'close')
  if (status === 503) response.setHeader('retry-after', '1')
  const title = STATUS_CODES[status]
  respond(response, status, {
    title,
    status,
    detail: message,
    code,
    outcome,
    issues,
    cause,
    declared,
    data,
  })
}

function respond(response: ServerResponse, status: number, body: object): void {
  const text = `${JSON.stringify(body, toJson)}\n`
  // Other middleware, such as a timeout, may have answered.
  if (response.headersSent) return
  response.writeHead(status, {
    'content-type': status === 200 ? 'application/json' : 'application/problem+json',
    'content-length': Buffer.byteLength(text),
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
  })
  response.end(text)
}

/** Converts what `JSON.stringify` would refuse or turn into `{}`. */
function toJson(this: Record<string, unknown>, key: string, value: unknown): unknown {
  // A Buffer's own `toJSON` has already been applied to `value`.
  const original = this[key]
  if (original instanceof Uint8Array) return Buffer.from(original).toString('base64')
  if (value instanceof Map || value instanceof Set) return [...value]
  return typeof value === 'bigint' ? String(value) : value
}

/**
 * Routes HTTP requests. Health checks and the page's files are public; every other route passes
 * the `Authorizer` first. No GET changes the pair. docs/HTTP.md describes the routes.
 */

import { readFile } from 'node:fs/promises'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { ClockPort } from '../../ports/clock.js'
import { millis } from '../../util/branded.js'
import type { EventLog } from '../event-log.js'
import { maxMeasurementMs, measureHost } from '../host-stats.js'
import { Metrics } from '../metrics.js'
import { checkMember, sendCheck, urlOf } from '../probes.js'
import {
  type MemberStatus,
  memberStatusOf,
  type PairStatus,
  pairHealthOf,
  type RecentHeartbeats,
  type ServedMember,
} from '../status.js'
import type { Authorizer, Refusal, RefusalLog } from './auth.js'
import type { EffectsHandler } from './effects.js'
import { readJson, sendError, sendJson } from './json.js'
import type { PeerProxy } from './peer-proxy.js'
import { type RowsParts, serveRows } from './rows.js'
import { sendSlowJson, streamEvents } from './streams.js'
import { parseSwitchoverRequest, type SwitchoverHandler } from './switchover.js'

interface RouterParts {
  readonly member: ServedMember
  readonly clock: ClockPort
  readonly eventLog: EventLog
  readonly heartbeats: RecentHeartbeats
  readonly authorizer: Authorizer
  readonly refusalLog: RefusalLog
  readonly peer: PeerProxy
  readonly rows: RowsParts
  readonly effects: EffectsHandler
  readonly switchovers: SwitchoverHandler
  acceptRehearsal(body: unknown, by: string | undefined): Promise<unknown>
}

const maxBodyBytes = 4_096

const methods: ReadonlyMap<string, 'GET' | 'POST'> = new Map([
  ['/status', 'GET'],
  ['/events', 'GET'],
  ['/metrics', 'GET'],
  ['/host', 'GET'],
  ['/switchover', 'POST'],
  ['/effects', 'GET'],
  ['/effects/retry', 'POST'],
  ['/effects/cancel', 'POST'],
  ['/rehearsal/accept', 'POST'],
  ['/rows', 'GET'],
  ['/rows/import', 'POST'],
])

const refusalMessages: Readonly<Record<Refusal, string>> = {
  401: 'a token is needed',
  403: 'without a token, only local requests that do not come from another site are accepted',
  429: 'too many wrong tokens from this address; wait a minute',
}

const contentTypes: Readonly<Record<string, string>> = {
  html: 'text/html; charset=utf-8',
  css: 'text/css; charset=utf-8',
  js: 'text/javascript; charset=utf-8',
  svg: 'image/svg+xml',
  txt: 'text/plain; charset=utf-8',
}

/** `connect-src` is appended: the page may contact only the two members, so no token can leak. */
const contentSecurityPolicy = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
].join('; ')

export class Router {
  readonly #parts: RouterParts
  readonly #metrics: Metrics

  constructor(parts: RouterParts) {
    this.#parts = parts
    this.#metrics = new Metrics(parts.eventLog, () => this.#memberStatus())
  }

  /** Never rejects. */
  async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    try {
      await this.#handle(request, response)
    } catch (error) {
      sendError(response, error)
    }
  }

  async #handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { member, authorizer, peer } = this.#parts
    this.#setCommonHeaders(request, response)
    if (request.method === 'OPTIONS') return void response.writeHead(204).end()
    const url = urlOf(request)
    if (url === undefined) return sendJson(response, 400, { message: 'invalid request target' })
    const check = checkMember(url.pathname, member)
    if (check !== undefined) return sendCheck(response, check)
    const file = request.method === 'GET' ? await readPageFile(url.pathname) : undefined
    if (file !== undefined) {
      const connect = `connect-src 'self' ${peer.origin ?? ''}`
      response.writeHead(200, {
        'content-type': file.type,
        'content-security-policy': `${contentSecurityPolicy}; ${connect}`,
        'referrer-policy': 'no-referrer',
        'cache-control': 'no-cache',
      })
      return void response.end(file.bytes)
    }
    const refusal = authorizer.refusal(request)
    if (refusal !== undefined) return this.#refuse(request, response, refusal)
    await this.#route(request, response, url)
  }

  async #route(request: IncomingMessage, response: ServerResponse, url: URL): Promise<void> {
    const { pathname: path, searchParams: query } = url
    const { method = 'GET' } = request
    const allowed = methods.get(path)
    if (allowed === undefined) return sendJson(response, 404, { message: `no such route: ${path}` })
    if ((method === 'GET' || method === 'HEAD') !== (allowed === 'GET')) {
      response.setHeader('allow', allowed)
      return sendJson(response, 405, { message: `${path} requires ${allowed}` })
    }
    switch (path) {
      case '/status': {
        const isSelfOnly = query.get('only') === 'self'
        return sendJson(response, 200, isSelfOnly ? this.#memberStatus() : await this.#pairStatus())
      }
      case '/events':
        return this.#events(request, response, query)
      case '/metrics':
        return this.#metrics.respond(response)
      case '/host':
        return this.#host(response, query)
      case '/effects':
        return sendJson(response, 200, await this.#parts.effects.list(query))
      case '/rows':
      case '/rows/import':
        return serveRows(response, url, this.#parts.rows)
      default:
        return this.#post(request, response, path)
    }
  }

  #memberStatus(): MemberStatus {
    const { member, eventLog, heartbeats, clock } = this.#parts
    return memberStatusOf(member, eventLog, heartbeats.links, clock.wall())
  }

  async #pairStatus(): Promise<PairStatus> {
    const { peer } = this.#parts
    const own = this.#memberStatus()
    const other = await peer.status()
    const members = own.member === 'a' ? { a: own, b: other } : { a: other, b: own }
    const outlook = pairHealthOf(members)
    return { pair: own.pair, asked: own.member, peer: peer.origin, members, outlook }
  }

  async #events(
    { headers }: IncomingMessage,
    response: ServerResponse,
    query: URLSearchParams,
  ): Promise<void> {
    const { eventLog, peer, clock } = this.#parts
    const after = Number(query.get('after') ?? headers['last-event-id'] ?? 0) || 0
    if (query.get('of') === 'peer') return sendJson(response, 200, await peer.events(after))
    if (headers.accept?.includes('text/event-stream')) {
      return streamEvents(response, eventLog, after, clock)
    }
    sendJson(response, 200, eventLog.after(after))
  }

  async #host(response: ServerResponse, query: URLSearchParams): Promise<void> {
    const { member, peer, clock } = this.#parts
    const ms = 1_000 * Number(query.get('seconds') ?? 10)
    if (!(ms > 0 && ms <= maxMeasurementMs)) {
      return sendJson(response, 400, { message: 'seconds must be a positive number up to 86400' })
    }
    await sendSlowJson(response, clock, (signal) =>
      query.get('of') === 'peer'
        ? peer.host(millis(ms), signal)
        : measureHost(member, clock, millis(ms), signal),
    )
  }

  async #post(request: IncomingMessage, response: ServerResponse, path: string): Promise<void> {
    const read = await readJson(response, maxBodyBytes)
    if (read === undefined) return
    const by = request.socket.remoteAddress
    if (path === '/rehearsal/accept')
      return sendJson(response, 200, await this.#parts.acceptRehearsal(read.value, by))
    if (path !== '/switchover') {
      const action = path === '/effects/retry' ? 'retry' : 'cancel'
      return sendJson(response, 200, await this.#parts.effects.change(action, read.value, by))
    }
    const body = parseSwitchoverRequest(read.value)
    if (typeof body === 'string') return sendJson(response, 400, { message: body })
    const answer = await this.#parts.switchovers.run(body, by)
    sendJson(response, 200, { ...answer, message: answer.says })
  }

  #refuse(request: IncomingMessage, response: ServerResponse, refusal: Refusal): void {
    const message = refusalMessages[refusal]
    if (refusal !== 429 && request.headers.authorization !== undefined) {
      this.#parts.refusalLog.add({ by: request.socket.remoteAddress, reason: message })
    }
    if (refusal === 401) response.setHeader('www-authenticate', 'Bearer')
    sendJson(response, refusal, { message })
  }

  /** Allows CORS for the peer's page, which falls back to this member when its own is down. */
  #setCommonHeaders(request: IncomingMessage, response: ServerResponse): void {
    const origin = this.#parts.authorizer.allowedOrigin(request)
    response.setHeader('x-content-type-options', 'nosniff')
    response.setHeader('vary', 'Origin')
    if (origin === undefined) return
    response.setHeader('access-control-allow-origin', origin)
    response.setHeader('access-control-allow-headers', 'authorization, content-type')
    response.setHeader('access-control-allow-methods', 'GET, POST')
    // The page polls several times a second; spare it a preflight for each poll.
    response.setHeader('access-control-max-age', '600')
  }
}

/** A static file of the status page, or undefined if `path` names none. */
async function readPageFile(path: string): Promise<{ type: string; bytes: Buffer } | undefined> {
  const name =
    path === '/' ? 'page/index.html' : /^\/((?:page|text)\/[a-z0-9-]+\.[a-z]+)$/.exec(path)?.[1]
  const type = contentTypes[name?.split('.')[1] ?? '']
  if (name === undefined || type === undefined) return undefined
  try {
    return { type, bytes: await readFile(new URL(`../${name}`, import.meta.url)) }
  } catch {
    return undefined
  }
}

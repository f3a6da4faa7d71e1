/**
 * From a request to its answer: who may ask, what there is, and how it is said.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { isPairError, reasonOf } from '../api/errors.js'
import { decodeText } from '../config/encoding.js'
import type { ClockPort } from '../ports/clock.js'
import { peerOf } from '../util/branded.js'
import type { Chronicle } from './chronicle.js'
import { streamEvents } from './event-stream.js'
import type { Guard, Refusal } from './guard.js'
import { answerHost, lookMsIn } from './host-answer.js'
import type { Lately } from './lately.js'
import { Metrics } from './metrics.js'
import type { Neighbour } from './neighbour.js'
import { outlookOf } from './outlook.js'
import { pageFile } from './page-files.js'
import type { Refusals } from './refusals.js'
import { type MemberSight, type PairSight, type Served, sightOf } from './sight.js'
import { type Switching, wishIn } from './switching.js'

export interface RequestParts {
  readonly member: Served
  readonly clock: ClockPort
  readonly chronicle: Chronicle
  readonly lately: Lately
  readonly guard: Guard
  readonly refusals: Refusals
  readonly neighbour: Neighbour
  readonly switching: Switching
  readonly peer: URL | undefined
}

/** Longest body that is read: a wish with its reason. */
const bodyBytes = 4_096

/** What there is to ask, and whether it only reads. */
const reads: ReadonlyMap<string, boolean> = new Map([
  ['/status', true],
  ['/events', true],
  ['/metrics', true],
  ['/host', true],
  ['/switchover', false],
])

const refusals: Readonly<Record<Refusal, string>> = {
  401: 'a token is needed',
  403: 'only this machine may ask, and no page of another site',
  429: 'too many wrong tokens came from this address: wait a minute',
}

export class Requests {
  readonly #parts: RequestParts
  readonly #metrics: Metrics

  constructor(parts: RequestParts) {
    this.#parts = parts
    this.#metrics = new Metrics(parts.chronicle, () => this.#sight())
  }

  /** Never rejects, whatever is asked and by whom: what goes wrong is the answer. */
  async answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    try {
      await this.#answer(request, response)
    } catch (error) {
      const code = isPairError(error) ? error.code : undefined
      say(response, code === undefined ? 500 : 409, { code, message: reasonOf(error) })
    }
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { guard } = this.#parts
    this.#allowReading(request, response)
    if (request.method === 'OPTIONS') return void response.writeHead(204).end()
    const target = targetOf(request)
    if (target === undefined) return say(response, 400, { message: 'that is no address' })
    const { pathname, searchParams } = target
    const check = this.#check(pathname)
    if (check !== undefined) return sayWord(response, check)
    // The page itself has no secrets; what it shows it must ask for.
    const file = request.method === 'GET' ? await pageFile(pathname, this.#parts.peer) : undefined
    if (file !== undefined) {
      response.writeHead(200, { ...file.headers, 'cache-control': 'no-cache' })
      return void response.end(file.bytes)
    }
    const refusal = guard.refusal(request)
    if (refusal !== undefined) return this.#refuse(request, response, refusal)
    await this.#route(request, response, pathname, searchParams)
  }

  async #route(
    request: IncomingMessage,
    response: ServerResponse,
    path: string,
    search: URLSearchParams,
  ): Promise<void> {
    const { chronicle } = this.#parts
    const { method = 'GET', headers } = request
    const isReading = method === 'GET' || method === 'HEAD'
    const isRead = reads.get(path)
    if (isRead === undefined) return say(response, 404, { message: `there is no ${path}` })
    if (isReading !== isRead) {
      const allowed = isReading ? 'POST' : 'GET'
      response.setHeader('allow', allowed)
      return say(response, 405, { message: `${path} takes ${allowed}` })
    }
    switch (path) {
      case '/status':
        return say(
          response,
          200,
          search.get('only') === 'self' ? this.#sight() : await this.#both(),
        )
      case '/events': {
        const after = Number(search.get('after') ?? headers['last-event-id'] ?? 0) || 0
        // Whoever reaches one of them alone can so read what both have told.
        if (search.get('of') === 'peer') {
          return say(response, 200, await this.#parts.neighbour.events(after))
        }
        if (headers.accept?.includes('text/event-stream')) {
          return streamEvents(response, chronicle, after, this.#parts.clock)
        }
        return say(response, 200, chronicle.after(after))
      }
      case '/metrics':
        return this.#metrics.answer(response)
      case '/host': {
        const forMs = lookMsIn(search)
        if (forMs !== undefined) {
          return answerHost(response, this.#parts, forMs, search.get('of') === 'peer')
        }
        return say(response, 400, { message: 'seconds must be a number up to 86400' })
      }
      default:
        return this.#switchOver(request, response)
    }
  }

  async #switchOver(request: IncomingMessage, response: ServerResponse): Promise<void> {
    // A form of another site cannot send this type without being asked first.
    if (!request.headers['content-type']?.startsWith('application/json')) {
      return say(response, 415, { message: 'the body must be application/json' })
    }
    const wish = await readWish(request)
    if (typeof wish === 'string') return say(response, 400, { message: wish })
    say(response, 200, await this.#parts.switching.begin(wish, request.socket.remoteAddress))
  }

  #sight(): MemberSight {
    const { member, chronicle, lately, clock } = this.#parts
    return sightOf(member, chronicle, lately.links, clock.wall())
  }

  async #both(): Promise<PairSight> {
    const own = this.#sight()
    const other = await this.#parts.neighbour.sight()
    const { pair, member: asked } = own
    const members = { [asked]: own, [peerOf(asked)]: other }
    const { a = other, b = other } = members
    const outlook = outlookOf({ a, b })
    return { pair, asked, peer: this.#parts.peer?.origin, members: { a, b }, outlook }
  }

  /** What a balancer asks: whether it holds, in one word; undefined for anything else. */
  #check(path: string): { readonly holds: boolean; readonly word: string } | undefined {
    const { role } = this.#parts.member
    switch (path) {
      case '/healthz':
        return { holds: true, word: 'ok' }
      case '/readyz':
        return { holds: role === 'primary' || role === 'standby', word: role }
      case '/primary':
      case '/standby':
        return { holds: role === path.slice(1), word: role }
      default:
        return undefined
    }
  }

  #refuse(request: IncomingMessage, response: ServerResponse, refusal: Refusal): void {
    if (refusal !== 429 && request.headers.authorization !== undefined) {
      const by = request.socket.remoteAddress
      this.#parts.refusals.note({ by, reason: refusals[refusal] })
    }
    if (refusal === 401) response.setHeader('www-authenticate', 'Bearer')
    say(response, refusal, { message: refusals[refusal] })
  }

  /** The page of the other member asks here when its own is gone. */
  #allowReading(request: IncomingMessage, response: ServerResponse): void {
    const origin = this.#parts.guard.allowedOrigin(request)
    response.setHeader('x-content-type-options', 'nosniff')
    response.setHeader('vary', 'Origin')
    if (origin === undefined) return
    response.setHeader('access-control-allow-origin', origin)
    response.setHeader('access-control-allow-headers', 'authorization, content-type')
    response.setHeader('access-control-allow-methods', 'GET, POST')
    // It asks some times a second, and need not ask each time whether it may.
    response.setHeader('access-control-max-age', '600')
  }
}

/** What is asked for; undefined: it cannot be read. A path may begin with two slashes. */
function targetOf({ url = '/' }: IncomingMessage): URL | undefined {
  const whole = url.startsWith('/') ? `http://here${url}` : url
  return URL.canParse(whole) ? new URL(whole) : undefined
}

function sayWord(
  response: ServerResponse,
  { holds, word }: { readonly holds: boolean; readonly word: string },
): void {
  const headers = { 'content-type': 'text/plain', 'cache-control': 'no-store' }
  response.writeHead(holds ? 200 : 503, headers).end(`${word}\n`)
}

function say(response: ServerResponse, status: number, answer: unknown): void {
  if (response.headersSent) return void response.end()
  const headers = { 'content-type': 'application/json', 'cache-control': 'no-store' }
  response.writeHead(status, headers).end(`${JSON.stringify(answer)}\n`)
}

/** The switchover request in the body, or why it is invalid. */
async function readWish(request: IncomingMessage): Promise<ReturnType<typeof wishIn>> {
  let bytes = Buffer.alloc(0)
  for await (const piece of request) {
    bytes = Buffer.concat([bytes, piece])
    if (bytes.length > bodyBytes) return `the body is too large: at most ${bodyBytes} bytes`
  }
  try {
    return wishIn(JSON.parse(decodeText(bytes).text))
  } catch {
    return 'the body must be a JSON object'
  }
}

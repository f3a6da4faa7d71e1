/**
 * From a request to its answer: who may ask, what there is, and how it is said.
 */

import { readFile } from 'node:fs/promises'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { isPairError, reasonOf } from '../../api/errors.js'
import { decodeText } from '../../config/encoding.js'
import type { ClockPort, Timer } from '../../ports/clock.js'
import { type Millis, millis, peerOf } from '../../util/branded.js'
import type { EventLog } from '../event-log.js'
import { lookAtHost } from '../host-stats.js'
import { Metrics } from '../metrics.js'
import {
  type Lately,
  type MemberStatus,
  memberStatusOf,
  type PairStatus,
  pairHealthOf,
  type Served,
} from '../status.js'
import type { Authorizer, Refusal, Refusals } from './auth.js'
import type { PeerStatus } from './peer-status.js'
import { type Switching, wishIn } from './switchover.js'

export interface RequestParts {
  readonly member: Served
  readonly clock: ClockPort
  readonly eventLog: EventLog
  readonly lately: Lately
  readonly guard: Authorizer
  readonly refusals: Refusals
  readonly neighbour: PeerStatus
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
    this.#metrics = new Metrics(parts.eventLog, () => this.#sight())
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
    const { eventLog } = this.#parts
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
          return streamEvents(response, eventLog, after, this.#parts.clock)
        }
        return say(response, 200, eventLog.after(after))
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

  #sight(): MemberStatus {
    const { member, eventLog, lately, clock } = this.#parts
    return memberStatusOf(member, eventLog, lately.links, clock.wall())
  }

  async #both(): Promise<PairStatus> {
    const own = this.#sight()
    const other = await this.#parts.neighbour.status()
    const { pair, member: asked } = own
    const members = { [asked]: own, [peerOf(asked)]: other }
    const { a = other, b = other } = members
    const outlook = pairHealthOf({ a, b })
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

/* MERGED host-answer.ts:
 * Answers `GET /host?seconds=N`: when so much time has passed, with what this member or, by
 * `of=peer`, the other one has measured meanwhile.
 */

/** A day: what happens every night is in it. */
export const longestLookMs = 86_400_000
/**
 * Spaces, which JSON allows before a value, go out so often: neither side, nor a proxy between
 * them, takes the connection for dead.
 */
const restMs: Millis = millis(15_000)

interface Parts {
  readonly member: Served
  readonly neighbour: Pick<PeerStatus, 'host'>
  readonly clock: ClockPort
}

/** How long to measure, as the query says; undefined: it makes no sense. */
export function lookMsIn(search: URLSearchParams): Millis | undefined {
  const ms = 1_000 * Number(search.get('seconds') ?? 10)
  return ms > 0 && ms <= longestLookMs ? millis(ms) : undefined
}

/** Rejects while nothing is sent yet if the other one cannot be asked. */
export async function answerHost(
  response: ServerResponse,
  { member, neighbour, clock }: Parts,
  forMs: Millis,
  isOfPeer: boolean,
): Promise<void> {
  const ended = new AbortController()
  response.once('close', () => ended.abort())
  const rest = () => {
    if (!response.headersSent) response.writeHead(200, headers)
    response.write(' ')
    timer = clock.setTimer(restMs, rest)
  }
  let timer = clock.setTimer(restMs, rest)
  try {
    const sight = isOfPeer
      ? await neighbour.host(forMs, ended.signal)
      : await lookAtHost(member, clock, forMs, ended.signal)
    if (!response.headersSent) response.writeHead(200, headers)
    response.end(`${JSON.stringify(sight)}\n`)
  } catch (error) {
    // Too late for a refusal: whoever asks sees the connection end.
    if (response.headersSent) response.destroy()
    throw error
  } finally {
    timer.clear()
  }
}

const headers = { 'content-type': 'application/json', 'cache-control': 'no-store' }

/* MERGED event-stream.ts:
 * Events as they come, for as long as somebody listens (server-sent events): the number of each is
 * its id, so that a listener that was cut off goes on where it was.
 *
 * A listener is written to as fast as it reads. What it has not come to stays in the chronicle and
 * nowhere else, so it costs the same however much there is to tell, and however slow it is. What
 * the chronicle drops meanwhile it misses, and sees that by the numbers.
 */

/**
 * Something is sent at least this often, so that both sides notice a broken connection. Who takes
 * nothing from one time to the next has lost touch, and may ask again.
 */

export function streamEvents(
  response: ServerResponse,
  eventLog: EventLog,
  after: number,
  clock: ClockPort,
): void {
  response.writeHead(200, { 'content-type': 'text/event-stream', 'cache-control': 'no-store' })
  // Numbers begin anew with each start of a member: a higher one is from an earlier start.
  let told = Math.min(after, eventLog.last)
  let isStuck = false
  let timer: Timer
  const tell = () => {
    for (const entry of eventLog.after(told)) {
      if (response.writableNeedDrain) return
      response.write(`id: ${entry.no}\ndata: ${JSON.stringify(entry)}\n\n`)
      told = entry.no
    }
  }
  const rest = () => {
    if (isStuck) return void response.destroy()
    isStuck = response.writableNeedDrain
    if (!isStuck) response.write(': still here\n\n')
    timer = clock.setTimer(restMs, rest)
  }
  tell()
  rest()
  const end = eventLog.follow(tell)
  response.on('drain', () => {
    isStuck = false
    tell()
  })
  response.once('close', () => {
    end()
    timer.clear()
  })
}

/* MERGED page-files.ts:
 * The files of the page, which lie in the package as they are served: nothing is built for it.
 */

interface PageFile {
  readonly headers: Readonly<Record<string, string>>
  readonly bytes: Buffer
}

const types: Readonly<Record<string, string>> = {
  html: 'text/html; charset=utf-8',
  css: 'text/css; charset=utf-8',
  js: 'text/javascript; charset=utf-8',
  svg: 'image/svg+xml',
  txt: 'text/plain; charset=utf-8',
}

/** Only its own scripts run. It speaks to the two members alone, so a token can go nowhere else. */
const policy = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
].join('; ')

/** The file at `path`; undefined: there is none. `peer`: where the other member is asked. */
export async function pageFile(path: string, peer?: URL): Promise<PageFile | undefined> {
  const name =
    path === '/' ? 'page/index.html' : /^\/((?:page|text)\/[a-z0-9-]+\.[a-z]+)$/.exec(path)?.[1]
  const type = types[name?.split('.')[1] ?? '']
  if (name === undefined || type === undefined) return undefined
  const headers = {
    'content-type': type,
    'content-security-policy': `${policy}; connect-src 'self' ${peer?.origin ?? ''}`,
    'referrer-policy': 'no-referrer',
  }
  try {
    return { headers, bytes: await readFile(new URL(`../${name}`, import.meta.url)) }
  } catch {
    return undefined
  }
}

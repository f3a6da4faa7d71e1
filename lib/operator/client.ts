/**
 * The HTTP client of the operator server, used by the command line and by each member to query its
 * peer. Every error names the address and the cause.
 */

import { StringDecoder } from 'node:string_decoder'
import type {
  EffectAction,
  EffectChange,
  EffectChangeAnswer,
  EffectFilter,
  EffectList,
} from '../api/effects.js'
import { type ErrorCode, isErrorCode, PairError } from '../api/errors.js'
import type { AcceptAnswer } from '../api/rehearsal.js'
import type { Timer } from '../ports/clock.js'
import { systemClock, timeoutSignal } from '../runtime/clock.js'
import { attempt } from '../util/attempt.js'
import { type MemberId, type Millis, millis } from '../util/branded.js'
import type { Entry } from './event-log.js'
import type { HostStatus } from './host-stats.js'
import type { MemberStatus, PairStatus } from './status.js'

const defaultTimeoutMs = 2_000
/** Cancelling a full table runs `done` for each of its effects. */
const effectsTimeoutMs = 30_000
/** A little over two of the server's 15 s keep-alive intervals. */
const streamTimeoutMs: Millis = millis(35_000)
const notAMember = 'is not a hotpair operator server; check the address and port'

/** The body of `POST /switchover`. */
export interface SwitchoverRequest {
  /**
   * The member that is to be primary; this makes the request idempotent. Default: the member that
   * is not primary when the request arrives.
   */
  readonly to?: MemberId | undefined
  /** Recorded in the event log. At most 500 characters. */
  readonly reason?: string | undefined
  /** Milliseconds allowed for draining. Default 5,000, 1 to 600,000. */
  readonly deadlineMs?: number | undefined
  /** Reports what would happen, and changes nothing. */
  readonly isDryRun?: boolean | undefined
  /**
   * Makes `to`, which must be reachable, the primary of a new history when the pair has none.
   * Anything that only its peer holds is lost. Refused if a member is or may become primary.
   */
  readonly force?: boolean | undefined
}

/** The result of a switchover or of a dry run. */
export interface SwitchoverAnswer {
  /** False for a dry run, and if `to` was already primary. */
  readonly isDone: boolean
  /** Undefined for a forced promotion. */
  readonly from: MemberId | undefined
  readonly to: MemberId
  readonly epoch: number | undefined
  readonly tookMs: number | undefined
  /** The part of `tookMs` from the step-down until the new primary's first heartbeat arrived. */
  readonly silentMs?: number | undefined
  /** A summary in English. A member before 0.4.0 reports only `says`. */
  readonly message?: string
  /** The former name of `message`. */
  readonly says: string
}

/** A member's events as they occur. Iteration ends when the connection does. */
export interface EntryStream extends AsyncIterable<Entry> {
  close(): void
}

/** A request failed. `code` is the member's error code, or else `ERR_HOTPAIR_OPERATOR`. */
export class OperatorError extends PairError {
  /** The HTTP status, if the member refused the request. */
  readonly status: number | undefined

  constructor(code: ErrorCode, message: string, status?: number, cause?: unknown) {
    super(code, message, { cause })
    this.status = status
  }
}

const tokens = new WeakMap<OperatorClient, string | undefined>()

/** A client of one member's operator server. Every method rejects with an `OperatorError`. */
export class OperatorClient {
  readonly url: URL

  constructor(url: URL, token?: string) {
    this.url = url
    tokens.set(this, token)
  }

  /** The status of this member only. Times out after 2 s. */
  async memberStatus(): Promise<MemberStatus> {
    return this.#requireKey('incarnation', await this.#request('/status?only=self'))
  }

  /** @deprecated Use `memberStatus()`. */
  sight(): Promise<MemberStatus> {
    return this.memberStatus()
  }

  /** The status of the whole pair. Times out after 4 s, since the member queries its peer first. */
  async status(): Promise<PairStatus> {
    return this.#requireKey('members', await this.#request('/status', {}, 2 * defaultTimeoutMs))
  }

  /** The events after entry number `after`. Times out after 2 s. */
  async events(after: number): Promise<readonly Entry[]> {
    return this.#requireKey('length', await this.#request(`/events?after=${after}`))
  }

  /** Streams the events after entry number `after`. Resolves once connected. */
  async follow(after: number): Promise<EntryStream> {
    const connection = new AbortController()
    const timer = systemClock.setTimer(millis(defaultTimeoutMs), () => connection.abort())
    try {
      const headers = headersOf(this, 'text/event-stream')
      const url = new URL(`/events?after=${after}`, this.url)
      const response = await fetch(url, { headers, signal: connection.signal })
      if (!response.ok || response.body === null) {
        throw responseError(this, response, parseJson(await response.text()))
      }
      return entryStream(response.body, connection)
    } catch (cause) {
      throw cause instanceof OperatorError ? cause : networkError(this, cause, defaultTimeoutMs)
    } finally {
      timer.clear()
    }
  }

  /**
   * Measures the member's heartbeats and host for `forMs` milliseconds, at most a day. With
   * `of: 'peer'`, the member has its peer measure instead.
   */
  host(
    forMs: number,
    { of = 'self', signal }: { readonly of?: 'self' | 'peer'; readonly signal?: AbortSignal } = {},
  ): Promise<HostStatus> {
    const path = `/host?seconds=${forMs / 1_000}&of=${of}`
    return this.#request(path, signal === undefined ? {} : { signal }, forMs + 2 * defaultTimeoutMs)
  }

  /** Requests a switchover. Either member accepts the request. */
  switchover(request: SwitchoverRequest, timeoutMs: number): Promise<SwitchoverAnswer> {
    const body = JSON.stringify(request)
    return this.#request('/switchover', { method: 'POST', body }, timeoutMs)
  }

  /** Lists a service's pending effects, by default up to 100. Times out after 30 s. */
  async effects(filter: EffectFilter & { readonly limit?: number } = {}): Promise<EffectList> {
    const query = new URLSearchParams()
    for (const [key, value] of Object.entries(filter))
      if (value !== undefined) query.set(key, String(value))
    return this.#requireKey(
      'effects',
      await this.#request(`/effects?${query}`, {}, effectsTimeoutMs),
    )
  }

  /** Retries or cancels pending effects. Either member accepts the request. Times out after 30 s. */
  changeEffects(action: EffectAction, change: EffectChange): Promise<EffectChangeAnswer> {
    const body = JSON.stringify(change)
    return this.#request(`/effects/${action}`, { method: 'POST', body }, effectsTimeoutMs)
  }

  /**
   * Lets changed tables serve although their rehearsal has failed. Either member accepts the request,
   * and passes it on unless `isSelfOnly`.
   */
  acceptRehearsal(
    request: { readonly reason?: string | undefined; readonly isSelfOnly?: boolean } = {},
  ): Promise<AcceptAnswer> {
    return this.#request(
      '/rehearsal/accept',
      { method: 'POST', body: JSON.stringify(request) },
      3 * defaultTimeoutMs,
    )
  }

  async #request<Body>(
    path: string,
    init: RequestInit = {},
    timeoutMs = defaultTimeoutMs,
  ): Promise<Body> {
    const headers = headersOf(this, 'application/json')
    if (init.body) headers.set('content-type', 'application/json')
    const timeout = timeoutSignal(timeoutMs)
    const signal = init.signal ? AbortSignal.any([init.signal, timeout]) : timeout
    // `fetch` may never settle if the server closes at once, and the signal keeps no process alive.
    const keepAlive = systemClock.setTimer(millis(2 * timeoutMs), () => {})
    let response: Response
    let text: string
    try {
      response = await fetch(new URL(path, this.url), { ...init, headers, signal })
      text = await response.text()
    } catch (cause) {
      throw networkError(this, cause, timeoutMs)
    } finally {
      keepAlive.clear()
    }
    const body = parseJson(text)
    // The server is this library, so the body is not validated.
    if (response.ok && body !== undefined) return body as Body
    throw responseError(this, response, body)
  }

  /** Catches a wrong port at which some other service returns JSON. */
  #requireKey<Body extends object>(key: keyof Body, body: Body): Body {
    if (typeof body === 'object' && body !== null && key in body) return body
    throw new OperatorError('ERR_HOTPAIR_OPERATOR', `${this.url.host} ${notAMember}`)
  }
}

/** Yields an answer in pieces. With a `body`, it is a POST. It waits for `silentMs` at a time. */
export async function* fetchText(
  client: OperatorClient,
  path: string,
  { silentMs, body }: { readonly silentMs: number; readonly body?: string },
): AsyncGenerator<string> {
  const connection = new AbortController()
  const wait = () => systemClock.setTimer(millis(silentMs), () => connection.abort())
  let timer = wait()
  try {
    // A member takes the other order for the import command of release 0.5.0.
    const headers = headersOf(client, 'application/jsonl, application/json')
    if (body) headers.set('content-type', 'application/json')
    const init = { headers, signal: connection.signal, ...(body && { method: 'POST', body }) }
    const response = await fetch(new URL(path, client.url), init)
    if (!response.ok) throw responseError(client, response, parseJson(await response.text()))
    const decoder = new StringDecoder()
    for await (const chunk of response.body ?? []) {
      timer.clear()
      yield decoder.write(chunk)
      timer = wait()
    }
  } catch (cause) {
    throw cause instanceof OperatorError ? cause : networkError(client, cause, silentMs)
  } finally {
    timer.clear()
  }
}

function headersOf(client: OperatorClient, accept: string): Headers {
  const headers = new Headers({ accept })
  if (tokens.get(client) !== undefined) headers.set('authorization', `Bearer ${tokens.get(client)}`)
  return headers
}

function responseError(client: OperatorClient, { status }: Response, body: unknown): OperatorError {
  const fields: { code?: unknown; message?: unknown } =
    typeof body === 'object' && body !== null ? body : {}
  // A newer member may use codes that this release does not know.
  const code = isErrorCode(fields.code) ? fields.code : 'ERR_HOTPAIR_OPERATOR'
  // The server does not distinguish a wrong token from a missing one, but the client can.
  const isWrongToken = status === 401 && tokens.get(client) !== undefined
  const reason = isWrongToken ? 'the token is wrong' : fields.message
  const text =
    typeof reason === 'string' ? `refused the request: ${reason}` : `${notAMember} (HTTP ${status})`
  return new OperatorError(code, `${client.url.host} ${text}`, status)
}

function networkError(client: OperatorClient, cause: unknown, timeoutMs: number): OperatorError {
  const message = `${client.url.host} ${describeNetworkError(cause, timeoutMs)}`
  return new OperatorError('ERR_HOTPAIR_OPERATOR', message, undefined, cause)
}

/** Parses server-sent events. Aborting `connection` ends `body`. */
function entryStream(body: AsyncIterable<Uint8Array>, connection: AbortController): EntryStream {
  return {
    close: () => connection.abort(),
    async *[Symbol.asyncIterator]() {
      const decoder = new TextDecoder()
      let partialLine = ''
      let timer: Timer | undefined
      const resetTimeout = () => {
        timer?.clear()
        timer = systemClock.setTimer(streamTimeoutMs, () => connection.abort())
      }
      try {
        resetTimeout()
        for await (const chunk of body) {
          resetTimeout()
          const lines = (partialLine + decoder.decode(chunk, { stream: true })).split('\n')
          partialLine = lines.pop() ?? ''
          for (const line of lines) if (line.startsWith('data: ')) yield JSON.parse(line.slice(6))
        }
      } catch (error) {
        // `fetch` reports a broken connection as a TypeError. The caller reconnects.
        if (!connection.signal.aborted && !(error instanceof TypeError)) throw error
      } finally {
        timer?.clear()
        connection.abort()
      }
    },
  }
}

function describeNetworkError(error: unknown, timeoutMs: number): string {
  if (error instanceof Error && ['TimeoutError', 'AbortError'].includes(error.name)) {
    return `has not answered within ${timeoutMs} ms`
  }
  const cause = error instanceof Error ? error.cause : undefined
  const code = cause instanceof Error && 'code' in cause ? String(cause.code) : undefined
  if (code === 'ECONNREFUSED') return 'is unreachable: connection refused'
  if (code === 'UND_ERR_SOCKET') return 'closed the connection'
  return `is unreachable: ${code ?? String(error)}`
}

const parseJson = (text: string): unknown => attempt(() => JSON.parse(text))

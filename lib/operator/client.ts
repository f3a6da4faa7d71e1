/**
 * Asks the operator's side of a member over HTTP: the command line does, and each member asks the
 * other one. Every failure says which address, and what was wrong there.
 */

import { type ErrorCode, errorCodes, PairError } from '../api/errors.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { systemClock, timeoutSignal } from '../runtime/clock.js'
import { type MemberId, type Millis, millis } from '../util/branded.js'
import type { Entry } from './event-log.js'
import type { HostStatus } from './host-stats.js'
import type { MemberStatus, PairStatus } from './status.js'

/** How long an answer may take: a member whose event loop stands is told as such. */
const answerMs = 2_000

export interface SwitchoverRequest {
  /**
   * Who shall rule. Two people who wish the same at the same time then get it once; without it the
   * rule goes to whoever has not got it when the wish arrives.
   */
  readonly to?: MemberId | undefined
  readonly reason?: string | undefined
  /** Milliseconds until all must be drained. */
  readonly deadlineMs?: number | undefined
  /** Only says what would happen. */
  readonly isDryRun?: boolean | undefined
  /**
   * Nobody rules, and a person says that nobody will: has `to`, which must be there, begin a new
   * history. What only the other one holds is lost. Refused where anybody rules, or may.
   */
  readonly force?: boolean | undefined
}

/** What a switchover came to, or would. */
export interface SwitchoverAnswer {
  readonly isDone: boolean
  /** Undefined: it was forced, and nobody ruled. */
  readonly from: MemberId | undefined
  readonly to: MemberId
  readonly epoch: number | undefined
  readonly tookMs: number | undefined
  /** How much of that nobody could send: from the end of one reign until the next one was heard. */
  readonly silentMs?: number | undefined
  readonly says: string
}

/** It did not answer, or refused; `status` of HTTP where there was one. */
export class OperatorError extends PairError {
  readonly status: number | undefined

  constructor(code: ErrorCode, message: string, status?: number, cause?: unknown) {
    super(code, message, { cause })
    this.status = status
  }
}

export class OperatorClient {
  readonly url: URL
  readonly #token: string | undefined

  constructor(url: URL, token?: string) {
    this.url = url
    this.#token = token
  }

  /** This member alone, as it sees itself. */
  async memberStatus(): Promise<MemberStatus> {
    return this.#known('incarnation', await this.#ask('/status?only=self'))
  }

  /** @deprecated Use `memberStatus()`. */
  sight(): Promise<MemberStatus> {
    return this.memberStatus()
  }

  /** Both members. The one that is asked may have to wait for the other one first. */
  async status(): Promise<PairStatus> {
    return this.#known('members', await this.#ask('/status', {}, 2 * answerMs))
  }

  /** What has happened after entry `after`. */
  async events(after: number): Promise<readonly Entry[]> {
    return this.#known('length', await this.#ask(`/events?after=${after}`))
  }

  /** The same as they come. Resolves when the connection stands. */
  async follow(after: number): Promise<EntryStream> {
    const connection = new AbortController()
    const timer = systemClock.setTimer(millis(answerMs), () => connection.abort())
    try {
      const headers = this.#headers('text/event-stream')
      const url = new URL(`/events?after=${after}`, this.url)
      const response = await fetch(url, { headers, signal: connection.signal })
      if (!response.ok || response.body === null)
        throw this.#refusal(response, jsonIn(await response.text()))
      return entryStream(response.body, connection, systemClock)
    } catch (cause) {
      throw cause instanceof OperatorError ? cause : this.#failure(cause, answerMs)
    } finally {
      timer.clear()
    }
  }

  /**
   * Has its beats and its host measured for so long, up to a day. `of: 'peer'`: those of the other
   * one, whom it asks.
   */
  host(
    forMs: number,
    { of = 'self', signal }: { readonly of?: 'self' | 'peer'; readonly signal?: AbortSignal } = {},
  ): Promise<HostStatus> {
    const init = signal === undefined ? {} : { signal }
    return this.#ask(`/host?seconds=${forMs / 1_000}&of=${of}`, init, forMs + 2 * answerMs)
  }

  /** Has the rule given to the other member, whichever of them is asked. */
  switchover(wish: SwitchoverRequest, limitMs: number): Promise<SwitchoverAnswer> {
    const body = JSON.stringify(wish)
    return this.#ask('/switchover', { method: 'POST', body }, limitMs)
  }

  async #ask<Answer>(path: string, init: RequestInit = {}, limitMs = answerMs): Promise<Answer> {
    const headers = this.#headers('application/json')
    if (init.body) headers.set('content-type', 'application/json')
    const late = timeoutSignal(limitMs)
    const signal = init.signal ? AbortSignal.any([init.signal, late]) : late
    let response: Response
    let text: string
    try {
      response = await fetch(new URL(path, this.url), { ...init, headers, signal })
      text = await response.text()
    } catch (cause) {
      throw this.#failure(cause, limitMs)
    }
    const answer = jsonIn(text)
    // It comes from this same library, whose version is in each sight.
    if (response.ok && answer !== undefined) return answer as Answer
    throw this.#refusal(response, answer)
  }

  /** Refuses what has no `key`: a wrong port may be that of any service, which answers too. */
  #known<Answer extends object>(key: keyof Answer, answer: Answer): Answer {
    if (typeof answer === 'object' && answer !== null && key in answer) return answer
    throw new OperatorError('ERR_HOTPAIR_OPERATOR', `${this.url.host} ${noMember}`)
  }

  #headers(accept: string): Headers {
    const headers = new Headers({ accept })
    if (this.#token !== undefined) headers.set('authorization', `Bearer ${this.#token}`)
    return headers
  }

  #refusal({ status }: Response, answer: unknown): OperatorError {
    const { code, message } = refusalIn(answer)
    // A member does not say what was wrong with a token, nor whether there was one.
    const isWrong = status === 401 && this.#token !== undefined
    const why = isWrong ? 'it wants another token than it was shown' : message
    const says = why === undefined ? `${noMember} (HTTP ${status})` : `refuses: ${why}`
    return new OperatorError(code, `${this.url.host} ${says}`, status)
  }

  #failure(cause: unknown, limitMs: number): OperatorError {
    const says = this.#whyNot(cause, limitMs)
    return new OperatorError('ERR_HOTPAIR_OPERATOR', says, undefined, cause)
  }

  #whyNot(cause: unknown, limitMs: number): string {
    if (cause instanceof Error && ['TimeoutError', 'AbortError'].includes(cause.name)) {
      return `${this.url.host} has not answered within ${limitMs} ms`
    }
    const inner = cause instanceof Error ? cause.cause : undefined
    const code = inner instanceof Error && 'code' in inner ? String(inner.code) : undefined
    if (code === 'ECONNREFUSED') return `${this.url.host} cannot be asked: nobody listens there`
    if (code === 'UND_ERR_SOCKET') return `${this.url.host} has ended the connection`
    return `${this.url.host} cannot be asked: ${code ?? String(cause)}`
  }
}

const noMember = 'does not answer as a member does: see which address and port that is'

/** Undefined: it is none. */
function jsonIn(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

/** What it says of why; a newer member may have codes that this one has not. */
function refusalIn(answer: unknown): {
  readonly code: ErrorCode
  readonly message: string | undefined
} {
  const given: { code?: unknown; message?: unknown } =
    typeof answer === 'object' && answer !== null ? answer : {}
  return {
    code: isCode(given.code) ? given.code : 'ERR_HOTPAIR_OPERATOR',
    message: typeof given.message === 'string' ? given.message : undefined,
  }
}

function isCode(code: unknown): code is ErrorCode {
  return typeof code === 'string' && Object.hasOwn(errorCodes, code)
}

/* MERGED entry-stream.ts:
 * Reads events as a member streams them (server-sent events), for as long as the connection lives.
 */

/** A member sends something every 15 seconds: after twice that, and a little, it is not there. */
const silenceMs: Millis = millis(35_000)

/** Events of one member, as they come. */
export interface EntryStream extends AsyncIterable<Entry> {
  /** Ends the connection; the iteration ends with it. */
  close(): void
}

/** `connection`: aborting it ends `body`. */
export function entryStream(
  body: AsyncIterable<Uint8Array>,
  connection: AbortController,
  clock: ClockPort,
): EntryStream {
  return {
    close: () => connection.abort(),
    async *[Symbol.asyncIterator]() {
      const decoder = new TextDecoder()
      let rest = ''
      let silence: Timer | undefined
      const watch = () => {
        silence?.clear()
        silence = clock.setTimer(silenceMs, () => connection.abort())
      }
      try {
        watch()
        for await (const piece of body) {
          watch()
          const lines = (rest + decoder.decode(piece, { stream: true })).split('\n')
          rest = lines.pop() ?? ''
          for (const line of lines) if (line.startsWith('data: ')) yield JSON.parse(line.slice(6))
        }
      } catch (error) {
        // However it ends, the reader asks again.
        if (!connection.signal.aborted && !(error instanceof TypeError)) throw error
      } finally {
        silence?.clear()
        connection.abort()
      }
    },
  }
}

/**
 * Gets one answer from the pair. A request goes to the member that answered last, and to the next one
 * if that fails or is slow. Both may then have it, which a command's idempotency key makes harmless.
 */

import { CallError, type ErrorCode, reasonOf } from '../api/errors.js'
import { asUnknown, bareMessage, refusal } from '../client/options.js'
import { attempt, type Failure } from './attempt.js'
import { backoffMs, setTimer, wallMs } from './clock.js'

/** A frozen member keeps its connections open. */
const hedgeMs = 1_000
/**
 * A request without a response is replaced after this time, which doubles with each round. Its
 * connection may be dead, or a load balancer may have given it to a frozen member.
 */
const minReplaceMs = 3_000
const maxReplaceMs = 48_000
/** A body gets at least the time of a slow upload. */
const uploadBytesPerMs = 3

/** The pair has looked the key up, and would refuse an attempt that is still under way too. */
const certainCodes: readonly ErrorCode[] = ['ERR_HOTPAIR_ARGUMENTS', 'ERR_HOTPAIR_KEY_REUSED']

export interface Members {
  readonly endpoints: readonly string[]
  /** The index of the endpoint to try first. */
  preferred: number
  /** For every request. Rejects if there is no token. */
  headers(): Promise<Record<string, string>>
  fetch(url: string, init: RequestInit): Promise<Response>
}

export interface Question<Value> {
  /** Begins an error message. */
  readonly subject: string
  readonly path: string
  readonly headers?: Record<string, string>
  readonly body?: string
  readonly timeoutMs: number
  readonly signal: AbortSignal | undefined
  /** Nothing is sent before this resolves. */
  readonly after?: Promise<unknown>
  /** For a command: how long the pair certainly remembers its key. */
  readonly repeatableMs?: number
  /** Gets the condition of each endpoint after a failure that is not final. */
  onFailure?(text: string): void
  read(response: Response): Promise<{ readonly value: Value } | undefined>
}

export interface Answer<Value> {
  readonly value: Value
  /** The index of the endpoint that has answered. */
  readonly index: number
}

/** Rejects with CallError. */
export function ask<Value>(members: Members, question: Question<Value>): Promise<Answer<Value>> {
  return new Promise((resolve, reject) =>
    new Exchange(members, question, { resolve, reject }).start(),
  )
}

interface Settlers<Value> {
  resolve(answer: Answer<Value>): void
  reject(error: CallError): void
}

interface Running {
  readonly controller: AbortController
  /** By `wallMs`. Infinite before the request is sent, and once its answer is being read. */
  replaceAt: number
}

class Exchange<Value> {
  readonly #members: Members
  readonly #question: Question<Value>
  readonly #settlers: Settlers<Value>
  /** By the index of the endpoint. */
  readonly #running = new Map<number, Running>()
  readonly #failures = new Map<number, Failure>()
  /** When the first attempt that may have run was sent. */
  #sentAt = 0
  #turn: number
  #failureCount = 0
  #replacedCount = 0
  /** The attempts that were sent, and may have run. */
  #uncertainCount = 0
  #isSettled = false
  #clearRetry: (() => void) | undefined
  #clearTimeout: (() => void) | undefined

  constructor(members: Members, question: Question<Value>, settlers: Settlers<Value>) {
    this.#members = members
    this.#question = question
    this.#settlers = settlers
    this.#turn = members.preferred
  }

  start(): void {
    const { signal, timeoutMs, after } = this.#question
    if (signal?.aborted) return this.#onAbort()
    signal?.addEventListener('abort', this.#onAbort)
    this.#clearTimeout = setTimer(timeoutMs, () =>
      this.#giveUp('ERR_HOTPAIR_TIMEOUT', `timed out (${this.#describe()})`),
    )
    void Promise.resolve(after).then(this.#tryNext)
  }

  readonly #onAbort = (): void =>
    this.#giveUp('ERR_HOTPAIR_ABORTED', 'was aborted', this.#question.signal?.reason)

  readonly #tryNext = (): void => {
    const { length } = this.#members.endpoints
    this.#clearRetry?.()
    if (this.#isSettled) return
    if (this.#mayBeForgotten()) {
      const text =
        'is not sent again, because the pair may have forgotten its key (limits.keyRetentionMs)'
      if (this.#running.size === 0) this.#giveUp('ERR_HOTPAIR_EVICTED', text)
      return
    }
    this.#clearRetry = setTimer(hedgeMs, this.#tryNext)
    const index = Array.from({ length }, (_, step) => (this.#turn + step) % length).find(
      (at) => (this.#running.get(at)?.replaceAt ?? 0) <= wallMs(),
    )
    if (index === undefined) return
    this.#turn = index + 1
    this.#try(index).catch((error) =>
      this.#fail(refusal('ERR_HOTPAIR_UNAUTHORIZED', `it got no token: ${reasonOf(error)}`, error)),
    )
  }

  #mayBeForgotten(): boolean {
    const { repeatableMs = Number.POSITIVE_INFINITY } = this.#question
    return this.#uncertainCount > 0 && wallMs() - this.#sentAt >= repeatableMs
  }

  #replaceMs(): number {
    const rounds = Math.ceil(this.#replacedCount / this.#members.endpoints.length)
    const uploadMs = (this.#question.body?.length ?? 0) / uploadBytesPerMs
    return Math.max(uploadMs, Math.min(maxReplaceMs, minReplaceMs * 2 ** rounds))
  }

  /** Replaces any earlier attempt at this endpoint, which stays uncertain. */
  async #try(index: number): Promise<void> {
    const { path, body, read } = this.#question
    const earlier = this.#running.get(index)
    earlier?.controller.abort()
    if (earlier) this.#replacedCount += 1
    const running = { controller: new AbortController(), replaceAt: Number.POSITIVE_INFINITY }
    this.#running.set(index, running)
    const { signal } = running.controller
    const headers = { ...(await this.#members.headers()), ...this.#question.headers }
    if (signal.aborted) return
    // The token may have taken any time.
    if (this.#mayBeForgotten()) {
      this.#running.delete(index)
      return this.#tryNext()
    }
    const init = { headers, signal, ...(body && { method: 'POST', body }) }
    if (this.#uncertainCount++ === 0) this.#sentAt = wallMs()
    running.replaceAt = wallMs() + this.#replaceMs()
    const responding = this.#members.fetch(this.#members.endpoints[index] + path, init)
    const result = await attempt(responding, (response) => {
      running.replaceAt = Number.POSITIVE_INFINITY
      return read(response)
    })
    if (signal.aborted) return
    this.#running.delete(index)
    if ('value' in result || result.kind === 'final') this.#members.preferred = index
    if ('value' in result) {
      this.#end()
      return this.#settlers.resolve({ value: result.value, index })
    }
    running.controller.abort()
    this.#onFailure(index, result)
  }

  #onFailure(index: number, failure: Failure): void {
    const { endpoints } = this.#members
    if (failure.error.outcome === 'not-executed') this.#uncertainCount -= 1
    if (failure.kind === 'final') return this.#fail(failure.error)
    this.#failures.set(index, failure)
    this.#question.onFailure?.(this.#describe())
    if (endpoints.every((_, at) => this.#failures.get(at)?.kind === 'unusable')) {
      return this.#giveUp(failure.error.code, `failed (${this.#describe()})`)
    }
    const rounds = Math.floor(++this.#failureCount / endpoints.length)
    if (rounds === 0) return this.#tryNext()
    this.#clearRetry?.()
    this.#clearRetry = setTimer(backoffMs(rounds - 1), this.#tryNext)
  }

  #describe(): string {
    const conditions = this.#members.endpoints.map((endpoint, index) => {
      const failure = this.#failures.get(index)
      return `${endpoint}: ${failure ? bareMessage(failure.error) : 'no answer'}`
    })
    return conditions.join('; ')
  }

  #giveUp(code: ErrorCode, text: string, cause?: unknown): void {
    const options = cause === undefined ? {} : { cause }
    this.#fail(new CallError(code, 'not-executed', `${this.#question.subject} ${text}`, options))
  }

  /** One member's refusal says nothing about a command's attempt at the other. */
  #fail(error: CallError): void {
    const mayHaveRun = this.#uncertainCount > 0 && this.#question.repeatableMs !== undefined
    const isUnknown = mayHaveRun && !certainCodes.includes(error.code)
    this.#end()
    this.#settlers.reject(isUnknown ? asUnknown(error) : error)
  }

  #end(): void {
    this.#isSettled = true
    this.#clearRetry?.()
    this.#clearTimeout?.()
    this.#question.signal?.removeEventListener('abort', this.#onAbort)
    for (const { controller } of this.#running.values()) controller.abort()
  }
}

/**
 * Gets one answer from the pair. A request goes to the member that answered last, and to the next one
 * if that fails or is silent. Both may then have it, which a command's idempotency key makes harmless.
 * A `CallMonitor` holds back the copies of a call whose member is only busy.
 */

import { CallError, type ErrorCode, reasonOf } from '../api/errors.js'
import { maxMarginMs, shedErrors } from '../calls/queueing.js'
import { asUnknown, bareMessage, refusal } from '../client/options.js'
import { attempt, type Failure } from './attempt.js'
import {
  type CallMonitor,
  checkMs,
  isTimeout,
  type ProbeListener,
  probeOwnMs,
  type Transport,
} from './call-monitor.js'
import { backoffMs, setTimer, steadyMs, wallMs } from './clock.js'
import type { Throttle, Throttled } from './throttle.js'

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

/** These come from a lost member or its proxy. Retrying them is a failover, and needs no budget. */
const failoverCodes: readonly ErrorCode[] = [
  'ERR_HOTPAIR_UNREACHABLE',
  'ERR_HOTPAIR_CLIENT_PROTOCOL',
  'ERR_HOTPAIR_CLOSED',
]

export interface Members extends Transport {
  /** The index of the endpoint to try first. */
  preferred: number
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
  /** For a query whose copies may be refused. Only its first request can then get the result. */
  readonly keepsOriginal?: boolean
  /** For a command or query. */
  readonly monitor?: CallMonitor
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
  readonly index: number
  /** See `Unanswered`. */
  knownAt: number
  /** From `knownAt`. Infinite before the request is sent, and once its answer is being read. */
  replaceMs: number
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
  #throttle: Throttle | undefined
  readonly #throttled: Throttled = {
    start: () => this.#tryNext(),
    refuse: () => this.#giveUp(shedErrors.refused.code, shedErrors.refused.text),
  }
  readonly #callNo: number
  readonly #deadline: number
  /** Until the backoff after a failure has passed. */
  #isPaused = false
  /** The last attempt has failed, so the next need not wait for `hedgeMs`. */
  #hasFailed = false
  /** A member has refused the last attempt, and not for the first time. */
  #needsBudget = false
  #failureCount = 0
  #replacedCount = 0
  /** The attempts that were sent, and may have run. */
  #uncertainCount = 0
  /** Those of them whose connection was refused. */
  #unsentCount = 0
  /** With `keepsOriginal`, the open request that is no copy. It stays open when it is replaced. */
  #original: Running | undefined
  #isCopyRefused = false
  #isSettled = false
  #clearRetry: (() => void) | undefined
  #clearTimeout: (() => void) | undefined

  constructor(members: Members, question: Question<Value>, settlers: Settlers<Value>) {
    this.#members = members
    this.#question = question
    this.#settlers = settlers
    this.#turn = members.preferred
    this.#callNo = question.monitor?.nextCallNo() ?? 0
    this.#deadline = steadyMs() + question.timeoutMs
  }

  start(): void {
    const { signal, timeoutMs, after } = this.#question
    if (signal?.aborted) return this.#onAbort()
    signal?.addEventListener('abort', this.#onAbort)
    this.#clearTimeout = setTimer(timeoutMs, this.#onTimeout)
    void Promise.resolve(after).then(() => {
      const { monitor, path } = this.#question
      if (this.#isSettled || monitor === undefined) return this.#tryNext()
      this.#throttle = monitor.throttleOf(path)
      this.#throttle.enter(this.#throttled)
    })
  }

  get #leftMs(): number {
    return this.#deadline - steadyMs()
  }

  readonly #onTimeout = (): void =>
    this.#giveUp('ERR_HOTPAIR_TIMEOUT', `timed out (${this.#describe()})`)

  readonly #onAbort = (): void =>
    this.#giveUp('ERR_HOTPAIR_ABORTED', 'was aborted', this.#question.signal?.reason)

  readonly #tryNext = (): void => {
    const { monitor } = this.#question
    this.#isPaused = false
    this.#clearRetry?.()
    if (this.#isSettled || (this.#isCopyRefused && this.#original)) return
    if (this.#mayBeForgotten()) {
      const text =
        'is not sent again, because the pair may have forgotten its key (limits.keyRetentionMs)'
      if (this.#running.size === 0) this.#giveUp('ERR_HOTPAIR_EVICTED', text)
      return
    }
    const index = this.#choose()
    const silentMs = steadyMs() - (this.#latest?.knownAt ?? 0)
    const nextCheckMs = index === undefined ? Math.ceil(checkMs - (silentMs % checkMs)) : probeOwnMs
    this.#clearRetry = setTimer(monitor ? nextCheckMs : hedgeMs, this.#tryNext)
    if (index === undefined) return
    this.#hasFailed = false
    this.#turn = index + 1
    this.#try(index).catch((error) =>
      this.#fail(refusal('ERR_HOTPAIR_UNAUTHORIZED', `it got no token: ${reasonOf(error)}`, error)),
    )
  }

  readonly #resume = (): void => {
    if (!this.#isPaused) this.#tryNext()
  }

  readonly #onProbed: ProbeListener = (index, held) => {
    const running = this.#running.get(index)
    if (running && held.has(this.#callNo)) running.knownAt = steadyMs()
    else this.#resume()
  }

  /** The attempt of which the client has heard last. */
  get #latest(): Running | undefined {
    return [...this.#running.values()].sort((one, other) => other.knownAt - one.knownAt)[0]
  }

  /** The endpoint to send to now, if any. */
  #choose(): number | undefined {
    const { length } = this.#members.endpoints
    const { monitor, repeatableMs } = this.#question
    const latest = this.#latest
    if (latest === undefined) {
      if (!this.#needsBudget || !monitor || monitor.budget.take()) return this.#turn % length
      return void monitor.budget.waiting.add(this.#resume)
    }
    monitor?.watch(latest, this.#onProbed)
    if (monitor && !this.#hasFailed && steadyMs() - latest.knownAt < hedgeMs) return undefined
    return Array.from({ length }, (_, step) => (this.#turn + step) % length).find((at) => {
      const running = this.#running.get(at)
      if (!running) return monitor?.allowsHedge(latest, at, repeatableMs !== undefined) ?? true
      const isDue = steadyMs() >= running.knownAt + running.replaceMs
      return isDue && (monitor?.allowsReplacement(running) ?? true)
    })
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
    const { path, body, read, monitor } = this.#question
    const earlier = this.#running.get(index)
    if (earlier !== this.#original) earlier?.controller.abort()
    if (earlier) this.#replacedCount += 1
    const running = {
      controller: new AbortController(),
      index,
      knownAt: steadyMs(),
      replaceMs: Number.POSITIVE_INFINITY,
    }
    this.#running.set(index, running)
    const { signal } = running.controller
    const headers = { ...(await this.#members.headers()), ...this.#question.headers }
    if (signal.aborted) return
    // The token may have taken any time.
    if (this.#mayBeForgotten()) {
      this.#running.delete(index)
      return this.#tryNext()
    }
    const sentAt = steadyMs()
    const isCopy = this.#uncertainCount > this.#unsentCount
    if (!isCopy && this.#question.keepsOriginal) this.#original = running
    Object.assign(headers, monitor?.headersOf(this.#callNo, this.#leftMs, isCopy))
    const init = { headers, signal, ...(body && { method: 'POST', body }) }
    if (this.#uncertainCount++ === 0) this.#sentAt = wallMs()
    running.knownAt = sentAt
    running.replaceMs = this.#replaceMs()
    const responding = this.#members.fetch(this.#members.endpoints[index] + path, init)
    const result = await attempt(responding, (response) => {
      running.replaceMs = Number.POSITIVE_INFINITY
      return read(response)
    })
    if (signal.aborted) return
    if (this.#running.get(index) === running) this.#running.delete(index)
    if (this.#original === running) this.#original = undefined
    if (this.#original && 'error' in result && result.error.code === 'ERR_HOTPAIR_LONG_QUERY') {
      this.#isCopyRefused = true
      this.#uncertainCount -= 1
      return
    }
    if ('value' in result || result.kind === 'final') {
      this.#members.preferred = index
      monitor?.onAnswer(index, sentAt)
    }
    if ('value' in result) {
      this.#throttle?.onAnswer()
      this.#end()
      monitor?.budget.onAnswer(this.#needsBudget)
      return this.#settlers.resolve({ value: result.value, index })
    }
    running.controller.abort()
    this.#onFailure(index, result)
  }

  #onFailure(index: number, failure: Failure): void {
    const { endpoints } = this.#members
    if (failure.error.outcome === 'not-executed') this.#uncertainCount -= 1
    if (failure.isUnsent) this.#unsentCount += 1
    if (failure.isShed) this.#throttle?.onShed(this.#throttled, failure.error.code)
    if (failure.kind === 'final') return this.#fail(failure.error)
    this.#failures.set(index, failure)
    this.#question.onFailure?.(this.#describe())
    if (endpoints.every((_, at) => this.#failures.get(at)?.kind === 'unusable')) {
      return this.#giveUp(failure.error.code, `failed (${this.#describe()})`)
    }
    // The member has dropped it, because too little time was left.
    const isTooLate = this.#leftMs < Math.min(maxMarginMs, this.#question.timeoutMs / 2)
    if (isTooLate && isTimeout(failure) && this.#running.size === 0) return this.#onTimeout()
    const rounds = Math.floor(++this.#failureCount / endpoints.length)
    this.#hasFailed = true
    this.#needsBudget = rounds > 0 && !failoverCodes.includes(failure.error.code)
    if (rounds === 0) return this.#tryNext()
    this.#clearRetry?.()
    this.#isPaused = true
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
    this.#throttle?.leave(this.#throttled)
    this.#question.monitor?.unwatch(this.#onProbed)
    this.#question.monitor?.budget.waiting.delete(this.#resume)
    this.#question.signal?.removeEventListener('abort', this.#onAbort)
    for (const { controller } of this.#running.values()) controller.abort()
    this.#original?.controller.abort()
  }
}

/** Runs the pending effects of one name on the primary: attempts, timeouts, backoff and results. */

import { PairError, reasonOf } from '../../../api/errors.js'
import type { ServiceLimits } from '../../../api/service.js'
import type { Codec } from '../../../calls/codec.js'
import { callOverheadBytes, packTexts, requestTypes } from '../../../calls/messages.js'
import type { ClockPort, Timer } from '../../../ports/clock.js'
import { outsideRequests } from '../../../runtime/async-context.js'
import { millis } from '../../../util/branded.js'
import { Deque } from '../../../util/deque.js'
import { RepeatFilter } from '../../../util/repeat-filter.js'
import type { ParsedEffect } from '../../effect-definition.js'
import { effectFailure } from '../../replicated/thrown.js'
import type { ServiceMember } from '../submissions.js'

/** The wait for a closed gate to open, or for room in the member's queue. */
export const pollMs = 20
/** So that the backlog of a new primary does not look like a hang. */
const maxStartsPerTurn = 32
const maxShownLength = 200

export interface RunnerOptions {
  readonly member: ServiceMember
  readonly clock: ClockPort
  readonly codec: Codec
  readonly random: () => number
  readonly limits: ServiceLimits
  readonly inputBytes: number
}

interface Run {
  readonly key: string
  readonly id: string | undefined
  readonly args: string
  /** When it became pending, on the monotonic clock. */
  readonly since: number
  attempt: number
  /** Set while an attempt is running. */
  abort?: AbortController | undefined
  /** The timeout, or the delay of a retry. */
  timer?: Timer
  lastReason?: string
}

export class EffectRunner {
  readonly #effect: ParsedEffect
  readonly #options: RunnerOptions
  /** Until their results are accepted, oldest first. */
  readonly #runs = new Set<Run>()
  readonly #ready = new Deque<Run>()
  readonly #reported = new RepeatFilter()
  #runningCount = 0
  #isScheduled = false
  #isStopped = false

  constructor(effect: ParsedEffect, options: RunnerOptions) {
    this.#effect = effect
    this.#options = options
  }

  /** Describes the oldest run, if it is older than `overdueMs`. */
  get overdue(): string | undefined {
    const { name, overdueMs } = this.#effect
    const [oldest] = this.#runs
    if (oldest === undefined || this.#options.clock.now() - oldest.since <= overdueMs)
      return undefined
    const reason = oldest.lastReason === undefined ? '' : `; last error: ${oldest.lastReason}`
    return `effect ${JSON.stringify(name)} is not done after ${overdueMs} ms (${this.#runs.size} pending, the oldest with key ${oldest.key}${reason})`
  }

  add({ key, id, args, since }: Pick<Run, 'key' | 'id' | 'args' | 'since'>): void {
    const run = { key, id, args, since, attempt: 0 }
    this.#runs.add(run)
    this.#enqueue(run)
  }

  /** Aborts the running attempts and ignores what they give. The next primary repeats them. */
  stop(): void {
    const reason = new PairError('ERR_HOTPAIR_DEMOTED', 'this member no longer runs effects')
    this.#isStopped = true
    this.#ready.clear()
    for (const { timer, abort } of this.#runs) {
      timer?.clear()
      // The application's listeners must not lengthen a switchover.
      if (abort) this.#options.clock.nextTurn(outsideRequests(() => abort.abort(reason)))
    }
  }

  #enqueue(run: Run): void {
    this.#ready.push(run)
    this.#schedule()
  }

  get #mayStart(): boolean {
    return this.#ready.length > 0 && this.#runningCount < this.#effect.concurrency
  }

  #schedule(): void {
    if (this.#isScheduled || !this.#mayStart) return
    const { clock, member } = this.#options
    this.#isScheduled = true
    if (member.server.maySend) clock.nextTurn(this.#startReady)
    else clock.setTimer(millis(pollMs), this.#startReady)
  }

  readonly #startReady = outsideRequests((): void => {
    const { server } = this.#options.member
    this.#isScheduled = false
    for (let count = 0; count < maxStartsPerTurn && this.#mayStart && server.maySend; count += 1) {
      const run = this.#ready.shift()
      if (run) this.#start(run)
    }
    this.#schedule()
  })

  #start(run: Run): void {
    const { clock, codec } = this.#options
    const { timeoutMs } = this.#effect
    const abort = new AbortController()
    const end = (then: () => void) => {
      if (this.#isStopped || run.abort !== abort) return
      run.abort = undefined
      run.timer?.clear()
      this.#runningCount -= 1
      this.#schedule()
      then()
    }
    this.#runningCount += 1
    run.attempt += 1
    run.abort = abort
    run.timer = clock.setTimer(millis(timeoutMs), () => {
      const error = new PairError(
        'ERR_HOTPAIR_TIMEOUT',
        `run did not settle within ${timeoutMs} ms`,
      )
      abort.abort(error)
      end(() => this.#onFailure(run, error))
    })
    const context = { key: run.key, signal: abort.signal, attempt: run.attempt }
    new Promise((resolve) => resolve(this.#effect.run(codec.decode(run.args), context))).then(
      (value) => clock.defer(() => end(() => this.#onValue(run, value))),
      (error) => clock.defer(() => end(() => this.#onFailure(run, error))),
    )
  }

  get #maxBytes(): number {
    const { inputBytes, limits } = this.#options
    return Math.min(inputBytes - callOverheadBytes, limits.resultBytes)
  }

  /** Another attempt would repeat the external call, only to return the same unusable value. */
  #onValue(run: Run, value: unknown): void {
    const { codec } = this.#options
    try {
      const reply = codec.encode(value)
      const bytes = Buffer.byteLength(reply)
      if (bytes <= this.#maxBytes) return this.#submit(run, reply)
      throw new RangeError(`${bytes} bytes exceed limits.inputBytes or limits.resultBytes`)
    } catch (cause) {
      const text = `effect ${JSON.stringify(this.#effect.name)} with key ${run.key} has run, but its result cannot be stored: ${reasonOf(cause)}`
      const error = new PairError('ERR_HOTPAIR_RESULT', text)
      this.#submit(run, effectFailure(codec, error, this.#maxBytes))
      this.#options.member.report(error)
    }
  }

  #onFailure(run: Run, cause: unknown): void {
    const { clock, codec, member, random } = this.#options
    const { name, attempts, delayMs, maxDelayMs } = this.#effect
    const isTransient = this.#isTransient(cause)
    const isRetried = isTransient && run.attempt < attempts
    if (this.#isStopped) return
    run.lastReason = reasonOf(cause).slice(0, maxShownLength)
    if (isRetried) {
      const delay = Math.min(maxDelayMs, delayMs * 2 ** (run.attempt - 1)) * (1 - random() / 4)
      run.timer = clock.setTimer(millis(delay), () => this.#enqueue(run))
    } else this.#submit(run, effectFailure(codec, cause, this.#maxBytes))
    const text = `effect ${JSON.stringify(name)} failed and is ${isRetried ? 'retried' : 'given up'}: ${run.lastReason}`
    if (!isTransient || !this.#reported.admits(text, clock.now())) return
    member.report(new PairError('ERR_HOTPAIR_EFFECT', text, { cause }))
  }

  #isTransient(cause: unknown): boolean {
    try {
      return Boolean(this.#effect.when(cause))
    } catch {
      // It has not expected this kind of error.
      return true
    }
  }

  /**
   * The input has no source, so it is never forwarded. A former primary's failure could otherwise
   * overtake the success of the present one's attempt.
   */
  #submit(run: Run, reply: string): void {
    const { clock, codec, member } = this.#options
    const fields = [requestTypes.result, run.key, ...packTexts([reply])]
    if (run.id !== undefined) fields.push(run.id)
    member.receive(Buffer.from(codec.messages.encode(fields))).then(
      () => this.#runs.delete(run),
      () => {
        if (!this.#isStopped)
          run.timer = clock.setTimer(millis(pollMs), () => this.#submit(run, reply))
      },
    )
  }
}

/** Runs the pending effects of one name on the primary: attempts, timeouts, backoff and results. */

import type { EffectState, EffectStatus } from '../../../api/effects.js'
import { type ErrorCode, PairError, reasonOf } from '../../../api/errors.js'
import type { ProblemMessages } from '../../../api/problems.js'
import type { ServiceLimits } from '../../../api/service.js'
import { callOverheadBytes } from '../../../calls/messages.js'
import type { guardRejections, RejectionGuard } from '../../../globals/stray-rejections.js'
import type { Timer } from '../../../ports/clock.js'
import { outsideRequests } from '../../../runtime/async-context.js'
import { millis } from '../../../util/branded.js'
import { RepeatFilter } from '../../../util/repeat-filter.js'
import type { ParsedEffect } from '../../effect-definition.js'
import { effectFailure } from '../../replicated/thrown.js'
import {
  type CrashWatch,
  graceMs,
  type Inherited,
  type Suspect,
  type WatchOptions,
} from './crash-watch.js'
import { areEffectsHeld, pollMs, submitResult } from './notes.js'
import { Turns } from './turns.js'

/** So that the backlog of a new primary does not look like a hang. */
const maxStartsPerTurn = 32
const maxShownLength = 200

export interface RunnerOptions extends WatchOptions {
  readonly random: () => number
  readonly limits: ServiceLimits
  readonly inputBytes: number
  /** Absent in a simulation, whose members share a process. */
  readonly guardRejections?: typeof guardRejections
}

interface Run {
  readonly key: string
  readonly id: string | undefined
  readonly args: string
  readonly caller: string | undefined
  /** When it became pending, on the monotonic clock. */
  readonly since: number
  readonly suspect: Suspect | undefined
  state: EffectState
  attempt: number
  /** Set while an attempt is running. */
  abort?: AbortController | undefined
  /** The timeout, or the delay of a retry. */
  timer?: Timer
  lastReason?: string
}

type NewRun = Pick<Run, 'key' | 'id' | 'args' | 'caller' | 'since'>

export class EffectRunner {
  readonly #effect: ParsedEffect
  readonly #options: RunnerOptions
  readonly #watch: CrashWatch
  /** By key until their results are accepted, oldest first. */
  readonly #runs = new Map<string, Run>()
  /** A run that has left the state `queued` is skipped when its turn comes. */
  readonly #ready = new Turns<Run>()
  readonly #parked = new Set<Run>()
  /** Each with the timer that closes it, once its attempt has ended. */
  readonly #guards = new Map<RejectionGuard, Timer | undefined>()
  readonly #reported = new RepeatFilter()
  #runningCount = 0
  /** The calls of `run` that have not settled, including those whose attempt was aborted. */
  #openCount = 0
  #isScheduled = false
  #isStopped = false

  constructor(effect: ParsedEffect, options: RunnerOptions, watch: CrashWatch) {
    this.#watch = watch
    this.#effect = effect
    this.#options = options
  }

  get problems(): ProblemMessages {
    const { name, concurrency } = this.#effect
    const [parked] = this.#parked
    const more = this.#parked.size > 1 ? ` (${this.#parked.size} are parked)` : ''
    const abandoned = `effect ${JSON.stringify(name)} has ${this.#openCount} calls open with a concurrency of ${concurrency}, because run goes on after its signal is aborted; pass the signal on`
    return {
      'effects-overdue': this.#overdue,
      'effects-parked': parked && this.#parkedText(parked) + more,
      'effects-abandoned': this.#openCount > concurrency ? abandoned : undefined,
    }
  }

  /** Describes the oldest run, if it is older than `overdueMs`. */
  get #overdue(): string | undefined {
    const { name, overdueMs } = this.#effect
    const [oldest] = this.#runs.values()
    if (oldest === undefined || this.#options.clock.now() - oldest.since <= overdueMs)
      return undefined
    const reason = oldest.lastReason === undefined ? '' : `; last error: ${oldest.lastReason}`
    return `effect ${JSON.stringify(name)} is not done after ${overdueMs} ms (${this.#runs.size} pending, the oldest with key ${oldest.key}${reason})`
  }

  add(given: NewRun, inherited: Inherited | undefined): void {
    const suspect = inherited && this.#watch.inherit(given.key, inherited, this.#effect.timeoutMs)
    const run: Run = { ...given, suspect, state: 'queued', attempt: 0 }
    this.#runs.set(run.key, run)
    if (suspect?.reason === undefined) this.#enqueue(run)
    else this.#park(run, suspect.reason)
  }

  statusOf(key: string): Pick<EffectStatus, 'state' | 'attempts' | 'error'> | undefined {
    const run = this.#runs.get(key)
    return run && { state: run.state, attempts: run.attempt, error: run.lastReason }
  }

  /** Ends the wait for the next attempt. Returns false if there is none. */
  retry(key: string): boolean {
    const run = this.#runs.get(key)
    if (run === undefined || !['parked', 'held', 'retrying'].includes(run.state)) return false
    if (run.suspect && run.state !== 'retrying') this.#watch.pardon(run.suspect)
    if (run.state === 'parked') run.attempt = 0
    this.#interrupt(run)
    this.#enqueue(run)
    return true
  }

  /** Gives `error` to `done`. Returns false if the effect has a result already. */
  cancel(key: string, error: PairError): boolean {
    const run = this.#runs.get(key)
    if (run === undefined || run.state === 'finishing') return false
    this.#abortSoon(run, error)
    this.#interrupt(run)
    this.#submit(run, effectFailure(this.#options.codec, error, this.#maxBytes))
    return true
  }

  /** Aborts the running attempts and ignores what they give. The next primary repeats them. */
  stop(): void {
    const reason = new PairError('ERR_HOTPAIR_DEMOTED', 'this member no longer runs effects')
    this.#isStopped = true
    for (const run of this.#runs.values()) {
      run.timer?.clear()
      this.#abortSoon(run, reason)
    }
    for (const guard of this.#guards.keys()) this.#closeGuard(guard)
  }

  /** The application's listeners must not lengthen a switchover. */
  #abortSoon({ abort }: Run, reason: unknown): void {
    if (abort) this.#options.clock.nextTurn(outsideRequests(() => abort.abort(reason)))
  }

  /** Ends whatever the run does or waits for. The caller gives it its next state. */
  #interrupt(run: Run): void {
    run.timer?.clear()
    this.#parked.delete(run)
    if (run.abort === undefined) return
    run.abort = undefined
    this.#runningCount -= 1
    this.#schedule()
  }

  #enqueue(run: Run): void {
    const release = () => {
      run.state = 'queued'
      this.#ready.push(run)
      this.#schedule()
    }
    if (!run.suspect || !this.#watch.hold(run.suspect, release)) return release()
    run.state = 'held'
  }

  get #mayStart(): boolean {
    return !this.#isStopped && !this.#ready.isEmpty && this.#runningCount < this.#effect.concurrency
  }

  /** No event announces a change of this, so it is polled. */
  get #isAllowed(): boolean {
    const { member } = this.#options
    const hasRoom = !member.current?.state.rows?.kept.isFull
    return member.server.maySend && hasRoom && !areEffectsHeld(member)
  }

  #schedule(): void {
    if (this.#isScheduled || !this.#mayStart) return
    const { clock } = this.#options
    this.#isScheduled = true
    if (this.#isAllowed) clock.nextTurn(this.#startReady)
    else clock.setTimer(millis(pollMs), this.#startReady)
  }

  readonly #startReady = outsideRequests((): void => {
    this.#isScheduled = false
    for (let count = 0; count < maxStartsPerTurn && this.#mayStart && this.#isAllowed; count += 1) {
      const run = this.#ready.shift()
      if (run?.state === 'queued') this.#start(run)
    }
    this.#schedule()
  })

  #start(run: Run): void {
    const { clock, member } = this.#options
    const abort = new AbortController()
    this.#runningCount += 1
    run.state = 'running'
    run.attempt += 1
    run.abort = abort
    const onNoted = () => {
      if (this.#isStopped || run.abort !== abort) return
      if (!member.server.maySend) run.timer = clock.setTimer(millis(pollMs), onNoted)
      else outsideRequests(() => this.#attempt(run, abort, this.#openGuard(run)))()
    }
    if (!run.suspect || !this.#watch.begin(run.suspect, run.attempt, onNoted))
      this.#attempt(run, abort)
  }

  #attempt(run: Run, abort: AbortController, guard?: RejectionGuard): void {
    const { clock, codec } = this.#options
    const { timeoutMs } = this.#effect
    const end = (then: () => void) => {
      if (this.#isStopped || run.abort !== abort) return
      this.#interrupt(run)
      then()
    }
    const onSettled = (then: () => void) =>
      clock.defer(() => {
        this.#openCount -= 1
        if (guard) this.#closeGuardSoon(guard)
        end(then)
      })
    if (guard) abort.signal.addEventListener('abort', () => this.#closeGuardSoon(guard))
    this.#openCount += 1
    run.timer = clock.setTimer(millis(timeoutMs), () => {
      const error = new PairError(
        'ERR_HOTPAIR_TIMEOUT',
        `run did not settle within ${timeoutMs} ms`,
      )
      abort.abort(error)
      end(() => this.#onFailure(run, error))
    })
    const context = { key: run.key, signal: abort.signal, attempt: run.attempt }
    const call = () => this.#effect.run(codec.decode(run.args), context)
    new Promise((resolve) => resolve(guard ? guard.run(call) : call())).then(
      (value) => onSettled(() => this.#onValue(run, value)),
      (error) => onSettled(() => this.#onFailure(run, error)),
    )
  }

  #openGuard(run: Run): RejectionGuard | undefined {
    const guard = this.#options.guardRejections?.(
      outsideRequests((cause) => this.#onStrayRejection(run, cause)),
    )
    if (guard) this.#guards.set(guard, undefined)
    return guard
  }

  #closeGuardSoon(guard: RejectionGuard): void {
    if (!this.#guards.has(guard) || this.#guards.get(guard)) return
    this.#guards.set(
      guard,
      this.#options.clock.setTimer(millis(graceMs), () => this.#closeGuard(guard)),
    )
  }

  #closeGuard(guard: RejectionGuard): void {
    this.#guards.get(guard)?.clear()
    this.#guards.delete(guard)
    guard.close()
  }

  /** It would have ended the process, so no further crash is needed as proof. */
  #onStrayRejection(run: Run, cause: Error): void {
    const reason = `it left a rejection unhandled: ${reasonOf(cause).slice(0, maxShownLength)}`
    if (run.state === 'finishing') {
      const text = `effect ${JSON.stringify(this.#effect.name)} has ended, but ${reason}`
      return this.#report('ERR_HOTPAIR_EFFECT', text, cause)
    }
    if (run.suspect === undefined || run.state === 'parked') return
    this.#abortSoon(run, cause)
    this.#interrupt(run)
    this.#watch.park(run.suspect, reason)
    this.#park(run, reason, cause)
  }

  #park(run: Run, reason: string, cause?: Error): void {
    run.state = 'parked'
    run.lastReason = reason
    this.#parked.add(run)
    this.#report('ERR_HOTPAIR_EFFECT_PARKED', this.#parkedText(run), cause)
  }

  #parkedText({ key, lastReason }: Run): string {
    const way = this.#options.isStrict ? '' : "; a service with compatibility: '0.3' parks none"
    return `effect ${JSON.stringify(this.#effect.name)} with key ${key} is parked because ${lastReason}; retry or cancel it with 'hotpair effects'${way}`
  }

  #report(code: ErrorCode, text: string, cause: unknown): void {
    const { clock, member } = this.#options
    if (!this.#reported.admits(text, clock.now())) return
    clock.defer(() => member.report(new PairError(code, text, { cause })))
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
    const { clock, codec, random } = this.#options
    const { name, attempts, delayMs, maxDelayMs } = this.#effect
    const isTransient = this.#isTransient(cause)
    const isRetried = isTransient && run.attempt < attempts
    if (this.#isStopped) return
    run.lastReason = reasonOf(cause).slice(0, maxShownLength)
    if (isRetried) {
      run.state = 'retrying'
      if (run.suspect) this.#watch.onFailure(run.suspect, run.attempt)
      const delay = Math.min(maxDelayMs, delayMs * 2 ** (run.attempt - 1)) * (1 - random() / 4)
      run.timer = clock.setTimer(millis(delay), () => this.#enqueue(run))
    } else this.#submit(run, effectFailure(codec, cause, this.#maxBytes))
    const text = `effect ${JSON.stringify(name)} failed and is ${isRetried ? 'retried' : 'given up'}: ${run.lastReason}`
    if (isTransient) this.#report('ERR_HOTPAIR_EFFECT', text, cause)
  }

  #isTransient(cause: unknown): boolean {
    try {
      return Boolean(this.#effect.when(cause))
    } catch {
      // It has not expected this kind of error.
      return true
    }
  }

  #submit(run: Run, reply: string): void {
    const { clock } = this.#options
    const { key, id } = run
    run.state = 'finishing'
    if (run.suspect) this.#watch.end(run.suspect)
    submitResult(this.#options, { key, reply, id }).then(
      // Its `done` may have started the same key again.
      () => this.#runs.get(key) === run && this.#runs.delete(key),
      () => {
        if (!this.#isStopped)
          run.timer = clock.setTimer(millis(pollMs), () => this.#submit(run, reply))
      },
    )
  }
}

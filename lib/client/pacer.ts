/**
 * A client's half of overload control (docs/OVERLOAD.md). It keeps only as many calls in flight as the
 * member starts promptly. The rest wait in the client, where shedding one costs the pair nothing.
 */

import type { Codec } from '../calls/codec.js'
import { callKinds, maxPendingCalls, requestTypes, statusIntervalMs } from '../calls/messages.js'
import {
  maxPromptWaitMs,
  OverloadDetector,
  QueueClock,
  type ShedReason,
  shedReasons,
} from '../calls/queueing.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { millis } from '../util/branded.js'
import type { CallWindow } from './call-window.js'
import type { Endpoints } from './endpoints.js'
import type { PendingCall } from './pending-call.js'

/** How long calls should wait at the member. Above its batch of 50 ms, so that it is never idle. */
const targetWaitMs = 100
const minLimit = 2
/** A smaller change of the timeout is not announced. */
const timeoutToleranceMs = 10
/** The retry budget: connections in a row that get the calls at once, though none has answered any. */
const freeResends = 5
const minResendDelayMs = 50
const maxResendDelayMs = 1_000

export interface PacerOptions {
  readonly clock: ClockPort
  readonly codec: Codec
  readonly random: () => number
  readonly endpoints: Pick<Endpoints, 'link' | 'sheds' | 'maxQueueMs' | 'score'>
}

export class Pacer {
  /** The most calls in flight. */
  limit: number = maxPendingCalls
  readonly #options: PacerOptions
  readonly #backlog: () => number
  readonly #detector = new OverloadDetector()
  readonly #queueClock = new QueueClock()
  /** Calls that are made without yielding form a batch. Once one has begun, the rest are not shed. */
  #batch = 0
  #begunBatch = -1
  /** The timeout that the member applies to the next calls; 0 is none. */
  #announcedMs = 0
  /** How long the last answered call waited at the member. */
  #memberWaitMs = 0
  #sweptAt = 0
  #unreported = { refused: 0, dropped: 0, abandoned: 0 }
  #report: Timer | undefined
  #resends = 0
  #bestScore = 0
  #pause: Timer | undefined

  /** `backlog` counts the calls that are queued or in flight. */
  constructor(options: PacerOptions, backlog: () => number) {
    this.#backlog = backlog
    this.#options = options
  }

  /** The retry budget is spent, and nothing may be sent yet. */
  get isPaused(): boolean {
    return this.#pause !== undefined
  }

  onQueued(call: PendingCall): void {
    call.batch = call.http ? Number.NaN : this.#batch
    call.queuedAt = this.#queueClock.read(call.waitsSince)
    call.waitedMs = 0
    this.#detector.onQueued(this.#backlog(), call.waitsSince, this.#options.endpoints.maxQueueMs)
  }

  endBatch(): void {
    this.#batch += 1
  }

  /** Why the first of the queued calls must not be sent, if so. */
  judge(call: PendingCall, now: number): ShedReason | undefined {
    if (call.batch === this.#begunBatch || !isSheddable(call)) return undefined
    const waitedMs = this.#waitOf(call, now)
    if (waitedMs === 0) return undefined
    // The call would wait at the member too. A fresh one is sent in any case, to measure that again.
    if (this.#refuses(call, waitedMs + Math.min(3 * waitedMs, this.#memberWaitMs), now))
      return 'refused'
    return this.#queueClock.isTooLate(waitedMs, call.deadline - now) ? 'dropped' : undefined
  }

  onNumbered(call: PendingCall, inFlight: number, now: number): void {
    if (!call.http) this.#begunBatch = call.batch
    call.inFlight = inFlight
    call.waitedMs += this.#waitOf(call, now)
    call.waitsSince = now
    call.queuedAt = this.#queueClock.read(now)
  }

  /** Precedes each message of calls, with the time that the most patient of them has left. */
  announce(leftMs: number): void {
    const ms = leftMs > 2 ** 31 ? 0 : Math.max(1, Math.ceil(leftMs))
    const isKnown = Math.abs(ms - this.#announcedMs) <= Math.min(timeoutToleranceMs, ms / 2)
    if (!isKnown && this.#tell([requestTypes.timeout, ms])) this.#announcedMs = ms
  }

  /** `call` is the first of `count` that have waited at the member for `waitedMs`. */
  onReplies(
    window: CallWindow,
    call: PendingCall,
    { count, waitedMs }: Readonly<Record<'count' | 'waitedMs', number>>,
  ): void {
    const now = this.#options.clock.now()
    this.#queueClock.onAnswer(now, now - call.waitsSince, waitedMs)
    this.#memberWaitMs = waitedMs
    this.#resends = 0
    if (waitedMs === 0 && this.limit === maxPendingCalls) return
    const fitting = Math.ceil(((call.inFlight + count) * targetWaitMs) / waitedMs)
    const limit = Math.min(fitting, this.limit + count, maxPendingCalls)
    const isBehind = waitedMs > targetWaitMs
    this.limit = Math.max(isBehind ? minLimit : this.limit, limit)
    if (!isBehind || now - this.#sweptAt < targetWaitMs) return
    this.#sweptAt = now
    // A sudden load fills the window before the limit can fall.
    for (const each of window.calls) {
      if (!this.#refuses(each, this.#waitOf(each, now), now)) break
      if (each.batch !== call.batch && isSheddable(each)) this.withdraw(window, each, 'refused')
    }
  }

  /** Asks the member not to start `call`. Its reply says whether that came in time. */
  withdraw(window: CallWindow, call: PendingCall, reason: ShedReason): void {
    if (call.isAnswered || call.isWithdrawn || !window.hasSent(call)) return
    const request = [requestTypes.withdraw, window.session, call.seq, shedReasons.indexOf(reason)]
    call.isWithdrawn = this.#tell(request)
  }

  /** The member's status includes the calls that are shed here. */
  onShed(reason: ShedReason | 'abandoned'): void {
    this.#unreported[reason] += 1
    this.#report ??= this.#options.clock.setTimer(millis(statusIntervalMs), this.#sendReport)
  }

  /** The member cannot see the part of the wait that was spent here. */
  onAborted(call: PendingCall): void {
    const waitedMs = call.waitedMs + this.#waitOf(call, this.#options.clock.now())
    if (waitedMs > maxPromptWaitMs) this.onShed('abandoned')
  }

  /** Calls go over another connection. A failover, which raises the score, is never delayed. */
  onRerouted(hasUnanswered: boolean, resume: () => void): void {
    const { endpoints, clock, random } = this.#options
    this.#announcedMs = Number.NaN
    this.limit = maxPendingCalls
    this.#pause?.clear()
    this.#pause = undefined
    if (endpoints.score > this.#bestScore) this.#resends = 0
    this.#bestScore = Math.max(this.#bestScore, endpoints.score)
    if (!hasUnanswered || endpoints.link === undefined || ++this.#resends <= freeResends) return
    const ceiling = Math.min(
      maxResendDelayMs,
      minResendDelayMs * 2 ** (this.#resends - freeResends),
    )
    this.#pause = clock.setTimer(millis((ceiling * (1 + random())) / 2), () => {
      this.#pause = undefined
      resume()
    })
  }

  close(): void {
    this.#pause?.clear()
    this.#report?.clear()
    if (this.#report) this.#sendReport()
  }

  #refuses({ waitsSince: since }: PendingCall, waitedMs: number, now: number): boolean {
    const wait = { since, waitedMs, backlog: this.#backlog() }
    return this.#detector.refuses(wait, now, this.#options.endpoints.maxQueueMs)
  }

  #waitOf({ queuedAt, waitsSince }: PendingCall, now: number): number {
    return Math.min(this.#queueClock.since(queuedAt), now - waitsSince)
  }

  readonly #sendReport = (): void => {
    const { refused, dropped, abandoned } = this.#unreported
    if (this.#tell([requestTypes.shed, refused, dropped, abandoned]))
      this.#unreported = { refused: 0, dropped: 0, abandoned: 0 }
    this.#report = undefined
  }

  #tell(request: readonly unknown[]): boolean {
    const { endpoints, codec } = this.#options
    const link = endpoints.sheds ? endpoints.link : undefined
    link?.send(codec.messages.encode(request))
    return link !== undefined
  }
}

/** A refusal would end a watch. */
function isSheddable({ kind, joint, isSettled }: PendingCall): boolean {
  return kind <= callKinds.query && joint === undefined && !isSettled
}

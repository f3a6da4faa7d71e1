/** A call from the moment it is made until it is settled, with its timeout and abort signal. */

import { CallError, type ErrorCode } from '../api/errors.js'
import type { EncodedCall } from '../calls/messages.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { millis } from '../util/branded.js'
import { underKey } from './options.js'

/** The key of an `HttpCall` in the options of a member's own call. */
export const httpCall: unique symbol = Symbol('httpCall')

/** What a call needs of an `AbortSignal`. */
export interface CallSignal {
  readonly aborted: boolean
  readonly reason: unknown
  addEventListener(type: 'abort', listener: () => void): void
  removeEventListener(type: 'abort', listener: () => void): void
}

/** A call for an HTTP request, which need not keep its place among the others. */
export interface HttpCall {
  /** See `SendQueue`. */
  readonly lane: string | undefined
  /** Stands in for the option `signal`. */
  readonly signal?: CallSignal | undefined
  /** Its signal only keeps it from starting, because a repeated request may want the result. */
  readonly outlivesAbort: boolean
  /**
   * A web client before 0.4.0 sends a query to both members once it has waited for a second. In order of
   * arrival, a backlog would make every query wait that long and run twice, and so never end.
   */
  readonly isNewestFirst: boolean
  /** Called when the query turns out to be long. Returns the time that it gets beyond its timeout, or why it must not run. */
  readonly onLong?: ((ticket: string) => number | CallError) | undefined
}

/** The options of a call that a member makes for HTTP clients besides their commands and queries. */
export const forHttp: { readonly [httpCall]: HttpCall } = {
  [httpCall]: { lane: undefined, outlivesAbort: false, isNewestFirst: false },
}

export interface PendingCall extends EncodedCall {
  /** On the monotonic clock. */
  deadline: number
  readonly signal: CallSignal | undefined
  readonly resolve: (result: unknown) => void
  readonly reject: (error: Error) => void
  /** How often it has been sent in the current session. */
  sends: number
  /** The caller has its result or error. */
  isSettled: boolean
  /** The pair has answered, perhaps after the caller gave up. */
  isAnswered: boolean
  /** Set once the command has run, if its answer waits for an effect. */
  ticket: string | undefined
  /**
   * The place among two reads that must see the same state. They share one message, and fail with
   * `ERR_HOTPAIR_EVICTED` instead of being sent again.
   */
  readonly joint: 'first' | 'second' | undefined
  readonly http: HttpCall | undefined
  /**
   * Undefined unless a call has needed an index.
   *
   * - `guarded`: a placeholder with the same number follows it, so later calls run even if it is blocked.
   * - `recalled`: a command before it was blocked without one, and only its placeholder is sent.
   * - `trusted`: it needs no guard, because an equally named command of its caller has just run.
   */
  stage: 'guarded' | 'recalled' | 'trusted' | undefined
  /** Counts the calls of its client in the order in which they were made. */
  callNo: number
  /** Its number in a `CallWindow`. */
  seq: number
  /** When it was made or, later, numbered: on the monotonic clock, and on the `QueueClock`. */
  waitsSince: number
  queuedAt: number
  /** How long it had waited behind others before `waitsSince`. */
  waitedMs: number
  /** Equal for calls that were made together. */
  batch: number
  /** The calls that were unanswered when it was numbered. */
  inFlight: number
  /** The chosen member has been asked not to start it. */
  isWithdrawn: boolean
}

/** The error for a call that is given up. Only one that was never sent has certainly not run. */
export function givenUp(
  call: PendingCall,
  code: ErrorCode,
  text: string,
  cause?: unknown,
): CallError {
  const outcome = call.sends === 0 ? 'not-executed' : 'unknown'
  const message = `the call of ${JSON.stringify(call.name)} ${text}`
  const error = new CallError(code, outcome, message, cause === undefined ? {} : { cause })
  return call.key === '' ? error : underKey(error)
}

interface WatchdogOwner {
  /** Every unsettled call, and possibly settled ones. */
  calls(): readonly PendingCall[]
  onTimeout(call: PendingCall): void
  onAbort(call: PendingCall): void
}

/** Watches all calls with one timer, and one listener per signal. Both are too costly per call. */
export class CallDeadlines {
  readonly #clock: ClockPort
  readonly #owner: WatchdogOwner
  readonly #signals = new Map<CallSignal, { calls: Set<PendingCall>; listener: () => void }>()
  #timer: Timer | undefined
  #dueAt = Number.POSITIVE_INFINITY

  constructor(clock: ClockPort, owner: WatchdogOwner) {
    this.#clock = clock
    this.#owner = owner
  }

  add(call: PendingCall): void {
    if (call.deadline < this.#dueAt) this.#wakeAt(call.deadline)
    const { signal } = call
    if (signal === undefined) return
    // No other call has this one.
    if (call.http?.signal)
      return signal.addEventListener('abort', () => call.isSettled || this.#owner.onAbort(call))
    let entry = this.#signals.get(signal)
    if (entry === undefined) {
      const calls = new Set<PendingCall>()
      const listener = () => {
        for (const each of calls) this.#owner.onAbort(each)
      }
      entry = { calls, listener }
      this.#signals.set(signal, entry)
      signal.addEventListener('abort', listener)
    }
    entry.calls.add(call)
  }

  remove(call: PendingCall): void {
    const { signal } = call
    const entry = signal && this.#signals.get(signal)
    if (!signal || !entry?.calls.delete(call) || entry.calls.size > 0) return
    this.#signals.delete(signal)
    signal.removeEventListener('abort', entry.listener)
  }

  close(): void {
    this.#timer?.clear()
  }

  #wakeAt(dueAt: number): void {
    this.#timer?.clear()
    this.#dueAt = dueAt
    const delay = millis(Math.max(0, dueAt - this.#clock.now()))
    this.#timer = this.#clock.setTimer(delay, () => this.#expire())
  }

  #expire(): void {
    const now = this.#clock.now()
    const calls = this.#owner.calls()
    let earliest = Number.POSITIVE_INFINITY
    this.#dueAt = earliest
    for (const call of calls) {
      if (call.isSettled) continue
      if (call.deadline <= now) this.#owner.onTimeout(call)
      else earliest = Math.min(earliest, call.deadline)
    }
    // A long queue is checked less often, or the checks would take all the time.
    if (earliest < this.#dueAt) this.#wakeAt(Math.max(earliest, now + calls.length / 2_000))
  }
}

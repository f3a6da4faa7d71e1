/**
 * How long deliveries run, and when they are told to stop.
 *
 * Time is cut into intervals, some in the time that a delivery may take. Those that begin in one
 * interval share its signal and become overdue together, when the last of them has had its time:
 * so an output costs neither a timer nor a signal, nor a look at the clock, which would cost as
 * much as the rest. A delivery is overdue after `timeoutMs` at the earliest, and an interval later
 * at the latest.
 */

import { setMaxListeners } from 'node:events'
import { PairError } from '../api/errors.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { millis } from '../util/branded.js'

/** Intervals in the time that a delivery may take. */
const perTimeout = 4

export interface Interval {
  readonly number: number
  readonly abort: AbortController
  /** What each `deliver` that is begun in it is given beside its output. */
  readonly context: { readonly signal: AbortSignal }
  /** Promises of `deliver` that have not settled. */
  running: number
}

export class Intervals {
  /** Of the current interval, or of the last one before the gate was shut. Written here alone. */
  number = 0
  /** In which deliveries begin; undefined while the gate is shut. Written here alone. */
  current: Interval | undefined
  /** Why a delivery is told to stop that is overdue. */
  readonly reason: PairError
  readonly #clock: ClockPort
  readonly #timeoutMs: number
  readonly #onOverdue: () => void
  /** Those since the gate was opened that are not overdue, `current` last. */
  #recent: Interval[] = []
  #timer: Timer | undefined

  /** `onOverdue` is called when `firstInTime` has grown, before what is overdue is told to stop. */
  constructor(clock: ClockPort, timeoutMs: number, onOverdue: () => void) {
    this.#clock = clock
    this.#timeoutMs = timeoutMs
    this.#onOverdue = onOverdue
    const text = `deliver did not settle within ${timeoutMs} ms`
    this.reason = new PairError('ERR_HOTPAIR_DELIVER', text)
  }

  /** What still runs of an interval before this one is overdue. */
  get firstInTime(): number {
    return this.number - perTimeout
  }

  /** Requires: no current interval. */
  open(): void {
    this.#begin()
    this.#wait()
  }

  /** Whatever runs is told to stop. */
  shut(): void {
    if (this.current === undefined) return
    const recent = this.#recent
    this.current = undefined
    this.#recent = []
    this.#timer?.clear()
    const reason = new PairError('ERR_HOTPAIR_DEMOTED', 'the gate of this member has closed')
    for (const { abort } of recent) abort.abort(reason)
  }

  #begin(): void {
    const abort = new AbortController()
    // It serves many deliveries: more listeners than the usual bound are no leak.
    setMaxListeners(0, abort.signal)
    const context = Object.freeze({ signal: abort.signal })
    this.current = { number: this.number, abort, context, running: 0 }
    this.#recent.push(this.current)
  }

  #wait(): void {
    this.#timer = this.#clock.setTimer(millis(this.#timeoutMs / perTimeout), () => {
      this.#wait()
      this.number += 1
      this.#begin()
      const [oldest] = this.#recent
      const over = oldest && oldest.number < this.firstInTime ? this.#recent.shift() : undefined
      this.#onOverdue()
      // Where all have settled nobody is told: one may have left a listener behind that closes the
      // connection, which is in use.
      if (over && over.running > 0) over.abort.abort(this.reason)
    })
  }
}

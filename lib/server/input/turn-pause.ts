/**
 * Leaves the event loop to I/O between very long turns (docs/PROTOCOL.md#timers). A reply, a join and a request
 * to the arbiter each need several iterations of it, and the last two time out.
 */

import type { ClockPort, Timer } from '../../ports/clock.js'
import { type Instant, millis } from '../../util/branded.js'

const longTurnMs = 500
/** The length of a pause, as a share of the turns before it. */
const pauseShare = 1 / 4

export class TurnPause {
  /** `timers` includes the steps of maintenance. Undefined between pauses. */
  holds: 'timers' | 'everything' | undefined
  readonly #clock: ClockPort
  #timer: Timer | undefined
  #lastLong = { endedAt: Number.NEGATIVE_INFINITY, tookMs: 0 }

  constructor(clock: ClockPort) {
    this.#clock = clock
  }

  /**
   * Call at the end of each turn. Returns the length of the pause that it deserves, or 0. One long
   * turn deserves none, because it may only be a pause of the process.
   */
  measure(startedAt: Instant, endedAt: Instant): number {
    const tookMs = endedAt - startedAt
    if (tookMs < longTurnMs) return 0
    const last = this.#lastLong
    this.#lastLong = { endedAt, tookMs }
    const shorterMs = Math.min(tookMs, last.tookMs)
    return startedAt - last.endedAt < shorterMs ? pauseShare * shorterMs : 0
  }

  begin(holds: 'timers' | 'everything', ms: number, onEnd: () => void): void {
    this.end()
    this.holds = holds
    this.#timer = this.#clock.setTimer(millis(ms), () => {
      this.end()
      onEnd()
    })
  }

  end(): void {
    this.#timer?.clear()
    this.#timer = undefined
    this.holds = undefined
  }
}

/**
 * Leaves the event loop to I/O between very long turns (docs/PROTOCOL.md#timers). A reply, a join and a request
 * to the arbiter each need several iterations of it, and the last two time out.
 */

import type { ClockPort, Timer } from '../../ports/clock.js'
import { type Instant, millis } from '../../util/branded.js'

const longTurnMs = 500
/** The length of a pause, as a share of the shorter turn before it. */
const pauseShare = 1 / 4

export class TurnPause {
  readonly #clock: ClockPort
  #timer: Timer | undefined
  #lastLong = { endedAt: Number.NEGATIVE_INFINITY, tookMs: 0 }

  constructor(clock: ClockPort) {
    this.#clock = clock
  }

  get isActive(): boolean {
    return this.#timer !== undefined
  }

  /** May begin a pause. One long turn does not, because the process may only have been stopped. */
  afterTurn(startedAt: Instant, endedAt: Instant, onEnd: () => void): void {
    const tookMs = endedAt - startedAt
    if (tookMs < longTurnMs) return
    const last = this.#lastLong
    this.#lastLong = { endedAt, tookMs }
    const shorterMs = Math.min(tookMs, last.tookMs)
    if (startedAt - last.endedAt >= shorterMs) return
    this.end()
    this.#timer = this.#clock.setTimer(millis(pauseShare * shorterMs), () => {
      this.end()
      onEnd()
    })
  }

  end(): void {
    this.#timer?.clear()
    this.#timer = undefined
  }
}

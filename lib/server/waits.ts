/**
 * Looks after what waits, four times in the shorter of two times: inputs that are held too long are
 * forwarded, and a mirror that is silent for too long is reported.
 */

import type { ClockPort, Timer } from '../ports/clock.js'
import { millis } from '../util/branded.js'

export interface WaitsOptions {
  readonly clock: ClockPort
  readonly windowMs: number
  readonly ackTimeoutMs: number
  readonly forwardOverdue: () => void
  /** Since when the mirror has acknowledged nothing though something waits. */
  readonly waitingSince: () => number | undefined
  readonly ackTimeout: () => void
}

export class Waits {
  readonly #options: WaitsOptions
  #timer: Timer | undefined

  constructor(options: WaitsOptions) {
    this.#options = options
    this.#watch()
  }

  end(): void {
    this.#timer?.clear()
  }

  #watch(): void {
    const { clock, windowMs, ackTimeoutMs } = this.#options
    const period = Math.min(windowMs, ackTimeoutMs) / 4
    const due = clock.now() + period
    this.#timer = clock.setTimer(millis(period), () => {
      this.#options.forwardOverdue()
      const now = clock.now()
      const waiting = this.#options.waitingSince()
      const isOverdue = waiting !== undefined && now - waiting > ackTimeoutMs
      // Who slept has acknowledgements lying in its buffers: they are read before anybody is
      // blamed.
      if (isOverdue && now - due < period) this.#options.ackTimeout()
      this.#watch()
    })
  }
}

/**
 * Exponential backoff with jitter for reconnecting.
 *
 * The first delay is short because a restarted member is back within milliseconds, and the pair has
 * no standby until it reconnects. Later delays grow so that a long absence costs little.
 */

import { type Millis, millis } from '../util/branded.js'

// Twice a loopback handshake. An earlier retry would find the listener still unbound.
const initialDelayMs = 5

/** The delays of one series of failures. */
export class Backoff {
  readonly #random: () => number
  #nextMs: number = initialDelayMs

  /** `random` returns a number in [0, 1). */
  constructor(random: () => number) {
    this.#random = random
  }

  /** The next delay: 50 to 100 % of a ceiling that doubles on each call, up to `maxDelay`. */
  next(maxDelay: Millis): Millis {
    const ceiling = Math.min(this.#nextMs, maxDelay)
    this.#nextMs = ceiling * 2
    return millis((ceiling * (1 + this.#random())) / 2)
  }

  reset(): void {
    this.#nextMs = initialDelayMs
  }
}

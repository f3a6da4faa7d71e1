/** A clock that advances only on `move`. End-of-turn callbacks use the real event loop. */

import type { ClockPort } from '#lib/ports/clock.js'
import { systemClock } from '#lib/runtime/clock.js'
import { after, type Instant, instant, type Millis } from '#lib/util/branded.js'

interface Waiting {
  readonly delay: Millis
  readonly due: Instant
  readonly fire: () => void
}

export class HandClock implements ClockPort {
  /** What the wall clock shows. */
  wallMs = 0
  #now = instant(0)
  readonly #waiting = new Set<Waiting>()

  /** The delays of the timers that are set, in the order of setting. */
  get delays(): number[] {
    return [...this.#waiting].map(({ delay }) => delay)
  }

  now(): Instant {
    return this.#now
  }

  wall(): number {
    return this.wallMs
  }

  setTimer(delay: Millis, fire: () => void): { clear(): void } {
    const waiting = { delay, due: after(this.#now, delay), fire }
    this.#waiting.add(waiting)
    return { clear: () => this.#waiting.delete(waiting) }
  }

  defer(run: () => void): void {
    systemClock.defer(run)
  }

  nextTurn(run: () => void): void {
    systemClock.nextTurn(run)
  }

  /** Moves on by `delay` and fires what is due. */
  move(delay: Millis): void {
    this.#now = after(this.#now, delay)
    for (const waiting of [...this.#waiting]) {
      if (waiting.due > this.#now) continue
      this.#waiting.delete(waiting)
      waiting.fire()
    }
  }
}

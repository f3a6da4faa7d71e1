/**
 * Pair time: the timestamps of frames, in milliseconds since the Unix epoch. It never decreases.
 *
 * The first primary starts from its wall clock. A new primary continues from the former one's
 * timestamps on its own monotonic clock, and then slews towards its wall clock. A takeover between
 * hosts with different clocks therefore shifts no timer (docs/PROTOCOL.md#14). The caller passes in
 * all clock readings.
 */

import type { Instant } from '../../util/branded.js'

/** 500 ppm, as in adjtime(3): a difference of 5 s disappears in about three hours. */
const slewPerMilli = 0.0005

export class PairClock {
  /** Pair time minus monotonic time, in milliseconds; undefined before the first reading. */
  #offset: number | undefined
  #last = 0
  #lastReading = 0

  /** The latest timestamp issued or observed. */
  get last(): number {
    return this.#last
  }

  /** On the primary: the timestamp for a new frame, in whole milliseconds. */
  stamp(now: Instant, wall: number): number {
    const target = wall - now
    if (this.#offset === undefined) {
      this.#offset = Math.max(target, this.#last - now)
    } else {
      const maxSlew = Math.max(0, now - this.#lastReading) * slewPerMilli
      this.#offset += Math.max(-maxSlew, Math.min(maxSlew, target - this.#offset))
    }
    this.#lastReading = now
    this.#last = Math.max(this.#last, Math.floor(now + this.#offset))
    return this.#last
  }

  /** How far the next stamp would be ahead of the wall clock, in milliseconds. */
  offsetFrom(now: Instant, wall: number): number {
    if (this.#offset === undefined) return 0
    const offset = now + this.#offset - wall
    const slewed = Math.max(0, now - this.#lastReading) * slewPerMilli
    return Math.sign(offset) * Math.max(0, Math.abs(offset) - slewed)
  }

  /** On a follower: synchronizes to a frame from the primary that arrived at `now`. */
  observe(stamp: number, now: Instant): void {
    this.#offset = stamp - now
    this.#lastReading = now
    this.#last = Math.max(this.#last, stamp)
  }

  /** Takes a timestamp from a log. Time continues from the wall clock, unless that is behind. */
  replayed(stamp: number): void {
    this.#last = Math.max(this.#last, stamp)
    this.#offset = undefined
  }

  /** Continues from the timestamp of a restored snapshot. */
  reset(stamp: number, now: Instant): void {
    this.#last = stamp
    this.#offset = stamp === 0 ? undefined : stamp - now
    this.#lastReading = now
  }
}

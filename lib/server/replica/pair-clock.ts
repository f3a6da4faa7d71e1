/**
 * Pair time: the timestamps of frames, in milliseconds since the Unix epoch. It never decreases.
 *
 * The first primary starts from its wall clock. A new primary continues from the former one's
 * timestamps on its own monotonic clock, and then slews towards its wall clock. A takeover between
 * hosts with different clocks therefore shifts no timer (docs/PROTOCOL.md#guarantees-for-process). The caller passes in
 * all clock readings.
 *
 * A follower takes each timestamp and its arrival as a *sample* of the offset. Any delay, such as a
 * blocked event loop, makes a sample too low. So the highest counts, and lower ones only if a whole
 * *period* has had no other.
 */

import type { Instant } from '../../util/branded.js'

/** 500 ppm, as in adjtime(3): a difference of 5 s disappears in about three hours. */
const slewPerMilli = 0.0005
/** The fastest that the primary's offset can fall: by its slew, and as much again by drift. */
const maxFallPerMilli = 2 * slewPerMilli
const periodMs = 5_000
/** What a gap between two samples counts for at most, so that idleness or a block ends no period. */
const maxGapMs = 500
/** Up to this difference, two clocks or two samples agree. */
const toleranceMs = 50

interface Period {
  readonly startedAt: number
  lastAt: number
  countedMs: number
  highest: number
}

/** When the primary can have taken the timestamp of a state transfer. */
export interface StampWindow {
  readonly requestedAt: number
  readonly arrivedAt: number
}

export class PairClock {
  /** Pair time minus monotonic time, in milliseconds; undefined before the first reading. */
  #offset: number | undefined
  /** The highest offset that a state transfer allows, until a period of samples has followed it. */
  #ceiling: number | undefined
  #period: Period | undefined
  #last = 0
  /** When `#offset` was last known to be right. */
  #lastReading = 0

  /** The latest timestamp issued or observed. */
  get last(): number {
    return this.#last
  }

  /** On the primary: the timestamp for a new frame, in whole milliseconds. */
  stamp(now: Instant, wall: number): number {
    this.#offset = this.#slewed(now, wall) ?? Math.max(wall - now, this.#last - now)
    this.#ceiling = undefined
    this.#period = undefined
    this.#lastReading = now
    this.#last = Math.max(this.#last, Math.floor(now + this.#offset))
    return this.#last
  }

  /** How far the next stamp would be ahead of the wall clock, in milliseconds. */
  offsetFrom(now: Instant, wall: number): number {
    const target = wall - now
    return (this.#slewed(now, wall) ?? target) - target
  }

  #slewed(now: Instant, wall: number): number | undefined {
    let offset = this.#offset
    if (offset === undefined) return undefined
    const target = wall - now
    const ceiling = this.#ceiling
    // If a slow transfer explains the difference from the wall clock, that is the better estimate.
    if (ceiling !== undefined && target <= ceiling + toleranceMs)
      offset = Math.max(offset, Math.min(target, ceiling))
    const maxSlew = Math.max(0, now - this.#lastReading) * slewPerMilli
    return Math.max(offset - maxSlew, Math.min(offset + maxSlew, target))
  }

  /** On a follower: takes a frame from the primary that arrived at `now`, or earlier. */
  observe(stamp: number, now: Instant): void {
    const sample = stamp - now
    const offset = Math.max(this.#offset ?? sample, sample)
    this.#offset = offset
    this.#last = Math.max(this.#last, stamp)
    if (sample >= offset - toleranceMs) this.#lastReading = now
    this.#period ??= { startedAt: now, lastAt: now, countedMs: 0, highest: sample }
    const period = this.#period
    period.highest = Math.max(period.highest, sample)
    period.countedMs += Math.min(maxGapMs, now - period.lastAt)
    period.lastAt = now
    if (period.countedMs < periodMs) return
    this.#offset = Math.max(period.highest, offset - (now - period.startedAt) * maxFallPerMilli)
    this.#ceiling = undefined
    this.#period = undefined
  }

  /** On a follower: forgets earlier samples, and takes the timestamp of a state transfer. */
  synchronize(stamp: number, { requestedAt, arrivedAt }: StampWindow): void {
    this.#last = Math.max(this.#last, stamp)
    this.#restart(stamp, arrivedAt)
    if (this.#offset !== undefined) this.#ceiling = stamp - requestedAt
  }

  /** Takes a timestamp from a log. Time continues from the wall clock, unless that is behind. */
  replayed(stamp: number): void {
    this.#last = Math.max(this.#last, stamp)
    this.#restart(0, 0)
  }

  /** Continues from the timestamp of a restored snapshot. */
  reset(stamp: number, now: Instant): void {
    this.#last = stamp
    this.#restart(stamp, now)
  }

  /** A `stamp` of 0 says nothing about the time. */
  #restart(stamp: number, at: number): void {
    this.#offset = stamp === 0 ? undefined : stamp - at
    this.#ceiling = undefined
    this.#period = undefined
    this.#lastReading = at
  }
}

/**
 * When a primary takes a digest of its state for the mirror: every so many frames, and never so
 * often that it costs more than a hundredth of the loop's time.
 *
 * A digest blocks the loop, here and at the mirror, whose acknowledgements wait meanwhile: what
 * would take longer than a bound is not begun. One slow digest may have been a pause of the host or
 * a passing large state, so it is retried, at growing intervals, if the state seems small enough.
 *
 * A frame whose `process` has thrown may have left half of a change behind: the next digest is
 * taken as soon as time allows, without waiting for the count. Who never has a mirror pays nothing.
 */

import { reasonOf } from '../api/errors.js'
import type { ClockPort } from '../ports/clock.js'
import type { Feed } from '../sync/feed.js'
import { elapsed, type Instant, instant } from '../util/branded.js'
import type { Replica } from './replica.js'

/**
 * Longest that a digest may take, in milliseconds, beside a quarter of what the mirror may leave
 * unacknowledged: half of what is seen as a stall on a screen, a fifth of `hangAfterMs`.
 */
const longestMs = 100

/** A digest that took so long is followed by this many times as long without one. */
const restFactor = 99

/** Estimated serialized bytes that a slow host digests in a millisecond. */
const bytesPerMs = 40_000
/** The wait after a slow or failed digest: doubled each time, up to the maximum. */
const firstRetryMs = 10_000
const maxRetryMs = 3_600_000

export interface DigestOptions {
  readonly clock: ClockPort
  /** Frames from one digest to the next; 0: none is taken. */
  readonly digestEvery: number
  readonly ackTimeoutMs: number
}

/** What is digested: the parts of a `Replica` that this takes. */
type Digested = Pick<Replica<unknown>, 'frameNo' | 'faultAt' | 'digest' | 'digestMs' | 'markEqual'>

export class Digesting {
  /** The estimated size of the state, once it has been measured. */
  stateBytes: number = Number.POSITIVE_INFINITY
  #error: string | undefined
  #retryMs = firstRetryMs
  readonly #replica: Digested
  readonly #clock: ClockPort
  readonly #every: number
  readonly #longestMs: number
  #frameNo = 0
  #restUntil: Instant = instant(0)

  constructor(replica: Digested, { clock, digestEvery, ackTimeoutMs }: DigestOptions) {
    this.#replica = replica
    this.#clock = clock
    this.#every = digestEvery
    this.#longestMs = Math.min(longestMs, ackTimeoutMs / 4)
  }

  /** The last frame whose digest was told, or as of which a mirror was given all. */
  get frameNo(): number {
    return this.#frameNo
  }

  /** Why states are not being compared although `digestEvery` asks for it. */
  get failure(): string | undefined {
    const { digestMs } = this.#replica
    if (this.#every === 0 || digestMs <= this.#longestMs) return this.#error
    return `a digest takes ${Math.ceil(digestMs)} ms, above the limit of ${this.#longestMs} ms`
  }

  /** A mirror follows from `frameNo` on, where both states were equal. */
  begin(frameNo: number): void {
    if (this.#retryMs > firstRetryMs) this.#restUntil = instant(0)
    this.#frameNo = frameNo
  }

  /**
   * The next frame is processed, in a batch that began at `batchAt`: its digest is told through
   * `feed`, if one is due. A rest may last to the end of a batch; no frame has to read the clock.
   */
  processed(feed: Pick<Feed, 'digest' | 'epoch'> | undefined, batchAt: Instant): void {
    const { frameNo, faultAt, digestMs } = this.#replica
    if (feed === undefined || this.#every === 0) return
    if (frameNo - this.#frameNo < this.#every && faultAt <= this.#frameNo) return
    if (batchAt < this.#restUntil) return
    const expectedMs = Math.min(digestMs / 2, this.stateBytes / bytesPerMs)
    if (expectedMs > this.#longestMs) return
    const begun = this.#clock.now()
    try {
      feed.digest(frameNo, this.#replica.digest())
      // The mirror finds out whether that is so; if it is not, its own mark stays another one.
      this.#replica.markEqual(feed.epoch)
      this.#frameNo = frameNo
      this.#error = undefined
    } catch (error) {
      this.#error = reasonOf(error)
    }
    const ended = this.#clock.now()
    this.#replica.digestMs = elapsed(begun, ended)
    const hasFailed = this.failure !== undefined
    this.#restUntil = instant(ended + (hasFailed ? this.#retryMs : restFactor * (ended - begun)))
    this.#retryMs = hasFailed ? Math.min(maxRetryMs, 2 * this.#retryMs) : firstRetryMs
  }
}

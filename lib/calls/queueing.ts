/** When a waiting call is shed (docs/OVERLOAD.md). The queues of clients and members share these rules. */

import type { ErrorCode } from '../api/errors.js'

/** `refused`: it has waited for `maxQueueMs`. `dropped`: its caller would not get the answer. */
export const shedReasons = ['refused', 'dropped'] as const
export type ShedReason = (typeof shedReasons)[number]

export const shedErrors: Readonly<Record<ShedReason, { code: ErrorCode; text: string }>> = {
  refused: {
    code: 'ERR_HOTPAIR_OVERLOADED',
    text: 'was refused because the service is overloaded (maxQueueMs); try again later',
  },
  dropped: {
    code: 'ERR_HOTPAIR_TIMEOUT',
    text: 'timed out behind other calls, because the service is overloaded',
  },
}

/** The most that the time between two answers counts. */
const maxGapMs = 250
/**
 * A caller that aborts after a longer wait behind other calls has probably timed out. One that aborts
 * sooner has lost interest, as a search box does at each key. One slow call counts less than this.
 */
export const maxPromptWaitMs: number = maxGapMs + 50
/** Covers jitter and the answer's way back. */
const minMarginMs = 30
export const maxMarginMs = 1_000

/**
 * Measures how long calls wait behind others. It advances only with answers, so that a failover or a
 * single slow call is no overload.
 */
export class QueueClock {
  /** When the last answer came. */
  answeredAt: number = Number.NEGATIVE_INFINITY
  #elapsedMs = 0
  /** From leaving the queue until the answer, as a moving average. */
  #latencyMs = 0

  /** `queuedMs` is how long the call is known to have waited behind others further on. */
  onAnswer(now: number, latencyMs: number, queuedMs = 0): void {
    this.#elapsedMs += Math.min(Math.max(maxGapMs, queuedMs), now - this.answeredAt)
    this.answeredAt = now
    this.#latencyMs += (Math.min(latencyMs, maxMarginMs) - this.#latencyMs) / 8
  }

  read(now: number): number {
    return this.#elapsedMs + Math.min(maxGapMs, now - this.answeredAt)
  }

  /** The wait since `read` returned `reading`, up to the last answer. */
  since(reading: number): number {
    return Math.max(0, this.#elapsedMs - reading)
  }

  /**
   * Whether the answer would come too late. Without this margin, a long queue would start each call
   * just before its deadline, and answer none in time.
   */
  isTooLate(waitedMs: number, leftMs: number): boolean {
    return leftMs < Math.min(waitedMs, maxMarginMs, minMarginMs + 1.5 * this.#latencyMs)
  }
}

/** A steady excess doubles the backlog while the wait goes from half of `maxQueueMs` to all of it. */
const minGrowth = 1.25
/** Fewer steps are a few batches. */
const minRises = 3

export interface Wait {
  /** When the call began to wait, on the monotonic clock. */
  readonly since: number
  readonly waitedMs: number
  /** All calls that wait now. */
  readonly backlog: number
}

/**
 * Refuses calls only from a backlog that is long and has kept growing. That of a burst, a bounded
 * pipeline or a failover does not grow, and ends by itself.
 */
export class OverloadDetector {
  /** When a long wait was last seen. A call that came later belongs to a new backlog. */
  #seenAt = Number.NEGATIVE_INFINITY
  #initial = 0
  #peak = 0
  #rises = 0
  /** The largest backlog of about the last `maxQueueMs`. */
  #recentPeak = 0
  #recentPeakAt = 0

  /** Call when a call begins to wait. */
  onQueued(backlog: number, now: number, maxQueueMs: number): void {
    if (backlog < this.#recentPeak && now - this.#recentPeakAt <= maxQueueMs) return
    this.#recentPeak = backlog
    this.#recentPeakAt = now
  }

  refuses({ since, waitedMs, backlog }: Wait, now: number, maxQueueMs: number): boolean {
    if (waitedMs <= maxQueueMs / 2) return false
    if (since > this.#seenAt) {
      this.#initial = backlog
      this.#peak = backlog
      this.#rises = 0
    } else if (backlog > this.#peak) {
      this.#peak = backlog
      this.#rises += 1
    }
    this.#seenAt = now
    // A backlog that is being worked off rises with each slow moment, but stays below what it just was.
    const hasShrunk =
      minGrowth * backlog < this.#recentPeak && now - this.#recentPeakAt <= maxQueueMs
    if (hasShrunk && !this.#hasGrown) this.#initial = Math.max(this.#initial, backlog)
    return waitedMs > maxQueueMs && this.#hasGrown
  }

  get #hasGrown(): boolean {
    return this.#rises >= minRises && this.#peak > minGrowth * this.#initial
  }
}

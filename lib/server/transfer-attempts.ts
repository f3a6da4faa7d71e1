/**
 * A primary's failed attempts to transfer its state to one peer: the last cause, and when the next
 * snapshot is worth its pause.
 */

import type { ClockPort } from '../ports/clock.js'

/** After the second snapshot, further ones take at most a twentieth of the primary's time. */
const restFactor = 19
const maxRestMs = 60_000
/** A state that could not be serialized is tried again after this long, or once it has changed. */
const unchangedRestMs = 10_000

export class TransferAttempts {
  /** Why the last attempt failed. */
  failure: string | undefined
  failureCount = 0
  /** What the last snapshot took. */
  snapshotMs = 0
  readonly #clock: ClockPort
  #count = 0
  #endedAt = 0
  #failedFrameNo: number | undefined

  constructor(clock: ClockPort) {
    this.#clock = clock
  }

  failed(reason: string): void {
    this.failure = reason
    this.failureCount += 1
  }

  isResting(frameNo: number): boolean {
    const rested = this.#clock.now() - this.#endedAt
    if (this.#count < 2) return false
    if (frameNo === this.#failedFrameNo && rested < unchangedRestMs) return true
    return rested < Math.min(maxRestMs, restFactor * this.snapshotMs)
  }

  /** Times `snapshot`, which serializes the state as of `frameNo` and may throw. */
  measure(frameNo: number, snapshot: () => Uint8Array): Uint8Array {
    const begun = this.#clock.now()
    this.#count += 1
    try {
      return snapshot()
    } catch (error) {
      this.#failedFrameNo = frameNo
      throw error
    } finally {
      this.#endedAt = this.#clock.now()
      this.snapshotMs = this.#endedAt - begun
    }
  }
}

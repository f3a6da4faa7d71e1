/** Slows the inputs of a solo primary so that a state transfer can finish (docs/PROTOCOL.md#standby-lag-and-flow-control). */

import type { ClockPort } from '../../ports/clock.js'
import type { OutboundStream } from '../replication/outbound.js'

/** Installing a snapshot shows no progress, and takes several times as long as making it. */
const installFactor = 5
/** The longest that a follower without progress can throttle the primary. */
const maxStallMs = 30_000

interface ThrottleOptions {
  readonly clock: ClockPort
  readonly unacknowledgedBytes: number
  readonly ackTimeoutMs: number
}

interface PageTransfer {
  /** When, and at which frame, it began. */
  readonly since: number
  readonly frameNo: number
  readonly sentBytes: () => number
  /** The last result of `sentBytes`, and when it was first seen. */
  progress: { readonly bytes: number; readonly at: number }
}

/**
 * Frames pile up behind a snapshot. They may fill a quarter of `unacknowledgedBytes` at once and
 * another half as the snapshot leaves; after that, one byte is admitted for every two acknowledged.
 * A peer that makes no progress stops slowing the primary, and its transfer overflows instead.
 *
 * The pages of a shared state are sent while they are written. Each attempt that the writes outrun
 * cuts the frame rate of the next to a quarter, for as long as that makes progress.
 */
export class TransferThrottle {
  readonly #options: ThrottleOptions
  #outbound: OutboundStream | undefined
  #snapshotMs = 0
  #overflows = 0
  #allowedBytes = 0
  /** When `#allowedBytes` last changed, which shows that the follower is making progress. */
  #progressAt = 0
  #pages: PageTransfer | undefined
  #framesPerMs = Number.POSITIVE_INFINITY

  constructor(options: ThrottleOptions) {
    this.#options = options
  }

  get isActive(): boolean {
    return this.#pages !== undefined || this.#outbound?.isCatchingUp === true
  }

  /** Whether inputs must wait; `frameNo` is the last frame numbered. */
  isThrottled(frameNo: number): boolean {
    const { clock, unacknowledgedBytes, ackTimeoutMs } = this.#options
    if (this.#pages && this.#outrunsPages(this.#pages, frameNo)) return true
    const outbound = this.#outbound
    if (!outbound?.isCatchingUp) return false
    const allowed =
      unacknowledgedBytes * (0.25 + outbound.snapshotFraction / 2) - outbound.acknowledgedBytes / 2
    if (allowed !== this.#allowedBytes) this.#progressAt = clock.now()
    this.#allowedBytes = allowed
    if (outbound.unacknowledgedBytes <= Math.max(0, allowed)) return false
    const stallMs = (ackTimeoutMs + installFactor * this.#snapshotMs) * 2 ** this.#overflows
    return clock.now() - this.#progressAt < Math.min(maxStallMs, stallMs)
  }

  #outrunsPages(pages: PageTransfer, frameNo: number): boolean {
    const now = this.#options.clock.now()
    const isAhead = frameNo - pages.frameNo > (now - pages.since) * this.#framesPerMs
    if (!isAhead) return false
    const bytes = pages.sentBytes()
    if (bytes !== pages.progress.bytes) pages.progress = { bytes, at: now }
    if (now - pages.progress.at < this.#options.ackTimeoutMs) return true
    // These frames must not be made up for by a pause if the follower continues.
    this.#pages = { ...pages, since: now, frameNo }
    return false
  }

  beginSnapshot(outbound: OutboundStream, snapshotMs: number): void {
    this.#outbound = outbound
    this.#snapshotMs = snapshotMs
    this.#progressAt = this.#options.clock.now()
  }

  /** Doubles how long the next transfer may go without progress. */
  overflowed(): void {
    this.#overflows += 1
  }

  beginPages(frameNo: number, sentBytes: () => number): void {
    const since = this.#options.clock.now()
    this.#pages = { since, frameNo, sentBytes, progress: { bytes: 0, at: since } }
  }

  pagesOutrun(frameNo: number): void {
    const pages = this.#pages
    if (pages === undefined) return
    this.#framesPerMs =
      (frameNo - pages.frameNo + 1) / (this.#options.clock.now() - pages.since) / 4
  }

  endPages(): void {
    this.#pages = undefined
  }

  /** Forgets the failed attempts. */
  reset(): void {
    this.#overflows = 0
    this.#framesPerMs = Number.POSITIVE_INFINITY
  }
}

/**
 * The primary's side of a state transfer, which starts a replication stream (docs/PROTOCOL.md#4).
 * `Replicator` runs the transfer with these parts: the sender for the pages of a shared state, the
 * back-off between snapshots, and the throttle that lets the follower catch up.
 */

import type { RegionProgress } from '../../api/status.js'
import type { ClockPort } from '../../ports/clock.js'
import type { PeerLink } from '../../ports/peer.js'
import type { OutgoingTransfer, RegionPort, SideStream } from '../../ports/region.js'
import type { OutboundStream } from '../replication/outbound.js'

/** A page copy that keeps up with the writes converges in fewer rounds than this. */
const outrunRounds = 16

/** After the second snapshot, further ones take at most a twentieth of the primary's time. */
const backOffFactor = 19
const maxBackOffMs = 60_000
/** A state that could not be serialized is tried again after this long, or once it has changed. */
const unchangedBackOffMs = 10_000

/** Installing a snapshot shows no progress, and takes several times as long as making it. */
const installFactor = 5
/** The longest that a follower without progress can throttle the primary. */
const maxStallMs = 30_000

interface PageSenderHandlers {
  /** Runs work that may block the event loop for as long as comparing the whole region takes. */
  blocking<Result>(run: () => Result): Result
  /** The last pages are copied: take the snapshot now, before another frame. May call `cancel`. */
  captured(): void
  /** The follower has all pages, with this digest. */
  confirmed(digest: bigint): void
  /** Precedes `failed` if the region was written faster than it could be sent. */
  outrun(): void
  failed(reason: string): void
}

/**
 * Sends the pages of a shared state over a side connection, ahead of their snapshot
 * (docs/PROTOCOL.md#19). A native thread sends while the application keeps running. When few
 * changed pages are left, they are copied between two frames, which defines the snapshot's frame.
 */
export class PageSender {
  /** The follower's transfer request that the pages answer. */
  readonly requestNo: number
  readonly #region: RegionPort
  readonly #handlers: PageSenderHandlers
  #cancelSide: () => void
  #sending: OutgoingTransfer | undefined
  #isCaptured = false

  /** Opens the side connection at once. */
  constructor(region: RegionPort, link: PeerLink, requestNo: number, handlers: PageSenderHandlers) {
    this.#region = region
    this.#handlers = handlers
    this.requestNo = requestNo
    this.#cancelSide = link.openSide({
      requestNo: requestNo,
      end: 'sender',
      opened: (side) => this.#send(side),
      failed: (reason) => handlers.failed(reason),
    })
  }

  get progress(): RegionProgress | undefined {
    return this.#sending?.progress()
  }

  /** No handler is called afterwards. Idempotent. */
  cancel(): void {
    this.#cancelSide()
    this.#cancelSide = () => {}
    this.#sending?.cancel()
  }

  #send(side: SideStream): void {
    this.#sending = this.#region.send(this.requestNo, side, {
      nearly: () => this.#capture(),
      done: (digest) => {
        if (this.#isCaptured) this.#handlers.confirmed(digest)
      },
      failed: (error) => {
        if ((this.progress?.rounds ?? 0) >= outrunRounds) this.#handlers.outrun()
        this.#handlers.failed(error.message)
      },
    })
  }

  /** Frames are processed synchronously, so none is half done when this runs. */
  #capture(): void {
    const sending = this.#sending
    if (this.#isCaptured || sending === undefined) return
    const finish = () => sending.finish()
    // With write protection this takes less than a heartbeat interval and needs no announcement.
    const isSlow = this.#region.way === 'shadow'
    if ((isSlow ? this.#handlers.blocking(finish) : finish()) !== 'taken') return
    this.#isCaptured = true
    this.#handlers.captured()
  }
}

/** Tracks the attempts to transfer the state to one peer. Each snapshot pauses the primary. */
export class TransferAttempts {
  /** Why the last attempt failed. */
  failure: string | undefined
  failureCount = 0
  /** How long the last snapshot took. */
  snapshotMs = 0
  readonly #clock: ClockPort
  #snapshotCount = 0
  #endedAt = 0
  /** The frame at which serialization last failed. */
  #failedFrameNo: number | undefined

  constructor(clock: ClockPort) {
    this.#clock = clock
  }

  failed(reason: string): void {
    this.failure = reason
    this.failureCount += 1
  }

  /** Whether it is too early for another snapshot of the state at `frameNo`. */
  isBackingOff(frameNo: number): boolean {
    const waitedMs = this.#clock.now() - this.#endedAt
    if (this.#snapshotCount < 2) return false
    if (frameNo === this.#failedFrameNo && waitedMs < unchangedBackOffMs) return true
    return waitedMs < Math.min(maxBackOffMs, backOffFactor * this.snapshotMs)
  }

  /** Times `snapshot`, which serializes the state as of `frameNo` and may throw. */
  measure(frameNo: number, snapshot: () => Uint8Array): Uint8Array {
    const startedAt = this.#clock.now()
    this.#snapshotCount += 1
    try {
      return snapshot()
    } catch (error) {
      this.#failedFrameNo = frameNo
      throw error
    } finally {
      this.#endedAt = this.#clock.now()
      this.snapshotMs = this.#endedAt - startedAt
    }
  }
}

interface ThrottleOptions {
  readonly clock: ClockPort
  readonly unacknowledgedBytes: number
  readonly ackTimeoutMs: number
}

/**
 * Slows the inputs of a solo primary so that a state transfer can finish (docs/PROTOCOL.md#13).
 *
 * Frames pile up behind a snapshot. They may fill a quarter of `unacknowledgedBytes` at once and
 * another half as the snapshot leaves; after that, one byte is admitted for every two acknowledged.
 * A peer that makes no progress stops slowing the primary, and its transfer overflows instead.
 *
 * The pages of a shared state are sent while they are written. Each attempt that the writes outrun
 * cuts the frame rate of the next to a quarter.
 */
export class TransferThrottle {
  readonly #options: ThrottleOptions
  #outbound: OutboundStream | undefined
  #snapshotMs = 0
  #overflows = 0
  #allowedBytes = 0
  /** When `#allowedBytes` last changed, which shows that the follower is making progress. */
  #progressAt = 0
  /** When, and at which frame, the current page transfer began. */
  #pages: { readonly since: number; readonly frameNo: number } | undefined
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
    const pages = this.#pages
    if (pages && frameNo - pages.frameNo > (clock.now() - pages.since) * this.#framesPerMs) {
      return true
    }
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

  beginSnapshot(outbound: OutboundStream, snapshotMs: number): void {
    this.#outbound = outbound
    this.#snapshotMs = snapshotMs
    this.#progressAt = this.#options.clock.now()
  }

  /** Doubles how long the next transfer may go without progress. */
  overflowed(): void {
    this.#overflows += 1
  }

  beginPages(frameNo: number): void {
    this.#pages = { since: this.#options.clock.now(), frameNo }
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

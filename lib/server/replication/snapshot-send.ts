/**
 * The pages of a shared state on their way to a mirror, before the load that speaks of them.
 *
 * The program works on while a native thread sends. When little is left it rings, and between two
 * frames the rest is taken: that is the moment of which the load is, and all that must travel with
 * the pages is taken at it too (`taken`). What is broken off here leaves nothing behind.
 */

import type { PairError } from '../../api/errors.js'
import type { RegionProgress } from '../../api/status.js'
import type { ClockPort } from '../../ports/clock.js'
import type { PeerLink } from '../../ports/peer.js'
import type { RegionPort, RegionSending, SideStream } from '../../ports/region.js'
import type { OutboundStream } from './outbound.js'

export interface PageSenderOwner {
  /** Runs what may hold the event loop for as long as a comparison of the whole region takes. */
  blocking<Result>(run: () => Result): Result
  /** The pages are those of this moment, and the region may change again. May cancel. */
  taken(): void
  /** The mirror holds them all, by this digest. */
  arrived(digest: bigint): void
  /** Comes before `failed` if the region was written faster than it could be sent. */
  outrun(): void
  /** They will not arrive. */
  failed(reason: string): void
}

/** A copy that keeps up with the writes converges in fewer rounds than this. */
const outrunRounds = 16

export class PageSender {
  /** The question that this load answers. */
  readonly ask: number
  readonly #region: RegionPort
  readonly #owner: PageSenderOwner
  #takeBack: () => void
  #sending: RegionSending | undefined
  #isTaken = false

  /** Begins at once. */
  constructor(region: RegionPort, link: PeerLink, ask: number, owner: PageSenderOwner) {
    this.#region = region
    this.#owner = owner
    this.ask = ask
    this.#takeBack = link.openSide({
      ask,
      end: 'sender',
      opened: (side) => this.#send(side),
      failed: (reason) => owner.failed(reason),
    })
  }

  get progress(): RegionProgress | undefined {
    return this.#sending?.progress()
  }

  /** Nothing is told any more. Idempotent. */
  cancel(): void {
    this.#takeBack()
    this.#takeBack = () => {}
    this.#sending?.cancel()
  }

  #send(side: SideStream): void {
    this.#sending = this.#region.send(this.ask, side, {
      nearly: () => this.#finish(),
      done: (digest) => {
        if (this.#isTaken) this.#owner.arrived(digest)
      },
      failed: (error: PairError) => {
        if ((this.progress?.rounds ?? 0) >= outrunRounds) this.#owner.outrun()
        this.#owner.failed(error.message)
      },
    })
  }

  /** Frames are processed to their end in one run of code: none is half done here. */
  #finish(): void {
    const sending = this.#sending
    if (this.#isTaken || sending === undefined) return
    const take = () => sending.finish()
    // By write protection it takes less than a beat: not worth a word.
    const isLong = this.#region.way === 'shadow'
    if ((isLong ? this.#owner.blocking(take) : take()) !== 'taken') return
    this.#isTaken = true
    this.#owner.taken()
  }
}

/* MERGED transfer-attempts.ts:
 * A primary's failed attempts to transfer its state to one peer: the last cause, and when the next
 * snapshot is worth its pause.
 */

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

/* MERGED transfer-throttle.ts:
 * Slows the intake of a solo primary so that a state transfer can finish.
 *
 * Frames pile up behind a snapshot. They may fill a quarter of `unacknowledgedBytes` at once and
 * another half as the snapshot leaves; after that, one byte is admitted for every two acknowledged.
 * A peer that makes no progress stops slowing the primary, and its transfer overflows instead.
 *
 * The pages of a shared state are sent while they are written. Each attempt that the writes outrun
 * cuts the frame rate of the next to a quarter.
 */

export interface ThrottleOptions {
  readonly clock: ClockPort
  readonly unacknowledgedBytes: number
  readonly ackTimeoutMs: number
}

/** Installing a snapshot shows no progress, and takes several times as long as making it. */
const installFactor = 5
const maxStallMs = 30_000

export class TransferThrottle {
  readonly #options: ThrottleOptions
  #outbound: OutboundStream | undefined
  #snapshotMs = 0
  #overflows = 0
  #allowedBytes = 0
  #progressAt = 0
  #pages: { readonly since: number; readonly frameNo: number } | undefined
  #framesPerMs = Number.POSITIVE_INFINITY

  constructor(options: ThrottleOptions) {
    this.#options = options
  }

  get isActive(): boolean {
    return this.#pages !== undefined || this.#outbound?.isCatchingUp === true
  }

  /** Whether intake must wait; `frameNo` is the last frame numbered. */
  isThrottled(frameNo: number): boolean {
    const { clock, unacknowledgedBytes, ackTimeoutMs } = this.#options
    const pages = this.#pages
    if (pages && frameNo - pages.frameNo > (clock.now() - pages.since) * this.#framesPerMs) {
      return true
    }
    const outbound = this.#outbound
    if (!outbound?.isCatchingUp) return false
    const allowed =
      unacknowledgedBytes * (0.25 + outbound.sentShare / 2) - outbound.acknowledgedBytes / 2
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

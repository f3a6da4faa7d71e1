/**
 * Flow control: when the primary stops numbering inputs, and how many frames a member takes per turn
 * and per batch.
 *
 * Inputs, and so their senders, wait once the unacknowledged frames or the outbox reach half of
 * their limit. The other half is room for what one turn adds, so a limit is never exceeded by more
 * than one turn.
 */

import type { ClockPort } from '../../ports/clock.js'
import { elapsed, type Instant, instant, type Millis } from '../../util/branded.js'
import type { Ledger } from '../output/ledger.js'
import type { OutboundStream } from '../replication/outbound.js'

/**
 * How long either member processes frames before it yields to the event loop: a few frames of a
 * slow application, and far below `hangAfterMs` (500 by default).
 */
export const turnMs = 10
export const maxFramesPerTurn = 512
/** Frames between a follower's clock reads, while that many take less than a quarter of a turn. */
const framesPerClockRead = 16
/**
 * Frames that are numbered and then processed without a check of the time. At 256 bytes per input
 * they make one write of 36 KiB. Half as many would double the system calls here and the wake-ups
 * at the follower, and twice as many gain nothing.
 */
export const maxFramesPerBatch = 128
/** Both limits, until the application's speed and output size have been measured. */
const initialFrames = 16
/** A write that is still buffered after this many turns waits for the peer, not for TLS. */
const maxLinkWaits = 8

interface FlowControlOptions {
  readonly clock: ClockPort
  readonly outboxBytes: number
  readonly unacknowledgedBytes: number
  readonly onSuspect?: 'retry' | 'skip' | 'halt' | undefined
}

export class FlowControl {
  readonly #options: FlowControlOptions
  readonly #ledger: Ledger
  #maxPerTurn = initialFrames
  #maxPerBatch = initialFrames
  #outputsPerFrame = 1
  #linkWaits = 0
  /** The ledger's totals at the start of the batch. */
  #addedBytes = 0
  #addedCount = 0
  /** When `isLoopStarved` last asked the event loop for a turn, and whether that is still to come. */
  #probedAt: Instant = instant(0)
  #isProbing = false

  constructor(options: FlowControlOptions, ledger: Ledger) {
    this.#options = options
    this.#ledger = ledger
  }

  /** The most frames for a turn that should produce no more than `room` outputs. */
  framesForTurn(room: number): number {
    return Math.min(this.#maxPerTurn, Math.max(0, Math.ceil(room / this.#outputsPerFrame)))
  }

  /** A batch is numbered as a whole and processed in the same turn, however long that takes. */
  get maxPerBatch(): number {
    return this.#maxPerBatch
  }

  /**
   * Whether the event loop has not completed an iteration for up to `turnMs`, so that the next turn must
   * yield to it. Otherwise a sender that submits each input as soon as the previous one is answered
   * could keep a solo primary from all I/O, including the requests of a joining peer.
   */
  get isLoopStarved(): boolean {
    const now = this.#options.clock.now()
    // A probe for every input would cost a single call an iteration of the event loop.
    if (elapsed(this.#probedAt, now) < turnMs / 2) return false
    if (this.#isProbing) return true
    this.#probedAt = now
    this.#isProbing = true
    this.#options.clock.nextTurn(() => {
      this.#isProbing = false
    })
    return false
  }

  /** Returns the time. */
  beginBatch(): Instant {
    this.#addedBytes = this.#ledger.addedBytes
    this.#addedCount = this.#ledger.addedCount
    return this.#options.clock.now()
  }

  endBatch(frameCount: number, duration: Millis): void {
    const { addedBytes, addedCount } = this.#ledger
    this.recordBatch(
      frameCount,
      addedBytes - this.#addedBytes,
      duration,
      addedCount - this.#addedCount,
    )
  }

  /**
   * Adapts the limits to the last batch, so that a batch takes at most `turnMs` and the outputs of
   * a turn fill at most a quarter of the outbox.
   */
  recordBatch(frameCount: number, outputBytes: number, duration: Millis, outputCount = 0): void {
    if (frameCount === 0) return
    this.#outputsPerFrame = Math.max(1, outputCount) / frameCount
    const byTime = Math.floor((turnMs * frameCount) / Math.max(0.001, duration))
    this.#maxPerBatch = Math.min(maxFramesPerBatch, Math.max(1, byTime))
    const bytesPerFrame = Math.max(1, outputBytes / frameCount)
    const bySize = Math.floor(this.#options.outboxBytes / 4 / bytesPerFrame)
    this.#maxPerTurn = Math.min(maxFramesPerTurn, Math.max(1, bySize))
  }

  /** Whether inputs must wait. `needsAck` means that frames commit only when acknowledged. */
  isThrottled(outbound: OutboundStream | undefined, needsAck: boolean): boolean {
    const { unacknowledgedBytes, outboxBytes } = this.#options
    const unacknowledged = outbound?.unacknowledgedBytes ?? 0
    if (needsAck && unacknowledged > unacknowledgedBytes / 2) return true
    return this.#ledger.isFull || this.#ledger.bytes > outboxBytes / 2
  }

  /**
   * Whether the next batch must wait for earlier writes to leave the process. The standby can skip
   * or halt at a suspect frame only if it has received it, and TLS defers a turn's second write
   * until that turn is over.
   */
  mustWaitForLink(outbound: OutboundStream | undefined, needsAck: boolean): boolean {
    const { onSuspect } = this.#options
    const needsFrame = onSuspect === 'skip' || onSuspect === 'halt'
    const mustWait = needsFrame && needsAck && outbound?.hasBufferedWrites === true
    this.#linkWaits = mustWait ? this.#linkWaits + 1 : 0
    return mustWait
  }

  /** Whether `mustWaitForLink` has held for so long that another turn at once would only spin. */
  get isLinkStalled(): boolean {
    return this.#linkWaits >= maxLinkWaits
  }

  /** Whether more is queued for a loading follower than the limit allows. */
  isOverflowing(outbound: OutboundStream | undefined): boolean {
    return (outbound?.unacknowledgedBytes ?? 0) > this.#options.unacknowledgedBytes
  }
}

/**
 * The bytes to allocate for an outbox: its limit, and as much again for what one turn adds. Both
 * roles get the same. With less, a burst that the primary can store would make the standby
 * resynchronize, and the state transfer would bring the same burst again.
 */
export function outboxCapacity(outboxBytes: number): number {
  return 2 * outboxBytes
}

/**
 * Limits a follower's turn to `turnMs`. A clock read costs as much as a small frame, so while
 * frames are fast there is one per `framesPerClockRead`. A slowdown is noticed within that many.
 */
export class FollowerBudget {
  readonly #clock: ClockPort
  #startedAt: Instant = instant(0)
  #lastReadAt: Instant = instant(0)
  #framesUntilRead = 0

  constructor(clock: ClockPort) {
    this.#clock = clock
  }

  begin(): void {
    this.#startedAt = this.#clock.now()
    this.#lastReadAt = this.#startedAt
    this.#framesUntilRead = 0
  }

  get spentMs(): number {
    return this.#clock.now() - this.#startedAt
  }

  /** Call once after each frame. */
  isSpent(): boolean {
    if (this.#framesUntilRead > 0) {
      this.#framesUntilRead -= 1
      return false
    }
    const now = this.#clock.now()
    const areFramesFast = elapsed(this.#lastReadAt, now) < turnMs / 4
    this.#lastReadAt = now
    if (areFramesFast) this.#framesUntilRead = framesPerClockRead - 1
    return elapsed(this.#startedAt, now) >= turnMs
  }
}

/**
 * How fast a primary takes inputs: its soft bounds, and how many frames fit in one turn, by their
 * outputs and by the time that the program takes.
 *
 * Above half of what may be unacknowledged, or of the outbox, intake waits and the senders with it.
 * The other half is room for what one turn adds, so the bounds themselves are never passed by more
 * than a turn.
 */

import type { ClockPort } from '../../ports/clock.js'
import { elapsed, type Instant, type Millis } from '../../util/branded.js'
import type { Ledger } from '../output/ledger.js'
import type { OutboundStream } from '../replication/outbound.js'

/** Inputs numbered before the event loop gets a turn, at most. */
const inputsATurn = 512
/**
 * Milliseconds of processing before the event loop gets a turn, on either member: a few frames of a
 * slow program, and far from what counts as hanging (`hangAfterMs`, 500 by default).
 */
export const turnMs = 10
/**
 * Frames that are numbered before they are processed, and not looked at the clock between: at 256
 * bytes they are a write of 36 KiB. Half of it costs twice as many system calls here, and twice as
 * many wake-ups at the other end; twice of it wins nothing.
 */
const framesAtOnce = 128
/** In the first turn, when nothing is known of how much the program sends for an input. */
const inputsInFirstTurn = 16

/**
 * The room of an outbox whose limit is `outboxBytes`, on both members alike: as much again for what
 * one turn adds above the limit. Were there less on a standby, a burst that its primary can keep
 * would cost the standby, and the load that follows would bring the same burst.
 */
export function outboxRoom(outboxBytes: number): number {
  return 2 * outboxBytes
}

export interface FlowControlOptions {
  readonly clock: ClockPort
  readonly outboxBytes: number
  readonly unacknowledgedBytes: number
  readonly onSuspect?: 'retry' | 'skip' | 'halt' | undefined
}

export class FlowControl {
  readonly #options: FlowControlOptions
  readonly #ledger: Ledger
  #mostATurn = inputsInFirstTurn
  #mostAtOnce = inputsInFirstTurn
  /** When the present round of the event loop was first looked at. */
  #roundBegan: Instant | undefined

  constructor(options: FlowControlOptions, ledger: Ledger) {
    this.#options = options
    this.#ledger = ledger
  }

  /** Inputs that one turn may number. */
  get maxPerTurn(): number {
    return this.#mostATurn
  }

  /** Frames of it that are numbered at once: what is numbered is processed in the same turn. */
  get maxPerBatch(): number {
    return this.#mostAtOnce
  }

  /**
   * Whether the event loop has not come round for a turn, in which case the next one is to wait for
   * it. A sender that gives an input as soon as the one before it is answered, which may happen
   * within one round, would keep the loop to itself: nobody who wants to load would be heard.
   */
  get isRoundLong(): boolean {
    const now = this.#options.clock.now()
    if (this.#roundBegan === undefined) {
      this.#roundBegan = now
      this.#options.clock.nextTurn(() => {
        this.#roundBegan = undefined
      })
    }
    return elapsed(this.#roundBegan, now) >= turnMs
  }

  /**
   * `count` frames took `took` and have added `bytes` of outputs: the next turn stays below a
   * quarter of the outbox, and what is numbered at once below `turnMs`.
   */
  learn(count: number, bytes: number, took: Millis): void {
    if (count === 0) return
    const inTime = Math.floor((turnMs * count) / Math.max(0.001, took))
    this.#mostAtOnce = Math.min(framesAtOnce, Math.max(1, inTime))
    const bytesAFrame = Math.max(1, bytes / count)
    const most = Math.floor(this.#options.outboxBytes / 4 / bytesAFrame)
    this.#mostATurn = Math.min(inputsATurn, Math.max(1, most))
  }

  /** Whether intake waits. `isBound`: nothing counts before the mirror has acknowledged it. */
  isThrottled(outbound: OutboundStream | undefined, isBound: boolean): boolean {
    const { unacknowledgedBytes, outboxBytes } = this.#options
    const unacknowledged = outbound?.unacknowledgedBytes ?? 0
    if (isBound && unacknowledged > unacknowledgedBytes / 2) return true
    return this.#ledger.isFull || this.#ledger.bytes > outboxBytes / 2
  }

  /**
   * Where a frame that hangs must not be tried by both, the mirror has to hold it before it is
   * tried here: TLS gives a second write of one turn to the system only after that turn.
   */
  isWireBusy(outbound: OutboundStream | undefined, isBound: boolean): boolean {
    const { onSuspect } = this.#options
    if (onSuspect === undefined || onSuspect === 'retry') return false
    return isBound && outbound?.isOnItsWay === true
  }

  /** Whether a mirror that loads has fallen behind by all that is kept for it. */
  isTailTooLong(outbound: OutboundStream | undefined): boolean {
    return (outbound?.unacknowledgedBytes ?? 0) > this.#options.unacknowledgedBytes
  }
}

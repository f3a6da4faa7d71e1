/**
 * Slows the primary to the pace of a standby that stays behind (docs/PROTOCOL.md#the-native-link). Otherwise the
 * link's thread would let the lag, and so the next takeover, grow to `limits.lagFrames`.
 *
 * Once every turn of a *period* has left frames to process, acknowledgements may lead by the frames of
 * one period. A larger lead shrinks by half of what is processed, because withholding every
 * acknowledgement would pause the primary, which would then drop this member.
 */

import type { ClockPort } from '../../ports/clock.js'

const periodMs = 100

export class AckPace {
  /** The last frame that the thread may acknowledge. */
  limit: number = Number.POSITIVE_INFINITY
  readonly #clock: Pick<ClockPort, 'now'>
  /** After a longer turn, the primary cannot be left waiting for a second one. */
  readonly #longTurnMs: number
  /** The time and the last frame processed, at the start of this period and after the last turn. */
  #period: { readonly at: number; readonly processed: number } | undefined
  #lastTurn = { at: 0, processed: 0 }
  #lead = Number.POSITIVE_INFINITY
  /** Half a frame, left over from the last turn. */
  #credit = 0

  constructor(clock: Pick<ClockPort, 'now'>, ackTimeoutMs: number) {
    this.#clock = clock
    this.#longTurnMs = ackTimeoutMs / 4
  }

  /** A turn has not caught up. `acked` may be ahead of the backlog. */
  onBehind(processed: number, acked: number): void {
    const [last, turn] = [this.#lastTurn, { at: this.#clock.now(), processed }]
    this.#lastTurn = turn
    this.#period ??= turn
    if (turn.at - this.#period.at >= periodMs) {
      this.#lead = Math.max(1, processed - this.#period.processed)
      this.#period = turn
    }
    if (this.#lead === Number.POSITIVE_INFINITY) return
    const earned = this.#credit + (processed - last.processed) / 2
    const frames = Math.max(Math.floor(earned), turn.at - last.at > this.#longTurnMs ? 1 : 0)
    this.#credit = earned % 1
    this.limit = Math.max(processed + this.#lead, acked + frames)
  }

  /** The standby has caught up, or follows another stream. */
  reset(): void {
    this.#period = undefined
    this.#lead = Number.POSITIVE_INFINITY
    this.limit = Number.POSITIVE_INFINITY
  }
}

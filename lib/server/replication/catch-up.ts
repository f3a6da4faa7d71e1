/**
 * Tells when a joining follower is as close to the primary as it will get. Under load, a distant one
 * always stays a round trip behind.
 *
 * A *round* lasts until the follower has acknowledged the frames that existed at its start. While it
 * catches up, each round is shorter than the one before.
 */

import type { Instant } from '../../util/branded.js'

/** A round that takes more than this share of the previous one shows no progress. */
const shrinkFactor = 0.9
/** A single such round may be a pause of either member. */
const steadyRounds = 2

export class CatchUp {
  #round: { readonly frameNo: number; readonly since: Instant } | undefined
  #lastMs = Number.POSITIVE_INFINITY
  #roundsWithoutProgress = 0

  /** The duration of the last round, if the rounds have stopped shrinking. */
  get steadyLagMs(): number | undefined {
    return this.#roundsWithoutProgress >= steadyRounds ? this.#lastMs : undefined
  }

  onAcknowledged(acked: number, lastFrameNo: number, now: Instant): void {
    const round = this.#round
    if (round && acked < round.frameNo) return
    this.#round = acked < lastFrameNo ? { frameNo: lastFrameNo, since: now } : undefined
    if (round === undefined) return
    const ms = now - round.since
    const hasShrunk = ms <= shrinkFactor * this.#lastMs
    this.#roundsWithoutProgress = hasShrunk ? 0 : this.#roundsWithoutProgress + 1
    this.#lastMs = ms
  }
}

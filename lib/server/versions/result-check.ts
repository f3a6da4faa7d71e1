/**
 * A follower's comparison of its results with those of a primary that runs other code
 * (docs/PROTOCOL.md#27). It may acknowledge and answer a frame only once that has matched.
 *
 * After a difference the follower is out of sync. A state transfer would lead to the next one, so it
 * tells the primary, which sends the state only for a switchover.
 */

import type { Compared } from '../../api/status.js'
import type { FrameResults } from '../../wire/upgrade-messages.js'
import { findDifference, type Results } from '../replica/results.js'
import type { VersionComparison } from './version-comparison.js'

export class ResultCheck {
  /** Describes the first difference, until the state is replaced or the peer restarts. */
  difference: string | undefined
  /** The last frame that has matched. Infinite if results are not compared. */
  matched: number = Number.POSITIVE_INFINITY
  readonly #results: Results
  readonly #expected = new Map<number, readonly number[]>()
  #startFrameNo = 0

  constructor(results: Results) {
    this.#results = results
  }

  get isActive(): boolean {
    return Number.isFinite(this.matched)
  }

  /** Undefined unless results are compared. */
  get compared(): Compared | undefined {
    if (!this.isActive) return undefined
    const hasDiffered = this.difference !== undefined
    return {
      alike: this.matched - this.#startFrameNo,
      otherwise: Number(hasDiffered),
      firstOtherwise: hasDiffered ? this.matched + 1 : undefined,
    }
  }

  /** A stream begins after `frameNo`. */
  begin(frameNo: number, { match, peerNames }: VersionComparison): void {
    const isCompared = match === 'compared'
    this.#results.restart(isCompared, peerNames)
    this.#expected.clear()
    this.#startFrameNo = frameNo
    this.matched = isCompared ? frameNo : Number.POSITIVE_INFINITY
    this.difference = undefined
  }

  /** Takes the primary's results. After a broken link, some may come again. */
  expect(frames: readonly FrameResults[]): void {
    for (const { frameNo, digests } of frames) {
      if (frameNo > this.matched) this.#expected.set(frameNo, digests)
    }
  }

  /** Compares the frame just processed. Returns whether it is the first that differs. */
  isFirstDifference(frameNo: number): boolean {
    if (frameNo !== this.matched + 1) return false
    const found = findDifference(this.#results.all, this.#expected.get(frameNo) ?? [])
    this.#expected.delete(frameNo)
    if (found === undefined) this.matched = frameNo
    else this.difference = `${found} in frame ${frameNo}`
    return found !== undefined
  }
}

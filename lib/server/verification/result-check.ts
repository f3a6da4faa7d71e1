/**
 * A follower's comparison of its results with those of a primary that runs other code
 * (docs/PROTOCOL.md#comparing-results). It may acknowledge and answer a frame only once that has matched.
 *
 * After a difference the follower is out of sync. A state transfer would lead to the next one, so it
 * tells the primary, which sends the state only for a switchover.
 */

import type { FrameResults } from '../../wire/upgrade-messages.js'
import { findDifference, type Results } from '../replica/results.js'

export class ResultCheck {
  /** The last frame that has matched. */
  matched: number
  readonly startFrameNo: number
  readonly #results: Results
  readonly #expected = new Map<number, readonly number[]>()

  /** The stream begins after `frameNo`. */
  constructor(results: Results, frameNo: number) {
    this.#results = results
    this.startFrameNo = frameNo
    this.matched = frameNo
  }

  /** Takes the primary's results. After a broken link, some may come again. */
  expect(frames: readonly FrameResults[]): void {
    for (const { frameNo, digests } of frames) {
      if (frameNo > this.matched) this.#expected.set(frameNo, digests)
    }
  }

  /** Compares the frame just processed. Describes its result if it is the first that differs. */
  findDifference(frameNo: number): string | undefined {
    if (frameNo !== this.matched + 1) return undefined
    const found = findDifference(this.#results.all, this.#expected.get(frameNo) ?? [])
    this.#expected.delete(frameNo)
    if (found === undefined) this.matched = frameNo
    return found && `${found} in frame ${frameNo}`
  }
}

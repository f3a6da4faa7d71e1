/**
 * A follower's comparison of its results with those of a primary that runs the same service
 * (docs/PROTOCOL.md#verifying-a-service). Unlike with `ResultCheck`, no acknowledgement waits for it, so a difference is
 * found after the primary has answered.
 */

import { Deque } from '../../util/deque.js'
import type { FrameResults } from '../../wire/upgrade-messages.js'
import { findDifference, type Results } from '../replica/results.js'

/** More names would not help a reader. */
const maxNames = 8

export class ResultMonitor {
  /** The frames that have had results here, while the primary's never arrived. */
  uncomparedFrames = 0
  readonly #results: Results
  readonly #expected = new Deque<FrameResults>()
  #lastExpected = 0
  /** The last frame in which each command has run. */
  readonly #commands = new Map<string, number>()

  constructor(results: Results) {
    this.#results = results
  }

  /** Takes the primary's results. After a broken link, some may come again. */
  expect(frames: readonly FrameResults[]): void {
    for (const frame of frames) {
      if (frame.frameNo <= this.#lastExpected) continue
      this.#lastExpected = frame.frameNo
      this.#expected.push(frame)
    }
  }

  /** Call after each frame. Describes its first result that differs. */
  findDifference(frameNo: number): string | undefined {
    const own = this.#results.loggedDigests
    this.#results.noteCommands(this.#commands, frameNo)
    const expected = this.#expected.first?.frameNo === frameNo ? this.#expected.shift() : undefined
    if (expected && !areEqual(own, expected.digests))
      return findDifference(this.#results.logged, expected.digests)
    if (!expected && own.length > 0) this.uncomparedFrames += 1
    return undefined
  }

  /** The quoted names of the commands that have run after `frameNo`, the most recent first. */
  commandsSince(frameNo: number): readonly string[] {
    return [...this.#commands]
      .filter(([name, at]) => at > frameNo && name !== '')
      .sort(([, one], [, other]) => other - one)
      .slice(0, maxNames)
      .map(([name]) => JSON.stringify(name))
  }
}

function areEqual(own: readonly number[], other: readonly number[]): boolean {
  for (let at = 0; at < own.length; at += 1) if (own[at] !== other[at]) return false
  return own.length === other.length
}

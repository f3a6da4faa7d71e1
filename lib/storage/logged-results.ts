/**
 * The digests of a service's results in its log (docs/PROTOCOL.md#storage-format). A frame is logged before it
 * runs, so they follow it in an entry of their own. A replay compares its own results with them.
 */

import { findDifference, type Result } from '../server/replica/results.js'
import { Deque } from '../util/deque.js'
import { decodeResults, encodeResults } from '../wire/storage-entries.js'

/** Digests per entry: 32 KiB. */
const maxEntryDigests = 8_192

/** The results of the frame with this position since `init()`. */
export interface LoggedResults {
  readonly position: number
  readonly results: readonly Result[]
}

/** Collects the digests of consecutive frames until they are written. */
export class ResultRecorder {
  readonly #append: (bytes: Uint8Array) => void
  #first = 0
  #frames: (readonly number[])[] = []
  #size = 0

  constructor(append: (bytes: Uint8Array) => void) {
    this.#append = append
  }

  add(position: number, digests: readonly number[]): void {
    if (position !== this.#first + this.#frames.length || this.#size >= maxEntryDigests) {
      this.flush()
      this.#first = position
    }
    this.#frames.push(digests)
    this.#size += 1 + digests.length
  }

  /** Records that the first `frames` frames have matched the primary's, as an entry without digests. */
  endMatches(frames: number): void {
    this.flush()
    this.#append(encodeResults(frames + 1, []))
  }

  flush(): void {
    if (this.#frames.length > 0) this.#append(encodeResults(this.#first, this.#frames))
    this.clear()
  }

  clear(): void {
    this.#first = 0
    this.#frames = []
    this.#size = 0
  }
}

/** A frame whose results in a replay are not those in the log. */
export interface ResultDifference extends LoggedResults {
  /** Names the first result that differs. */
  readonly text: string
  /** The digests in the log. */
  readonly logged: readonly number[]
}

/** Keeps the results of replayed frames until the log has shown what they should be. */
export class ResultVerifier {
  /** What `ResultRecorder.endMatches` has recorded since the last snapshot. */
  matchedFrames = 0
  readonly #pending = new Deque<LoggedResults>()

  /** The replayed frames whose digests have not been read. */
  get unverified(): readonly LoggedResults[] {
    return [...this.#pending]
  }

  add(frame: LoggedResults): void {
    this.#pending.push(frame)
  }

  clear(): void {
    this.#pending.clear()
    this.matchedFrames = 0
  }

  /** Compares the pending frames with an entry of the log. */
  verify(bytes: Uint8Array): readonly ResultDifference[] {
    const { first, frames } = decodeResults(bytes)
    const differences: ResultDifference[] = []
    if (frames.length === 0) this.matchedFrames = first - 1
    for (let own = this.#pending.first; own; own = this.#pending.first) {
      if (own.position >= first + frames.length) break
      this.#pending.shift()
      const logged = frames[own.position - first]
      const text = logged && findDifference(own.results, logged)
      if (logged && text) differences.push({ ...own, text, logged })
    }
    return differences
  }
}

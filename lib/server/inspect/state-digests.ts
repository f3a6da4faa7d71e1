/** Computes the digests of a replica's state and timers, whole or in slices (docs/PROTOCOL.md#16). */

import type { JournalPort } from '../../ports/journal.js'
import type { DigestSlice } from '../../wire/message.js'
import { SlicedDigest } from './sliced-digest.js'

interface DigestSource {
  /** Receives each digest. */
  readonly journal: JournalPort | undefined
  /** The data comes from `app.snapshot`, which cannot be divided. */
  readonly isConverted: boolean
  frameNo(): number
  whole(): bigint
  /** What a pass walks. */
  root(): unknown
  runBlocking<Result>(run: () => Result): Result
}

export interface SliceResult {
  readonly digest: bigint
  readonly isLast: boolean
  /** The largest step that could not be divided. */
  readonly mostKeys: number
}

export class StateDigests {
  readonly #source: DigestSource
  #expectedMs = 0
  /** The pass in progress, and the index of its next slice. */
  #pass: { readonly walk: SlicedDigest; nextIndex: number } | undefined

  constructor(source: DigestSource) {
    this.#source = source
  }

  /** How long a whole digest takes, or 0 if unknown. */
  get expectedMs(): number {
    return this.#expectedMs
  }

  /** Takes the duration of a digest, or one that is derived from that of a snapshot. */
  estimate(ms: number): void {
    this.#expectedMs = ms
  }

  /** Call when the state is replaced. */
  cancelPass(): void {
    this.#pass = undefined
  }

  whole(): bigint {
    const source = this.#source
    const digest = source.runBlocking(source.whole)
    source.journal?.digest(source.frameNo(), digest)
    return digest
  }

  /** Index 0 starts a pass. Returns undefined if the previous slice was not computed here. */
  slice(slice: DigestSlice): SliceResult | undefined {
    const source = this.#source
    const isFirst = slice.index === 0
    if (isFirst)
      this.#pass = { walk: new SlicedDigest(source.runBlocking(source.root)), nextIndex: 0 }
    const pass = this.#pass
    this.#pass = undefined
    if (pass?.nextIndex !== slice.index) return undefined
    const digest = source.runBlocking(() => pass.walk.advance(slice.work))
    const isLast = pass.walk.isComplete
    pass.nextIndex += 1
    if (!isLast) this.#pass = pass
    // A state that fits into one slice gets a whole digest instead.
    if (!isLast || !isFirst) source.journal?.digest(source.frameNo(), digest, slice)
    const mostKeys = isFirst && source.isConverted ? Number.POSITIVE_INFINITY : pass.walk.mostKeys
    return { digest, isLast, mostKeys }
  }
}

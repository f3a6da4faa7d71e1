/** Computes the digests of a replica's state and timers, whole or in slices (docs/PROTOCOL.md#state-digests). */

import type { InstanceLookup } from '../../api/program.js'
import type { JournalPort } from '../../ports/journal.js'
import type { DigestSlice } from '../../wire/message.js'
import { type DigestScope, maxRepeats, type PassSlice } from '../../wire/verification.js'
import { SlicedDigest } from './sliced-digest.js'

/** A slice takes about 0.2 ms. A state of a few hundred objects needs only one. */
export const defaultSliceWork = 3_072

/**
 * For a pass that something waits for, which rests a millisecond between slices and so takes a third
 * of the time. A busy event loop makes the rest longer, and the slice grows with it, up to 2 ms.
 */
export function fastSliceWork(sliceWork: number | undefined, restedMs: number): number {
  return 2 * (sliceWork ?? defaultSliceWork) * Math.min(4, Math.max(1, Math.floor(restedMs)))
}

interface DigestSource {
  /** Receives each digest. */
  readonly journal: JournalPort | undefined
  /** The data comes from `app.snapshot`, which cannot be divided. */
  readonly isConverted: boolean
  readonly instances?: InstanceLookup | undefined
  frameNo(): number
  whole(): bigint
  /** What a pass walks. */
  root(scope: DigestScope): unknown
  runBlocking<Result>(run: () => Result): Result
}

export interface SliceResult extends PassSlice {
  readonly isLast: boolean
  /** The largest step that could not be divided. */
  readonly mostKeys: number
}

/** The passes over the present state, each with its walk once that has begun. */
type Walks = WeakMap<StatePass, SlicedDigest | undefined>

export class StateDigests {
  readonly #source: DigestSource
  /** Only these refer to the state, so whoever still has a pass keeps no dropped state in memory. */
  #walks: Walks = new WeakMap()
  #expectedMs = 0
  /** The periodic pass in progress. */
  #pass: StatePass | undefined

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

  /** Call when the state is dropped or replaced. */
  cancelPasses(): void {
    this.#pass = undefined
    this.#walks = new WeakMap()
  }

  whole(): bigint {
    const source = this.#source
    const digest = source.runBlocking(source.whole)
    source.journal?.digest(source.frameNo(), digest)
    return digest
  }

  /** A program that has turned digests off does not expect its `snapshot` to be called for one. */
  allowsPass(digestEvery: number): boolean {
    return digestEvery > 0 || !this.#source.isConverted
  }

  /** Begins a pass beside the periodic one. The journal does not get it. */
  createPass(scope: DigestScope): StatePass {
    return new StatePass(this.#source, scope, () => this.#walks)
  }

  /**
   * Advances the periodic pass, which index 0 starts. Returns undefined if the previous slice was not
   * computed here.
   */
  slice(slice: DigestSlice, guide?: readonly number[]): SliceResult | undefined {
    const source = this.#source
    const isFirst = slice.index === 0
    const pass = isFirst ? this.createPass('all') : this.#pass
    this.#pass = undefined
    if (pass?.nextIndex !== slice.index) return undefined
    const result = pass.advance(slice.work, guide)
    if (!result.isLast) this.#pass = pass
    // A state that fits into one slice gets a whole digest instead.
    if (!result.isLast || !isFirst) source.journal?.digest(source.frameNo(), result.digest, slice)
    return result
  }

  /** Gives the journal, if there is one, the whole digest of a state that fits into one slice. */
  journalWhole(): void {
    if (this.#source.journal) this.whole()
  }
}

/** One walk over a state. Its methods throw if it is stale, `app.snapshot` fails or the heap is short. */
export class StatePass {
  nextIndex = 0
  readonly #source: DigestSource
  readonly #scope: DigestScope
  readonly #walks: () => Walks

  constructor(source: DigestSource, scope: DigestScope, walks: () => Walks) {
    this.#source = source
    this.#scope = scope
    this.#walks = walks
    walks().set(this, undefined)
  }

  /** The state has been dropped or replaced since the pass began. */
  get isStale(): boolean {
    return !this.#walks().has(this)
  }

  advance(work: number, guide?: readonly number[]): SliceResult {
    if (this.isStale) throw new Error('the state was replaced')
    const [source, walks] = [this.#source, this.#walks()]
    const index = this.nextIndex++
    return source.runBlocking(() => {
      const walk = walks.get(this) ?? new SlicedDigest(source.root(this.#scope), source.instances)
      walks.set(this, walk)
      const digest = walk.advance(work, guide)
      const { isComplete: isLast, repeats } = walk
      if (repeats.length > maxRepeats) throw new RangeError('the state is nested too deeply')
      const mostKeys = index === 0 && source.isConverted ? Number.POSITIVE_INFINITY : walk.mostKeys
      // Only the work ends a guided walk in a cycle that this state lacks.
      const slice = { index, work: isLast && index === 0 ? Math.min(work, walk.work + 1) : work }
      return { slice, digest, repeats, isLast, mostKeys }
    })
  }

  /** Takes the same step as another state has, and returns whether it has found the same values. */
  matches({ slice, digest, repeats }: PassSlice): boolean {
    return this.advance(slice.work, repeats).digest === digest
  }
}

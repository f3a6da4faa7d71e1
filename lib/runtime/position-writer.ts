/**
 * Keeps a recent position in the arbiter's record, by which a cold start recognizes an old copy of a
 * disk from the same epoch (docs/PROTOCOL.md#the-position). No call waits for it.
 *
 * The swap changes only the record's claim ID. A claim that it overtakes is refused and made again.
 */

import type { ArbiterRecord } from '../core/state.js'
import type { ArbiterPort } from '../ports/arbiter.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { millis } from '../util/branded.js'

const defaultEveryMs = millis(1_000)

export interface PositionSwap {
  readonly expected: ArbiterRecord
  readonly next: ArbiterRecord
}

interface PositionWriterOptions {
  readonly arbiter: ArbiterPort
  readonly clock: ClockPort
  /** Undefined if there is nothing to write. */
  readonly nextSwap: () => PositionSwap | undefined
  readonly onStored: (swap: PositionSwap) => void
}

export class PositionWriter {
  readonly #options: PositionWriterOptions
  readonly #closing = new AbortController()
  #timer: Timer | undefined

  constructor(options: PositionWriterOptions) {
    this.#options = options
    this.#schedule()
  }

  close(): void {
    this.#closing.abort()
    this.#timer?.clear()
  }

  #schedule(): void {
    const { arbiter, clock } = this.#options
    if (this.#closing.signal.aborted) return
    const everyMs = arbiter.positionEveryMs ?? defaultEveryMs
    this.#timer = clock.setTimer(everyMs, () => this.#write(), 'periodic')
  }

  /** A failure needs no report, because `WriteCheck` finds its cause. */
  #write(): void {
    const { arbiter, nextSwap, onStored } = this.#options
    const { signal } = this.#closing
    const swap = nextSwap()
    if (swap === undefined) return this.#schedule()
    arbiter.swap(swap.expected, swap.next, signal).then(
      ({ isSwapped }) => {
        if (isSwapped && !signal.aborted) onStored(swap)
        this.#schedule()
      },
      () => this.#schedule(),
    )
  }
}

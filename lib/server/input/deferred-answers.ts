/**
 * Delays a follower's answers to its buffered inputs until their frames are on disk, if either member
 * has `sync: 'always'`. Otherwise an input is accepted as soon as its frame arrives.
 */

import { Deque } from '../../util/deque.js'
import type { StandbyBuffer } from './standby-buffer.js'

/** The inputs of `source` up to `seq` are accepted once the frame `awaits` is durable. */
export interface Acceptance {
  readonly source: string
  readonly seq: number
  /** The frame of `seq`, if that is known. */
  readonly frameNo: number | undefined
  readonly epoch: number
  readonly awaits: number
}

export class DeferredAnswers {
  readonly #inputs: StandbyBuffer
  readonly #queue = new Deque<Acceptance>()

  constructor(inputs: StandbyBuffer) {
    this.#inputs = inputs
  }

  add(acceptance: Acceptance): void {
    this.#queue.push(acceptance)
  }

  release(durableFrameNo: number): void {
    for (
      let { first } = this.#queue;
      first && first.awaits <= durableFrameNo;
      { first } = this.#queue
    ) {
      this.#queue.shift()
      this.#inputs.resolve(first.source, first.seq, first.frameNo, first.epoch)
    }
  }

  /** The stream has ended. The inputs stay buffered for the next one, or for a takeover. */
  clear(): void {
    this.#queue.clear()
  }
}

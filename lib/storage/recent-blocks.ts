/**
 * Copies of the log's last blocks, from a point that has two copies. With them, a member that loses its
 * peer can begin the witness's tail without reading a file. Flow control bounds them.
 */

import { Deque } from '../util/deque.js'

export interface RecentBlock {
  /** Counts the blocks of this process. */
  readonly no: number
  readonly body: Uint8Array
  /** The frames since `init()` before and after it. */
  readonly from: number
  readonly to: number
}

export class RecentBlocks {
  /** The frames before the first block. */
  base = 0
  /** The frames that are known to have a second copy. */
  secured = 0
  bytes = 0
  readonly #blocks = new Deque<RecentBlock>()
  #nextNo = 0

  /** The log begins anew after `frames` frames, which need no second copy or have one. */
  reset(frames: number): void {
    this.#blocks.clear()
    this.base = frames
    this.secured = frames
    this.bytes = 0
  }

  /** Copies `body`, after which the log has `to` frames. */
  push(body: Uint8Array, to: number): void {
    const from = this.#blocks.last?.to ?? this.base
    this.#blocks.push({ no: this.#nextNo++, body: Buffer.from(body), from, to })
    this.bytes += body.length
  }

  /** A block without frames stays until a later frame is secured, because it may not be uploaded yet. */
  secure(frames: number): void {
    this.secured = Math.max(this.secured, frames)
    for (let first = this.#blocks.first; first; first = this.#blocks.first) {
      if (isAfter(first, this.secured)) return
      this.#blocks.shift()
      this.base = first.to
      this.bytes -= first.body.length
    }
  }

  /** The blocks from number `no` on, without those that end before or with frame `frames`. */
  *after(frames: number, no = 0): Generator<RecentBlock> {
    const skipped = Math.max(0, no - (this.#blocks.first?.no ?? 0))
    for (let at = skipped, block = this.#blocks.at(at); block; block = this.#blocks.at(++at)) {
      if (isAfter(block, frames)) yield block
    }
  }
}

function isAfter({ from, to }: RecentBlock, frames: number): boolean {
  return to > frames || from === frames
}

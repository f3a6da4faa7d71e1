/**
 * What frames have said here, a number a frame, and on which frames the channels have been answered
 * last: for a member that runs another version of the application (docs/PROTOCOL.md#24). Only such
 * a pair keeps them.
 */

import { Deque } from '../../util/deque.js'
import { type FrameWords, maxDigestFrames } from '../../wire/mixed-version.js'
import type { OutputItem } from './channels.js'

/** Odd constant of the golden ratio: it spreads a word over the upper bits. */
const factor = 0x9e37_79b1

export class FrameDigests {
  readonly #frames = new Deque<{ readonly frameNo: number; digest: number }>()
  #from: number
  /** By the name of the channel. */
  readonly #answered = new Map<string, number>()

  /** Of frames behind `from`. */
  constructor(from: number) {
    this.#from = from
  }

  /** Frames up to here were taken, or forgotten. */
  get from(): number {
    return this.#from
  }

  /** Outputs that have got their digests, in the order in which they were produced. */
  add(items: readonly OutputItem[]): void {
    for (const { owner, frameNo, bytes, digest } of items) {
      if (frameNo <= this.#from) continue
      if (this.#frames.last?.frameNo !== frameNo) this.#frames.push({ frameNo, digest: 0 })
      const frame = this.#frames.last
      if (frame !== undefined) frame.digest = mixed(frame.digest, owner.name, bytes ^ digest)
    }
    while (this.#frames.length > maxDigestFrames) {
      this.#from = this.#frames.shift()?.frameNo ?? this.#from
    }
  }

  /** An output that `frameNo` has said in `channel` is sent. */
  answered(channel: string, frameNo: number): void {
    this.#answered.set(channel, frameNo)
  }

  /** The channels in which something is sent that `frameNo` or a later one has said. */
  answeredFrom(frameNo: number): ReadonlySet<string> {
    for (const [channel, last] of this.#answered) {
      if (last < frameNo) this.#answered.delete(channel)
    }
    return new Set(this.#answered.keys())
  }

  /** Takes those of frames up to `frameNo`. */
  take(frameNo: number): readonly FrameWords[] {
    const taken: FrameWords[] = []
    for (let next = this.#frames.first; next && next.frameNo <= frameNo; ) {
      taken.push(next)
      this.#frames.shift()
      next = this.#frames.first
    }
    this.#from = Math.max(this.#from, frameNo)
    return taken
  }
}

/** 32 bits of what was there and one more output, in their order. */
function mixed(before: number, channel: string, word: number): number {
  let digest = Math.imul(((before << 5) | (before >>> 27)) ^ word, factor)
  for (let at = 0; at < channel.length; at += 1) {
    digest = Math.imul(((digest << 5) | (digest >>> 27)) ^ channel.charCodeAt(at), factor)
  }
  return digest >>> 0
}

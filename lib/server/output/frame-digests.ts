/**
 * Tracks a digest of each frame's outputs and, per channel, the frame of the last sent output. Used
 * only while the members run different application versions (docs/PROTOCOL.md#mixed-versions).
 */

import { Deque } from '../../util/deque.js'
import { type FrameDigest, maxDigestFrames } from '../../wire/mixed-version.js'
import type { OutputItem } from './channels.js'

/** An odd multiplier derived from the golden ratio, which spreads a word over the upper bits. */
const factor = 0x9e37_79b1

export class FrameDigests {
  readonly #frames = new Deque<{ readonly frameNo: number; digest: number }>()
  #from: number
  /** By channel name. */
  readonly #lastSentFrame = new Map<string, number>()

  /** Tracks the frames after `from`. */
  constructor(from: number) {
    this.#from = from
  }

  /** The digests of frames up to this one have been taken or dropped. */
  get from(): number {
    return this.#from
  }

  /** Adds outputs whose digests are set, in the order in which they were produced. */
  add(items: readonly OutputItem[]): void {
    for (const { owner, frameNo, bytes, digest } of items) {
      if (frameNo <= this.#from) continue
      if (this.#frames.last?.frameNo !== frameNo) this.#frames.push({ frameNo, digest: 0 })
      const frame = this.#frames.last
      if (frame !== undefined) frame.digest = mix(frame.digest, owner.name, bytes ^ digest)
    }
    while (this.#frames.length > maxDigestFrames) {
      this.#from = this.#frames.shift()?.frameNo ?? this.#from
    }
  }

  /** Records that an output of frame `frameNo` has been sent on `channel`. */
  markSent(channel: string, frameNo: number): void {
    this.#lastSentFrame.set(channel, frameNo)
  }

  /** The channels that have sent an output of `frameNo` or later. Forgets all other channels. */
  channelsSentFrom(frameNo: number): ReadonlySet<string> {
    for (const [channel, last] of this.#lastSentFrame) {
      if (last < frameNo) this.#lastSentFrame.delete(channel)
    }
    return new Set(this.#lastSentFrame.keys())
  }

  /** Removes and returns the digests of frames up to `frameNo`. */
  take(frameNo: number): readonly FrameDigest[] {
    const taken: FrameDigest[] = []
    for (let next = this.#frames.first; next && next.frameNo <= frameNo;) {
      taken.push(next)
      this.#frames.shift()
      next = this.#frames.first
    }
    this.#from = Math.max(this.#from, frameNo)
    return taken
  }
}

/** Mixes one more output into a frame's 32-bit digest. The order of outputs matters. */
function mix(before: number, channel: string, word: number): number {
  let digest = Math.imul(((before << 5) | (before >>> 27)) ^ word, factor)
  for (let at = 0; at < channel.length; at += 1) {
    digest = Math.imul(((digest << 5) | (digest >>> 27)) ^ channel.charCodeAt(at), factor)
  }
  return digest >>> 0
}

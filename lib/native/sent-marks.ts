/**
 * Delivery marks (docs/PROTOCOL.md#the-unit-as-a-separate-process): per channel, the last output started and the last one
 * delivered. They are kept in memory that a unit can read after this process has died. The layout
 * is in native/heartbeat/sent_marks.hpp.
 *
 * Each mark is written with a single f64 store, so a kill leaves either the old or the new value.
 */

import type { ChannelMarks, MarksPort, PeerMarks } from '../ports/heartbeat.js'
import type { SentMarksFacts } from './binding.js'

export class SentMarks implements MarksPort {
  readonly #words: Float64Array
  // Indexes and distances in `#words`.
  readonly #epochAt: number
  readonly #countAt: number
  readonly #firstChannelAt: number
  readonly #stride: number
  readonly #begunAt: number
  readonly #sentAt: number
  readonly #maxChannels: number

  /** Once `buffer` is detached, writes have no effect. */
  constructor(buffer: ArrayBuffer, facts: SentMarksFacts) {
    const words = (bytes: number) => bytes / Float64Array.BYTES_PER_ELEMENT
    this.#words = new Float64Array(buffer)
    this.#epochAt = words(facts.epoch)
    this.#countAt = words(facts.lanes)
    this.#firstChannelAt = words(facts.lane)
    this.#stride = words(facts.laneBytes)
    this.#begunAt = words(facts.begun)
    this.#sentAt = words(facts.sent)
    this.#maxChannels = facts.mostLanes
  }

  beginEpoch(epoch: number, channels: readonly ChannelMarks[]): void {
    // A primary that only changes epoch keeps its marks, because its deliveries continue.
    if (this.#words[this.#epochAt] === 0) this.#initialize(channels)
    this.#words[this.#epochAt] = epoch
  }

  begun(channel: number, number: number): void {
    const at = this.#indexOf(channel)
    if (at === undefined) return
    const begunAt = at + this.#begunAt
    if (number > (this.#words[begunAt] ?? 0)) this.#words[begunAt] = number
  }

  sent(channel: number, number: number): void {
    const at = this.#indexOf(channel)
    if (at === undefined) return
    // An output that is confirmed but was not started here was started by the former primary.
    if (number > (this.#words[at + this.#begunAt] ?? 0)) this.#words[at + this.#begunAt] = number
    this.#words[at + this.#sentAt] = number
  }

  copy(): Float64Array {
    return this.#words.slice()
  }

  /** Restores the `copy()` of another instance. Ignores the empty copy of a closed one. */
  restore(marks: Float64Array): void {
    if (marks.length !== this.#words.length) return
    // Write the epoch last, because it makes the other marks valid.
    this.#words.set(marks.subarray(1), 1)
    this.#words[this.#epochAt] = marks[this.#epochAt] ?? 0
  }

  end(): void {
    this.#words[this.#epochAt] = 0
  }

  #initialize(channels: readonly ChannelMarks[]): void {
    const tracked = channels.slice(0, this.#maxChannels)
    for (const [channel, { begun, sent }] of tracked.entries()) {
      const at = this.#firstChannelAt + channel * this.#stride
      this.#words[at + this.#begunAt] = begun
      this.#words[at + this.#sentAt] = sent
    }
    this.#words[this.#countAt] = tracked.length
  }

  /**
   * Returns the word index of a channel's marks, or undefined if there is no room for them. Adds
   * zeroed entries up to a channel that was opened during this epoch.
   */
  #indexOf(channel: number): number | undefined {
    if (channel >= this.#maxChannels) return undefined
    // Another process shares this memory. Clamp the count so that garbage cannot make the loop
    // endless.
    let count = Math.max(0, this.#words[this.#countAt] ?? 0)
    for (; count <= channel; count += 1) {
      const at = this.#firstChannelAt + count * this.#stride
      this.#words[at + this.#begunAt] = 0
      this.#words[at + this.#sentAt] = 0
      this.#words[this.#countAt] = count + 1
    }
    return this.#firstChannelAt + channel * this.#stride
  }
}

/** Decodes the result of `HeartbeatHandle.peerMarks()`; undefined if it is empty. */
export function readPeerMarks(words: BigUint64Array): PeerMarks | undefined {
  const [incarnation, epoch, ...numbers] = words
  if (incarnation === undefined || epoch === undefined) return undefined
  const lanes: { begun: number; sent: number }[] = []
  for (let i = 0; i + 1 < numbers.length; i += 2) {
    lanes.push({ begun: Number(numbers[i]), sent: Number(numbers[i + 1]) })
  }
  return { incarnation, epoch: Number(epoch), channels: lanes }
}

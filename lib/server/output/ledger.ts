/**
 * Numbers outputs per channel, stores them in the outbox and tracks which have been sent.
 *
 * Outputs are collected and passed to the outbox in batches. The primary then delivers them. A
 * standby keeps them until the primary's notice removes them or a takeover sends them. A notice
 * that does not match the standby's own output is a divergence.
 */

import { PairError } from '../../api/errors.js'
import type { JournalPort } from '../../ports/journal.js'
import type { OutboxPort } from '../../ports/outbox.js'
import type { HistoryId } from '../../util/branded.js'
import type { SentNotice } from '../../wire/message.js'
import { createOutputItem } from './channel-queue.js'
import { type Channel, type ChannelEntry, Channels, type OutputItem } from './channels.js'
import type { FrameDigests } from './frame-digests.js'

/** The size of a batch for the outbox, large enough to make calls into native code rare. */
const batchBytes = 1_048_576
/** Bytes per read when listing the outbox. */
const readBytes = 1_048_576
/** Bytes read ahead for delivery. A backlog stays in the outbox until its turn. */
const readAheadBytes = 4_096
/** Maximum size of an outbox entry beyond its data (native/outbox/entry_queue.hpp). */
const maxOverheadBytes = 31

/** An output as `process` produced it, before it is numbered. */
export interface ProducedOutput {
  readonly channel: string
  readonly data: Uint8Array
}

/** An output for which the primary's notice does not match this member's result. */
interface Divergence {
  readonly channel: string
  readonly number: number
  /** The frame that produced the output on this member, if any did. */
  readonly frameNo: number | undefined
}

const none: readonly OutputItem[] = []

export class Ledger {
  readonly channels: Channels
  /** Set only while the members run different application versions. */
  frameDigests: FrameDigests | undefined
  readonly #outbox: OutboxPort
  readonly #journal: JournalPort | undefined
  readonly #waiting = new WaitingOutputs()
  /** Caches `outbox.bytes`. Undefined after any call that may change it. */
  #outboxBytes: number | undefined
  /** The outbox's size when it last refused a single output. `flush` waits until it is smaller. */
  #fullAtBytes = Number.POSITIVE_INFINITY
  /** Channels whose `sent` has not yet been passed to the outbox. */
  readonly #unsynced = new Set<Channel>()
  #addedBytes = 0
  #addedCount = 0
  #suppressedCount = 0
  #divergence: Divergence | undefined

  constructor(outbox: OutboxPort, maxChannels: number, journal?: JournalPort) {
    this.#outbox = outbox
    this.#journal = journal
    this.channels = new Channels(maxChannels)
  }

  /** Bytes in the outbox, plus those waiting to enter it. */
  get bytes(): number {
    return this.#usedBytes() + this.#waiting.bytes
  }

  /** The total size of all outputs ever added. */
  get addedBytes(): number {
    return this.#addedBytes
  }

  get addedCount(): number {
    return this.#addedCount
  }

  /** How many outputs were ever produced here and then suppressed because the peer sent them. */
  get suppressedCount(): number {
    return this.#suppressedCount
  }

  /** After a flush: outputs are waiting for room, so no further frame should be processed. */
  get isFull(): boolean {
    return this.#waiting.length > 0
  }

  /** The first divergence since the last `reset`. */
  get divergence(): Divergence | undefined {
    return this.#divergence
  }

  /** Whether the batch should be flushed before the end of the turn. */
  get isBatchLarge(): boolean {
    return this.#waiting.bytes >= batchBytes
  }

  /** Numbers a frame's outputs. Adds none and returns false if they exceed the channel limit. */
  add(frameNo: number, outputs: readonly ProducedOutput[]): boolean {
    for (const { channel } of outputs) if (!this.channels.open(channel)) return false
    for (const output of outputs) {
      const channel = this.channels.open(output.channel)
      if (channel === undefined) return false
      const { data } = output
      channel.waiting += 1
      const number = channel.produced + channel.waiting
      this.#waiting.push(createOutputItem(channel, { number, frameNo, digest: 0, data }))
      this.#addedBytes += data.length
      this.#addedCount += 1
    }
    return true
  }

  /**
   * Moves waiting outputs into the outbox and returns them in order. Those that do not fit keep
   * waiting, at no cost until room is freed. A batch starts as large as the free space. That space
   * may lie in other channels' blocks, so a refused batch is halved, down to a single output.
   */
  flush(): readonly OutputItem[] {
    if (this.#waiting.length === 0) return none
    const stored: (readonly OutputItem[])[] = []
    let maxCount = Number.POSITIVE_INFINITY
    while (this.#waiting.length > 0 && this.#usedBytes() < this.#fullAtBytes) {
      const free = this.#outbox.limitBytes - this.#usedBytes()
      const batch = this.#waiting.peek(Math.min(free, batchBytes), maxCount)
      const { status, digests } = this.#outbox.produce(batch)
      if (status === 'gap') {
        throw new PairError('ERR_HOTPAIR_INVARIANT', 'outputs were numbered with a gap')
      }
      if (status === 'full') {
        if (batch.length === 1) this.#fullAtBytes = this.#usedBytes()
        maxCount = Math.ceil(batch.length / 2)
        continue
      }
      this.#fullAtBytes = Number.POSITIVE_INFINITY
      this.#outboxBytes = undefined
      if (status !== 'ok') this.#noteDivergence()
      this.#onStored(batch, digests)
      stored.push(batch)
    }
    return stored.length === 1 ? (stored[0] ?? none) : stored.flat()
  }

  /** Flushes on a follower, where only the outbox keeps the data. Returns false if it is full. */
  store(): boolean {
    this.flush()
    return !this.isFull
  }

  /** The outputs that have not entered the outbox, in order. */
  get waiting(): Iterable<OutputItem> {
    return this.#waiting
  }

  /** The number of the last output of `channel` that is sent, or belongs to a frame up to `frameNo`. */
  lastNumberAt(channel: Channel, frameNo: number): number {
    let last = channel.sent + channel.pending.countUpTo(frameNo)
    if (channel.waiting === 0 || last < channel.produced) return last
    for (const item of this.#waiting)
      if (item.owner === channel && item.frameNo <= frameNo) last = item.number
    return last
  }

  /**
   * Marks the outputs of `channel` up to `number` as sent. The outbox is updated lazily, which only
   * delays freeing some memory.
   */
  markSent(channel: Channel, number: number): void {
    const last = this.frameDigests && channel.pending.frameAt(number - channel.sent - 1)
    if (last !== undefined) this.frameDigests?.markSent(channel.name, last)
    this.channels.markSent(channel, number)
    this.#unsynced.add(channel)
  }

  /**
   * Applies the primary's notices. Returns false after a divergence. Every frame that the primary
   * had processed when it sent them must have been processed here.
   */
  peerSent(notices: readonly SentNotice[]): boolean {
    this.#syncSent()
    this.#outboxBytes = undefined
    // Keep notices of outputs not produced here from the outbox. It would drop this member's own
    // outputs under those numbers, which a takeover must still be able to read.
    const unknown = notices.find((notice) => !this.#isProduced(notice))
    const known = unknown ? notices.filter((notice) => this.#isProduced(notice)) : notices
    const { status } = this.#outbox.peerSent(known)
    // Notices that skip a number or do not fit cannot be compared. After a divergence, a skipped
    // number is expected.
    const isRejected = status === 'gap' || status === 'full'
    if (isRejected && this.#divergence === undefined) return this.#rejectNotices(known)
    if (status !== 'ok') this.#noteDivergence()
    for (const { channel: index, number } of known) {
      const channel = this.channels.at(index)
      if (channel === undefined) continue
      this.#suppressedCount += Math.max(0, number - channel.sent)
      this.channels.markSent(channel, number)
      if (isRejected) this.#unsynced.add(channel)
    }
    if (unknown) this.#diverge(unknown.channel, unknown.number)
    return this.#divergence === undefined
  }

  /** In a mixed-version pair: the peer has sent its equivalent of the outputs up to `number`. */
  suppress(channel: Channel, number: number): void {
    this.#suppressedCount += number - channel.sent
    this.markSent(channel, number)
  }

  /** The unsent outputs of `channel` from the number `first` on, copied from the outbox. */
  *pending(channel: Channel, first: number = channel.sent + 1): Generator<OutputItem> {
    for (let number = first; ;) {
      const items = this.read(channel, number, readBytes)
      if (items.length === 0) return
      number += items.length
      yield* items
    }
  }

  /** The next few of those outputs: as many as fit `maxBytes`, and at least one if there is any. */
  read(channel: Channel, first: number, maxBytes: number = readAheadBytes): readonly OutputItem[] {
    this.#syncSent()
    const { pending, sent } = channel
    return this.#outbox.pending(channel.index, first, maxBytes).map(({ number, data }) => {
      const index = number - sent - 1
      const frameNo = pending.frameAt(index) ?? 0
      return createOutputItem(channel, { number, frameNo, digest: pending.digestAt(index), data })
    })
  }

  /** Replaces the channels and empties the outbox. The caller adds the pending outputs again. */
  reset(entries: readonly ChannelEntry[], series: HistoryId = this.channels.series): void {
    this.#outbox.clear()
    this.#waiting.clear()
    this.#fullAtBytes = Number.POSITIVE_INFINITY
    this.#unsynced.clear()
    this.#outboxBytes = undefined
    this.#divergence = undefined
    this.channels.reset(entries, series)
    for (const channel of this.channels) {
      this.#outbox.reset(channel.index, channel.sent, channel.sent)
    }
  }

  #syncSent(): void {
    if (this.#unsynced.size === 0) return
    for (const { index, sent } of this.#unsynced) this.#outbox.sent(index, sent)
    this.#unsynced.clear()
    this.#outboxBytes = undefined
  }

  #usedBytes(): number {
    this.#syncSent()
    this.#outboxBytes ??= this.#outbox.bytes
    return this.#outboxBytes
  }

  /** Records that `batch`, from the front of the waiting outputs, has entered the outbox. */
  #onStored(batch: readonly OutputItem[], digests: Uint32Array): void {
    this.#waiting.remove(batch)
    for (let index = 0; index < batch.length; index += 1) {
      const item = batch[index]
      if (item === undefined) break
      const { owner } = item
      item.digest = digests[index] ?? 0
      owner.waiting -= 1
      this.channels.produce(owner, item)
    }
    this.#journal?.outputs(batch)
    this.frameDigests?.add(batch)
  }

  #isProduced({ channel, number }: SentNotice): boolean {
    return number <= (this.channels.at(channel)?.produced ?? 0)
  }

  #rejectNotices(notices: readonly SentNotice[]): false {
    const [first] = notices
    if (first) this.#diverge(first.channel, first.number)
    return false
  }

  #noteDivergence(): void {
    const found = this.#outbox.divergence()
    if (found !== undefined) this.#diverge(found.channel, found.number)
  }

  /** Keeps only the first divergence. */
  #diverge(index: number, number: number): void {
    const channel = this.channels.at(index)
    const frameNo = channel && this.#frameOf(channel, number)
    this.#divergence ??= { channel: channel?.name ?? `#${index}`, number, frameNo }
  }

  /** The frame that produced an unsent output. */
  #frameOf(channel: Channel, number: number): number | undefined {
    if (number <= channel.sent) return undefined
    const pending = channel.pending.frameAt(number - channel.sent - 1)
    if (pending !== undefined) return pending
    for (const { owner, number: waiting, frameNo } of this.#waiting) {
      if (owner === channel && waiting === number) return frameNo
    }
    return undefined
  }
}

/**
 * A queue of the outputs that have not yet entered the outbox. Taking a batch costs time in
 * proportion to the batch, not to the queue: a frame may produce a million small outputs, while
 * room is freed for only a few at a time.
 */
class WaitingOutputs {
  #items: OutputItem[] = []
  /** The index of the first item that is still waiting. */
  #first = 0
  #bytes = 0

  get length(): number {
    return this.#items.length - this.#first
  }

  /** The total size of the data, without overhead. */
  get bytes(): number {
    return this.#bytes
  }

  push(item: OutputItem): void {
    this.#items.push(item)
    this.#bytes += item.bytes
  }

  /** The first items that fit `room` bytes of outbox: at most `maxCount`, and at least one. */
  peek(room: number, maxCount: number): readonly OutputItem[] {
    const { length } = this
    const isAll = length <= maxCount && this.#bytes + length * maxOverheadBytes <= room
    if (isAll && this.#first === 0) return this.#items
    const end = this.#first + Math.min(length, maxCount)
    let at = this.#first
    for (let left = room; at < end; at += 1) {
      left -= entryBytes(this.#items[at]?.bytes ?? 0)
      if (left < 0 && at > this.#first) break
    }
    return this.#items.slice(this.#first, at)
  }

  /** Removes `batch`, the result of `peek`. */
  remove(batch: readonly OutputItem[]): void {
    if (batch === this.#items) return this.clear()
    for (const { bytes } of batch) this.#bytes -= bytes
    this.#first += batch.length
    // Compact only when half is consumed, so that the amortized cost per item is constant.
    if (2 * this.#first < this.#items.length) return
    this.#items = this.#items.slice(this.#first)
    this.#first = 0
  }

  clear(): void {
    this.#items = []
    this.#first = 0
    this.#bytes = 0
  }

  *[Symbol.iterator](): Generator<OutputItem> {
    for (let at = this.#first; at < this.#items.length; at += 1) {
      const item = this.#items[at]
      if (item !== undefined) yield item
    }
  }
}

/** An outbox entry has a 16-byte header, and its data is padded to a multiple of 16. */
function entryBytes(bytes: number): number {
  return 16 + Math.ceil(bytes / 16) * 16
}

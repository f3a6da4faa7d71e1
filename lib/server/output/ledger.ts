/**
 * The outputs of both roles: numbered by channel, kept in the outbox, reconciled with what was
 * sent.
 *
 * A frame's outputs are collected, and the outbox is called once a batch. On a primary what comes
 * out of a batch goes to delivery; on a standby it stays in the outbox until the primary's notice
 * makes it vanish, or a takeover sends it. A notice that does not match is divergence.
 */

import { PairError } from '../../api/errors.js'
import type { JournalPort } from '../../ports/journal.js'
import type { OutboxPort } from '../../ports/outbox.js'
import type { HistoryId } from '../../util/branded.js'
import type { SentNotice } from '../../wire/message.js'
import { letGo, waitingItem } from './channel-queue.js'
import {
  type Channel,
  type ChannelEntry,
  Channels,
  type OutputItem,
  type SentOutput,
} from './channels.js'
import type { FrameDigests } from './frame-digests.js'

/**
 * Bytes of outputs that are collected before the outbox is called, and given to it at once: large
 * enough to cross seldom.
 */
const batchBytes = 1_048_576
/** Bytes asked from the outbox at once when it is read out. */
const readBytes = 1_048_576
/** Bytes read ahead for delivery. A backlog stays in the outbox until its turn. */
const reloadBytes = 16_384

export interface Divergence {
  readonly channel: string
  readonly number: number
  /** The frame that produced the output here; undefined when none has. */
  readonly frameNo: number | undefined
}

const none: readonly OutputItem[] = []

export class Ledger {
  readonly channels: Channels
  /** Kept while this is one of a mixed pair. */
  words: FrameDigests | undefined
  readonly #outbox: OutboxPort
  readonly #journal: JournalPort | undefined
  readonly #waiting = new Entering()
  /** Bytes in the outbox, unless it was called since they were asked for. */
  #outboxBytes: number | undefined
  /** Bytes that were in the outbox when it had no room for the first that waits. */
  #fullAt = Number.POSITIVE_INFINITY
  /** Channels of which more is sent than the outbox was told. */
  readonly #untold = new Set<Channel>()
  #addedBytes = 0
  #suppressedCount = 0
  #divergence: Divergence | undefined

  constructor(outbox: OutboxPort, mostChannels: number, journal?: JournalPort) {
    this.#outbox = outbox
    this.#journal = journal
    this.channels = new Channels(mostChannels)
  }

  /** Bytes held, those that wait for room included. */
  get bytes(): number {
    return this.#usedBytes() + this.#waiting.bytes
  }

  /** Bytes of all outputs that were ever added. */
  get addedBytes(): number {
    return this.#addedBytes
  }

  /** Outputs produced here that the other member has sent, since this was made. */
  get suppressedCount(): number {
    return this.#suppressedCount
  }

  /** Outputs wait because the outbox is full: no further frame should be taken. */
  get isFull(): boolean {
    return this.#waiting.length > 0
  }

  /** The first difference found since the last load. */
  get divergence(): Divergence | undefined {
    return this.#divergence
  }

  /** Whether a batch is large enough to be flushed before the turn ends. */
  get isBatchLarge(): boolean {
    return this.#waiting.bytes >= batchBytes
  }

  /**
   * Numbers the outputs of `frameNo`. False when the frame opens more channels than there may be:
   * none is taken.
   */
  add(frameNo: number, outputs: readonly Produced[]): boolean {
    for (const { channel } of outputs) if (!this.channels.open(channel)) return false
    for (const output of outputs) {
      const channel = this.channels.open(output.channel)
      if (channel === undefined) return false
      const { data } = output
      channel.waiting += 1
      const number = channel.produced + channel.waiting
      this.#waiting.push(waitingItem(channel, { number, frameNo, digest: 0, data }, false))
      this.#addedBytes += data.length
    }
    return true
  }

  /**
   * Hands what waits to the outbox, part by part; returns what it took, in order. What finds no
   * room waits on, and costs nothing until some is made. A part is as large as what is free; where
   * that lies in the blocks of other channels, it is halved until it fits, down to a single output.
   */
  flush(): readonly OutputItem[] {
    if (this.#waiting.length === 0) return none
    const kept: (readonly OutputItem[])[] = []
    let most = Number.POSITIVE_INFINITY
    while (this.#waiting.length > 0 && this.#usedBytes() < this.#fullAt) {
      const free = this.#outbox.limitBytes - this.#usedBytes()
      const part = this.#waiting.part(Math.min(free, batchBytes), most)
      const { status, digests } = this.#outbox.produce(part)
      if (status === 'gap') {
        throw new PairError('ERR_HOTPAIR_INVARIANT', 'outputs were numbered with a gap')
      }
      if (status === 'full') {
        if (part.length === 1) this.#fullAt = this.#usedBytes()
        most = Math.ceil(part.length / 2)
        continue
      }
      this.#fullAt = Number.POSITIVE_INFINITY
      this.#outboxBytes = undefined
      if (status !== 'ok') this.#noteDivergence()
      this.#take(part, digests)
      kept.push(part)
    }
    return kept.length === 1 ? (kept[0] ?? none) : kept.flat()
  }

  /**
   * The same on a member that does not rule: the outbox alone keeps the bytes. False: it is full.
   */
  store(): boolean {
    for (const item of this.flush()) letGo(item)
    return !this.isFull
  }

  /** What waits for room, in order, for a load that is taken meanwhile. */
  get waiting(): Iterable<OutputItem> {
    return this.#waiting
  }

  /**
   * This member has sent all of `channel` up to `number`. The outbox is told of many at once: what
   * it forgets too late costs a little memory and nothing else.
   */
  sent(channel: Channel, number: number): void {
    const last = this.words && channel.pending.at(number - channel.sent - 1)
    if (last) this.words?.answered(channel.name, last.frameNo)
    this.channels.markSent(channel, number)
    this.#untold.add(channel)
  }

  /**
   * The primary has sent these. Requires: every frame that the primary had processed by then is
   * processed here. False when one of them differs from what was produced here.
   */
  peerSent(notices: readonly SentNotice[]): boolean {
    this.#outboxBytes = undefined
    const { status } = this.#outbox.peerSent(notices)
    // Notices that leave a number out, or find no room, cannot be compared with anything.
    if (status === 'gap' || status === 'full') return this.#refuseNotices(notices)
    if (status !== 'ok') this.#noteDivergence()
    for (const { channel: index, number } of notices) {
      const channel = this.channels.at(index)
      if (channel === undefined || number > channel.produced) {
        this.#diverge(index, number)
        return false
      }
      this.#suppressedCount += Math.max(0, number - channel.sent)
      this.channels.markSent(channel, number)
    }
    return this.#divergence === undefined
  }

  /** The other member has sent what stands for this, of `channel` up to `number`. */
  suppress(channel: Channel, number: number): void {
    this.#suppressedCount += number - channel.sent
    this.sent(channel, number)
  }

  /** What is not known as sent of `channel`, in order, with the data copied out of the outbox. */
  *pending(channel: Channel): Generator<SentOutput> {
    this.#tellSent()
    let number = channel.sent
    let index = 0
    for (;;) {
      const records = this.#outbox.pending(channel.index, number + 1, readBytes)
      if (records.length === 0) return
      for (const record of records) {
        const { frameNo, digest } = channel.pending.at(index) ?? { frameNo: 0, digest: 0 }
        number = record.number
        index += 1
        yield { number, frameNo, digest, data: record.data }
      }
    }
  }

  /** Copies the data of `item`, and of some pending outputs behind it, back from the outbox. */
  reload({ owner, number }: OutputItem): void {
    this.#tellSent()
    for (const record of this.#outbox.pending(owner.index, number, reloadBytes)) {
      const item = owner.pending.at(record.number - owner.sent - 1)
      if (item) item.data = record.data
    }
  }

  /** Channels as listed, counted in `series`; what was pending is added anew by the caller. */
  reset(entries: readonly ChannelEntry[], series: HistoryId = this.channels.series): void {
    this.#outbox.clear()
    this.#waiting.clear()
    this.#fullAt = Number.POSITIVE_INFINITY
    this.#untold.clear()
    this.#outboxBytes = undefined
    this.#divergence = undefined
    this.channels.reset(entries, series)
    for (const channel of this.channels) {
      this.#outbox.reset(channel.index, channel.sent, channel.sent)
    }
  }

  #tellSent(): void {
    if (this.#untold.size === 0) return
    for (const { index, sent } of this.#untold) this.#outbox.sent(index, sent)
    this.#untold.clear()
    this.#outboxBytes = undefined
  }

  /** Bytes in the outbox, once it has been told all that is sent. */
  #usedBytes(): number {
    this.#tellSent()
    this.#outboxBytes ??= this.#outbox.bytes
    return this.#outboxBytes
  }

  /** `part`, the first that wait, is in the outbox. */
  #take(part: readonly OutputItem[], digests: Uint32Array): void {
    this.#waiting.take(part)
    for (let index = 0; index < part.length; index += 1) {
      const item = part[index]
      if (item === undefined) break
      const { owner } = item
      item.digest = digests[index] ?? 0
      owner.waiting -= 1
      this.channels.produce(owner, item)
    }
    this.#journal?.outputs(part)
    this.words?.add(part)
  }

  #refuseNotices(notices: readonly SentNotice[]): false {
    const [first] = notices
    if (first) this.#diverge(first.channel, first.number)
    return false
  }

  #noteDivergence(): void {
    const found = this.#outbox.divergence()
    if (found !== undefined) this.#diverge(found.channel, found.number)
  }

  /** The first one counts. */
  #diverge(index: number, number: number): void {
    const channel = this.channels.at(index)
    const frameNo = channel && this.#frameOf(channel, number)
    this.#divergence ??= { channel: channel?.name ?? `#${index}`, number, frameNo }
  }

  /** Which frame has produced an output that is not known as sent. */
  #frameOf(channel: Channel, number: number): number | undefined {
    if (number <= channel.sent) return undefined
    const pending = channel.pending.at(number - channel.sent - 1)
    if (pending) return pending.frameNo
    for (const { owner, number: waiting, frameNo } of this.#waiting) {
      if (owner === channel && waiting === number) return frameNo
    }
    return undefined
  }
}

/* MERGED entering.ts:
 * Outputs on their way into the outbox, in order: those of this turn, and what found no room
 * before.
 *
 * They are taken off part by part. A part costs what is in it, however many wait behind: a frame
 * may send a million small outputs, and room is made for a few at a time.
 */

/** What an output takes in the outbox beside its bytes, at most (native/outbox/entry_queue.hpp). */
const mostOverheadBytes = 31

export class Entering {
  #items: OutputItem[] = []
  /** Where the first one lies; those in front of it were taken. */
  #first = 0
  #bytes = 0

  get length(): number {
    return this.#items.length - this.#first
  }

  /** Of their data alone. */
  get bytes(): number {
    return this.#bytes
  }

  push(item: OutputItem): void {
    this.#items.push(item)
    this.#bytes += item.bytes
  }

  /** The first ones: at most `most`, and what `room` bytes of an outbox take, but at least one. */
  part(room: number, most: number): readonly OutputItem[] {
    const { length } = this
    const isAll = length <= most && this.#bytes + length * mostOverheadBytes <= room
    if (isAll && this.#first === 0) return this.#items
    const end = this.#first + Math.min(length, most)
    let at = this.#first
    for (let left = room; at < end; at += 1) {
      left -= roomFor(this.#items[at]?.bytes ?? 0)
      if (left < 0 && at > this.#first) break
    }
    return this.#items.slice(this.#first, at)
  }

  /** `part`, the first ones, are in the outbox. */
  take(part: readonly OutputItem[]): void {
    if (part === this.#items) return this.clear()
    for (const { bytes } of part) this.#bytes -= bytes
    this.#first += part.length
    // Moved only when as many were taken as are left, so that each is moved once or so.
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

/** A header of 16 bytes, and the data in units of 16. */
function roomFor(bytes: number): number {
  return 16 + Math.ceil(bytes / 16) * 16
}

/** One output as the frame produced it. */
export interface Produced {
  readonly channel: string
  readonly data: Uint8Array
}

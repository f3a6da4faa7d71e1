/**
 * The output channels of one history: their names, output numbers and pending outputs.
 *
 * Channels are indexed in the order in which `process` first uses them, which is the same on both
 * members. Each numbers its outputs from 1 without gaps. On a standby, `sent` may be ahead of
 * `produced` when the primary has reported outputs of frames that are not yet processed here.
 */

import type { ChannelNumber } from '../../ports/journal.js'
import type { OutboxRecord } from '../../ports/outbox.js'
import { type HistoryId, historyId } from '../../util/branded.js'
import { Hash64 } from '../../util/hash64.js'
import type { SentNotice } from '../../wire/message.js'
import { PendingIndex } from './pending-index.js'
import { baseOfUnsent, endOfUnsent, type Span, withSpan } from './series-spans.js'

/** An output that has not been confirmed as sent. */
export interface PendingOutput {
  readonly number: number
  readonly frameNo: number
  readonly digest: number
  readonly data: Uint8Array
}

/**
 * An output from numbering to notice. One object serves as outbox record, delivery queue item and
 * notice, because allocating three would cost as much as the delivery itself. A standby's outputs,
 * and those deep in a backlog, get a new object when their turn comes.
 */
export interface OutputItem extends OutboxRecord, SentNotice, PendingOutput {
  readonly owner: Channel
  /** Set when the output enters the outbox. */
  digest: number
  /** Empty after the output is sent. */
  data: Uint8Array
  isRepeat: boolean
  state: 'waiting' | 'running' | 'failed' | 'sent'
  /** The timeout interval in which the last attempt started; see `TimeoutIntervals`. */
  startInterval: number
}

export interface Channel {
  readonly index: number
  readonly name: string
  /** The last output number that this member has put in the outbox. */
  produced: number
  /** The last output number known to be sent. A standby learns it from notices. */
  sent: number
  /** The digest of that output, or 0 if it is unknown. */
  sentDigest: number
  /** The first output number that the current epoch sends. */
  firstOfEpoch: number
  /** How many outputs are numbered after `produced` but not yet in the outbox. */
  waiting: number
  /** The outputs in (sent, produced]. */
  readonly pending: PendingIndex
  spans: readonly Span[]
}

/** Serialized in snapshots. */
export interface ChannelEntry {
  readonly name: string
  readonly produced: number
  readonly sent: number
  readonly firstOfEpoch: number
  /** Present only after a split. */
  readonly spans?: readonly Span[]
}

const noSeries = historyId('0'.repeat(32))

/** The ID of a series that begins in `epoch`. */
export function deriveSeries(history: HistoryId, epoch: number): HistoryId {
  const halves = [0, 1].map((half) => {
    const hash = new Hash64()
    hash.text(history)
    hash.double(epoch)
    hash.word(half)
    return hash.digest().toString(16).padStart(16, '0')
  })
  return historyId(halves.join(''))
}

export class Channels {
  /**
   * The ID within which output numbers are unique, which receivers see as `Output.history`. It
   * equals the history until a member with a different application version takes over, or one starts
   * without comparing the disks.
   */
  series: HistoryId = noSeries
  maxChannels: number
  readonly #byName = new Map<string, Channel>()
  readonly #list: Channel[] = []
  /** Caches the last lookup, because consecutive outputs usually share a channel. */
  #lastOpened: Channel | undefined

  constructor(maxChannels: number) {
    this.maxChannels = maxChannels
  }

  /** Finds or creates a channel. Returns undefined if a new one would exceed the limit. */
  open(name: string): Channel | undefined {
    if (this.#lastOpened?.name === name) return this.#lastOpened
    const known = this.#byName.get(name)
    if (known === undefined && this.#list.length >= this.maxChannels) return undefined
    this.#lastOpened = known ?? this.#add({ name, produced: 0, sent: 0, firstOfEpoch: 1 })
    return this.#lastOpened
  }

  has(name: string): boolean {
    return this.#byName.has(name)
  }

  /** How many more channels can be created. */
  get room(): number {
    return this.maxChannels - this.#list.length
  }

  /** The number of outputs known to be sent, over all channels. Finished series do not count. */
  get sentCount(): number {
    return this.#list.reduce((sum, channel) => sum + channel.sent - baseOfUnsent(channel), 0)
  }

  /** Whether receivers see other numbers than some channel counts. */
  get isSplit(): boolean {
    return this.#list.some(({ spans }) => spans.length > 0)
  }

  /** The first channel that has unsent outputs of an earlier series. */
  get behind(): Channel | undefined {
    return this.#list.find((channel) => Number.isFinite(endOfUnsent(channel)))
  }

  /** Members with equal values give the same meaning to the numbers in a log. */
  get numbering(): HistoryId {
    return this.isSplit ? deriveSeries(this.series, 0) : this.series
  }

  /** Begins `series`. Each of `kept` names the last output of a channel that keeps its identity. */
  split(series: HistoryId, kept: readonly Pick<ChannelEntry, 'name' | 'sent'>[]): void {
    for (const { name, sent: base } of kept) {
      const channel = this.#byName.get(name)
      if (channel && base > 0) channel.spans = withSpan(channel, this.series, { series, base })
    }
    this.series = series
  }

  /** How many outputs of a channel precede the series of its next delivery. */
  baseOf(name: string): number {
    const channel = this.#byName.get(name)
    return channel ? baseOfUnsent(channel) : 0
  }

  /** The entries with the numbers that receivers see. No channel may be `behind`. */
  listInSeries(): ChannelEntry[] {
    return this.#list.map((channel) => {
      const { name, produced, sent, firstOfEpoch } = channel
      const base = baseOfUnsent(channel)
      const numbers = { produced: produced - base, sent: sent - base }
      return { name, ...numbers, firstOfEpoch: Math.max(1, firstOfEpoch - base) }
    })
  }

  /** The distance between `produced` and `sent`, summed over all channels. */
  get pendingCount(): number {
    return this.#list.reduce((sum, { produced, sent }) => sum + Math.abs(produced - sent), 0)
  }

  at(index: number): Channel | undefined {
    return this.#list[index]
  }

  [Symbol.iterator](): Iterator<Channel> {
    return this.#list[Symbol.iterator]()
  }

  /** Records that `output` has entered the outbox. */
  produce(channel: Channel, { frameNo, digest }: Pick<OutputItem, 'frameNo' | 'digest'>): void {
    channel.produced += 1
    if (channel.produced > channel.sent) channel.pending.push(frameNo, digest)
  }

  /** Marks the outputs up to `number` as sent, including any that are not yet produced here. */
  markSent(channel: Channel, number: number): void {
    if (number <= channel.sent) return
    const { pending, sent, produced } = channel
    channel.sentDigest = number <= produced ? pending.digestAt(number - sent - 1) : 0
    pending.drop(number - sent)
    channel.sent = number
  }

  /** A new epoch sends from the first output that is not known to be sent. */
  beginEpoch(): void {
    for (const channel of this.#list) channel.firstOfEpoch = channel.sent + 1
  }

  list(): ChannelEntry[] {
    return this.#list.map(({ name, produced, sent, firstOfEpoch, spans }) => ({
      name,
      produced,
      sent,
      firstOfEpoch,
      ...(spans.length > 0 && { spans }),
    }))
  }

  /** The last output number assigned in each channel. */
  numbers(): ChannelNumber[] {
    return this.#list.map(({ name, produced, waiting }) => ({ name, number: produced + waiting }))
  }

  /**
   * Replaces the channels. `produced` is set to `sent`, so the caller must add the pending outputs
   * again.
   */
  reset(entries: readonly ChannelEntry[], series: HistoryId): void {
    this.series = series
    this.#byName.clear()
    this.#list.length = 0
    this.#lastOpened = undefined
    for (const entry of entries) this.#add({ ...entry, produced: entry.sent })
  }

  #add({ name, produced, sent, firstOfEpoch, spans = [] }: ChannelEntry): Channel {
    const index = this.#list.length
    const pending = new PendingIndex()
    const channel = {
      index,
      name,
      produced,
      sent,
      sentDigest: 0,
      firstOfEpoch,
      waiting: 0,
      pending,
      spans,
    }
    this.#list.push(channel)
    this.#byName.set(name, channel)
    return channel
  }
}

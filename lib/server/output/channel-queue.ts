/**
 * The per-channel state of `Delivery`, and helpers for its outputs. `Delivery` decides when an
 * output starts and what its result means.
 */

import { PairError, reasonOf } from '../../api/errors.js'
import type { Output } from '../../api/options.js'
import type { Timer } from '../../ports/clock.js'
import type { Instant } from '../../util/branded.js'
import { Deque } from '../../util/deque.js'
import { RepeatFilter } from '../../util/repeat-filter.js'
import type { Channel, OutputItem, PendingOutput } from './channels.js'
import type { ReceiverQuery } from './receiver-query.js'
import { numberInSeries, spanOf } from './series-spans.js'

const noData = new Uint8Array(0)

export interface ChannelQueue {
  readonly channel: Channel
  /** The first of the channel's unsent outputs. The others are read from the outbox in time. */
  readonly items: Deque<OutputItem>
  /** Outputs up to this number may have been sent by the former primary. */
  lastInDoubt: number
  /** How many outputs may be unsent before inputs wait; see `Delivery.room`. */
  backlogLimit: number
  /** How many items at the front have been started at least once. */
  begun: number
  /** The last output number whose notice the standby has acknowledged. */
  ackedNotice: number
  /** Retry rounds since the last success, which determine the backoff. */
  failures: number
  readonly faults: RepeatFilter
  /** The first unsent output, and the timeout interval in which it was first seen in that place. */
  oldest: { readonly number: number; readonly interval: number } | undefined
  /** The timeout interval in which a delivery last succeeded or failed, other than by timeout. */
  settledInterval: number
  /** Whether a delivery has succeeded since this member became primary. */
  hasDelivered: boolean
  retry: Timer | undefined
  /** How many items at the front are in doubt and need a receiver query first. */
  queryCount: number
  query: ReceiverQuery | undefined
  /** Guards against reentry when `deliver` completes synchronously. */
  isPumping: boolean
  /** The member is no longer primary, or the channel was reset. Late results are ignored. */
  isClosed: boolean
}

/** The fields that all outputs of an epoch share. */
export type EpochContext = Pick<Output, 'pair' | 'history' | 'epoch'>

export function createChannelQueue(channel: Channel): ChannelQueue {
  return {
    channel,
    items: new Deque(),
    lastInDoubt: 0,
    backlogLimit: Number.POSITIVE_INFINITY,
    begun: 0,
    ackedNotice: channel.sent,
    failures: 0,
    faults: new RepeatFilter(),
    oldest: undefined,
    settledInterval: -1,
    hasDelivered: false,
    retry: undefined,
    queryCount: 0,
    query: undefined,
    isPumping: false,
    isClosed: false,
  }
}

/** Runs for every output, so it copies field by field: a spread is ten times slower. */
export function createOutputItem(owner: Channel, output: PendingOutput): OutputItem {
  const { number, frameNo, digest, data } = output
  return {
    owner,
    channel: owner.index,
    number,
    bytes: data.length,
    digest,
    frameNo,
    data,
    isRepeat: false,
    state: 'waiting',
    startInterval: 0,
  }
}

/** Drops the item's reference to its data. Its number, size and digest remain. */
export function releaseData(item: OutputItem): void {
  item.data = noData
}

/** The `Output` that the application receives for `item`. */
export function outputOf(
  queue: ChannelQueue,
  item: OutputItem,
  epochContext: EpochContext,
): Output {
  const span = spanOf(queue.channel, item.number)
  const base = span?.base ?? 0
  return {
    pair: epochContext.pair,
    history: span?.series ?? epochContext.history,
    epoch: epochContext.epoch,
    firstOfEpoch: Math.max(1, queue.channel.firstOfEpoch - base),
    channel: queue.channel.name,
    number: item.number - base,
    digest: item.digest,
    data: item.data,
    frameNo: item.frameNo,
    isRepeat: item.isRepeat,
  }
}

/** Removes and returns the first item if it has been sent. */
export function shiftSent(queue: ChannelQueue): OutputItem | undefined {
  if (queue.items.first?.state !== 'sent') return undefined
  queue.begun -= 1
  return queue.items.shift()
}

/** The running deliveries that started before the interval `before`. */
export function timedOutItems(queue: ChannelQueue, before: number): readonly OutputItem[] {
  const begun = [...queue.items].slice(0, queue.begun)
  return begun.filter(({ state, startInterval }) => state === 'running' && startInterval < before)
}

/** The fault to report for a failed delivery, or undefined if its reason was reported recently. */
export function deliverFault(
  queue: ChannelQueue,
  item: OutputItem,
  cause: unknown,
  now: Instant,
): PairError | undefined {
  const reason = reasonOf(cause)
  if (!queue.faults.admits(reason, now)) return undefined
  return new PairError(
    'ERR_HOTPAIR_DELIVER',
    `output ${numberInSeries(queue.channel, item.number)} of channel ${JSON.stringify(queue.channel.name)} could not be delivered: ${reason}. It will be retried, and later outputs of the channel wait.`,
    { cause },
  )
}

export function firstFailed(queue: ChannelQueue): OutputItem | undefined {
  for (const item of queue.items) if (item.state === 'failed') return item
  return undefined
}

export function failedItems(queue: ChannelQueue): OutputItem[] {
  return [...queue.items].filter(({ state }) => state === 'failed')
}

/**
 * The outputs of one channel on their way out, as `Delivery` keeps them. Data only: when one is
 * begun and what its end means is decided there.
 */

import { markAsUntransferable } from 'node:worker_threads'
import { PairError, reasonOf } from '../../api/errors.js'
import type { Output } from '../../api/options.js'
import type { Timer } from '../../ports/clock.js'
import type { LaneMarks } from '../../ports/heartbeat.js'
import { elapsed, type Instant } from '../../util/branded.js'
import { Deque } from '../../util/deque.js'
import type { Channel, OutputItem, SentOutput } from './channels.js'
import type { ReceiverQuery } from './receiver-query.js'

const nothing = new Uint8Array(0)

export interface ChannelQueue {
  readonly channel: Channel
  readonly items: Deque<OutputItem>
  /** Items at the front of the queue that were begun at least once. */
  begun: number
  /** Last number whose notice the standby holds. */
  noticed: number
  failures: number
  /** What was told last of a failure since anything of it was delivered, and when. */
  told: { readonly why: string; readonly at: Instant } | undefined
  /** Number of the interval in which a delivery of it last ended by itself, well or not. */
  settledIn: number
  /** One has succeeded since this member began to rule. */
  hasDelivered: boolean
  retry: Timer | undefined
  /** Outputs at the front of the queue that the receiver is to be asked about first. */
  toAsk: number
  inquiry: ReceiverQuery | undefined
  /** A `deliver` that resolves at once comes back here before its call has returned. */
  isPumping: boolean
  /** The reign is over, or the channel began anew: late results mean nothing. */
  isOver: boolean
}

/** What all outputs of a reign have in common. */
export type EpochContext = Pick<Output, 'pair' | 'history' | 'epoch'>

export function createChannelQueue(channel: Channel): ChannelQueue {
  return {
    channel,
    items: new Deque(),
    begun: 0,
    noticed: channel.sent,
    failures: 0,
    told: undefined,
    settledIn: -1,
    hasDelivered: false,
    retry: undefined,
    toAsk: 0,
    inquiry: undefined,
    isPumping: false,
    isOver: false,
  }
}

/** Field by field: this is done for every output, and a spread costs ten times as much. */
export function waitingItem(owner: Channel, output: SentOutput, isRepeat: boolean): OutputItem {
  const { number, frameNo, digest, data } = output
  return {
    owner,
    channel: owner.index,
    number,
    bytes: data.length,
    digest,
    frameNo,
    data,
    isRepeat,
    state: 'waiting',
    begunIn: 0,
  }
}

/** `item` is done with but for its number and digest: its bytes are let go. */
export function letGo(item: OutputItem): void {
  item.data = nothing
}

/** What the application is given of `item`, an output of `lane`. */
export function outputOf(lane: ChannelQueue, item: OutputItem, reign: EpochContext): Output {
  // Transferred to another thread, it would be empty for a retry, and so would its neighbours be
  // that share its memory.
  markAsUntransferable(item.data.buffer)
  return {
    pair: reign.pair,
    history: reign.history,
    epoch: reign.epoch,
    firstOfEpoch: lane.channel.firstOfEpoch,
    channel: lane.channel.name,
    number: item.number,
    digest: item.digest,
    data: item.data,
    frameNo: item.frameNo,
    isRepeat: item.isRepeat,
  }
}

/**
 * What a reign begins with in `channel`, whose `items` wait. What is in doubt since a former reign
 * is so for the heir of this one too, though this one may not come to it.
 */
export function marksOf({ sent }: Channel, items: readonly OutputItem[]): LaneMarks {
  const doubtful = items.findLast(({ isRepeat }) => isRepeat)
  return { begun: doubtful?.number ?? sent, sent }
}

/** Takes the first of `lane` off if it is sent. */
export function shiftSent(lane: ChannelQueue): OutputItem | undefined {
  if (lane.items.first?.state !== 'sent') return undefined
  lane.begun -= 1
  return lane.items.shift()
}

/** What is running in `lane` since before the interval `before`. */
export function overdue(lane: ChannelQueue, before: number): readonly OutputItem[] {
  const begun = [...lane.items].slice(0, lane.begun)
  return begun.filter(({ state, begunIn }) => state === 'running' && begunIn < before)
}

/** As long as a receiver is away for one reason, that is told so often. */
const againMs = 60_000

/**
 * Why the delivery of `item` failed, in a sentence; undefined: that was told already. Each output
 * on its way fails anew at each try, some hundred times a second for a few channels.
 */
export function deliverFault(
  lane: ChannelQueue,
  item: OutputItem,
  cause: unknown,
  now: Instant,
): PairError | undefined {
  const why = reasonOf(cause)
  if (lane.told?.why === why && elapsed(lane.told.at, now) < againMs) return undefined
  lane.told = { why, at: now }
  return new PairError(
    'ERR_HOTPAIR_DELIVER',
    `output ${item.number} of channel ${JSON.stringify(lane.channel.name)} could not be delivered: ${why}. It is tried again; its channel waits.`,
    { cause },
  )
}

export function firstFailed(lane: ChannelQueue): OutputItem | undefined {
  for (const item of lane.items) if (item.state === 'failed') return item
  return undefined
}

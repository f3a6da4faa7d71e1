/**
 * Calls the application's `deliver` for each output, in order within its channel.
 *
 * An output starts when these conditions hold (docs/PROTOCOL.md#output-commit):
 *
 * 1. Its frame is committed (`release`).
 * 2. The gate is open.
 * 3. It is at most `inFlight` past the last notice that the standby has acknowledged, so that the
 *    standby knows which outputs are in doubt after a takeover.
 * 4. Its channel has sent all outputs of an earlier series, since a receiver cannot order two series.
 *
 * An output is *sent* once `deliver` has resolved. A failure pauses only its own channel: the
 * output is retried with backoff, followed by later ones in order. No output is ever dropped.
 */

import { setMaxListeners } from 'node:events'
import { markAsUntransferable } from 'node:worker_threads'
import { PairError } from '../../api/errors.js'
import type { App, DeliverBatch, Output } from '../../api/options.js'
import type { ClockPort, Timer } from '../../ports/clock.js'
import type { ChannelMarks, MarksPort } from '../../ports/heartbeat.js'
import { type HistoryId, millis } from '../../util/branded.js'
import { isThenable } from '../../util/thenable.js'
import {
  type ChannelQueue,
  createChannelQueue,
  deliverFault,
  type EpochContext,
  failedItems,
  firstFailed,
  outputOf,
  shiftSent,
  timedOutItems,
} from './channel-queue.js'
import type { Channel, OutputItem } from './channels.js'
import { type QueryResult, ReceiverQuery, type ReceiverQueryOptions } from './receiver-query.js'
import { endOfUnsent, numberInSeries } from './series-spans.js'

/** The backoff for failed deliveries doubles from the minimum to the maximum. */
const minRetryMs = 10
const maxRetryMs = 1_000

const intervalsPerTimeout = 4

/** A channel's backlog may grow to this many outputs while it waits only for the standby. */
const minBacklogLimit = 512
/** Outputs of a channel that are kept as objects, in addition to those in flight. */
const maxQueuedItems = 2 * minBacklogLimit

export interface DeliveryOptions {
  readonly pair: string
  readonly deliver: App<never>['deliver']
  /** If given, it replaces `deliver`. */
  readonly deliverBatch?: DeliverBatch | undefined
  readonly clock: ClockPort
  /** Maximum unconfirmed outputs per channel. */
  readonly inFlight: number
  readonly timeoutMs: number
  /** Queries the receiver, within `askTimeoutMs`. Always false if the application has no query. */
  readonly wasReceived: ReceiverQueryOptions['wasReceived']
  readonly askTimeoutMs: number
  /** Checked immediately before each `deliver`. */
  readonly isGateOpen: () => boolean
  /** While true, only outputs that may have been sent before are started. */
  readonly isHeld?: () => boolean
  readonly marks?: MarksPort | undefined
  /** Reads one or more unsent outputs from the outbox, starting with the number `first`. */
  readonly read: (channel: Channel, first: number) => readonly OutputItem[]
  /** The channel's next outputs are sent. The callback must update `channel.sent`. */
  readonly onSent: (channel: Channel, items: readonly OutputItem[]) => void
  readonly onFault: (error: PairError, channel: string, frameNo: number) => void
  /** No delivery of a channel has settled for `timeoutMs`. */
  readonly onStuck: (hasDelivered: boolean) => void
}

/** A slice of time whose deliveries share a timeout; see `TimeoutIntervals`. */
interface Interval {
  readonly number: number
  readonly abort: AbortController
  /** The second argument of every `deliver` call that starts in this interval. */
  readonly context: { readonly signal: AbortSignal }
  /** How many of those calls have not settled. */
  running: number
}

export class Delivery {
  /** If true, `inFlight` counts from the last acknowledged notice, not the last sent output. */
  isBoundByNotices = false
  /** Deliveries started for outputs that may have been sent before. Read-only for other classes. */
  repeatCount = 0
  /** May change while outputs are pending. */
  inFlight: number
  readonly #options: DeliveryOptions
  readonly #queues = new Map<number, ChannelQueue>()
  #epochContext: EpochContext | undefined
  /** Outputs that were carried over from another history belong to frame 0. */
  #releasedFrame = -1
  /** The buffer of the last output, which the next one probably shares. */
  #pinnedBuffer: ArrayBufferLike | undefined
  /** Has a current interval exactly while delivery is open. */
  readonly #intervals: TimeoutIntervals

  constructor(options: DeliveryOptions) {
    this.#options = options
    this.inFlight = options.inFlight
    this.#intervals = new TimeoutIntervals(options.clock, options.timeoutMs, () => {
      for (const queue of this.#queues.values()) {
        this.#noteOldest(queue)
        this.#failTimedOut(queue)
      }
    })
  }

  /** Counts the unsent outputs: all (`'pending'`), or only those already started (`'begun'`). */
  count(of: 'pending' | 'begun'): number {
    let sum = 0
    for (const queue of this.#queues.values())
      sum += of === 'begun' ? queue.begun : queue.channel.pending.length
    return sum
  }

  /** Describes the channels whose first output has been unsent for longer than the timeout. */
  get overdue(): string | undefined {
    const [first, ...others] = [...this.#queues.values()].filter(
      ({ oldest, channel }) =>
        oldest?.number === channel.sent + 1 && oldest.interval <= this.#intervals.firstUnexpired,
    )
    if (first === undefined) return undefined
    const { name, sent } = first.channel
    const more = others.length > 0 ? `, like those of ${others.length} more channels` : ''
    return `output ${numberInSeries(first.channel, sent + 1)} of channel ${JSON.stringify(name)} is undelivered after ${this.#options.timeoutMs} ms${more}`
  }

  /** The most unconfirmed outputs that any channel may have sent, here or on a former primary. */
  get maxInDoubt(): number {
    let count = 0
    for (const { channel } of this.#queues.values())
      count = Math.max(count, this.countInDoubt(channel))
    return count
  }

  /** The same for one channel. */
  countInDoubt({ index, sent }: Channel): number {
    const { begun = 0, lastInDoubt = 0 } = this.#queues.get(index) ?? {}
    return Math.max(begun, lastInDoubt - sent)
  }

  /**
   * How many more outputs may be produced before the standby's next acknowledgement.
   *
   * A channel sends at most `inFlight` outputs per round trip to the standby. If its receiver is
   * faster than that, producing more would only build a backlog, so inputs wait instead. A slow or
   * absent receiver does not limit this; its outputs fill the outbox.
   */
  get room(): number {
    let room = Number.POSITIVE_INFINITY
    if (!this.isBoundByNotices || this.#queues.size === 0) return room
    for (const { channel, ackedNotice, backlogLimit } of this.#queues.values()) {
      if (channel.sent > ackedNotice) room = Math.min(room, backlogLimit - channel.pending.length)
    }
    return room
  }

  /** Sets the history and epoch that outputs carry from now on. */
  beginEpoch(history: HistoryId, epoch: number): void {
    this.#epochContext = { pair: this.#options.pair, history, epoch }
  }

  /** Takes an output that has just entered the outbox. */
  enqueue(item: OutputItem): void {
    const { items, channel } = this.#queueOf(item.owner)
    const isNext = item.number === channel.sent + items.length + 1
    if (isNext && items.length < this.inFlight + maxQueuedItems) items.push(item)
  }

  /** Delivers what the outbox holds for `channel`. The first `inDoubt` outputs are repeats. */
  inherit(channel: Channel, inDoubt: number): void {
    this.#queueOf(channel).lastInDoubt = channel.sent + inDoubt
  }

  /** Marks every unsent output of `channel` as a repeat. */
  doubtAll(channel: Channel): void {
    const queue = this.#queueOf(channel)
    queue.lastInDoubt = channel.produced
    for (const item of queue.items) item.isRepeat = true
  }

  /**
   * The delivery marks of `channel` at the start of an epoch. Outputs inherited in doubt count as
   * started: they remain in doubt for the next primary, even if this one never sends them.
   */
  initialMarks({ index, sent }: Channel): ChannelMarks {
    const { lastInDoubt = 0, items = [] } = this.#queues.get(index) ?? {}
    const lastRetried = [...items].findLast(({ isRepeat }) => isRepeat)?.number ?? 0
    return { begun: Math.max(sent, lastInDoubt, lastRetried), sent }
  }

  /** Queries the receiver about the first `count` outputs of `channel` before sending any. */
  queryBeforeSending(channel: Channel, count: number): void {
    this.#queueOf(channel).queryCount = count
  }

  /** Allows the outputs of frames up to `frameNo` to start. */
  release(frameNo: number): void {
    this.#releasedFrame = frameNo
    if (this.#queues.size === 0) return
    for (const queue of this.#queues.values()) this.#pump(queue)
  }

  /** The standby has acknowledged the notices of `channel` up to `number`. */
  acknowledgeNotice(channel: Channel, number: number): void {
    const queue = this.#queueOf(channel)
    if (number <= queue.ackedNotice) return
    const { inFlight } = this
    const hasWaitedForAck = queue.begun === 0 && channel.sent >= queue.ackedNotice + inFlight
    // A larger backlog shrinks by a part of each round trip, so that inputs keep flowing.
    const limit = Math.min(queue.backlogLimit, channel.pending.length) - inFlight / 8
    queue.backlogLimit = hasWaitedForAck
      ? Math.max(minBacklogLimit, 2 * inFlight, limit)
      : Number.POSITIVE_INFINITY
    queue.ackedNotice = number
    this.#pump(queue)
  }

  /** Counts all notices so far as acknowledged, because a new follower's snapshot covers them. */
  acknowledgeAllNotices(): void {
    for (const queue of this.#queues.values()) queue.ackedNotice = queue.channel.sent
  }

  /** Starts or resumes delivery when the gate opens. */
  open(): void {
    if (this.#intervals.current) return
    this.#intervals.open()
    for (const queue of this.#queues.values()) this.#pump(queue)
  }

  /** Aborts running deliveries and starts no more, because the gate has closed. */
  close(): void {
    this.#intervals.close()
  }

  /** Drops all queues when the member stops being primary. Late results are ignored. */
  clear(): void {
    this.close()
    for (const queue of this.#queues.values()) {
      // `deliver` itself may be the caller.
      this.#reportSent(queue)
      queue.isClosed = true
      queue.retry?.clear()
      queue.query?.cancel()
    }
    this.#queues.clear()
    this.#epochContext = undefined
    this.#releasedFrame = -1
  }

  #queueOf(channel: Channel): ChannelQueue {
    const known = this.#queues.get(channel.index)
    if (known?.channel === channel) return known
    if (known) known.isClosed = true
    const queue = createChannelQueue(channel)
    this.#queues.set(channel.index, queue)
    return queue
  }

  #pump(queue: ChannelQueue): void {
    if (queue.isPumping) return
    queue.isPumping = true
    // Deliveries that succeed at once are reported together, which may make room for more.
    do this.#beginAll(queue)
    while (this.#reportSent(queue))
    queue.isPumping = false
  }

  #beginAll(queue: ChannelQueue): void {
    const { inFlight } = this
    if (queue.queryCount > 0) return this.#queryReceiver(queue)
    const { channel } = queue
    while (queue.retry === undefined && !queue.isClosed && this.#intervals.current) {
      const frameNo = channel.pending.frameAt(queue.begun)
      if (frameNo === undefined || frameNo > this.#releasedFrame) return
      const base = this.isBoundByNotices ? queue.ackedNotice : channel.sent
      const last = Math.min(base + inFlight, endOfUnsent(channel))
      if (channel.sent + queue.begun >= last) return
      if (this.#options.isHeld?.() && channel.sent + queue.begun >= queue.lastInDoubt) return
      const items = [this.#itemAt(queue, queue.begun++)]
      if (this.#options.deliverBatch) {
        const end = Math.min(last - channel.sent, channel.pending.countUpTo(this.#releasedFrame))
        while (queue.begun < end) items.push(this.#itemAt(queue, queue.begun++))
      }
      if (this.#begin(queue, items)) continue
      queue.begun -= items.length
      return
    }
  }

  /** The unsent output at `index`, which must exist. */
  #itemAt({ items, channel, lastInDoubt }: ChannelQueue, index: number): OutputItem {
    for (;;) {
      const item = items.at(index)
      if (item !== undefined) return item
      const more = this.#options.read(channel, channel.sent + items.length + 1)
      if (more.length === 0)
        throw new PairError('ERR_HOTPAIR_INVARIANT', 'the outbox lacks an output')
      for (const each of more) {
        each.isRepeat = each.number <= lastInDoubt
        items.push(each)
      }
    }
  }

  /** No output of the channel starts until the receiver has answered or the query has timed out. */
  #queryReceiver(queue: ChannelQueue): void {
    const { wasReceived, clock, askTimeoutMs, isGateOpen } = this.#options
    const epochContext = this.#epochContext
    const { channel, queryCount, begun } = queue
    const length = Math.min(queryCount, endOfUnsent(channel) - channel.sent)
    const isReleased = channel.pending.countUpTo(this.#releasedFrame) >= length
    if (queue.query || begun > 0 || epochContext === undefined || !isReleased) return
    if (this.#intervals.current === undefined || !isGateOpen()) return
    const items = Array.from({ length }, (_, at) => this.#itemAt(queue, at))
    const outputs = items.map((item) => this.#outputOf(queue, item, epochContext))
    const options = { wasReceived, clock, timeoutMs: askTimeoutMs }
    queue.query = new ReceiverQuery(outputs, options, (result) =>
      this.#onQueryDone(queue, items, result),
    )
  }

  /** Outputs that the receiver has count as sent. The others are resent in order. */
  #onQueryDone(
    queue: ChannelQueue,
    items: readonly OutputItem[],
    { received, failure }: QueryResult,
  ): void {
    queue.query = undefined
    queue.queryCount -= items.length
    queue.begun = items.length
    for (const item of items)
      item.state = received.has(numberInSeries(queue.channel, item.number)) ? 'sent' : 'failed'
    const first = firstFailed(queue)
    if (first && failure !== undefined) this.#report(queue, first, `wasReceived failed: ${failure}`)
    this.#reportSent(queue)
    this.#retry(queue)
  }

  /**
   * Calls `deliver` for the one item, or `deliverBatch` for all. Returns false, without calling it,
   * if the gate is closed.
   */
  #begin(queue: ChannelQueue, items: readonly OutputItem[]): boolean {
    const { deliver, deliverBatch, isGateOpen } = this.#options
    const epochContext = this.#epochContext
    const interval = this.#intervals.current
    if (epochContext === undefined || interval === undefined) return false
    const last = items[items.length - 1]
    if (last === undefined) return true
    const outputs = deliverBatch && items.map((item) => this.#outputOf(queue, item, epochContext))
    const output = this.#outputOf(queue, last, epochContext)
    // Check the gate as late as possible: a process suspended after this line still sends when it
    // resumes.
    if (!isGateOpen()) return false
    for (const item of items) {
      item.state = 'running'
      item.startInterval = interval.number
      if (item.isRepeat) this.repeatCount += 1
    }
    this.#options.marks?.begun(queue.channel.index, last.number)
    try {
      const running: unknown = outputs
        ? deliverBatch(outputs, interval.context)
        : deliver(output, interval.context)
      if (isThenable(running)) this.#await(running, queue, items, interval)
      else this.#succeed(queue, items)
    } catch (error) {
      this.#onRejected(queue, items, error)
    }
    return true
  }

  #outputOf(queue: ChannelQueue, item: OutputItem, epochContext: EpochContext): Output {
    // Transferring the buffer to another thread would empty it for a retry, and for the other
    // outputs that share it.
    const { buffer } = item.data
    if (buffer !== this.#pinnedBuffer) markAsUntransferable(buffer)
    this.#pinnedBuffer = buffer
    return outputOf(queue, item, epochContext)
  }

  #await(
    running: PromiseLike<unknown>,
    queue: ChannelQueue,
    items: readonly OutputItem[],
    interval: Interval,
  ): void {
    interval.running += 1
    // `Promise.resolve` returns a native promise as is, and guards against a thenable that throws
    // or settles twice.
    Promise.resolve(running).then(
      () => {
        interval.running -= 1
        this.#succeed(queue, items)
      },
      (error) => {
        interval.running -= 1
        // A delivery that timed out has already failed. Rejecting on abort is not progress.
        if (interval.number >= this.#intervals.firstUnexpired) this.#onRejected(queue, items, error)
      },
    )
  }

  #onRejected(queue: ChannelQueue, items: readonly OutputItem[], cause: unknown): void {
    queue.settledInterval = this.#intervals.number
    for (const item of items) this.#fail(queue, item, cause)
  }

  #succeed(queue: ChannelQueue, items: readonly OutputItem[]): void {
    let isNew = false
    for (const item of items) {
      isNew ||= item.state !== 'sent'
      item.state = 'sent'
    }
    if (queue.isClosed || !isNew) return
    queue.failures = 0
    queue.hasDelivered = true
    queue.settledInterval = this.#intervals.number
    // A unit's marks must not lag, or a crash would leave more outputs in doubt.
    if (!queue.isPumping || this.#options.marks) this.#reportSent(queue)
    this.#pump(queue)
  }

  /** Returns whether there was anything to report. */
  #reportSent(queue: ChannelQueue): boolean {
    let last = queue.isClosed ? undefined : shiftSent(queue)
    if (last === undefined) return false
    const items = [last]
    for (let sent = shiftSent(queue); sent; sent = shiftSent(queue)) {
      items.push(sent)
      last = sent
    }
    this.#options.marks?.sent(queue.channel.index, last.number)
    this.#options.onSent(queue.channel, items)
    return true
  }

  #fail(queue: ChannelQueue, item: OutputItem, cause: unknown): void {
    if (queue.isClosed || item.state !== 'running') return
    item.state = 'failed'
    // A delivery aborted by a closing gate is not the receiver's fault.
    if (this.#intervals.current) this.#report(queue, item, cause)
    if (queue.retry) return
    const delay = Math.min(maxRetryMs, minRetryMs * 2 ** Math.min(queue.failures, 7))
    queue.failures += 1
    queue.retry = this.#options.clock.setTimer(millis(delay), () => this.#retry(queue))
  }

  #report(queue: ChannelQueue, item: OutputItem, cause: unknown): void {
    const { clock, onFault } = this.#options
    const fault = deliverFault(queue, item, cause, clock.now())
    if (fault) onFault(fault, queue.channel.name, item.frameNo)
  }

  /** Restarts the channel's failed outputs in order, marked as repeats, and then new ones. */
  #retry(queue: ChannelQueue): void {
    queue.retry = undefined
    if (queue.isClosed) return
    // A synchronous success removes items from the queue, so search from the front each time.
    // `isPumping` keeps new outputs from starting in between.
    queue.isPumping = true
    for (let item = firstFailed(queue); item && !queue.retry; item = firstFailed(queue)) {
      const items = this.#options.deliverBatch ? failedItems(queue) : [item]
      for (const each of items) each.isRepeat = true
      if (!this.#begin(queue, items)) {
        queue.retry = this.#options.clock.setTimer(millis(minRetryMs), () => this.#retry(queue))
      }
    }
    queue.isPumping = false
    this.#pump(queue)
  }

  #noteOldest(queue: ChannelQueue): void {
    const { sent, pending } = queue.channel
    if (pending.length === 0 || queue.oldest?.number === sent + 1) return
    queue.oldest = { number: sent + 1, interval: this.#intervals.number }
  }

  /** Fails timed-out deliveries. The channel is stuck if nothing else settled in that time. */
  #failTimedOut(queue: ChannelQueue): void {
    const { firstUnexpired, reason } = this.#intervals
    const isStuck = queue.settledInterval < firstUnexpired
    const items = timedOutItems(queue, firstUnexpired)
    for (const item of items) this.#fail(queue, item, reason)
    if (isStuck && items.length > 0) this.#options.onStuck(queue.hasDelivered)
  }
}

/**
 * Times out and aborts deliveries in groups.
 *
 * A timer, a signal or even a clock reading per output would cost as much as the rest of the
 * delivery. Instead, time is divided into intervals, and the deliveries that start in one interval
 * share its abort signal and expire together. A delivery times out after at least `timeoutMs`, and
 * at most one interval later.
 */
class TimeoutIntervals {
  /** The number of the current interval, or of the last one while closed. */
  number = 0
  /** The interval in which deliveries start. Undefined while closed. */
  current: Interval | undefined
  /** The abort reason for a delivery that timed out. */
  readonly reason: PairError
  readonly #clock: ClockPort
  readonly #timeoutMs: number
  readonly #onExpired: () => void
  /** The intervals since `open` that have not expired, with `current` last. */
  #recent: Interval[] = []
  #timer: Timer | undefined
  /** Created ahead of time, because the first one takes a noticeable part of a takeover. */
  #spare: AbortController | undefined = createAbortController()

  /** `onExpired` is called whenever `firstUnexpired` grows, before deliveries are aborted. */
  constructor(clock: ClockPort, timeoutMs: number, onExpired: () => void) {
    this.#clock = clock
    this.#timeoutMs = timeoutMs
    this.#onExpired = onExpired
    const text = `deliver did not settle within ${timeoutMs} ms`
    this.reason = new PairError('ERR_HOTPAIR_DELIVER', text)
  }

  /** Deliveries still running from an earlier interval have timed out. */
  get firstUnexpired(): number {
    return this.number - intervalsPerTimeout
  }

  /** Must not be called while open. */
  open(): void {
    this.#begin()
    this.#scheduleNext()
  }

  /** Aborts all running deliveries. */
  close(): void {
    if (this.current === undefined) return
    const recent = this.#recent
    this.current = undefined
    this.#recent = []
    this.#timer?.clear()
    const reason = new PairError('ERR_HOTPAIR_DEMOTED', 'this member is no longer allowed to send')
    for (const { abort } of recent) abort.abort(reason)
  }

  #begin(): void {
    const abort = this.#spare ?? createAbortController()
    this.#spare = undefined
    const context = Object.freeze({ signal: abort.signal })
    this.current = { number: this.number, abort, context, running: 0 }
    this.#recent.push(this.current)
  }

  #scheduleNext(): void {
    const intervalMs = millis(this.#timeoutMs / intervalsPerTimeout)
    this.#timer = this.#clock.setTimer(intervalMs, () => this.#onInterval(), 'routine')
  }

  #onInterval(): void {
    this.#scheduleNext()
    this.number += 1
    this.#begin()
    const [oldest] = this.#recent
    const expired = oldest && oldest.number < this.firstUnexpired ? this.#recent.shift() : undefined
    this.#onExpired()
    // Do not abort if all have settled: a leftover listener might close a connection that is
    // still in use.
    if (expired && expired.running > 0) expired.abort.abort(this.reason)
  }
}

function createAbortController(): AbortController {
  const abort = new AbortController()
  // Many deliveries share the signal, so many listeners do not indicate a leak.
  setMaxListeners(0, abort.signal)
  return abort
}

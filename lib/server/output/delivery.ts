/**
 * Speaking to the outside: each output is begun in order, by channel, when the output rule and the
 * gate allow it.
 *
 * An output may leave when its frame and all before are held by whoever must hold them (`release`),
 * when the gate is open at that moment, and when it lies at most `inFlight` past the last notice
 * that the standby holds, so that after a death the other knows which ones are in doubt
 * (docs/PROTOCOL.md#5). *Sent* means that `deliver` has resolved. A failure holds its channel
 * alone: it is tried again with back-off, then what came behind it, in order. Nothing is ever
 * dropped here.
 */

import { setMaxListeners } from 'node:events'
import { PairError } from '../../api/errors.js'
import type { App, Output } from '../../api/options.js'
import type { ClockPort, Timer } from '../../ports/clock.js'
import type { MarksPort } from '../../ports/heartbeat.js'
import { type HistoryId, millis } from '../../util/branded.js'
import { isThenable } from '../../util/thenable.js'
import {
  type ChannelQueue,
  createChannelQueue,
  deliverFault,
  type EpochContext,
  firstFailed,
  outputOf,
  overdue,
  shiftSent,
} from './channel-queue.js'
import type { Channel, OutputItem } from './channels.js'
import { type Answers, ReceiverQuery, type ReceiverQueryOptions } from './receiver-query.js'

/** First and longest pause before a failed delivery is tried again. */
const firstRetryMs = 10
const longestRetryMs = 1_000

export class Delivery {
  /** A standby must know all but `inFlight` of what was begun. In force at once when it is set. */
  isBoundByNotices = false
  /** Outputs begun though they may have been sent before. Written here alone. */
  repeatCount = 0
  readonly #options: DeliveryOptions
  readonly #lanes = new Map<number, ChannelQueue>()
  #reign: EpochContext | undefined
  #released = 0
  /** There is a current one while the gate is open. */
  readonly #intervals: Intervals

  constructor(options: DeliveryOptions) {
    this.#options = options
    this.#intervals = new Intervals(options.clock, options.timeoutMs, () => {
      for (const lane of this.#lanes.values()) this.#failOverdue(lane)
    })
  }

  /** Outputs that wait or are on their way; `begun`: only those that were begun. */
  count(of: 'pending' | 'begun'): number {
    let sum = 0
    for (const lane of this.#lanes.values()) sum += of === 'begun' ? lane.begun : lane.items.length
    return sum
  }

  /** A reign begins, or goes on under another epoch. */
  beginEpoch(history: HistoryId, epoch: number): void {
    this.#reign = { pair: this.#options.pair, history, epoch }
  }

  /** Takes an output, the next in order of its channel. */
  enqueue(item: OutputItem): void {
    this.#lane(item.owner).items.push(item)
  }

  /** The first `count` outputs that wait in `channel` may have arrived: asked before any leaves. */
  askFor(channel: Channel, count: number): void {
    this.#lane(channel).toAsk = count
  }

  /** Outputs of frames up to `frameNo` may leave. */
  release(frameNo: number): void {
    this.#released = frameNo
    for (const lane of this.#lanes.values()) this.#pump(lane)
  }

  /** The standby holds the notices of `channel` up to `number`. */
  notice(channel: Channel, number: number): void {
    const lane = this.#lane(channel)
    if (number <= lane.noticed) return
    lane.noticed = number
    this.#pump(lane)
  }

  /** A standby that was given all notices so far joins: count from what is sent. */
  noticeAll(): void {
    for (const lane of this.#lanes.values()) lane.noticed = lane.channel.sent
  }

  /** What is not sent of `channel`, in order. */
  pending(channel: Channel): readonly OutputItem[] {
    return [...(this.#lanes.get(channel.index)?.items ?? [])]
  }

  /** The gate is open (again). */
  open(): void {
    if (this.#intervals.current) return
    this.#intervals.open()
    for (const lane of this.#lanes.values()) this.#pump(lane)
  }

  /** The gate is shut: running deliveries are told, nothing is begun. */
  shut(): void {
    this.#intervals.shut()
  }

  /**
   * Forgets everything: this member rules no more. Late results of running deliveries mean nothing.
   */
  clear(): void {
    this.shut()
    for (const lane of this.#lanes.values()) {
      lane.isOver = true
      lane.retry?.clear()
      lane.inquiry?.end()
    }
    this.#lanes.clear()
    this.#reign = undefined
    this.#released = 0
  }

  #lane(channel: Channel): ChannelQueue {
    const known = this.#lanes.get(channel.index)
    if (known?.channel === channel) return known
    if (known) known.isOver = true
    const lane = createChannelQueue(channel)
    this.#lanes.set(channel.index, lane)
    return lane
  }

  #pump(lane: ChannelQueue): void {
    if (lane.isPumping) return
    lane.isPumping = true
    this.#beginAll(lane)
    lane.isPumping = false
  }

  #beginAll(lane: ChannelQueue): void {
    const { inFlight } = this.#options
    if (lane.toAsk > 0) return this.#ask(lane)
    while (lane.begun < lane.items.length && lane.retry === undefined && this.#intervals.current) {
      const item = lane.items.at(lane.begun)
      if (item === undefined || item.frameNo > this.#released) return
      const base = this.isBoundByNotices ? lane.noticed : lane.channel.sent
      if (item.number > base + inFlight) return
      lane.begun += 1
      if (this.#begin(lane, item)) continue
      lane.begun -= 1
      return
    }
  }

  /** Nothing of the lane is begun before the receiver has answered, or its time is over. */
  #ask(lane: ChannelQueue): void {
    const { wasReceived, clock, askTimeoutMs, isGateOpen } = this.#options
    const reign = this.#reign
    const items = [...lane.items].slice(0, lane.toAsk)
    const isReleased = items.every(({ frameNo }) => frameNo <= this.#released)
    if (lane.inquiry || reign === undefined || !isReleased) return
    if (this.#intervals.current === undefined || !isGateOpen()) return
    const outputs = items.map((item) => this.#outputOf(lane, item, reign))
    const options = { wasReceived, clock, timeoutMs: askTimeoutMs }
    lane.inquiry = new ReceiverQuery(outputs, options, (answers) =>
      this.#answered(lane, items, answers),
    )
  }

  /** What the receiver has counts as sent; what it has not is begun again, in order. */
  #answered(
    lane: ChannelQueue,
    items: readonly OutputItem[],
    { received, unknown }: Answers,
  ): void {
    lane.inquiry = undefined
    lane.toAsk = 0
    lane.begun = items.length
    for (const item of items) item.state = received.has(item.number) ? 'sent' : 'failed'
    const first = firstFailed(lane)
    if (first && unknown !== undefined)
      this.#report(lane, first, `the receiver was asked, ${unknown}`)
    this.#reportSent(lane)
    this.#retry(lane)
  }

  /** False: the gate is shut, and nothing was begun. */
  #begin(lane: ChannelQueue, item: OutputItem): boolean {
    const { deliver, isGateOpen } = this.#options
    const reign = this.#reign
    const interval = this.#intervals.current
    if (reign === undefined || interval === undefined) return false
    const output = this.#outputOf(lane, item, reign)
    item.begunIn = interval.number
    // Asked last of all: a process that is stopped behind this line sends when it is woken.
    if (!isGateOpen()) return false
    item.state = 'running'
    if (item.isRepeat) this.repeatCount += 1
    this.#options.marks?.begun(lane.channel.index, item.number)
    try {
      const running: unknown = deliver(output, interval.context)
      if (isThenable(running)) this.#await(running, lane, item, interval)
      else this.#succeed(lane, item)
    } catch (error) {
      this.#refused(lane, item, error)
    }
    return true
  }

  #outputOf(lane: ChannelQueue, item: OutputItem, reign: EpochContext): Output {
    if (item.data.length < item.bytes) this.#options.reload(item)
    return outputOf(lane, item, reign)
  }

  #await(
    running: PromiseLike<unknown>,
    lane: ChannelQueue,
    item: OutputItem,
    interval: Interval,
  ): void {
    interval.running += 1
    // A promise of the language is taken as it is; one of a library may settle twice, or throw.
    Promise.resolve(running).then(
      () => {
        interval.running -= 1
        this.#succeed(lane, item)
      },
      (error) => {
        interval.running -= 1
        // One that is overdue has failed already: that it stops when it is told to says nothing.
        if (interval.number >= this.#intervals.firstInTime) this.#refused(lane, item, error)
      },
    )
  }

  #refused(lane: ChannelQueue, item: OutputItem, cause: unknown): void {
    lane.settledIn = this.#intervals.number
    this.#fail(lane, item, cause)
  }

  #succeed(lane: ChannelQueue, item: OutputItem): void {
    if (lane.isOver || item.state === 'sent') return
    item.state = 'sent'
    lane.failures = 0
    lane.told = undefined
    lane.hasDelivered = true
    lane.settledIn = this.#intervals.number
    this.#reportSent(lane)
    this.#pump(lane)
  }

  #reportSent(lane: ChannelQueue): void {
    for (let sent = shiftSent(lane); sent; sent = shiftSent(lane)) {
      this.#options.marks?.sent(lane.channel.index, sent.number)
      this.#options.onSent(lane.channel, sent)
    }
  }

  #fail(lane: ChannelQueue, item: OutputItem, cause: unknown): void {
    if (lane.isOver || item.state !== 'running') return
    item.state = 'failed'
    // A delivery that was told to stop is no fault of its receiver.
    if (this.#intervals.current) this.#report(lane, item, cause)
    if (lane.retry) return
    const delay = Math.min(longestRetryMs, firstRetryMs * 2 ** Math.min(lane.failures, 7))
    lane.failures += 1
    lane.retry = this.#options.clock.setTimer(millis(delay), () => this.#retry(lane))
  }

  #report(lane: ChannelQueue, item: OutputItem, cause: unknown): void {
    const { clock, onFault } = this.#options
    const fault = deliverFault(lane, item, cause, clock.now())
    if (fault) onFault(fault, lane.channel.name, item.frameNo)
  }

  /**
   * Everything of the lane that failed is begun again in order, marked as a repeat; then new ones.
   */
  #retry(lane: ChannelQueue): void {
    lane.retry = undefined
    if (lane.isOver) return
    // One that succeeds at once leaves the queue: what failed is looked for anew each time, and
    // nothing new is begun before it.
    lane.isPumping = true
    for (let item = firstFailed(lane); item && !lane.retry; item = firstFailed(lane)) {
      item.isRepeat = true
      if (!this.#begin(lane, item)) {
        lane.retry = this.#options.clock.setTimer(millis(firstRetryMs), () => this.#retry(lane))
      }
    }
    lane.isPumping = false
    this.#pump(lane)
  }

  /** A `deliver` that does not settle counts as failed; stuck if nothing has ended since. */
  #failOverdue(lane: ChannelQueue): void {
    const { firstInTime, reason } = this.#intervals
    const isStuck = lane.settledIn < firstInTime
    const items = overdue(lane, firstInTime)
    for (const item of items) this.#fail(lane, item, reason)
    if (isStuck && items.length > 0) this.#options.onStuck(lane.hasDelivered)
  }
}

/* MERGED delivery-options.ts:
 * What delivery needs of its owner: whom it calls, what it reports, and its bounds. Types only.
 */

export interface DeliveryOptions {
  readonly pair: string
  readonly deliver: App<never>['deliver']
  readonly clock: ClockPort
  /** Outputs that a channel may have begun past the last notice that the standby holds. */
  readonly inFlight: number
  readonly timeoutMs: number
  /** Asks the receiver, within `askTimeoutMs`; false for everything where it cannot be asked. */
  readonly wasReceived: ReceiverQueryOptions['wasReceived']
  readonly askTimeoutMs: number
  /** Asked right before each `deliver`. */
  readonly isGateOpen: () => boolean
  readonly marks?: MarksPort | undefined
  /** Fills in the data of an output whose bytes are only in the outbox. */
  readonly reload: (item: OutputItem) => void
  /** `item` of `channel` is sent, and all before it: the owner counts it in `channel.sent`. */
  readonly onSent: (channel: Channel, item: OutputItem) => void
  readonly onFault: (error: PairError, channel: string, frameNo: number) => void
  /** Nothing of a channel has settled for the timeout. */
  readonly onStuck: (hasDelivered: boolean) => void
}

/* MERGED intervals.ts:
 * How long deliveries run, and when they are told to stop.
 *
 * Time is cut into intervals, some in the time that a delivery may take. Those that begin in one
 * interval share its signal and become overdue together, when the last of them has had its time:
 * so an output costs neither a timer nor a signal, nor a look at the clock, which would cost as
 * much as the rest. A delivery is overdue after `timeoutMs` at the earliest, and an interval later
 * at the latest.
 */

/** Intervals in the time that a delivery may take. */
const perTimeout = 4

export interface Interval {
  readonly number: number
  readonly abort: AbortController
  /** What each `deliver` that is begun in it is given beside its output. */
  readonly context: { readonly signal: AbortSignal }
  /** Promises of `deliver` that have not settled. */
  running: number
}

export class Intervals {
  /** Of the current interval, or of the last one before the gate was shut. Written here alone. */
  number = 0
  /** In which deliveries begin; undefined while the gate is shut. Written here alone. */
  current: Interval | undefined
  /** Why a delivery is told to stop that is overdue. */
  readonly reason: PairError
  readonly #clock: ClockPort
  readonly #timeoutMs: number
  readonly #onOverdue: () => void
  /** Those since the gate was opened that are not overdue, `current` last. */
  #recent: Interval[] = []
  #timer: Timer | undefined

  /** `onOverdue` is called when `firstInTime` has grown, before what is overdue is told to stop. */
  constructor(clock: ClockPort, timeoutMs: number, onOverdue: () => void) {
    this.#clock = clock
    this.#timeoutMs = timeoutMs
    this.#onOverdue = onOverdue
    const text = `deliver did not settle within ${timeoutMs} ms`
    this.reason = new PairError('ERR_HOTPAIR_DELIVER', text)
  }

  /** What still runs of an interval before this one is overdue. */
  get firstInTime(): number {
    return this.number - perTimeout
  }

  /** Requires: no current interval. */
  open(): void {
    this.#begin()
    this.#wait()
  }

  /** Whatever runs is told to stop. */
  shut(): void {
    if (this.current === undefined) return
    const recent = this.#recent
    this.current = undefined
    this.#recent = []
    this.#timer?.clear()
    const reason = new PairError('ERR_HOTPAIR_DEMOTED', 'the gate of this member has closed')
    for (const { abort } of recent) abort.abort(reason)
  }

  #begin(): void {
    const abort = new AbortController()
    // It serves many deliveries: more listeners than the usual bound are no leak.
    setMaxListeners(0, abort.signal)
    const context = Object.freeze({ signal: abort.signal })
    this.current = { number: this.number, abort, context, running: 0 }
    this.#recent.push(this.current)
  }

  #wait(): void {
    this.#timer = this.#clock.setTimer(millis(this.#timeoutMs / perTimeout), () => {
      this.#wait()
      this.number += 1
      this.#begin()
      const [oldest] = this.#recent
      const over = oldest && oldest.number < this.firstInTime ? this.#recent.shift() : undefined
      this.#onOverdue()
      // Where all have settled nobody is told: one may have left a listener behind that closes the
      // connection, which is in use.
      if (over && over.running > 0) over.abort.abort(this.reason)
    })
  }
}

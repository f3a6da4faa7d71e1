/**
 * The duties of a primary: take inputs, number them, process them, feed the mirror, deliver.
 *
 * Work is done once a turn: everything that arrived is numbered and put on the wire first, so that
 * the mirror's acknowledgement travels while this member processes. What may be answered and
 * delivered follows from one number, `committed`: all frames while this member may send
 * unacknowledged, the acknowledged ones otherwise (docs/PROTOCOL.md#5).
 */

import { reasonOf } from '../api/errors.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import type { MarksPort } from '../ports/heartbeat.js'
import { type Epoch, elapsed, type Instant, instant, type Millis, millis } from '../util/branded.js'
import type { AcknowledgeMessage, SentNotice } from '../wire/message.js'
import { FlowControl, type FlowControlOptions, turnMs } from './input/flow-control.js'
import type { Input, InputQueue } from './input/queue.js'
import { Sequencer } from './input/sequencer.js'
import { letGo, marksOf } from './output/channel-queue.js'
import type { Channel, OutputItem } from './output/channels.js'
import { Delivery, type DeliveryOptions } from './output/delivery.js'
import type { LoggedFrame } from './replica/frame-log.js'
import type { Replica } from './replica/replica.js'
import type { SoloLog } from './replica/solo-log.js'
import type { OutboundStream } from './replication/outbound.js'
import { TransferThrottle } from './replication/snapshot-send.js'

export interface PrimaryOptions extends FlowControlOptions, DigestOptions {
  readonly soloLog: SoloLog
  readonly delivery: Omit<DeliveryOptions, 'reload' | 'onSent'>
  /** Whether the right to accept and to send is beyond doubt at this moment. */
  readonly isGateOpen: () => boolean
  readonly marks?: MarksPort | undefined
  /** More than `unacknowledgedBytes` wait for a mirror that loads: it takes the tail too slowly. */
  readonly onOverflow: () => void
}

/** Who must hold a frame before it counts: nobody else (solo), or the mirror. */
export type Release = 'all' | 'acknowledged'

/** The transfer throttle opens with time and with the bytes sent; neither has an event here. */
const throttlePollMs = millis(5)

export class Primary<State> {
  readonly drain: DrainTracker
  readonly throttle: TransferThrottle
  readonly #replica: Replica<State>
  readonly #queue: InputQueue
  readonly delivery: Delivery
  readonly #options: PrimaryOptions
  readonly #sequencer: Sequencer<State>
  readonly digests: DigestScheduler
  #epoch: Epoch | undefined
  #last = 0
  #acked = 0
  #outbound: OutboundStream | undefined
  #notices: SentNotice[] = []
  #isScheduled = false
  #throttlePoll: Timer | undefined
  readonly #flowControl: FlowControl

  constructor(replica: Replica<State>, queue: InputQueue, options: PrimaryOptions) {
    this.#replica = replica
    this.#queue = queue
    this.delivery = new Delivery({
      ...options.delivery,
      reload: (item) => replica.ledger.reload(item),
      onSent: (channel, item) => this.#onSent(channel, item),
    })
    this.#options = options
    this.#sequencer = new Sequencer(replica, queue, options)
    this.digests = new DigestScheduler(replica, options)
    this.throttle = new TransferThrottle(options)
    this.#flowControl = new FlowControl(options, replica.ledger)
    this.drain = new DrainTracker(queue, this.delivery, () => this.#held())
  }

  /** The reign, while this member rules. */
  get epoch(): Epoch | undefined {
    return this.#epoch
  }

  get isActive(): boolean {
    return this.#epoch !== undefined
  }

  /** Last frame whose input is accepted and whose outputs may leave. */
  get committed(): number {
    return this.#isAlone ? this.#last : this.#acked
  }

  // What this member alone holds counts.
  get #isAlone(): boolean {
    return !this.delivery.isBoundByNotices
  }

  get outbound(): OutboundStream | undefined {
    return this.#outbound
  }

  /**
   * A reign begins here, or goes on as another one, from the last processed frame on: alone, or
   * with a mirror that is in sync from there.
   */
  beginEpoch(epoch: Epoch, release: Release = 'all'): void {
    this.#epoch = epoch
    this.#last = this.#replica.frameNo
    this.delivery.isBoundByNotices = release === 'acknowledged'
    this.#replica.beginEpoch(epoch)
    const { epochHistory: line, formerFrames, ledger } = this.#replica
    this.#options.soloLog.beginEpoch(line.frames, formerFrames, release === 'all')
    ledger.channels.beginEpoch()
    this.delivery.beginEpoch(ledger.channels.series, epoch)
    this.#options.marks?.beginEpoch(
      epoch,
      Array.from(ledger.channels, (each) => marksOf(each, this.delivery.pending(each))),
    )
    this.schedule()
  }

  /** The last frame after which the mirror was told what the state is. */
  get comparedAt(): number {
    return this.digests.frameNo
  }

  /** A mirror was given a load or goes on: every further frame goes to it too. */
  replicateTo(outbound: OutboundStream): void {
    this.#outbound?.close()
    this.#outbound = outbound
    this.#acked = outbound.acked
    this.digests.begin(outbound.acked)
    this.#notices = []
  }

  /** What the mirror has not acknowledged is held here alone. */
  dropStream(): void {
    const { channels } = this.#replica.ledger
    const items = () => [...channels].flatMap((channel) => this.delivery.pending(channel))
    if (this.#outbound) this.#options.soloLog.adopt(this.#outbound.unacknowledged, items)
    this.#outbound?.close()
    this.#outbound = undefined
    this.#notices = []
  }

  /** Release only what is acknowledged from now on. */
  hold(): void {
    this.delivery.isBoundByNotices = true
    this.#tellProgress()
    this.#outbound?.hold()
  }

  /** Release everything again. */
  release(): void {
    this.delivery.isBoundByNotices = false
    this.commit()
    this.schedule()
  }

  /** Commits what the standby has acknowledged. Returns false for a protocol violation. */
  onAcknowledge(message: AcknowledgeMessage): boolean {
    const outbound = this.#outbound
    const result = outbound?.acknowledge(message, this.#options.clock.now())
    if (outbound && typeof result === 'object') {
      for (const [index, number] of result.notices) {
        const channel = this.#replica.ledger.channels.at(index)
        if (channel) this.delivery.notice(channel, number)
      }
      if (result.hasAdvanced) {
        this.#acked = outbound.acked
        this.commit()
        if (this.#sequencer.hasWork) this.schedule()
      }
      outbound.reportCatchUp()
    }
    this.drain.check()
    return result !== 'invalid'
  }

  /** The receiver has confirmed an output. The standby gets a notice in the next turn. */
  #onSent(channel: Channel, item: OutputItem): void {
    this.#replica.ledger.sent(channel, item.number)
    letGo(item)
    if (this.#outbound) this.#notices.push(item)
    this.schedule()
  }

  /** An input for this primary. */
  take(input: Input): void {
    this.#queue.push(input)
    this.schedule()
  }

  /** `isLater`: acknowledgements and deliveries come through first. */
  schedule(isLater = false): void {
    if (this.#isScheduled || this.#epoch === undefined) return
    this.#isScheduled = true
    const waits = isLater || this.#flowControl.isRoundLong
    this.#options.clock[waits ? 'nextTurn' : 'defer'](() => this.#turn())
  }

  /**
   * Everything due is answered and may leave. Behind a shut gate the right is in doubt: an input
   * that is accepted there would be lost with this reign (docs/PROTOCOL.md#8).
   */
  commit(): void {
    const epoch = this.#epoch
    if (epoch === undefined || !this.#options.isGateOpen()) return
    const committed = this.committed
    this.#queue.commit(committed, epoch)
    this.delivery.release(committed)
    this.drain.check()
  }

  /** No timer becomes a frame any more: this member ends, and the other will see to them. */
  holdTimers(): void {
    this.#sequencer.holdTimers(true)
  }

  /** This member rules no more. Returns the inputs that were not answered. */
  end(): readonly Input[] {
    const accepted = this.isActive ? this.committed : undefined
    this.#epoch = undefined
    this.dropStream()
    if (accepted !== undefined) this.#options.soloLog.end(accepted)
    this.#sequencer.end()
    this.delivery.clear()
    this.#options.marks?.end()
    const inputs = this.#queue.drain()
    this.drain.check()
    this.drain.release()
    return inputs
  }

  #held(): DrainState {
    const outbound = this.#outbound
    // Whoever loads is not in sync, so nothing rests on what it was told.
    const isNoticed = this.#notices.length === 0 && (outbound?.isNoticed ?? true)
    const isAcknowledged = outbound?.acked === this.#last && this.#replica.frameNo === this.#last
    // Nothing is answered or delivered behind a shut gate, however long it is waited for.
    const isShut = !this.#options.isGateOpen()
    const { isFull } = this.#replica.ledger
    return { isShut, isAlone: this.#isAlone, isFull, isNoticed, isAcknowledged }
  }

  #turn(): void {
    this.#isScheduled = false
    const epoch = this.#epoch
    if (epoch === undefined) return
    const isOpen = this.#options.isGateOpen()
    if (isOpen) this.#takeIn()
    this.#tellProgress()
    this.#outbound?.pump()
    this.#replica.sources.seal()
    // The throttle gives up on a stalled peer, and never applies to an observer.
    if (this.#isAlone && this.#flowControl.isTailTooLong(this.#outbound)) this.#options.onOverflow()
    this.commit()
    // The program may have closed its own member.
    if (!this.isActive) return
    this.#sequencer.arm(() => this.schedule())
    // More waits than one turn may take.
    if (!isOpen || !this.#sequencer.hasWork) return
    if (!this.#isThrottled()) return this.schedule(true)
    if (!this.throttle.isActive) return
    this.#throttlePoll ??= this.#options.clock.setTimer(throttlePollMs, () => {
      this.#throttlePoll = undefined
      this.schedule()
    })
  }

  #apply(frames: readonly LoggedFrame[]): void {
    const { ledger } = this.#replica
    const began = this.#options.clock.now()
    const before = ledger.addedBytes
    for (const frame of frames) {
      this.#replica.apply(frame)
      this.digests.processed(this.#outbound, began)
      if (ledger.isBatchLarge) this.keep()
    }
    this.keep()
    const took = elapsed(began, this.#options.clock.now())
    this.#flowControl.learn(frames.length, ledger.addedBytes - before, took)
  }

  /** The mirror is to know what is processed and what was sent. */
  #tellProgress(): void {
    const notices = this.#notices
    this.#notices = []
    this.#outbound?.progress(this.#replica.frameNo, notices, this.#options.clock.now())
  }

  /** Numbers and processes what waits, until a turn is full or has taken long enough. */
  #takeIn(): void {
    const { clock } = this.#options
    // One moment for all of a turn.
    const now = clock.now()
    let left = this.#flowControl.maxPerTurn
    this.#sequencer.begin(left, now)
    // What has found no room in the outbox: deliveries have made some since.
    this.keep()
    while (left > 0 && this.isActive && elapsed(now, clock.now()) < turnMs) {
      if (this.#flowControl.isWireBusy(this.#outbound, !this.#isAlone)) return
      const frames = this.#number(Math.min(left, this.#flowControl.maxPerBatch), now)
      if (frames.length === 0) return
      this.#outbound?.pump()
      this.#apply(frames)
      left -= frames.length
    }
  }

  /** Numbers at most `most` frames, as far as the bounds allow; hands them to the feed. */
  #number(most: number, now: Instant): readonly LoggedFrame[] {
    const frames: LoggedFrame[] = []
    while (frames.length < most && !this.#isThrottled()) {
      const frame = this.#sequencer.next(this.#last + 1)
      if (frame === undefined) break
      this.#last = frame.frameNo
      this.#outbound?.push(frame, now)
      frames.push(frame)
    }
    return frames
  }

  /** Intake waits where the bounds say so, and while the rule is being given away. */
  #isThrottled(): boolean {
    if (this.#isAlone && this.throttle.isThrottled(this.#last)) return true
    return this.drain.isHolding || this.#flowControl.isThrottled(this.#outbound, !this.#isAlone)
  }

  /** Puts what was produced into the outbox, and from there in line for delivery. */
  keep(): void {
    const items = this.#options.soloLog.note(this.#replica.ledger.flush())
    for (const item of items) this.delivery.enqueue(item)
  }
}

/* MERGED settling.ts:
 * When all that a primary took in is settled: for a member that closes, and for one that gives its
 * rule away.
 *
 * Settled is what is answered, delivered, and noticed where a standby must know it. Who gives the
 * rule away holds its intake meanwhile: what waits to be numbered waits on, and the standby must
 * hold every frame.
 */

/** What the mirror holds of what there is, and whether the gate is shut. */
export interface DrainState {
  readonly isShut: boolean
  /** Nobody is in sync that would have to know anything. */
  readonly isAlone: boolean
  /** Outputs wait for room in the outbox, and delivery does not know of them yet. */
  readonly isFull: boolean
  readonly isNoticed: boolean
  readonly isAcknowledged: boolean
}

export class DrainTracker {
  readonly #queue: InputQueue
  readonly #delivery: Delivery
  readonly #held: () => DrainState
  #settled: (() => void) | undefined
  #drained: (() => void) | undefined
  #isHolding = false

  constructor(queue: InputQueue, delivery: Delivery, held: () => DrainState) {
    this.#queue = queue
    this.#delivery = delivery
    this.#held = held
  }

  /** Whether nothing may be numbered. */
  get isHolding(): boolean {
    return this.#isHolding
  }

  /** Resolves when all that was taken in is settled, or after `limit`. */
  settle(clock: ClockPort, limit: Millis): Promise<void> {
    return new Promise((resolve) => {
      const timer = clock.setTimer(limit, resolve)
      this.#settled = () => {
        timer.clear()
        resolve()
      }
      this.check()
    })
  }

  /** Holds the intake; `drained` is called once, when all that was numbered is settled. */
  hold(drained: () => void): void {
    this.#isHolding = true
    this.#drained = drained
    this.check()
  }

  /** The intake goes on. */
  release(): void {
    this.#isHolding = false
    this.#drained = undefined
  }

  /** Something was answered, delivered, noticed or acknowledged. */
  check(): void {
    if (this.#settled !== undefined && this.#isSettled) {
      this.#settled()
      this.#settled = undefined
    }
    if (this.#drained !== undefined && this.#isDrained) {
      const drained = this.#drained
      this.#drained = undefined
      drained()
    }
  }

  get #isSettled(): boolean {
    const { isShut, isAlone, isFull, isNoticed } = this.#held()
    if (isShut) return true
    if (isFull || !this.#queue.isEmpty || this.#delivery.count('pending') > 0) return false
    return isAlone || isNoticed
  }

  get #isDrained(): boolean {
    if (!this.#queue.isAnswered || this.#delivery.count('pending') > 0) return false
    const { isShut, isAlone, isFull, isNoticed, isAcknowledged } = this.#held()
    return !isShut && !isAlone && !isFull && isNoticed && isAcknowledged
  }
}

/* MERGED digesting.ts:
 * When a primary takes a digest of its state for the mirror: every so many frames, and never so
 * often that it costs more than a hundredth of the loop's time.
 *
 * A digest blocks the loop, here and at the mirror, whose acknowledgements wait meanwhile: what
 * would take longer than a bound is not begun. One slow digest may have been a pause of the host or
 * a passing large state, so it is retried, at growing intervals, if the state seems small enough.
 *
 * A frame whose `process` has thrown may have left half of a change behind: the next digest is
 * taken as soon as time allows, without waiting for the count. Who never has a mirror pays nothing.
 */

/**
 * Longest that a digest may take, in milliseconds, beside a quarter of what the mirror may leave
 * unacknowledged: half of what is seen as a stall on a screen, a fifth of `hangAfterMs`.
 */
const longestMs = 100

/** A digest that took so long is followed by this many times as long without one. */
const restFactor = 99

/** Estimated serialized bytes that a slow host digests in a millisecond. */
const bytesPerMs = 40_000
/** The wait after a slow or failed digest: doubled each time, up to the maximum. */
const firstRetryMs = 10_000
const maxRetryMs = 3_600_000

export interface DigestOptions {
  readonly clock: ClockPort
  /** Frames from one digest to the next; 0: none is taken. */
  readonly digestEvery: number
  readonly ackTimeoutMs: number
}

/** What is digested: the parts of a `Replica` that this takes. */
type Digested = Pick<Replica<unknown>, 'frameNo' | 'faultAt' | 'digest' | 'digestMs' | 'markEqual'>

export class DigestScheduler {
  /** The estimated size of the state, once it has been measured. */
  stateBytes: number = Number.POSITIVE_INFINITY
  #error: string | undefined
  #retryMs = firstRetryMs
  readonly #replica: Digested
  readonly #clock: ClockPort
  readonly #every: number
  readonly #longestMs: number
  #frameNo = 0
  #restUntil: Instant = instant(0)

  constructor(replica: Digested, { clock, digestEvery, ackTimeoutMs }: DigestOptions) {
    this.#replica = replica
    this.#clock = clock
    this.#every = digestEvery
    this.#longestMs = Math.min(longestMs, ackTimeoutMs / 4)
  }

  /** The last frame whose digest was told, or as of which a mirror was given all. */
  get frameNo(): number {
    return this.#frameNo
  }

  /** Why states are not being compared although `digestEvery` asks for it. */
  get failure(): string | undefined {
    const { digestMs } = this.#replica
    if (this.#every === 0 || digestMs <= this.#longestMs) return this.#error
    return `a digest takes ${Math.ceil(digestMs)} ms, above the limit of ${this.#longestMs} ms`
  }

  /** A mirror follows from `frameNo` on, where both states were equal. */
  begin(frameNo: number): void {
    if (this.#retryMs > firstRetryMs) this.#restUntil = instant(0)
    this.#frameNo = frameNo
  }

  /**
   * The next frame is processed, in a batch that began at `batchAt`: its digest is told through
   * `feed`, if one is due. A rest may last to the end of a batch; no frame has to read the clock.
   */
  processed(
    outbound: Pick<OutboundStream, 'digest' | 'epoch'> | undefined,
    batchAt: Instant,
  ): void {
    const { frameNo, faultAt, digestMs } = this.#replica
    if (outbound === undefined || this.#every === 0) return
    if (frameNo - this.#frameNo < this.#every && faultAt <= this.#frameNo) return
    if (batchAt < this.#restUntil) return
    const expectedMs = Math.min(digestMs / 2, this.stateBytes / bytesPerMs)
    if (expectedMs > this.#longestMs) return
    const begun = this.#clock.now()
    try {
      outbound.digest(frameNo, this.#replica.digest())
      // The mirror finds out whether that is so; if it is not, its own mark stays another one.
      this.#replica.markEqual(outbound.epoch)
      this.#frameNo = frameNo
      this.#error = undefined
    } catch (error) {
      this.#error = reasonOf(error)
    }
    const ended = this.#clock.now()
    this.#replica.digestMs = elapsed(begun, ended)
    const hasFailed = this.failure !== undefined
    this.#restUntil = instant(ended + (hasFailed ? this.#retryMs : restFactor * (ended - begun)))
    this.#retryMs = hasFailed ? Math.min(maxRetryMs, 2 * this.#retryMs) : firstRetryMs
  }
}

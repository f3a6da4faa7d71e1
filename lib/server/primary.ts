/**
 * The primary's side of the data path: it numbers inputs, replicates the frames, processes them and
 * delivers their outputs.
 *
 * Work is done in *turns* of about `turnMs` at most, between which the event loop runs. A batch of
 * frames is written to the link before it is processed, so that the acknowledgement travels while
 * this member works. One number, `committed`, then determines which inputs are answered and which
 * outputs may leave (docs/PROTOCOL.md#output-commit).
 *
 * A frame that carries its outcome is processed first (docs/PROTOCOL.md#tables).
 */

import type { ClockPort, Timer } from '../ports/clock.js'
import type { ServerOptions } from '../ports/server.js'
import { type Epoch, elapsed, type Instant, type Millis, millis } from '../util/branded.js'
import { Gathering } from '../util/gathering.js'
import type { AcknowledgeMessage, SentNotice } from '../wire/message.js'
import type { ServerContext } from './context.js'
import type { Durability } from './durability.js'
import { FlowControl, turnMs } from './input/flow-control.js'
import { type Input, InputQueue } from './input/queue.js'
import { Sequencer } from './input/sequencer.js'
import { releaseData } from './output/channel-queue.js'
import type { Channel, OutputItem } from './output/channels.js'
import { Delivery } from './output/delivery.js'
import type { SeriesChange } from './output/series-change.js'
import type { EpochCause } from './replica/epoch-history.js'
import type { LoggedFrame } from './replica/frame-log.js'
import type { Replica } from './replica/replica.js'
import type { SoloLog } from './replica/solo-log.js'
import type { OutboundStream } from './replication/outbound.js'
import { TransferThrottle } from './transfer/throttle.js'
import { PrimaryVerification } from './verification/primary.js'

/** No event here says that the transfer throttle has opened, or that a stalled link has emptied. */
const throttlePollMs = millis(5)
/** The longest that the follower waits to learn that it may process a frame. */
const maxProgressDelayMs = millis(1)

export class Primary<State> {
  readonly queue: InputQueue
  readonly delivery: Delivery
  readonly verification: PrimaryVerification<State>
  readonly throttle: TransferThrottle
  readonly drain: DrainTracker
  /** No input is numbered, whatever the core says, because a handover is being prepared. */
  isHeld = false
  /** Outputs that have not started are left to the next primary. */
  areOutputsHeld = false
  /** The highest `committed` that has taken effect in this epoch, or -1. */
  accepted = -1
  /** Set after a start without comparing the disks, until this member stops being primary. */
  seriesChange: SeriesChange | undefined
  readonly #reads: Pick<ServerContext<State>, 'updateReads' | 'hasReads'>
  readonly #options: ServerOptions<State>
  readonly #agreed: ServerContext<State>['agreed']
  readonly #versions: ServerContext<State>['versions']
  readonly #replica: Replica<State>
  readonly #soloLog: SoloLog
  readonly #durability: Durability
  readonly #sequencer: Sequencer<State>
  readonly #flowControl: FlowControl
  readonly #gathering = new Gathering()
  readonly #onOverflow: () => void
  #epoch: Epoch | undefined
  #lastNumbered = 0
  /** The last frame that the follower has acknowledged. It outlasts `#outbound`. */
  #acked = 0
  /** That follower acknowledges only what its disk has, and votes. */
  #hasFollowerTwoCopies = false
  #outbound: OutboundStream | undefined
  /** The outputs delivered since the last progress report. */
  #notices: SentNotice[] = []
  #isScheduled = false
  /** The inputs with `isSingleCall` since the last turn. */
  #singleCalls = 0
  #throttlePoll: Timer | undefined
  #progressTimer: Timer | undefined

  /** `onOverflow` is called when a loading follower lags by more than `unacknowledgedBytes`. */
  constructor(context: ServerContext<State>, onOverflow: () => void) {
    const { options, events, replica, soloLog, agreed } = context
    const { app, clock, ackTimeoutMs } = options
    const { queueBytes, unacknowledgedBytes } = options.limits
    this.#agreed = agreed
    this.#reads = context
    this.#versions = context.versions
    this.#options = options
    this.#replica = replica
    this.#soloLog = soloLog
    this.#durability = context.durability
    this.#onOverflow = onOverflow
    this.queue = new InputQueue(queueBytes)
    this.delivery = new Delivery({
      pair: options.pair,
      clock,
      inFlight: options.inFlight,
      timeoutMs: options.deliverTimeoutMs,
      askTimeoutMs: options.askReceiverTimeoutMs,
      isGateOpen: options.isGateOpen,
      // A full outbox cannot be handed over.
      isHeld: () => this.areOutputsHeld && !replica.ledger.isFull,
      marks: options.marks,
      deliver: options.deliver ?? ((output, context) => app.deliver(output, context)),
      deliverBatch: options.deliverBatch,
      wasReceived: (...args) => (app.wasReceived ? app.wasReceived(...args) : false),
      read: (channel, first) => replica.ledger.read(channel, first),
      onSent: (channel, items) => this.#onSent(channel, items),
      onFault: (error, channel, frameNo) => events.fault(error, frameNo, channel),
      onStuck: (hasDelivered) => events.deliveryStuck(hasDelivered),
    })
    this.#sequencer = new Sequencer(replica, this.queue, {
      clock,
      soloLog,
      hasOlderPeer: () => this.#versions.hasOlderPeer,
    })
    this.verification = new PrimaryVerification(context)
    this.throttle = new TransferThrottle({ clock, unacknowledgedBytes, ackTimeoutMs })
    const flowOptions = {
      clock,
      unacknowledgedBytes,
      get outboxBytes() {
        return agreed.current.outboxBytes
      },
      get onSuspect() {
        // Only a frame that leaves before it runs can reach the standby as a suspect.
        return replica.machine.traits.replicates === 'inputs' ? agreed.current.onSuspect : undefined
      },
    }
    this.#flowControl = new FlowControl(flowOptions, replica.ledger)
    this.drain = new DrainTracker(this.queue, this.delivery, () => this.#drainState())
  }

  /** Undefined unless this member is primary. */
  get epoch(): Epoch | undefined {
    return this.#epoch
  }

  get isActive(): boolean {
    return this.#epoch !== undefined
  }

  /** The last frame whose input is accepted and whose outputs may be delivered. */
  get committed(): number {
    const { durableFrameNo, secondCopy } = this.#durability
    const committed = Math.min(this.replicated, durableFrameNo)
    return secondCopy && !this.usesFollowerDisk
      ? Math.min(committed, secondCopy.frameNo)
      : committed
  }

  /** With two copies: whether the follower's disk has the second one, and not the witness. */
  get usesFollowerDisk(): boolean {
    return this.#hasFollowerTwoCopies && !this.isSolo
  }

  /** The last frame that waits for no standby. */
  get replicated(): number {
    return this.isSolo ? this.#lastNumbered : this.#acked
  }

  /** Whether a switchover is being prepared, or is draining. */
  get isHandingOver(): boolean {
    return this.isHeld || this.areOutputsHeld || this.drain.isInputPaused
  }

  /** Whether frames commit without an acknowledgement. False from the start of pairing. */
  get isSolo(): boolean {
    return !this.delivery.isBoundByNotices
  }

  /** The replication stream to the follower, if there is one. */
  get outbound(): OutboundStream | undefined {
    return this.#outbound
  }

  /** Whether the follower has acknowledged every frame. */
  get isAcknowledged(): boolean {
    return this.#outbound?.acked === this.#lastNumbered
  }

  /** See `Assembly.brokenInvariant`. */
  brokenInvariant(): string | undefined {
    if (!this.isActive) return this.#outbound && 'a member that is not primary replicates'
    if (this.#lastNumbered !== this.#replica.frameNo) return 'a numbered frame is not processed'
    const claimed = Math.max(this.accepted, this.#outbound?.acked ?? 0)
    return claimed > this.#lastNumbered ? 'a frame is accepted before it is numbered' : undefined
  }

  /** Applies the agreed limits, while nobody follows. Returns whether the replica's have changed. */
  applyLimits(): boolean {
    const agreed = this.#agreed.current
    const { inFlight: former = 0 } = this.#replica.limits
    // Outputs that were started under a larger `inFlight` are in doubt for the next primary too.
    const hasMoreInDoubt = this.delivery.maxInDoubt > agreed.inFlight
    const limits = { ...agreed, inFlight: Math.max(agreed.inFlight, hasMoreInDoubt ? former : 0) }
    const hasChanged = !this.#replica.hasLimits(limits)
    this.delivery.inFlight = agreed.inFlight
    if (hasChanged) this.#replica.changeLimits(limits)
    return hasChanged
  }

  /** Returns to what an older peer can process. Call before it is given the state. */
  announceToOlderPeer(): void {
    const data = this.#replica.nextAnnouncement(this.#versions.peerRules)
    if (data === undefined) return
    const now = this.#options.clock.now()
    this.#sequencer.beginTurn(0, now)
    const frame = this.#sequencer.own(this.#lastNumbered + 1, data)
    this.#append(frame, now)
    this.#durability.flush()
    this.#processBatch([frame])
    this.schedule()
  }

  /** Becomes primary, or continues in a new epoch, after the last frame processed. */
  beginEpoch(epoch: Epoch, mode: 'solo' | 'paired', cause: EpochCause | undefined): void {
    this.#epoch = epoch
    this.accepted = -1
    this.#hasFollowerTwoCopies = false
    this.#gathering.isCrowded = false
    this.#lastNumbered = this.#replica.frameNo
    this.delivery.isBoundByNotices = mode === 'paired'
    const { inFlight } = this.#agreed.current
    this.delivery.inFlight = Math.min(inFlight, this.#replica.limits.inFlight ?? inFlight)
    this.#replica.results.recordsAll = false
    this.#replica.beginEpoch(epoch, cause)
    this.#durability.beginEpoch(mode)
    if (mode === 'paired') this.#replica.endExpectedCollections()
    const { epochHistory, formerFrames } = this.#replica
    this.#soloLog.beginEpoch(epochHistory.frames, formerFrames, mode === 'solo')
    this.#replica.ledger.channels.beginEpoch()
    this.#beginDeliveries()
  }

  /** Outputs carry the present series and epoch from now on. */
  #beginDeliveries(): void {
    const { epoch, ledger } = this.#replica
    this.delivery.beginEpoch(ledger.channels.series, epoch)
    this.#options.marks?.beginEpoch(
      epoch,
      Array.from(ledger.channels, (channel) => this.delivery.initialMarks(channel)),
    )
    this.schedule()
  }

  /** Delivers anew after `change` has reset the ledger. Outputs that have started stay in doubt. */
  renumberOutputs(change: () => void): void {
    const { ledger } = this.#replica
    this.flushOutputs()
    const inDoubt = new Map(
      Array.from(ledger.channels, (each) => [each.name, this.delivery.countInDoubt(each)]),
    )
    this.delivery.clear()
    change()
    for (const channel of ledger.channels)
      this.delivery.inherit(channel, inDoubt.get(channel.name) ?? 0)
    this.#beginDeliveries()
    if (this.#options.isGateOpen()) this.delivery.open()
  }

  /** Stops being primary. Returns the unanswered inputs, which the caller must handle. */
  end(): readonly Input[] {
    const accepted = this.isActive ? this.committed : undefined
    this.#epoch = undefined
    this.dropStream()
    if (accepted !== undefined) this.#soloLog.endEpoch(accepted)
    this.#sequencer.reset()
    this.seriesChange?.close()
    this.seriesChange = undefined
    this.delivery.clear()
    this.#options.marks?.end()
    const inputs = this.queue.drain()
    this.drain.check()
    this.drain.resumeInput()
    return inputs
  }

  /** Stops turning timers into frames. A closing member leaves them to its peer. */
  stopTimers(): void {
    this.#sequencer.stopTimers()
    // Inputs may have waited for the end of a pause.
    if (this.queue.waitingCount > 0) this.schedule()
  }

  /** Sends every further frame to `outbound`, which replaces any previous stream. */
  replicateTo(outbound: OutboundStream): void {
    this.#hasFollowerTwoCopies = this.#versions.hasPeerTwoCopies
    this.#outbound?.close()
    this.#outbound = outbound
    this.#acked = outbound.acked
    this.verification.begin(outbound)
    this.#notices = []
    this.#reportDurable()
  }

  /** Stops replicating. Unacknowledged frames move to the solo log: the peer may lack them. */
  dropStream(): void {
    const { ledger } = this.#replica
    const outputsOf = (channel: Channel) => {
      const first = channel.sent + channel.pending.countUpTo(this.#acked) + 1
      return first > channel.produced ? [] : [...ledger.pending(channel, first)]
    }
    const outputs = () => [...ledger.channels].flatMap(outputsOf)
    if (this.#outbound) this.#soloLog.addUnacknowledged(this.#outbound.unacknowledged, outputs)
    this.verification.end()
    this.#outbound?.close()
    this.#outbound = undefined
    this.#notices = []
  }

  /** Commits only acknowledged frames from now on. */
  beginPairing(): void {
    this.#replica.endExpectedCollections()
    this.delivery.isBoundByNotices = true
    this.#reportProgress(this.#options.clock.now())
    this.#outbound?.beginPairing()
  }

  /** Commits frames without an acknowledgement again. */
  cancelPairing(): void {
    this.delivery.isBoundByNotices = false
    this.commit()
    this.schedule()
  }

  // The hot path, in the order in which an input takes it

  /**
   * A lone call runs at once. Among others, it waits for the end of the event
   * loop's poll, so that all calls of that poll share one send and one write to the disk.
   */
  receive(input: Input): void {
    this.queue.push(input)
    if (!input.isSingleCall) return this.schedule()
    this.#singleCalls += 1
    this.schedule(this.queue.hasUncommitted || this.#gathering.isCrowded)
  }

  /** Schedules a turn. With `afterIo`, acknowledgements and deliveries are handled first. */
  schedule(afterIo = false): void {
    if (this.#isScheduled || this.#epoch === undefined) return
    this.#isScheduled = true
    const { clock } = this.#options
    if (afterIo || this.#flowControl.isLoopStarved) clock.nextTurn(this.#turn)
    else clock.defer(this.#turn)
  }

  readonly #wake = (): void => this.schedule()

  readonly #turn = (): void => {
    this.#isScheduled = false
    if (this.#epoch === undefined) return
    const mayWait = this.#singleCalls === this.queue.waitingCount && this.#notices.length === 0
    if (this.#gathering.waits(this.#singleCalls, mayWait)) return this.schedule(true)
    this.#singleCalls = 0
    const isGateOpen = this.#options.isGateOpen()
    // All frames of a turn share this timestamp.
    const now = this.#options.clock.now()
    // Notices leave with the first frames, so that their acknowledgement travels meanwhile.
    this.#reportProgress(now)
    const endedAt = isGateOpen ? this.#runBatches(now) : undefined
    this.#reportProgress(now)
    this.#outbound?.pump()
    if (this.#outbound?.isProgressWaiting) this.#reportProgressSoon()
    this.#replica.sources.computeChecksums()
    // The throttle gives up on a stalled peer, and never applies to an observer.
    if (this.isSolo && this.#flowControl.isOverflowing(this.#outbound)) this.#onOverflow()
    this.commit()
    // The application may have closed the member from a callback.
    if (!this.isActive) return
    if (endedAt !== undefined) this.#sequencer.endTurn(endedAt, this.#wake)
    this.#sequencer.setWakeUp(this.#wake)
    if (!isGateOpen || !this.#sequencer.hasWork) return
    // Work is left. If throttled, the acknowledgement or delivery that makes room schedules a turn.
    const mustPoll = this.#flowControl.isLinkStalled || this.#isAwaitingPeer()
    if (!mustPoll && !this.#isThrottled() && this.delivery.room > 0) return this.schedule(true)
    if (!mustPoll && !this.throttle.isActive) return
    this.#throttlePoll ??= this.#options.clock.setTimer(throttlePollMs, () => {
      this.#throttlePoll = undefined
      this.schedule()
    })
  }

  #isAwaitingPeer(): boolean {
    return this.#replica.suspects.isAwaitingPeer
  }

  /** Numbers, replicates and processes batches until the turn's frames or time are used up. Returns the time at their end. */
  #runBatches(now: Instant): Instant {
    let remaining = this.#flowControl.framesForTurn(this.delivery.room)
    this.#sequencer.beginTurn(remaining, now)
    // Deliveries may have made room for outputs that did not fit into the outbox before.
    this.flushOutputs()
    let at = now
    while (remaining > 0 && this.isActive && elapsed(now, at) < turnMs) {
      if (!this.#sequencer.mayHaveWork || this.#isAwaitingPeer()) break
      if (this.#flowControl.mustWaitForLink(this.#outbound, !this.isSolo)) break
      const first = this.#lastNumbered
      const maxFrames = Math.min(remaining, this.#flowControl.maxPerBatch)
      at =
        this.#replica.machine.traits.replicates === 'outcomes'
          ? this.#executeBatch(maxFrames, now)
          : this.#runBatch(maxFrames, now)
      if (this.#lastNumbered === first) break
      remaining -= this.#lastNumbered - first
    }
    return at
  }

  /** Returns the time at its end. */
  #runBatch(maxFrames: number, now: Instant): Instant {
    const frames = this.#numberBatch(maxFrames, now)
    if (frames.length === 0) return now
    this.#outbound?.pump()
    this.#durability.beforeBatch()
    const endedAt = this.#processBatch(frames)
    this.#durability.afterBatch()
    return endedAt
  }

  /** The same for frames that carry their outcome. */
  #executeBatch(maxFrames: number, now: Instant): Instant {
    const first = this.#lastNumbered
    const startedAt = this.#flowControl.beginBatch()
    let at = startedAt
    do {
      const frame = this.#nextFrame(this.#lastNumbered === first)
      if (frame === undefined) break
      const executed = this.#replica.execute(frame)
      // The time of a slow handler must not count against the follower's acknowledgement.
      at = this.#options.clock.now()
      this.#append(executed, at)
      this.#afterFrame(startedAt)
    } while (this.#lastNumbered - first < maxFrames && this.isActive && elapsed(now, at) < turnMs)
    const endedAt = this.#endBatch(this.#lastNumbered - first, startedAt)
    this.#reportProgress(endedAt)
    this.#outbound?.pump()
    this.#durability.flush()
    return endedAt
  }

  /** Numbers up to `maxFrames` frames, as flow control allows, and queues them for the follower. */
  #numberBatch(maxFrames: number, now: Instant): readonly LoggedFrame[] {
    const frames: LoggedFrame[] = []
    while (frames.length < maxFrames) {
      const frame = this.#nextFrame(frames.length === 0)
      if (frame === undefined) break
      this.#append(frame, now)
      frames.push(frame)
    }
    return frames
  }

  #nextFrame(isFirst: boolean): LoggedFrame | undefined {
    if (!isFirst && this.#sequencer.endIfIdle()) return undefined
    if (this.#isThrottled()) return undefined
    return (
      (isFirst ? this.#announcement() : undefined) ?? this.#sequencer.next(this.#lastNumbered + 1)
    )
  }

  /** It waits for other work, so that an idle primary has no frame that its peer lacks. */
  #announcement(): LoggedFrame | undefined {
    const data = this.#replica.nextAnnouncement(this.#versions.peerRules)
    if (data === undefined || !this.#sequencer.hasWorkInTurn) return undefined
    return this.#sequencer.own(this.#lastNumbered + 1, data)
  }

  #append(frame: LoggedFrame, now: Instant): void {
    this.#lastNumbered = frame.frameNo
    this.#outbound?.push(frame, now)
    if (this.#sequencer.isForwarded) this.#outbound?.hurry(frame.frameNo)
    this.#durability.append(frame)
  }

  /** Whether inputs must wait: for a state transfer, a switchover, the disk or room in a queue. */
  #isThrottled(): boolean {
    if (this.isHeld || this.#durability.isCongested) return true
    const { secondCopy } = this.#durability
    if (!this.usesFollowerDisk && secondCopy?.isCongested) return true
    // A joiner gives up frames without an operator only if this disk has their epoch.
    if (secondCopy && !this.#durability.mayCommit) return true
    // With more frames than the successor's, a log that still says solo would win a cold start.
    if (!this.isSolo && this.#durability.isSoloOnDisk) return true
    if (this.isSolo && this.throttle.isThrottled(this.#lastNumbered)) return true
    return this.drain.isInputPaused || this.#flowControl.isThrottled(this.#outbound, !this.isSolo)
  }

  /** Returns the time at its end. */
  #processBatch(frames: readonly LoggedFrame[]): Instant {
    const startedAt = this.#flowControl.beginBatch()
    for (const frame of frames) {
      this.#replica.apply(frame)
      this.#afterFrame(startedAt)
    }
    return this.#endBatch(frames.length, startedAt)
  }

  #afterFrame(batchStartedAt: Instant): void {
    if (this.#outbound) this.verification.afterFrame(this.#outbound, batchStartedAt)
    if (this.#replica.ledger.isBatchLarge) this.flushOutputs()
  }

  #endBatch(frameCount: number, startedAt: Instant): Instant {
    this.flushOutputs()
    const endedAt = this.#options.clock.now()
    // The watchdog may have warned of a slow frame, so its end must be known before its outputs leave.
    if (elapsed(startedAt, endedAt) >= maxProgressDelayMs)
      this.#outbound?.hurry(this.#replica.frameNo)
    this.#durability.addWork(endedAt - startedAt)
    this.#flowControl.endBatch(frameCount, elapsed(startedAt, endedAt))
    return endedAt
  }

  /** Stores new outputs in the outbox and queues them for delivery. */
  flushOutputs(): void {
    const items = this.#replica.ledger.flush()
    if (items.length === 0) return
    for (const item of this.#soloLog.addOutputs(items)) this.delivery.enqueue(item)
  }

  /** Reports to the follower which frames are processed and which outputs are delivered. */
  #reportProgress(now: Instant): void {
    const notices = this.#notices
    if (notices.length > 0) this.#notices = []
    this.#outbound?.progress(this.#replica.frameNo, notices, now)
  }

  /** One timer serves all turns of its time, so a steady load pays for few of them. */
  #reportProgressSoon(): void {
    this.#progressTimer ??= this.#options.clock.setTimer(maxProgressDelayMs, () => {
      this.#progressTimer = undefined
      this.#outbound?.hurry(this.#replica.frameNo)
      this.#outbound?.pump()
    })
  }

  /** Commits what the follower has acknowledged. Returns false for a protocol violation. */
  onAcknowledge(message: AcknowledgeMessage): boolean {
    const outbound = this.#outbound
    const result = outbound?.acknowledge(message, this.#options.clock.now())
    if (outbound && typeof result === 'object') {
      if (result.notices.size > 0) this.#acknowledgeNotices(result.notices)
      if (result.hasAdvanced) {
        this.#acked = outbound.acked
        this.commit()
        if (this.#sequencer.hasWork || outbound.isProgressDue) this.schedule()
      }
      outbound.reportCatchUp()
    }
    this.drain.check()
    return result !== 'invalid'
  }

  #acknowledgeNotices(lastNumbers: ReadonlyMap<number, number>): void {
    for (const [index, number] of lastNumbers) {
      const channel = this.#replica.ledger.channels.at(index)
      if (channel) this.delivery.acknowledgeNotice(channel, number)
    }
  }

  /**
   * Answers the inputs and releases the outputs of all committed frames. Behind a closed gate it
   * does neither: this member may have been replaced, and would lose them (docs/PROTOCOL.md#stalls-and-hangs).
   */
  commit(): void {
    const epoch = this.#epoch
    if (epoch === undefined || !this.#options.isGateOpen()) return
    if (!this.#durability.mayCommit) return
    const committed = this.committed
    this.accepted = Math.max(this.accepted, committed)
    this.#durability.onCommitted(committed)
    this.queue.commit(committed, epoch)
    this.delivery.release(this.seriesChange?.released(committed) ?? committed)
    this.#reads.updateReads()
    this.drain.check()
  }

  /** The disk has caught up, or failed. */
  onDurable(): void {
    if (!this.isActive) return
    this.#reportDurable()
    this.commit()
    this.schedule()
    if (this.#durability.isBlocked) this.drain.check()
  }

  /** Says what the follower may count as accepted. Nothing is, until the epoch is on the disk. */
  #reportDurable(): void {
    const { durableFrameNo, mayCommit } = this.#durability
    if (mayCommit && Number.isFinite(durableFrameNo)) this.#outbound?.durable(durableFrameNo)
  }

  /** The receiver has confirmed outputs. The follower gets their notices in the next turn. */
  #onSent(channel: Channel, items: readonly OutputItem[]): void {
    this.#replica.ledger.markSent(channel, channel.sent + items.length)
    this.#durability.onSent(items)
    for (const item of items) {
      releaseData(item)
      if (this.#outbound) this.#notices.push(item)
    }
    this.schedule()
  }

  #drainState(): DrainState {
    const outbound = this.#outbound
    const last = this.#lastNumbered
    const { secondCopy, durableFrameNo } = this.#durability
    // The successor counts this disk as the second one for every frame that it is handed.
    const isStored = secondCopy === undefined || durableFrameNo >= last
    return {
      areNoticesAcked: this.#notices.length === 0 && (outbound?.areNoticesAcked ?? true),
      areFramesAcked: outbound?.acked === last && this.#replica.frameNo === last && isStored,
      isGateOpen: this.#options.isGateOpen(),
      isOutboxFull: this.#replica.ledger.isFull,
      isDiskBlocked: this.#durability.isBlocked,
      isSolo: this.isSolo,
      hasLink: outbound?.hasLink === true,
      areOutputsHeld: this.areOutputsHeld,
      isInputHeld: this.isHeld,
      hasReads: this.#reads.hasReads(),
    }
  }
}

interface DrainState {
  readonly areNoticesAcked: boolean
  /** Every numbered frame is processed and acknowledged, and with two copies also on this disk. */
  readonly areFramesAcked: boolean
  readonly isGateOpen: boolean
  /** Outputs are waiting for room in the outbox, so delivery does not count them yet. */
  readonly isOutboxFull: boolean
  readonly isDiskBlocked: boolean
  readonly isSolo: boolean
  readonly hasLink: boolean
  readonly areOutputsHeld: boolean
  readonly isInputHeld: boolean
  readonly hasReads: boolean
}

/**
 * Waits for the primary's outstanding work to finish.
 *
 * - Before closing, it must be *settled*: all inputs and reads are answered, all outputs are
 *   delivered, and the standby, if any, has acknowledged their notices.
 * - Before a switchover, it must be *drained*: the same holds for all numbered inputs while the
 *   others stay queued, and the standby has acknowledged every frame. Held outputs stay pending.
 */
class DrainTracker {
  readonly #queue: InputQueue
  readonly #delivery: Delivery
  readonly #getState: () => DrainState
  #onSettled: (() => void) | undefined
  #onDrained: (() => void) | undefined
  #isInputPaused = false

  constructor(queue: InputQueue, delivery: Delivery, getState: () => DrainState) {
    this.#queue = queue
    this.#delivery = delivery
    this.#getState = getState
  }

  get isInputPaused(): boolean {
    return this.#isInputPaused
  }

  /** Resolves when the primary is settled, or after `timeout`. */
  settle(clock: ClockPort, timeout: Millis): Promise<void> {
    return new Promise((resolve) => {
      const timer = clock.setTimer(timeout, resolve)
      this.#onSettled = () => {
        timer.clear()
        resolve()
      }
      this.check()
    })
  }

  /** Stops the numbering of frames, and calls `onDrained` once when the primary is drained. */
  pauseInput(onDrained: () => void): void {
    this.#isInputPaused = true
    this.#onDrained = onDrained
    this.check()
  }

  resumeInput(): void {
    this.#isInputPaused = false
    this.#onDrained = undefined
  }

  /** Call after every commit and acknowledgement. */
  check(): void {
    if (this.#onSettled !== undefined && this.#isSettled) {
      this.#onSettled()
      this.#onSettled = undefined
    }
    if (this.#onDrained !== undefined && this.#isDrained) {
      const onDrained = this.#onDrained
      this.#onDrained = undefined
      onDrained()
    }
  }

  get #isSettled(): boolean {
    const { isGateOpen, isSolo, isOutboxFull, areNoticesAcked, isInputHeld } = this.#getState()
    // Nothing is answered or delivered behind a closed gate, so waiting would not help.
    if (!isGateOpen) return true
    // A stopped member resumes no stream, so no more acknowledgements will come.
    if (!isSolo && !this.#getState().hasLink && this.#delivery.count('pending') === 0) return true
    // No more frames commit here, and the standby can answer them.
    if (!isSolo && this.#getState().isDiskBlocked) {
      return this.#delivery.maxInDoubt === 0 && areNoticesAcked
    }
    if (this.#getState().hasReads) return false
    // A closing member never releases held inputs.
    const hasInput = isInputHeld ? this.#queue.hasUncommitted : !this.#queue.isEmpty
    if (isOutboxFull || hasInput || this.#delivery.count('pending') > 0) return false
    // The follower of a solo primary cannot take over, so it needs no notices.
    return isSolo || areNoticesAcked
  }

  get #isDrained(): boolean {
    const state = this.#getState()
    const awaited = state.areOutputsHeld
      ? this.#delivery.maxInDoubt
      : this.#delivery.count('pending')
    if (this.#queue.hasUncommitted || awaited > 0) return false
    const { isGateOpen, isSolo, isOutboxFull, areNoticesAcked, areFramesAcked } = state
    return isGateOpen && !isSolo && !isOutboxFull && areNoticesAcked && areFramesAcked
  }
}

/**
 * The data path of a member that follows a primary. It receives and acknowledges frames, processes each
 * after the primary has, and buffers its own copies of inputs, which it forwards if they are overdue.
 * A takeover continues from its backlog and those inputs.
 */

import { asPairError } from '../api/errors.js'
import type { SyncLossReason } from '../core/event.js'
import type { PeerLink } from '../ports/peer.js'
import type { ServerEvents, ServerOptions, StandbyPort } from '../ports/server.js'
import { type Epoch, epochOf, type HistoryId, type Instant, instant } from '../util/branded.js'
import { supports } from '../wire/capabilities.js'
import type { Message } from '../wire/message.js'
import { firstProbeNo } from '../wire/verification.js'
import type { PeerConnection, ServerContext } from './context.js'
import type { Durability } from './durability.js'
import { DeferredAnswers } from './input/deferred-answers.js'
import { FollowerBudget, maxFramesPerTurn } from './input/flow-control.js'
import type { Input } from './input/queue.js'
import { forwardRefusedError, StandbyBuffer } from './input/standby-buffer.js'
import type { LoggedFrame } from './replica/frame-log.js'
import type { Replica } from './replica/replica.js'
import type { SoloLog } from './replica/solo-log.js'
import { AckPace } from './replication/ack-pace.js'
import { InboundStream, type OutputReport } from './replication/inbound.js'
import { type Installed, TransferReceiver } from './transfer/receiver.js'
import type { TransferStorage } from './transfer/stored.js'
import { FollowerVerification } from './verification/follower.js'
import type { VersionComparison } from './versions/version-comparison.js'

/** Bytes of inputs forwarded at once: what a link carries in a few milliseconds. */
const maxForwardBytes = 1_048_576

type Drained = ReturnType<InboundStream['drain']>

/** While `joining`, acknowledgements tell the primary how the join is going, so none is delegated. */
interface Following {
  type: 'joining' | 'in-sync'
  /** This member's disk was ready for pairing in this stream, so acknowledgements wait for it. */
  isStored: boolean
  /** The primary knows that. */
  isReported: boolean
  /** Whether answers wait for a disk or a comparison. */
  defersAnswers: boolean
}

type Phase =
  /** The member starts, awaits a transfer or is primary. Its deduplication table may not be the pair's. */
  | { readonly type: 'idle' }
  | Following
  /** The stream was given up. Duplicates are still answered, until a transfer is requested. */
  | { readonly type: 'abandoned' }
  /** `unfinished` is the backlog that the final snapshot must include. */
  | { readonly type: 'closed'; readonly unfinished?: Drained | undefined }

export class Standby<State> implements StandbyPort {
  readonly receiver: TransferReceiver<State>
  readonly verification: FollowerVerification<State>
  readonly #options: ServerOptions<State>
  readonly #events: ServerEvents
  readonly #replica: Replica<State>
  readonly #soloLog: SoloLog
  readonly #versions: VersionComparison
  readonly #durability: Durability
  readonly #peer: PeerConnection
  readonly #inputs: StandbyBuffer
  readonly #deferred: DeferredAnswers
  readonly #inbound: InboundStream
  readonly #pace: AckPace
  readonly #turnBudget: FollowerBudget
  readonly #updateReads: () => void
  #phase: Phase = { type: 'idle' }
  #isScheduled = false
  /**
   * With storage, the backlog of an abandoned stream. Its frames are in the log and may have been
   * accepted, so they count if the primary is lost before another transfer has replaced them.
   */
  #discarded: readonly LoggedFrame[] = []
  /** What the primary's disk has, if answers wait for it. */
  #primaryDurable = Number.POSITIVE_INFINITY
  /** Of the last frame. Further frames with this timestamp say nothing new about pair time. */
  #observedStamp: number | undefined

  constructor(context: ServerContext<State>, storage?: TransferStorage<State>) {
    const { options, replica, peer } = context
    this.#options = options
    this.#events = context.events
    this.#replica = replica
    this.#soloLog = context.soloLog
    this.#versions = context.versions
    this.#durability = context.durability
    this.#peer = peer
    this.#updateReads = context.updateReads
    this.verification = new FollowerVerification(context)
    this.#pace = new AckPace(options.clock, options.ackTimeoutMs)
    this.#turnBudget = new FollowerBudget(options.clock)
    this.#inputs = new StandbyBuffer(options.limits.queueBytes)
    this.#deferred = new DeferredAnswers(this.#inputs)
    this.#inbound = new InboundStream(peer, options.limits, {
      frameReceived: (frame, epoch) => this.#onFrame(frame, epoch),
      lostSync: (reason) => this.#loseSync(reason),
      changed: () => this.#schedule(false),
    })
    this.receiver = new TransferReceiver(context, storage, {
      installed: (installed) => this.#onInstalled(installed),
      failed: () => this.abandonTransfer(),
      released: () => {
        this.#discarded = []
      },
      differed: (difference, frameNo) => this.verification.reportDifference(difference, frameNo),
    })
  }

  /** The epoch that this member follows, if any. */
  get epoch(): Epoch | undefined {
    return this.#inbound.epoch
  }

  /** `epoch`, as long as this member acknowledges its frames, and so has not begun to take over. */
  get acknowledgedEpoch(): Epoch | undefined {
    return this.#inbound.isAcknowledging ? this.epoch : undefined
  }

  /** The last frame that this member has acknowledged. */
  get acked(): number {
    return this.#inbound.acked
  }

  /** The frames that are received but not processed. */
  get backlog(): InboundStream['backlog'] {
    return this.#inbound.backlog
  }

  get bufferedInputBytes(): number {
    return this.#inputs.bytes
  }

  // Phases

  #enter(phase: Phase): void {
    if (!this.#isClosed) this.#phase = phase
  }

  get #following(): Following | undefined {
    const phase = this.#phase
    return phase.type === 'joining' || phase.type === 'in-sync' ? phase : undefined
  }

  get #isClosed(): boolean {
    return this.#phase.type === 'closed'
  }

  /** See `Assembly.brokenInvariant`. */
  brokenInvariant(): string | undefined {
    const [inbound, phase] = [this.#inbound, this.#following]
    if ((phase === undefined) !== (inbound.epoch === undefined))
      return `a follower that is ${this.#phase.type} has ${phase ? 'no' : 'a'} stream`
    if (inbound.delegate && (phase?.type !== 'in-sync' || phase.defersAnswers))
      return "the link's thread acknowledges frames that must wait"
    if (phase === undefined) return undefined
    if (this.receiver.isBusy) return 'a follower has a stream and a transfer'
    if (this.#discarded.length > 0) return 'a follower keeps frames of an earlier stream'
    if (inbound.acked > this.verification.ackLimit) return 'an acknowledged frame has not matched'
    return inbound.brokenInvariant(this.#replica.frameNo)
  }

  // The link

  onLinkUp({ hello }: PeerLink): void {
    this.verification.onLinkUp(hello.incarnation)
  }

  onLinkDown(): void {
    this.#inbound.onLinkDown()
    this.receiver.onLinkDown()
  }

  onInSync(): void {
    if (this.verification.divergence.found === undefined) this.#durability.mark('in-sync')
    if (this.#phase.type === 'joining') this.#phase.type = 'in-sync'
    if (this.#peer.link?.acknowledger) this.#schedule(false)
  }

  /** The link's thread may have halted at that packet, and the next turn lets it continue. */
  afterPacket(): void {
    if (this.#inbound.delegate) this.#schedule(false)
  }

  /** Afterwards, the deduplication table has every input that the primary has reported as accepted. */
  collectAcknowledged(): void {
    this.#inbound.delegate?.collect()
  }

  /** Makes `acked` and `backlog` exact until the next turn. */
  recallAcknowledgements(): void {
    this.#inbound.recall()
  }

  /** Returns false for a protocol violation. */
  onMessage(message: Message): boolean {
    if (message.type === 'frame' && this.#versions.policy.mode === 'transfer-only')
      return this.#refuseFrame(message)
    if (message.type === 'results') {
      if (message.epoch === this.#inbound.epoch) this.verification.expect(message.frames)
      return true
    }
    if (message.type === 'compare' && message.checkNo >= firstProbeNo) {
      const { epoch, checkNo } = message
      if (epoch === this.acknowledgedEpoch) this.#peer.send({ type: 'verified', checkNo })
      return true
    }
    if (message.type === 'offer-load') {
      if (!this.receiver.isBusy) this.#events.transferOffered()
      return true
    }
    if (message.type !== 'refuse-forward') return this.#inbound.onMessage(message)
    const { source, seq, code, expected } = message
    this.#inputs.reject(source, seq, forwardRefusedError(code, expected))
    return true
  }

  /** The states were equal after a transfer, and only the peer's code can continue from there. */
  #refuseFrame(frame: LoggedFrame & { readonly epoch: Epoch }): true {
    if (frame.epoch !== this.#inbound.epoch) return true
    this.abandonTransfer()
    this.#loseSync(this.verification.refuseFrame(frame.frameNo))
    return true
  }

  close(): void {
    if (this.#isClosed) return
    // Without a stream, the backlog may begin with a suspect frame.
    const keepsBacklog = this.#durability.isPersistent && this.#following !== undefined
    this.#enter({ type: 'closed', unfinished: keepsBacklog ? this.#inbound.drain() : undefined })
    this.abandonTransfer()
  }

  /** Processes the frames that `close` has interrupted, so that the final snapshot includes them. */
  finishAfterClose(): void {
    if (this.#phase.type !== 'closed') return
    const drained = this.#phase.unfinished
    this.#phase = { type: 'closed' }
    if (drained) this.#processDrained(drained)
    else if (this.verification.difference !== undefined) this.#processDiscarded(undefined)
  }

  // Inputs (docs/PROTOCOL.md#inputs)

  /** Answers an identified input at once if the pair has it already, and buffers it otherwise. */
  receive(input: Input, source: string): void {
    this.collectAcknowledged()
    const { sources } = this.#replica
    const match = this.#phase.type === 'idle' ? undefined : sources.classify(source, input.seq)
    if (match?.type === 'known') {
      const frameNo = match.isNewest ? match.frameNo : undefined
      const epoch = this.#inbound.epoch ?? epochOf(0)
      sources.checkDuplicate(source, input.seq, input.data)
      const isAccepted = match.frameNo <= this.durableFrameNo
      if (isAccepted) return input.answer.resolve({ frameNo, epoch, duplicate: true })
      this.#deferred.add({ source, seq: input.seq, frameNo, epoch, awaits: match.frameNo })
      return this.bufferInput(input, source)
    }
    this.#inputs.add(input, source, this.#options.clock.now())
    // If the link is down or congested, `forwardOverdue` sends it later.
    const hasRoom = (this.#peer.link?.bufferedBytes ?? maxForwardBytes) < maxForwardBytes
    if (!input.forward || !hasRoom || this.#inbound.epoch === undefined) return
    this.#peer.forward(source, input.seq, input.data)
  }

  /** Buffers an input that this member left unanswered when it stopped being primary. */
  bufferInput(input: Input, source: string): void {
    this.#inputs.add(input, source, this.#options.clock.now())
  }

  /** Removes all buffered inputs, in order of arrival. The caller must answer them. */
  takeBufferedInputs(): readonly Input[] {
    return this.#inputs.drain()
  }

  /** Forwards the inputs whose frames have not arrived within a window. */
  forwardOverdue(): void {
    // Let earlier writes leave first.
    if (this.#peer.link?.bufferedBytes !== 0) return
    this.#forward(instant(this.#options.clock.now() - this.#options.windowMs))
  }

  /** Forwards buffered inputs without waiting for a window. */
  forwardNow(): void {
    this.#forward(this.#options.clock.now())
  }

  #forward(cutoff: Instant): void {
    if (this.#inbound.epoch === undefined || this.#peer.link === undefined) return
    const now = this.#options.clock.now()
    for (const { source, seq, data } of this.#inputs.overdue(cutoff, now, maxForwardBytes)) {
      if (source !== undefined) this.#peer.forward(source, seq, data)
    }
  }

  // Storage (docs/PROTOCOL.md#storage)

  /** This member's disk has caught up, or failed. */
  onDurable(): void {
    const { epoch } = this.#inbound
    const phase = this.#following
    if (epoch === undefined || phase === undefined) return
    const { link } = this.#peer
    const { mayCommit, isSoloOnDisk, secondCopy, durableFrameNo } = this.#durability
    phase.isStored ||= mayCommit && !isSoloOnDisk && link !== undefined
    // With two copies, the primary relies on every acknowledgement once it has this message.
    const isReady = phase.isStored && (!secondCopy || durableFrameNo >= this.acked)
    if (isReady && !phase.isReported && link) {
      phase.isReported = true
      if (supports(link.hello, 'durableMessages'))
        this.#peer.send({ type: 'durable', epoch, frameNo: 0 })
    }
    this.#acknowledge()
    this.#deferred.release(this.durableFrameNo)
  }

  onPrimaryDurable({ epoch, frameNo }: { readonly epoch: Epoch; readonly frameNo: number }): void {
    if (epoch !== this.#inbound.epoch) return
    this.#primaryDurable = frameNo
    this.#deferred.release(this.durableFrameNo)
  }

  /** The last frame that the primary has on its disk. -1 until it has said so, and infinite if it never does. */
  get primaryDurable(): number {
    const phase = this.#phase
    const hasStream = phase.type === 'closed' ? phase.unfinished : this.#following
    return hasStream ? this.#primaryDurable : -1
  }

  /** The last frame that has matched, and is on every disk which must have it. */
  get durableFrameNo(): number {
    const { durableFrameNo, mayCommit } = this.#durability
    if (Number.isFinite(durableFrameNo) && !mayCommit) return -1
    return Math.min(this.#primaryDurable, this.verification.ackLimit, durableFrameNo)
  }

  // The start and end of a stream (docs/PROTOCOL.md#state-transfer-and-pairing)

  requestTransfer(highest: Epoch): void {
    this.#endStream()
    this.abandonTransfer()
    this.receiver.request(highest, this.verification.beforeTransfer())
  }

  abandonTransfer(): void {
    this.verification.stop()
    this.receiver.cancel()
    const frames = this.#inbound.reset()
    if (this.#following) this.#enter({ type: 'abandoned' })
    if (frames.length === 0) return
    this.#replica.sources.markDiscarded(frames)
    if (this.#durability.isPersistent) this.#discarded = frames
  }

  requestResume(epoch: Epoch, history: HistoryId): void {
    this.#inbound.requestResume(epoch, history)
  }

  /** Also cancels a transfer in progress. Frames of the current stream are still received. */
  stopAcknowledging(): void {
    this.receiver.cancel()
    this.#inbound.stopAcknowledging()
  }

  #onInstalled({ epoch, history, frameNo, isReplayed = false }: Installed): void {
    const { sources, frameNo: awaits } = this.#replica
    this.#discarded = []
    this.#inbound.start(epoch, frameNo, { isAcknowledged: false })
    this.#beginStream(false)
    this.verification.afterTransfer(epoch, isReplayed)
    // Answer the buffered inputs that the snapshot already includes.
    for (const { source, seq, frameNo } of sources.list()) {
      this.#deferred.add({ source, seq, frameNo, epoch, awaits })
    }
    for (const source of this.#inputs.sources()) {
      const archived = sources.archive.get(source)
      if (archived)
        this.#deferred.add({ source, seq: archived.seq, frameNo: undefined, epoch, awaits })
    }
    this.#deferred.release(this.durableFrameNo)
    this.#events.snapshotInstalled(epoch, history)
    if (this.#durability.isPersistent) this.onDurable()
    this.#schedule(false)
  }

  #beginStream(isStored: boolean): void {
    const { reportsDurableFrames } = this.#versions
    const phase: Following = {
      type: 'joining',
      isStored,
      isReported: isStored,
      defersAnswers: true,
    }
    this.#enter(phase)
    this.#replica.suspects.forgetFrame()
    this.#pace.reset()
    this.#primaryDurable = reportsDurableFrames ? -1 : Number.POSITIVE_INFINITY
    this.verification.begin()
    phase.defersAnswers = Number.isFinite(this.durableFrameNo)
  }

  #endStream(): void {
    this.#inbound.recall()
    this.#enter({ type: 'idle' })
    this.#deferred.clear()
  }

  #loseSync(reason: SyncLossReason): void {
    this.verification.onSyncLost(reason)
    this.#events.lostSync(reason)
  }

  // The hot path, in the order in which a frame takes it

  #onFrame(frame: LoggedFrame, epoch: Epoch): void {
    const { kind, source, seq, frameNo, stamp } = frame
    // A clock read from before the primary took the timestamp would set pair time ahead.
    if (stamp !== this.#observedStamp) this.#replica.clock.observe(stamp, this.#options.clock.now())
    this.#observedStamp = stamp
    this.#durability.append(frame)
    if (kind === 'timer' || source === '') return
    this.#replica.sources.record(source, seq, frameNo, frame.data)
    if (this.#following?.defersAnswers === false) this.#inputs.resolve(source, seq, frameNo, epoch)
    else if (this.#inputs.has(source, seq)) {
      this.#deferred.add({ source, seq, frameNo, epoch, awaits: frameNo })
    }
  }

  /** Runs a turn as soon as the current code returns or, with `afterIo`, after pending I/O. */
  #schedule(afterIo: boolean): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    const { clock } = this.#options
    const turn = () => this.#turn()
    if (afterIo) return clock.nextTurn(turn)
    // TLS delivers a large write in pieces. One acknowledgement is enough for all of them.
    clock.defer(() => (this.#peer.link?.isInsidePacket ? clock.nextTurn(turn) : turn()))
  }

  /** Acknowledges before processing, so that the primary does not wait for the application. */
  #turn(): void {
    this.#observedStamp = undefined
    this.#durability.flush()
    this.#turnBudget.begin()
    this.#isScheduled = false
    this.#acknowledge()
    const isLoggedWork = this.#durability.isPersistent && this.#inbound.hasFrameDue
    if (this.#processFrames(this.#turnBudget)) {
      this.#checkPace()
      this.#acknowledge()
      if (this.#inbound.hasFrameDue) this.#schedule(true)
    }
    if (isLoggedWork) this.#durability.addWork(this.#turnBudget.spentMs)
    this.#replica.sources.computeChecksums()
    if (Number.isFinite(this.verification.ackLimit)) this.#deferred.release(this.durableFrameNo)
    this.#updateReads()
  }

  #checkPace(): void {
    const inbound = this.#inbound
    // A backlog that is empty only because the primary is held back would fill again at once.
    const isBehind = inbound.hasFrameDue || inbound.ackedByThread >= this.#pace.limit
    if (!isBehind || !inbound.delegate) return this.#pace.reset()
    // The thread has gone on during this turn, and a delegation tells how far.
    this.#acknowledge()
    this.#pace.onBehind(this.#replica.frameNo, inbound.ackedByThread)
  }

  #acknowledge(): void {
    // Until the snapshot is on the disk, acknowledgements only pace the transfer.
    const phase = this.#following
    const stored = phase?.isStored ? this.#durability.durableFrameNo : Number.POSITIVE_INFINITY
    const takesFrames = this.#versions.policy.mode !== 'transfer-only'
    const mayDelegate = phase?.type === 'in-sync' && !phase.defersAnswers && takesFrames
    const allowed = Math.min(stored, this.verification.ackLimit)
    this.#inbound.acknowledge(allowed, mayDelegate ? this.#pace.limit : undefined)
  }

  /**
   * Processes frames that the primary has processed, and applies their reports. Without a `budget` it
   * processes all of them. Returns false if the stream has ended or lost sync.
   */
  #processFrames(budget?: FollowerBudget): boolean {
    const inbound = this.#inbound
    let reason = this.#compareDigests()
    for (let count = 0; !reason && inbound.hasFrameDue; count += 1) {
      if (budget && count > 0 && (count === maxFramesPerTurn || budget.isSpent())) break
      const frame = inbound.takeFrame()
      reason = (frame && this.#process(frame)) ?? this.#compareDigests()
      // The primary may have delivered more outputs of this backlog than the outbox holds.
      if (!reason && !this.#isClosed && this.#replica.ledger.isBatchLarge)
        reason = this.#applyReports()
    }
    // The application may have closed the member from `process`.
    if (inbound.epoch === undefined) return false
    reason ??= this.#applyReports()
    if (reason) this.#loseSync(reason)
    return !reason
  }

  /** Stores new outputs, and applies the stream's reports whose frames are processed. */
  #applyReports(): SyncLossReason | undefined {
    let reason = this.#replica.ledger.store() ? this.verification.checkOutputs() : 'overflow'
    while (!reason) {
      const report = this.#inbound.takeReport()
      if (report === undefined) break
      reason = this.verification.applyReport(report)
    }
    return reason
  }

  #process(frame: LoggedFrame): SyncLossReason | undefined {
    try {
      this.#replica.apply(this.verification.toLocalFrame(frame))
    } catch (error) {
      if (this.#replica.machine.traits.replicates === 'inputs') throw error
      this.#onMalformedOutcome(frame, error)
      return 'state'
    }
    return this.#isClosed ? undefined : this.verification.checkFrame(frame.frameNo)
  }

  /** Later frames build on this one, so they must never be applied, not even by a forced takeover. */
  #onMalformedOutcome(frame: LoggedFrame, error: unknown): void {
    this.#endStream()
    this.#replica.sources.markDiscarded([frame, ...this.#inbound.reset()])
    this.abandonTransfer()
    this.#events.fault(asPairError(error, 'ERR_HOTPAIR_STORAGE_DAMAGED'), frame.frameNo)
    this.#loseSync('state')
  }

  /** Compares the state with the primary's digests for the last frame processed. */
  #compareDigests(): SyncLossReason | undefined {
    for (;;) {
      const expected = this.#inbound.takeDigest()
      const { epoch } = this.#inbound
      if (expected === undefined || epoch === undefined) return undefined
      const reason = this.verification.checkState(expected, epoch)
      if (reason) return reason
    }
  }

  // Changes of role

  /**
   * Follows `epoch` without a state transfer, because this member was primary up to `frameNo`.
   * Returns the request number that identifies the new stream.
   */
  followFrom(epoch: Epoch, frameNo: number): number {
    this.#soloLog.markReplicated()
    this.#replica.beginEpoch(epoch)
    this.#durability.beginEpoch('standby', this.#versions.policy.mode)
    this.abandonTransfer()
    this.#beginStream(true)
    this.onInSync()
    this.#inbound.start(epoch, frameNo, { isAcknowledged: true })
    return this.receiver.requestNo
  }

  /** Processes the whole backlog at once. Returns false unless it ends at `frameNo` of `epoch`. */
  catchUp(epoch: Epoch, frameNo: number): boolean {
    const inbound = this.#inbound
    if (inbound.epoch !== epoch || !inbound.endAt(frameNo)) return false
    return this.#processFrames() && inbound.isEmpty
  }

  /**
   * Stops following, processes the backlog and applies the pending notices. The frame `skip` is
   * skipped unless the primary has completed it, and frames from `before` on stay in the backlog.
   */
  finish({
    skip: suspect = 0,
    before,
  }: {
    readonly skip?: number
    readonly before?: number
  } = {}): void {
    // A primary may be killed just after a call that it has warned of, and has then answered.
    const { primaryProcessed } = this.#inbound
    const skip = suspect > primaryProcessed ? suspect : undefined
    this.#replica.suspects.acquit(primaryProcessed)
    this.#endStream()
    this.#processDiscarded(skip)
    this.receiver.cancel()
    const drained = this.#inbound.drain(before)
    const frames = before === undefined ? this.#review(drained.frames, skip) : drained.frames
    this.#processDrained({ ...drained, frames }, skip)
  }

  /** Removes the call in which the primary hung. The log still has it, so a snapshot must follow. */
  #review(frames: readonly LoggedFrame[], skip: number | undefined): LoggedFrame[] {
    const reviewed = this.#replica.suspects.review(frames, skip)
    if (reviewed.some((frame, at) => frame !== frames[at])) this.#durability.mark('altered')
    return reviewed
  }

  #processDiscarded(skip: number | undefined): void {
    const { sources, frameNo: last } = this.#replica
    // The primary's log may have brought some of them again.
    const frames = this.#discarded.filter(({ frameNo }) => frameNo > last)
    this.#discarded = []
    if (frames.length === 0) return
    sources.rollBackDiscarded(last)
    for (const { kind, source, seq, frameNo, data } of frames) {
      if (kind !== 'timer' && source !== '') sources.record(source, seq, frameNo, data)
    }
    this.#processDrained({ frames: this.#review(frames, skip), reports: [] }, skip)
  }

  #processDrained({ frames, reports }: Drained, skip?: number): void {
    const { ledger } = this.#replica
    for (const frame of frames) {
      if (frame.frameNo === skip) this.#replica.skip(this.verification.toLocalFrame(frame))
      else this.#replica.apply(this.verification.toLocalFrame(frame))
      this.verification.checkDrainedFrame(frame.frameNo)
      // Notices free the outbox space that later frames need.
      if (ledger.isBatchLarge) this.#applyDueReports(reports)
    }
    this.verification.stop()
    this.#applyDueReports(reports)
    this.#replica.sources.rollBackDiscarded(this.#replica.frameNo)
  }

  /** Stores new outputs, then removes and applies the reports whose frames are processed. */
  #applyDueReports(reports: OutputReport[]): void {
    const { ledger, frameNo } = this.#replica
    ledger.store()
    const firstLater = reports.findIndex(({ processed }) => processed > frameNo)
    const due = reports.splice(0, firstLater < 0 ? reports.length : firstLater)
    for (const report of due) this.verification.applyReport(report)
  }
}

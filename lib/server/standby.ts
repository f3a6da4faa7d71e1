/**
 * The follower's side of the data path, for a standby or a loading member. It applies the primary's
 * stream (`InboundStream`) to the replica and delivers nothing: outputs stay in the outbox until
 * the primary reports them as sent.
 *
 * Inputs given to this member are buffered until their frames arrive, and forwarded if they do not.
 * Divergence or a full outbox is only reported here; the core decides what follows.
 */

import { PairError, reasonOf } from '../api/errors.js'
import type { RegionProgress } from '../api/status.js'
import type { SyncLossReason } from '../core/event.js'
import type { ClockPort } from '../ports/clock.js'
import type { PeerLink } from '../ports/peer.js'
import type { ServerEvents, ServerOptions, StandbyPort } from '../ports/server.js'
import { LogReceiver } from '../storage/log-transfer.js'
import type { Storage } from '../storage/storage.js'
import {
  type Epoch,
  elapsed,
  epochOf,
  type HistoryId,
  type Incarnation,
  type Instant,
  instant,
} from '../util/branded.js'
import { packetLimit } from '../wire/limits.js'
import type { Message, StateDigest } from '../wire/message.js'
import type { ServerContext } from './context.js'
import { DeferredAnswers } from './input/deferred-answers.js'
import { turnMs } from './input/flow-control.js'
import type { Input } from './input/queue.js'
import { forwardRefusedError, StandbyBuffer } from './input/standby-buffer.js'
import { ResultCheck } from './inspect/result-check.js'
import { MixedOutputTracker, toLocalTimerFrame } from './mixed-version.js'
import type { LoggedFrame } from './replica/frame-log.js'
import type { Replica } from './replica/replica.js'
import { replaceState, type SoloLog } from './replica/solo-log.js'
import { type InboundHandlers, InboundStream, type OutputReport } from './replication/inbound.js'
import { type LogTarget, PageReceiver, type SnapshotHeader } from './transfer/receiver.js'
import type { VersionComparison } from './version-comparison.js'

/** Bytes of inputs forwarded at once: what a link carries in a few milliseconds. */
const maxForwardBytes = 1_048_576

/** Frames between clock reads, as long as that many take less than a quarter of a turn. */
const framesPerClockRead = 16

const lastingCodes: readonly string[] = [
  'ERR_HOTPAIR_NO_MEMORY',
  'ERR_HOTPAIR_STORAGE_FOREIGN',
  'ERR_HOTPAIR_STORAGE_NEWER',
]

const divergenceAdvice =
  'the standby will resynchronize. Look for a clock, randomness or I/O in process().'

type Drained = ReturnType<InboundStream['drain']>

export class Standby<State> implements StandbyPort {
  /** Why the last transfer over this link failed, until one succeeds. */
  transferFailure: string | undefined
  readonly divergence: DivergenceCheck<State>
  readonly resultCheck: ResultCheck
  readonly #options: ServerOptions<State>
  readonly #events: ServerEvents
  readonly #replica: Replica<State>
  readonly #soloLog: SoloLog
  readonly #versions: VersionComparison
  readonly #agreed: ServerContext<State>['agreed']
  readonly #inputs: StandbyBuffer
  readonly #storage: Storage<State> | undefined
  readonly #deferred: DeferredAnswers
  readonly #inbound: InboundStream
  /** Undefined unless the state is a shared one. */
  readonly #pages: PageReceiver<State> | undefined
  readonly #turnBudget: TurnBudget
  #link: PeerLink | undefined
  /** The incarnation at the other end of the most recent link. */
  #peer: Incarnation | undefined
  /** Whether the deduplication table is the pair's, and so may be used to answer duplicates. */
  #isDedupCurrent = false
  #isClosed = false
  #unfinished: Drained | undefined
  /**
   * With storage, the backlog of an abandoned stream. Its frames are in the log and may have been
   * accepted, so they count if the primary is lost before another transfer has replaced them.
   */
  #discarded: LoggedFrame[] = []
  /** Whether answers wait for a disk or a comparison. */
  #defersAnswers = false
  /** What the primary's disk has, if answers wait for it. */
  #primaryDurable = Number.POSITIVE_INFINITY
  /** This member's disk was ready for pairing in this stream, and the primary knows it. */
  #isStored = false
  #logReceiver: LogReceiver<State> | undefined
  /** When the first frame since the last turn arrived. The others share this clock read. */
  #arrivedAt: Instant | undefined

  constructor(context: ServerContext<State>) {
    const { options, replica } = context
    const { clock, limits, region, snapshot } = options
    this.#options = options
    this.#events = context.events
    this.#replica = replica
    this.#soloLog = context.soloLog
    this.#versions = context.versions
    this.#agreed = context.agreed
    this.resultCheck = new ResultCheck(replica.results)
    this.#turnBudget = new TurnBudget(clock)
    this.#inputs = new StandbyBuffer(limits.queueBytes)
    this.#storage = context.storage
    this.#deferred = new DeferredAnswers(this.#inputs)
    this.divergence = new DivergenceCheck(context)
    this.#pages = region && new PageReceiver(region, replica, (error) => this.#onPagesFailed(error))
    this.#inbound = new InboundStream(
      { snapshot, pages: this.#pages, log: this.#storage && this.#logTarget(this.#storage) },
      { ...limits, packetBytes: packetLimit(limits.inputBytes) },
      this.#streamHandlers(),
    )
  }

  /** The epoch that this member follows, if any. */
  get epoch(): Epoch | undefined {
    return this.#inbound.epoch
  }

  /** The last frame that this member has acknowledged. */
  get acked(): number {
    return this.#inbound.acked
  }

  /** The frames that are received but not processed. */
  get backlog(): InboundStream['backlog'] {
    return this.#inbound.backlog
  }

  /** Undefined unless the pages of a shared state are being received. */
  get pageProgress(): RegionProgress | undefined {
    return this.#pages?.progress
  }

  get bufferedInputBytes(): number {
    return this.#inputs.bytes
  }

  // The link

  attach(link: PeerLink): void {
    // A restarted peer may run other code.
    if (link.hello.incarnation !== this.#peer) this.resultCheck.difference = undefined
    this.#peer = link.hello.incarnation
    this.#link = link
    this.#inbound.attach(link)
  }

  detach(): void {
    this.#link = undefined
    this.transferFailure = undefined
    this.#inbound.detach()
  }

  /** Returns false for a protocol violation. */
  onMessage(message: Message): boolean {
    if (message.type === 'results') {
      if (message.epoch === this.#inbound.epoch) this.resultCheck.expect(message.frames)
      return true
    }
    if (message.type !== 'refuse-forward') return this.#inbound.onMessage(message)
    const { source, seq, code, expected } = message
    this.#inputs.reject(source, seq, forwardRefusedError(code, expected))
    return true
  }

  close(): void {
    this.#isClosed = true
    // Without a stream, the backlog may begin with a suspect frame.
    if (this.#storage && this.#inbound.epoch !== undefined) this.#unfinished = this.#inbound.drain()
    this.#inbound.close()
  }

  /** Processes the frames that `close` has interrupted, so that the final snapshot includes them. */
  finishAfterClose(): void {
    const drained = this.#unfinished
    this.#unfinished = undefined
    if (drained) this.#process(drained)
    else if (this.resultCheck.difference !== undefined) this.#processDiscarded(undefined)
  }

  // Inputs (docs/PROTOCOL.md#12)

  /** Answers an identified input at once if the pair has it already, and buffers it otherwise. */
  receive(input: Input, source: string): void {
    const { sources } = this.#replica
    const match = this.#isDedupCurrent ? sources.classify(source, input.seq) : undefined
    if (match?.type === 'known') {
      const frameNo = match.isNewest ? match.frameNo : undefined
      const epoch = this.#inbound.epoch ?? epochOf(0)
      sources.checkDuplicate(source, input.seq, input.data)
      const isAccepted = match.frameNo <= this.#durableFrameNo
      if (isAccepted) return input.answer.resolve({ frameNo, epoch, duplicate: true })
      this.#deferred.add({ source, seq: input.seq, frameNo, epoch, awaits: match.frameNo })
      return this.bufferInput(input, source)
    }
    this.#inputs.add(input, source, this.#options.clock.now())
    // If the link is down or congested, `forwardOverdue` sends it later.
    const hasRoom = this.#link !== undefined && this.#link.bufferedBytes < maxForwardBytes
    if (!input.forward || !hasRoom || this.#inbound.epoch === undefined) return
    this.#inbound.forward(source, input.seq, input.data)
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
    if (this.#link?.bufferedBytes !== 0) return
    this.#forward(instant(this.#options.clock.now() - this.#options.windowMs))
  }

  /** Forwards buffered inputs without waiting for a window. */
  forwardNow(): void {
    this.#forward(this.#options.clock.now())
  }

  #forward(cutoff: Instant): void {
    if (this.#inbound.epoch === undefined || this.#link === undefined) return
    const now = this.#options.clock.now()
    for (const { source, seq, data } of this.#inputs.overdue(cutoff, now, maxForwardBytes)) {
      if (source !== undefined) this.#inbound.forward(source, seq, data)
    }
  }

  // Storage (docs/PROTOCOL.md#26)

  /** This member's disk has caught up, or failed. */
  onDurable(): void {
    const { epoch } = this.#inbound
    if (epoch === undefined) return
    if (!this.#isStored && this.#storage?.mayPair && this.#link) {
      this.#isStored = true
      if (this.#link.hello.protocol > 1) this.#inbound.send({ type: 'durable', epoch, frameNo: 0 })
    }
    this.#inbound.acknowledge()
    this.#deferred.release(this.#durableFrameNo)
  }

  onPrimaryDurable({ epoch, frameNo }: { readonly epoch: Epoch; readonly frameNo: number }): void {
    if (epoch !== this.#inbound.epoch) return
    this.#primaryDurable = frameNo
    this.#deferred.release(this.#durableFrameNo)
  }

  /** The last frame that has matched, and is on every disk which must have it. */
  get #durableFrameNo(): number {
    const storage = this.#storage
    const last = Math.min(this.#primaryDurable, this.resultCheck.matched)
    if (!storage?.isAlways) return last
    return storage.mayCommit ? Math.min(last, storage.durableFrameNo) : -1
  }

  #beginStream(isStored: boolean): void {
    const isPrimaryAlways = this.#versions.peerSync === 'always'
    this.#isDedupCurrent = true
    this.#isStored = isStored
    this.resultCheck.begin(this.#replica.frameNo, this.#versions)
    this.#defersAnswers =
      isPrimaryAlways || this.#storage?.isAlways === true || this.resultCheck.isActive
    this.#primaryDurable = isPrimaryAlways ? -1 : Number.POSITIVE_INFINITY
    this.divergence.begin()
  }

  #endStream(): void {
    this.#isDedupCurrent = false
    this.#logReceiver = undefined
    this.#deferred.clear()
  }

  #logTarget(storage: Storage<State>): LogTarget {
    const replica = this.#replica
    const receive = <Result>(use: (receiver: LogReceiver<State>) => Result): Result => {
      try {
        this.#logReceiver ??= new LogReceiver(storage, replica)
        return use(this.#logReceiver)
      } catch (error) {
        storage.markAltered()
        throw error
      }
    }
    return {
      push: (ask, bytes) => {
        receive((receiver) => receiver.push(bytes))
        this.#inbound.send({ type: 'log-read', ask })
      },
      end: (message) => {
        receive((receiver) => receiver.end(message))
        replica.clock.observe(message.stamp, this.#options.clock.now())
        return { ...message, requestNo: message.ask, history: replica.history }
      },
    }
  }

  // State transfer (docs/PROTOCOL.md#4)

  requestTransfer(highest: Epoch): void {
    const storage = this.#storage
    this.#endStream()
    if (this.resultCheck.difference !== undefined) {
      return this.#inbound.requestTransfer(highest, { type: 'differs' })
    }
    const isContinuable = storage?.isContinuable && this.#replica.hasLimits(this.#agreed.current)
    if (!isContinuable || !this.#versions.peerSync) {
      return this.#inbound.requestTransfer(highest)
    }
    const { history, epoch, frames: processed, ledger } = this.#replica
    const position = { history, series: ledger.channels.series, epoch, processed }
    const logged = storage.log.frames
    this.#inbound.requestTransfer(highest, { type: 'position', ...position, logged })
  }

  isLatestRequest(requestNo: number): boolean {
    return requestNo === this.#inbound.latestRequestNo
  }

  abandonTransfer(): void {
    this.#inbound.reset()
  }

  /** Replaces the state. Throws, and changes nothing, if the snapshot cannot be used. */
  #install(snapshot: Uint8Array, header: SnapshotHeader): void {
    const { clock } = this.#options
    const startedAt = clock.now()
    const pages = this.#pages?.arrivalFor(header.requestNo)
    const { peerProgram, match } = this.#versions
    const restore = () => this.#replica.restore(snapshot, header, startedAt, pages, peerProgram)
    const orphans = replaceState(this.#replica, this.#soloLog, restore, this.#storage?.held)
    const isUnchanged = pages === undefined && peerProgram.version === undefined
    this.#logReceiver = undefined
    this.#storage?.onInstalled(isUnchanged ? snapshot : undefined, match, orphans !== undefined)
    if (orphans) this.#events.orphaned(orphans)
    const tookMs = elapsed(startedAt, clock.now())
    // From a version 1 peer, the digest accounts for about a third of that time.
    this.#replica.digestMs = tookMs / 3
    this.#replica.expectCollections(tookMs / 2)
  }

  #onInstalled({ epoch, history }: SnapshotHeader): void {
    const { sources, frameNo: awaits } = this.#replica
    this.#discarded = []
    this.#beginStream(false)
    this.#pages?.resetFailures()
    // A replay is not known to give the primary's state until a digest shows it.
    if (this.#logReceiver === undefined) this.divergence.markEqual(epoch)
    this.#logReceiver = undefined
    // Answer the buffered inputs that the snapshot already includes.
    for (const { source, seq, frameNo } of sources.list()) {
      this.#deferred.add({ source, seq, frameNo, epoch, awaits })
    }
    for (const source of this.#inputs.sources()) {
      const archived = sources.archive.get(source)
      if (archived)
        this.#deferred.add({ source, seq: archived.seq, frameNo: undefined, epoch, awaits })
    }
    this.#deferred.release(this.#durableFrameNo)
    this.transferFailure = undefined
    this.#events.snapshotInstalled(epoch, history)
    if (this.#storage) this.onDurable()
  }

  #onPagesFailed(error: PairError): void {
    this.#inbound.reset()
    this.#reportTransferFailure(error)
  }

  #reportTransferFailure(error: PairError): void {
    this.transferFailure = error.message
    this.#events.fault(error)
    // A RangeError means that the state is too large or too deep.
    const isLasting = error.cause instanceof RangeError || lastingCodes.includes(error.code)
    this.#events.transferFailed(isLasting)
  }

  // The stream

  /** `frameReceived`, `process` and `isTurnOver` run once per frame. */
  #streamHandlers(): InboundHandlers {
    const { clock } = this.#options
    return {
      frameReceived: (frame, epoch) => {
        const { kind, source, seq, frameNo, stamp } = frame
        this.#arrivedAt ??= clock.now()
        this.#replica.clock.observe(stamp, this.#arrivedAt)
        this.#storage?.append(frame)
        if (kind === 'timer' || source === '') return
        this.#replica.sources.record(source, seq, frameNo, frame.data)
        if (!this.#defersAnswers) this.#inputs.resolve(source, seq, frameNo, epoch)
        else if (this.#inputs.has(source, seq)) {
          this.#deferred.add({ source, seq, frameNo, epoch, awaits: frameNo })
        }
      },
      framesDiscarded: (frames) => {
        this.#replica.sources.markDiscarded(frames)
        if (this.#storage) this.#discarded = [...frames]
      },
      process: (frame) => {
        this.#replica.apply(this.divergence.toLocalFrame(frame))
        // The application may have closed the member from `process`.
        if (this.#isClosed) return undefined
        if (this.resultCheck.isFirstDifference(frame.frameNo)) return this.#onDifference(frame)
        const { ledger } = this.#replica
        return ledger.isBatchLarge && !ledger.store() ? 'overflow' : undefined
      },
      compare: (expected, epoch) => this.divergence.checkState(expected, epoch),
      flushOutputs: () =>
        this.#replica.ledger.store() ? this.divergence.checkOutputs() : 'overflow',
      applyReport: (report) => this.divergence.applyReport(report),
      install: (snapshot, header) => this.#install(snapshot, header),
      installed: (header) => this.#onInstalled(header),
      transferFailed: (error) => {
        this.#pages?.countFailure()
        this.#inbound.rejectTransfer(error.message)
        this.#reportTransferFailure(error)
      },
      lostSync: (reason) => {
        // The log still leads to a replica whose results differ, so a close can leave a snapshot.
        const isExplained = reason === 'lag' || this.resultCheck.difference !== undefined
        if (!isExplained) this.#storage?.markAltered()
        this.#events.lostSync(reason)
      },
      // Until the snapshot is on the disk, acknowledgements only pace the transfer.
      acknowledgeable: () => {
        const stored = this.#isStored ? this.#storage?.durableFrameNo : undefined
        return Math.min(stored ?? Number.POSITIVE_INFINITY, this.resultCheck.matched)
      },
      schedule: (afterIo) => {
        const turn = () => this.#turn()
        if (afterIo) return clock.nextTurn(turn)
        // TLS delivers a large write in pieces. One acknowledgement is enough for all of them.
        clock.defer(() => (this.#link?.isInsidePacket ? clock.nextTurn(turn) : turn()))
      },
      isTurnOver: () => this.#turnBudget.isSpent(),
    }
  }

  #turn(): void {
    this.#arrivedAt = undefined
    this.#storage?.flush()
    this.#turnBudget.begin()
    this.#inbound.turn()
    this.#replica.sources.computeChecksums()
    if (this.resultCheck.isActive) this.#deferred.release(this.#durableFrameNo)
  }

  #onDifference({ frameNo }: LoggedFrame): SyncLossReason {
    this.#storage?.markDiffering()
    const error = new PairError('ERR_HOTPAIR_RESULTS_DIFFER', this.differenceText ?? '')
    this.#events.fault(error, frameNo)
    return 'divergence'
  }

  /** Says why this member is out of sync and what helps, if its results have differed. */
  get differenceText(): string | undefined {
    const { difference } = this.resultCheck
    if (difference === undefined) return undefined
    const remedy = this.#versions.canTakeState
      ? 'switch over to it, which pauses calls while it copies the state, or restart it with the code of the primary'
      : 'it has no migrate function for the state of the primary, so restart it with one, or with the code of the primary'
    return `${difference} differs from the primary's, so this member is not in sync and does not take over after a failure; ${remedy}`
  }

  requestResume(epoch: Epoch, history: HistoryId): void {
    this.#inbound.requestResume(epoch, history)
  }

  stopAcknowledging(): void {
    this.#inbound.stopAcknowledging()
  }

  // Changes of role

  /**
   * Follows `epoch` without a state transfer, because this member was primary up to `frameNo`.
   * Returns the request number that identifies the new stream.
   */
  followFrom(epoch: Epoch, frameNo: number): number {
    this.#soloLog.markReplicated()
    this.#replica.beginEpoch(epoch)
    this.#storage?.beginEpoch('follower', this.#versions.match)
    this.#storage?.markInSync()
    this.#beginStream(true)
    this.#inbound.followFrom(epoch, frameNo)
    return this.#inbound.latestRequestNo
  }

  /** Processes the whole backlog at once. Returns false unless it ends at `frameNo` of `epoch`. */
  catchUp(epoch: Epoch, frameNo: number): boolean {
    return this.#inbound.epoch === epoch && this.#inbound.catchUp(frameNo)
  }

  /**
   * Stops following, processes the backlog and applies the pending notices. The frame `skip` is
   * skipped, and frames from `before` on stay in the backlog.
   */
  finish({ skip, before }: { readonly skip?: number; readonly before?: number } = {}): void {
    this.#endStream()
    this.#processDiscarded(skip)
    this.#process(this.#inbound.drain(before), skip)
  }

  #processDiscarded(skip: number | undefined): void {
    const { sources, frameNo: last } = this.#replica
    // The primary's log may have brought some of them again.
    const frames = this.#discarded.splice(0).filter(({ frameNo }) => frameNo > last)
    if (frames.length === 0) return
    sources.rollBackDiscarded(last)
    for (const { kind, source, seq, frameNo, data } of frames) {
      if (kind !== 'timer' && source !== '') sources.record(source, seq, frameNo, data)
    }
    this.#process({ frames, reports: [] }, skip)
  }

  #process({ frames, reports }: Drained, skip?: number): void {
    const { ledger } = this.#replica
    for (const frame of frames) {
      if (frame.frameNo === skip) this.#replica.skip(this.divergence.toLocalFrame(frame))
      else this.#replica.apply(this.divergence.toLocalFrame(frame))
      // Notices free the outbox space that later frames need.
      if (ledger.isBatchLarge) this.#applyDueReports(reports)
    }
    this.#applyDueReports(reports)
    this.#replica.sources.rollBackDiscarded(this.#replica.frameNo)
  }

  /** Stores new outputs, then removes and applies the reports whose frames are processed. */
  #applyDueReports(reports: OutputReport[]): void {
    const { ledger, frameNo } = this.#replica
    ledger.store()
    const firstLater = reports.findIndex(({ processed }) => processed > frameNo)
    const due = reports.splice(0, firstLater < 0 ? reports.length : firstLater)
    for (const report of due) this.divergence.applyReport(report)
  }
}

/**
 * Compares this member's state and outputs with the primary's, and reports a difference as a fault.
 * The states of different programs are not compared. If their outputs may differ too,
 * `MixedOutputTracker` interprets the reports.
 */
class DivergenceCheck<State> {
  /** Why the last digest could not be computed here. */
  failure: string | undefined
  readonly #replica: Replica<State>
  readonly #clock: ClockPort
  readonly #versions: VersionComparison
  readonly #events: ServerEvents
  #equalAt = 0
  #passStartedAt = 0
  #mixedOutputs: MixedOutputTracker | undefined
  #isSameProgram = true
  /** Whether the primary's digests include the results since the stream began. */
  #hasResults = false

  constructor({ replica, options, versions, events }: ServerContext<State>) {
    this.#replica = replica
    this.#clock = options.clock
    this.#versions = versions
    this.#events = events
  }

  /** The last frame after which a snapshot or a digest showed both states to be equal. */
  get equalAt(): number {
    return this.#equalAt
  }

  /** Undefined unless the primary that was followed last runs a different version. */
  get mixedOutputs(): MixedOutputTracker | undefined {
    return this.#mixedOutputs
  }

  /** A new stream starts after the last frame processed. */
  begin(): void {
    const { ledger, frameNo } = this.#replica
    ledger.frameDigests = undefined
    const { match, peerProtocol } = this.#versions
    this.#isSameProgram = match === 'equal'
    this.#hasResults = peerProtocol >= 3
    this.#mixedOutputs = match === 'mixed' ? new MixedOutputTracker(ledger, frameNo) : undefined
  }

  /** Returns the primary's frame in the form that this member's version must process. */
  toLocalFrame(frame: LoggedFrame): LoggedFrame {
    return this.#isSameProgram ? frame : toLocalTimerFrame(frame, this.#replica.timers)
  }

  /** Records that both states are equal after the last frame processed. */
  markEqual(epoch: Epoch): void {
    this.failure = undefined
    this.#equalAt = this.#replica.frameNo
    this.#replica.markEqual(epoch)
  }

  /** Compares the state with the primary's digest for the last frame processed. */
  checkState({ frameNo, digest, slice }: StateDigest, epoch: Epoch): SyncLossReason | undefined {
    if (!this.#isSameProgram) return undefined
    let own: { readonly digest: bigint; readonly isLast: boolean } | undefined
    try {
      own = slice ? this.#replica.digestSlice(slice) : { digest: this.#wholeDigest(), isLast: true }
    } catch (error) {
      this.failure = reasonOf(error)
    }
    if (slice?.index === 0) this.#passStartedAt = frameNo
    if (own === undefined) return undefined
    if ((own.digest ^ BigInt(this.#hasResults ? this.#replica.results.total : 0)) === digest) {
      if (slice === undefined) this.markEqual(epoch)
      else if (own.isLast) this.#onPassEqual()
      return undefined
    }
    const text =
      `the states or replies of the members differ after frame ${frameNo} ` +
      `but were equal after ${this.#equalAt}; ${divergenceAdvice}`
    this.#events.fault(new PairError('ERR_HOTPAIR_DIVERGED', text), frameNo)
    return 'state'
  }

  #wholeDigest(): bigint {
    const startedAt = this.#clock.now()
    const digest = this.#replica.digest()
    this.#replica.digestMs = elapsed(startedAt, this.#clock.now())
    return digest
  }

  #onPassEqual(): void {
    this.failure = undefined
    this.#equalAt = this.#passStartedAt
  }

  /** Marks outputs as sent by the primary. All frames of the report must be processed. */
  applyReport({ processed, notices, said }: OutputReport): SyncLossReason | undefined {
    if (this.#mixedOutputs === undefined) this.#replica.ledger.peerSent(notices)
    else if (said !== undefined) this.#mixedOutputs.apply(said, processed)
    return this.checkOutputs()
  }

  /** Reports an output that differs from the one that the primary sent under the same number. */
  checkOutputs(): SyncLossReason | undefined {
    const { divergence } = this.#replica.ledger
    if (divergence === undefined) return undefined
    const { channel, number, frameNo } = divergence
    const origin = frameNo === undefined ? 'not produced here' : `of frame ${frameNo}`
    const text =
      `output ${number} of channel ${JSON.stringify(channel)}, ${origin}, ` +
      `differs between the members; ${divergenceAdvice}`
    const error = new PairError('ERR_HOTPAIR_DIVERGED', text)
    this.#events.fault(error, frameNo ?? this.#replica.frameNo, channel)
    return 'divergence'
  }
}

/**
 * Limits a follower's turn to `turnMs`. A clock read costs as much as a small frame, so while
 * frames are fast there is one per `framesPerClockRead`. A slowdown is noticed within that many.
 */
class TurnBudget {
  readonly #clock: ClockPort
  #startedAt: Instant = instant(0)
  #lastReadAt: Instant = instant(0)
  #framesUntilRead = 0

  constructor(clock: ClockPort) {
    this.#clock = clock
  }

  begin(): void {
    this.#startedAt = this.#clock.now()
    this.#lastReadAt = this.#startedAt
    this.#framesUntilRead = 0
  }

  /** Call once after each frame. */
  isSpent(): boolean {
    if (this.#framesUntilRead > 0) {
      this.#framesUntilRead -= 1
      return false
    }
    const now = this.#clock.now()
    const areFramesFast = elapsed(this.#lastReadAt, now) < turnMs / 4
    this.#lastReadAt = now
    if (areFramesFast) this.#framesUntilRead = framesPerClockRead - 1
    return elapsed(this.#startedAt, now) >= turnMs
  }
}

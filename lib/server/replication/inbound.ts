/**
 * The receiving half of replication: the follower's end of an `OutboundStream`. It stages the
 * snapshot, buffers and acknowledges frames, and passes them to the replica through its handlers.
 *
 * A frame is acknowledged once it is received in order. It is processed only after the primary has
 * processed it, so that a fatal input cannot kill both members at once (docs/PROTOCOL.md#13). A
 * notice is applied once the frames before it are processed. A large backlog delays
 * acknowledgements, which slows the primary; above `lagFrames` the follower has lost sync.
 */

import { PairError } from '../../api/errors.js'
import type { SyncLossReason } from '../../core/event.js'
import type { PeerLink } from '../../ports/peer.js'
import { Arena } from '../../util/arena.js'
import type { Epoch, HistoryId } from '../../util/branded.js'
import { Deque } from '../../util/deque.js'
import {
  type FrameMessage,
  type Message,
  type ProgressMessage,
  type SentNotice,
  type StateDigest,
  writeMessage,
} from '../../wire/message.js'
import type { MixedProgressMessage } from '../../wire/mixed-version.js'
import { PacketWriter } from '../../wire/packet.js'
import type { PositionMessage } from '../../wire/storage-messages.js'
import { FrameLog, type LoggedFrame } from '../replica/frame-log.js'
import {
  type SnapshotHeader,
  SnapshotStaging,
  type StagingParts,
  type TransferMessage,
} from '../transfer/receiver.js'

/** A turn ends after this many frames, or earlier by `isTurnOver`. */
const maxFramesPerTurn = 512
/** At one digest per thousand frames, a follower reaches this by lagging a million frames. */
const maxExpectedDigests = 1_024

/** A handler that returns a reason has found that the follower lost sync. */
export interface InboundHandlers {
  /** A frame has arrived in order and joined the backlog. */
  frameReceived(frame: LoggedFrame, epoch: Epoch): void
  /** These frames of the backlog will never be processed. */
  framesDiscarded(frames: Iterable<LoggedFrame>): void
  process(frame: LoggedFrame): SyncLossReason | undefined
  /** `expected` is a state digest that the primary computed after the last frame processed. */
  compare(expected: StateDigest, epoch: Epoch): SyncLossReason | undefined
  /** Stores and checks the outputs of the frames just processed. */
  flushOutputs(): SyncLossReason | undefined
  /** Called once all frames of the report are processed. */
  applyReport(report: OutputReport): SyncLossReason | undefined
  /** Installs a complete snapshot. Throws if it cannot be used. */
  install(snapshot: Uint8Array, header: SnapshotHeader): void
  /** The snapshot is installed, and the stream follows its epoch. */
  installed(header: SnapshotHeader): void
  transferFailed(error: PairError): void
  lostSync(reason: SyncLossReason): void
  /** The last frame that the disk and the comparison allow to be acknowledged. Default: any. */
  acknowledgeable?(): number
  /** Whether the current turn has used up its time. */
  isTurnOver(): boolean
  /** Calls `turn()` as soon as the current code returns or, with `afterIo`, after pending I/O. */
  schedule(afterIo: boolean): void
}

/** The outputs that the primary had delivered when it had processed the frame `processed`. */
export interface OutputReport {
  readonly processed: number
  readonly notices: readonly SentNotice[]
  /** Replaces the notices if the primary runs a different version. */
  readonly said: MixedProgressMessage | undefined
}

interface InboundLimits {
  readonly stateBytes: number
  readonly unacknowledgedBytes: number
  /** The largest backlog. Acknowledgements run at most half of this ahead of processing. */
  readonly lagFrames: number
  readonly packetBytes: number
}

export class InboundStream {
  readonly #handlers: InboundHandlers
  readonly #limits: InboundLimits
  readonly #writer: PacketWriter
  readonly #staging: SnapshotStaging
  /** The frames that are received but not processed. Their data is copied into `#arena`. */
  readonly #backlog = new FrameLog()
  readonly #arena = new Arena()
  readonly #digests = new ExpectedDigests()
  readonly #reports = new ReportQueue()
  readonly #acks = new AckState()
  #link: PeerLink | undefined
  #epoch: Epoch | undefined
  /** While following: `#lastProcessed <= #primaryProcessed <= #lastReceived`. */
  #lastReceived = 0
  #primaryProcessed = 0
  /** The last progress message received. The count restarts on each link. */
  #progressNo = 0
  #isScheduled = false

  constructor(parts: StagingParts, limits: InboundLimits, handlers: InboundHandlers) {
    this.#staging = new SnapshotStaging(parts, limits.stateBytes)
    this.#limits = limits
    this.#handlers = handlers
    this.#writer = new PacketWriter(limits.packetBytes)
  }

  /** The epoch being followed; undefined until a snapshot is installed. */
  get epoch(): Epoch | undefined {
    return this.#epoch
  }

  /** The last frame acknowledged. A paired primary cannot have sent outputs of later frames. */
  get acked(): number {
    return this.#acks.frameNo
  }

  get backlog(): Pick<FrameLog, 'length' | 'spanMs'> & Iterable<LoggedFrame> {
    return this.#backlog
  }

  /** The transfer request whose stream is awaited or followed. */
  get latestRequestNo(): number {
    return this.#staging.latestRequestNo
  }

  get #lastProcessed(): number {
    return this.#lastReceived - this.#backlog.length
  }

  // The link and the follower's requests

  attach(link: PeerLink): void {
    this.#link = link
  }

  detach(): void {
    this.#link = undefined
    this.#acks.pause()
    this.#reports.detach()
    this.#staging.detach()
    this.#writer.take()
  }

  close(): void {
    this.reset()
    this.detach()
  }

  /** `preface` offers the stored state as a basis, or says that the results have differed. */
  requestTransfer(
    highest: Epoch,
    preface?: Omit<PositionMessage, 'ask'> | { readonly type: 'differs' },
  ): void {
    this.reset()
    const ask = this.#staging.nextRequest()
    if (preface) this.send({ ...preface, ask })
    this.send({ type: 'ask-load', ask, highest })
  }

  /** Asks the primary to stop the latest transfer. Protocol version 1 has no way to do so. */
  rejectTransfer(reason: string): void {
    if (this.#link === undefined || this.#link.hello.protocol < 2) return
    this.send({ type: 'refuse-load', ask: this.#staging.latestRequestNo, reason })
  }

  requestResume(epoch: Epoch, history: HistoryId): void {
    this.send({ type: 'ask-resume', epoch, history, frameNo: this.#lastReceived })
  }

  forward(source: string, seq: number, data: Uint8Array): void {
    this.send({ type: 'forward', source, seq, data })
  }

  /** Does nothing without a link. */
  send(message: Message): void {
    if (this.#link === undefined) return
    writeMessage(this.#writer, message)
    this.#link.write(this.#writer.take())
  }

  // Receiving

  /** Returns false for a protocol violation, as do the handlers below. */
  onMessage(message: Message): boolean {
    switch (message.type) {
      case 'frame':
        return this.#onFrame(message)
      case 'progress':
        return this.#onProgress(message)
      case 'begin-pages':
      case 'begin-load':
      case 'chunk':
      case 'log':
      case 'end-log':
        this.#onTransferMessage(message)
        return true
      case 'resume':
        return this.#onResume(message)
      case 'said':
        if (message.epoch === this.#epoch) this.#reports.addSaid(message)
        return true
      case 'digest':
        if (message.epoch === this.#epoch) this.#digests.add(message)
        this.#schedule(false)
        return true
      default:
        return false
    }
  }

  #onFrame(message: FrameMessage): boolean {
    if (this.#epoch === undefined || message.epoch < this.#epoch) return true
    if (message.epoch > this.#epoch) return false
    if (message.frameNo !== this.#lastReceived + 1) {
      this.#handlers.lostSync('gap')
      return true
    }
    const { frameNo, stamp, kind, source, seq, data } = message
    const frame: LoggedFrame = { frameNo, stamp, kind, source, seq, data: this.#arena.copy(data) }
    this.#backlog.push(frame)
    this.#lastReceived = frameNo
    this.#handlers.frameReceived(frame, message.epoch)
    if (this.#backlog.length === this.#limits.lagFrames + 1) this.#handlers.lostSync('lag')
    this.#schedule(false)
    return true
  }

  #onProgress(message: ProgressMessage): boolean {
    if (this.#epoch === undefined || message.epoch < this.#epoch) return true
    if (message.epoch > this.#epoch || message.progressNo !== this.#progressNo + 1) return false
    if (message.done > this.#lastReceived) return false
    this.#progressNo = message.progressNo
    this.#primaryProcessed = Math.max(this.#primaryProcessed, message.done)
    this.#reports.push(message)
    this.#schedule(false)
    return true
  }

  #onResume(message: Extract<Message, { type: 'resume' }>): boolean {
    // The stream was abandoned after the request was sent.
    if (this.#epoch === undefined) return true
    if (message.epoch !== this.#epoch || message.frameNo !== this.#lastReceived) return false
    this.#progressNo = 0
    this.#acks.resume()
    this.#schedule(false)
    return true
  }

  #onTransferMessage(message: TransferMessage): void {
    const result = this.#staging.onMessage(message, this.#link, this.#handlers.install)
    if (result instanceof PairError) {
      this.reset()
      this.#handlers.transferFailed(result)
    } else if (result !== undefined) {
      this.#staging.cancel()
      this.#start(result.epoch, result.frameNo)
      this.#acks.forceNext()
      this.#handlers.installed(result)
      this.#schedule(false)
    }
  }

  // Acknowledging and processing

  #schedule(afterIo: boolean): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#handlers.schedule(afterIo)
  }

  /** Acknowledges before processing, so that the primary does not wait for the application. */
  turn(): void {
    this.#isScheduled = false
    this.acknowledge()
    if (!this.#process(maxFramesPerTurn)) return
    this.acknowledge()
    const next = this.#backlog.first
    if (next !== undefined && next.frameNo <= this.#primaryProcessed) this.#schedule(true)
  }

  acknowledge(): void {
    const epoch = this.#epoch
    if (epoch === undefined || this.#link === undefined) return
    const { unacknowledgedBytes, lagFrames } = this.#limits
    // A slow follower withholds acknowledgements, which slows the primary to its pace.
    const stored = this.#handlers.acknowledgeable?.() ?? this.#lastReceived
    const maxFrameNo = Math.min(this.#lastReceived, this.#lastProcessed + lagFrames / 2, stored)
    const isBacklogFull = this.#backlog.bytes > unacknowledgedBytes
    const frameNo = isBacklogFull ? this.acked : Math.max(this.acked, Math.floor(maxFrameNo))
    if (!this.#acks.advance(frameNo, this.#progressNo)) return
    this.send({ type: 'acknowledge', epoch, frameNo, progressNo: this.#progressNo })
  }

  /**
   * Processes frames that the primary has processed, and applies their reports. Only a regular turn
   * is limited in time. Returns false if the stream has ended or lost sync.
   */
  #process(maxFrames: number): boolean {
    let reason = this.#compareDigests()
    for (let count = 0; count < maxFrames && !reason && this.#epoch !== undefined; count += 1) {
      const frame = this.#backlog.first
      if (frame === undefined || frame.frameNo > this.#primaryProcessed) break
      if (count > 0 && maxFrames === maxFramesPerTurn && this.#handlers.isTurnOver()) break
      this.#backlog.shift()
      reason = this.#handlers.process(frame) ?? this.#compareDigests()
    }
    // The application may have closed the member from `process`.
    if (this.#epoch === undefined) return false
    const { applyReport } = this.#handlers
    reason ??=
      this.#handlers.flushOutputs() ?? this.#reports.applyUpTo(this.#lastProcessed, applyReport)
    if (reason) this.#handlers.lostSync(reason)
    return reason === undefined
  }

  /** Compares the state with the primary's digests for the last frame processed. */
  #compareDigests(): SyncLossReason | undefined {
    for (;;) {
      const expected = this.#digests.take(this.#lastProcessed)
      if (expected === undefined || this.#epoch === undefined) return undefined
      const reason = this.#handlers.compare(expected, this.#epoch)
      if (reason) return reason
    }
  }

  /** Processes the whole backlog at once. Returns false unless it ends, in sync, at `frameNo`. */
  catchUp(frameNo: number): boolean {
    if (this.#lastReceived !== frameNo) return false
    this.#primaryProcessed = frameNo
    const isInSync = this.#process(Number.POSITIVE_INFINITY)
    return isInSync && this.#backlog.length === 0 && this.#reports.length === 0
  }

  // Starting and stopping

  /** Follows `epoch` without a snapshot. The replica must be at `frameNo` already. */
  followFrom(epoch: Epoch, frameNo: number): void {
    this.reset()
    this.#start(epoch, frameNo)
  }

  /** Also cancels a transfer in progress. Frames of the current stream are still received. */
  stopAcknowledging(): void {
    this.#staging.cancel()
    this.#acks.stop()
  }

  /** Stops following and discards the backlog. The replica's state is not affected. */
  reset(): void {
    this.#stop()
    if (this.#backlog.length > 0) this.#handlers.framesDiscarded(this.#backlog)
    this.#backlog.clear()
  }

  /** Stops following, and removes all reports and the backlog before the frame `end`. */
  drain(end: number = Number.POSITIVE_INFINITY): {
    frames: LoggedFrame[]
    reports: OutputReport[]
  } {
    const frames = [...this.#backlog].filter(({ frameNo }) => frameNo < end)
    this.#backlog.trim(end - 1)
    const reports = this.#reports.drain()
    this.#stop()
    return { frames, reports }
  }

  #start(epoch: Epoch, frameNo: number): void {
    this.#epoch = epoch
    this.#lastReceived = frameNo
    this.#primaryProcessed = frameNo
    this.#progressNo = 0
    this.#acks.start(frameNo)
  }

  /** Later messages of the stream are ignored. */
  #stop(): void {
    this.stopAcknowledging()
    this.#epoch = undefined
    this.#reports.clear()
    this.#digests.clear()
  }
}

/** The last acknowledgement, and whether another may and must be sent. */
class AckState {
  #frameNo = 0
  #progressNo = 0
  #isEnabled = false
  /** Set between links, because the next link would misread the old progress numbers. */
  #isPaused = false
  /** The next acknowledgement is sent even if nothing has changed. */
  #isForced = false

  get frameNo(): number {
    return this.#frameNo
  }

  /** Enables acknowledgements. The primary knows that the follower has all up to `frameNo`. */
  start(frameNo: number): void {
    this.#frameNo = frameNo
    this.#progressNo = 0
    this.#isEnabled = true
    this.#isPaused = false
    this.#isForced = false
  }

  stop(): void {
    this.#isEnabled = false
  }

  pause(): void {
    this.#isPaused = true
  }

  /** Repeats the last acknowledgement, which may have been lost with the old link. */
  resume(): void {
    this.#isPaused = false
    this.#progressNo = 0
    this.#isForced = true
  }

  forceNext(): void {
    this.#isForced = true
  }

  /** Returns whether to send this acknowledgement, and if so records it as sent. */
  advance(frameNo: number, progressNo: number): boolean {
    if (!this.#isEnabled || this.#isPaused) return false
    const isUnchanged = frameNo === this.#frameNo && progressNo === this.#progressNo
    if (isUnchanged && !this.#isForced) return false
    this.#frameNo = frameNo
    this.#progressNo = progressNo
    this.#isForced = false
    return true
  }
}

/**
 * The primary's state digests for frames that are not processed here yet. A digest above the limit
 * or out of order is dropped, which only loses one comparison or pass.
 */
export class ExpectedDigests {
  readonly #queue = new Deque<StateDigest>()
  /** The last digest was dropped, so the rest of its pass must be dropped too. */
  #hasDropped = false

  add(digest: StateDigest): void {
    const { last, length } = this.#queue
    const continuesPass = digest.slice !== undefined && digest.slice.index > 0
    const isOutOfOrder = last !== undefined && last.frameNo > digest.frameNo
    this.#hasDropped =
      length >= maxExpectedDigests || isOutOfOrder || (continuesPass && this.#hasDropped)
    if (!this.#hasDropped) this.#queue.push(digest)
  }

  /** Removes the digests before `frameNo`, and the next one for that frame, which it returns. */
  take(frameNo: number): StateDigest | undefined {
    for (let { first } = this.#queue; first !== undefined; { first } = this.#queue) {
      if (first.frameNo > frameNo) return undefined
      this.#queue.shift()
      if (first.frameNo === frameNo) return first
    }
    return undefined
  }

  clear(): void {
    this.#queue.clear()
  }
}

/** The primary's output reports, which wait until their frames are processed here. */
class ReportQueue {
  readonly #queue = new Deque<OutputReport>()
  /** Belongs to the next progress message. */
  #said: MixedProgressMessage | undefined

  get length(): number {
    return this.#queue.length
  }

  /** Of several `said` messages in a row, all but the first only add channels. */
  addSaid(said: MixedProgressMessage): void {
    const { channels = [], ...first } = this.#said ?? {}
    this.#said = { ...said, ...first, channels: [...channels, ...said.channels] }
  }

  /** The link is down, so the progress message for `#said` will not arrive. */
  detach(): void {
    this.#said = undefined
  }

  push({ done: processed, sent: notices }: ProgressMessage): void {
    const said = this.#said
    this.#said = undefined
    if (notices.length > 0 || said !== undefined) this.#queue.push({ processed, notices, said })
  }

  /** Removes and applies the reports up to `frameNo`, stopping at the first that fails. */
  applyUpTo(frameNo: number, apply: InboundHandlers['applyReport']): SyncLossReason | undefined {
    while (this.#queue.first !== undefined && this.#queue.first.processed <= frameNo) {
      const report = this.#queue.shift()
      const reason = report && apply(report)
      if (reason) return reason
    }
    return undefined
  }

  drain(): OutputReport[] {
    const reports = [...this.#queue]
    this.clear()
    return reports
  }

  clear(): void {
    this.#queue.clear()
    this.#said = undefined
  }
}

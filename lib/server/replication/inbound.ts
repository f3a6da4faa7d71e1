/**
 * The receiving half of replication: the follower's end of an `OutboundStream`. It buffers and
 * acknowledges frames, and holds them, their digests and their reports until `Standby` takes them.
 *
 * A frame is acknowledged once it is received in order. It is processed only after the primary has
 * processed it, so that a fatal input cannot kill both members at once (docs/PROTOCOL.md#standby-lag-and-flow-control). A
 * notice is applied once the frames before it are processed. A large backlog delays
 * acknowledgements, which slows the primary; above `lagFrames` the follower has lost sync.
 *
 * A standby may *delegate* acknowledgements to its link's thread. Whatever stops the stream first
 * *recalls* them, which brings every acknowledged frame into the backlog (docs/PROTOCOL.md#the-native-link).
 */

import type { SyncLossReason } from '../../core/event.js'
import type { Acknowledged, Acknowledger } from '../../ports/peer.js'
import { Arena } from '../../util/arena.js'
import type { Epoch, HistoryId } from '../../util/branded.js'
import { Deque } from '../../util/deque.js'
import { supports } from '../../wire/capabilities.js'
import type {
  FrameMessage,
  Message,
  ProgressMessage,
  SentNotice,
  StateDigest,
} from '../../wire/message.js'
import type { MixedProgressMessage } from '../../wire/mixed-version.js'
import type { Comparison } from '../../wire/verification.js'
import type { PeerConnection } from '../context.js'
import { FrameLog, type LoggedFrame } from '../replica/frame-log.js'

/** At one digest per thousand frames, a follower reaches this by lagging a million frames. */
const maxExpectedDigests = 1_024

interface InboundHandlers {
  /** A frame has arrived in order and joined the backlog. */
  frameReceived(frame: LoggedFrame, epoch: Epoch): void
  lostSync(reason: SyncLossReason): void
  /** There may be something to acknowledge or to take. */
  changed(): void
}

/** The outputs that the primary had delivered when it had processed the frame `processed`. */
export interface OutputReport {
  readonly processed: number
  readonly notices: readonly SentNotice[]
  /** Replaces the notices if the primary runs a different version. */
  readonly said: MixedProgressMessage | undefined
}

interface InboundLimits {
  readonly unacknowledgedBytes: number
  /** The largest backlog. Acknowledgements run at most half of this ahead of processing. */
  readonly lagFrames: number
}

export class InboundStream {
  /** As of the last delegation. Unlike `acked`, it includes frames that are still in the link. */
  ackedByThread = 0
  readonly #handlers: InboundHandlers
  readonly #limits: InboundLimits
  readonly #peer: PeerConnection
  /** The frames that are received but not processed. Their data is copied into `#arena`. */
  readonly #backlog = new FrameLog()
  readonly #arena = new Arena()
  readonly #digests = new ExpectedDigests()
  readonly #reports = new ReportQueue()
  readonly #acks = new AckState()
  #epoch: Epoch | undefined
  #lastReceived = 0
  #primaryProcessed = 0
  /** The last progress message received. The count restarts on each link. */
  #progressNo = 0
  /** The last of them whose acknowledgement the primary waits for. */
  #awaitedProgressNo = 0
  /** The thread that sends the acknowledgements at present. */
  #delegate: Acknowledger | undefined

  constructor(peer: PeerConnection, limits: InboundLimits, handlers: InboundHandlers) {
    this.#peer = peer
    this.#limits = limits
    this.#handlers = handlers
  }

  /** The epoch being followed; undefined until a snapshot is installed. */
  get epoch(): Epoch | undefined {
    return this.#epoch
  }

  /**
   * The last frame acknowledged, which is exact after `recall`. A paired primary cannot have sent
   * outputs of later frames.
   */
  get acked(): number {
    return this.#acks.frameNo
  }

  /** False once the core has stopped acknowledgements, and between links. */
  get isAcknowledging(): boolean {
    return this.#acks.isOpen
  }

  get delegate(): Pick<Acknowledger, 'collect'> | undefined {
    return this.#delegate
  }

  get backlog(): Pick<FrameLog, 'length' | 'spanMs'> & Iterable<LoggedFrame> {
    return this.#backlog
  }

  #lastProcessed(): number {
    return this.#lastReceived - this.#backlog.length
  }

  /** Holds while following. `processed` is the replica's last frame. */
  brokenInvariant(processed: number): string | undefined {
    if (processed !== this.#lastProcessed()) return 'the backlog does not continue the replica'
    if (processed > this.#primaryProcessed) return 'a follower has run a frame before its primary'
    if (this.#primaryProcessed > this.#lastReceived) return 'a frame is due before it is received'
    return this.acked > this.#lastReceived
      ? 'a frame is acknowledged before it is received'
      : undefined
  }

  // The link

  onLinkDown(): void {
    this.#acks.pause()
    this.recall()
    this.#reports.detach()
  }

  requestResume(epoch: Epoch, history: HistoryId): void {
    this.#peer.send({ type: 'ask-resume', epoch, history, frameNo: this.#lastReceived })
  }

  // Receiving

  /** Returns false for a protocol violation, as do the handlers below. */
  onMessage(message: Message): boolean {
    switch (message.type) {
      case 'frame':
        return this.#onFrame(message)
      case 'progress':
        return this.#onProgress(message)
      case 'resume':
        return this.#onResume(message)
      case 'said':
        if (message.epoch === this.#epoch) this.#reports.addSaid(message)
        return true
      case 'digest':
      case 'compare':
        if (message.epoch === this.#epoch) this.#digests.add(message)
        this.#handlers.changed()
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
    const { frameNo, stamp, kind, source, seq, outcome } = message
    const data = this.#arena.copy(message.data)
    const frame: LoggedFrame = outcome
      ? { frameNo, stamp, kind, source, seq, data, outcome: this.#arena.copy(outcome) }
      : { frameNo, stamp, kind, source, seq, data }
    this.#backlog.push(frame)
    this.#lastReceived = frameNo
    this.#handlers.frameReceived(frame, message.epoch)
    if (this.#backlog.length === this.#limits.lagFrames + 1) this.#handlers.lostSync('lag')
    this.#handlers.changed()
    return true
  }

  #onProgress(message: ProgressMessage): boolean {
    if (this.#epoch === undefined || message.epoch < this.#epoch) return true
    if (message.epoch > this.#epoch || message.progressNo !== this.#progressNo + 1) return false
    if (message.done > this.#lastReceived) return false
    this.#progressNo = message.progressNo
    const isAwaited =
      message.sent.length > 0 || !supports(this.#peer.link?.hello, 'unawaitedProgress')
    if (isAwaited) this.#awaitedProgressNo = message.progressNo
    this.#primaryProcessed = Math.max(this.#primaryProcessed, message.done)
    this.#reports.push(message)
    this.#handlers.changed()
    return true
  }

  #onResume(message: Extract<Message, { type: 'resume' }>): boolean {
    // The stream was abandoned after the request was sent.
    if (this.#epoch === undefined) return true
    if (message.epoch !== this.#epoch || message.frameNo !== this.#lastReceived) return false
    this.recall()
    this.#progressNo = 0
    this.#awaitedProgressNo = 0
    this.#acks.resume()
    this.#handlers.changed()
    return true
  }

  // Acknowledging and processing

  /**
   * `allowed` is the last frame that the disk and the comparison of results allow. With a
   * `threadLimit`, the link's thread may acknowledge up to that frame.
   */
  acknowledge(allowed: number, threadLimit?: number): void {
    const isDelegating = threadLimit !== undefined && allowed === Number.POSITIVE_INFINITY
    if (this.#delegate && isDelegating && this.#tryDelegate(threadLimit)) return
    this.recall()
    const epoch = this.#epoch
    if (epoch === undefined || this.#peer.link === undefined) return
    const maxFrameNo = Math.min(this.#lastReceived, this.#maxAcked(), allowed)
    const frameNo = this.#roomBytes() < 0 ? this.acked : Math.max(this.acked, maxFrameNo)
    if (this.#acks.advance(frameNo, this.#awaitedProgressNo))
      this.#peer.send({ type: 'acknowledge', epoch, frameNo, progressNo: this.#progressNo })
    if (isDelegating) this.#tryDelegate(threadLimit)
  }

  /** A slow follower withholds acknowledgements, which slows the primary to its pace. */
  #maxAcked(): number {
    return this.#lastProcessed() + Math.floor(this.#limits.lagFrames / 2)
  }

  #roomBytes(): number {
    return this.#limits.unacknowledgedBytes - this.#backlog.bytes
  }

  #tryDelegate(limit: number): boolean {
    const thread = this.#peer.link?.acknowledger
    if (thread === undefined || this.#epoch === undefined || !this.#acks.isOpen) return false
    const frameNo = thread.delegate({
      epoch: this.#epoch,
      received: this.#lastReceived,
      processed: this.#lastProcessed(),
      progressNo: this.#progressNo,
      awaitedProgressNo: this.#awaitedProgressNo,
      acked: this.#acks,
      maxFrameNo: Math.min(this.#maxAcked(), limit),
      roomBytes: this.#roomBytes(),
    })
    if (frameNo === undefined) return false
    this.#delegate = thread
    this.ackedByThread = frameNo
    this.#acks.frameNo = Math.min(frameNo, this.#lastReceived)
    return true
  }

  /** Takes the acknowledgements back from the thread, with all frames and notices that they cover. */
  recall(): void {
    if (this.#delegate === undefined) return
    const { frameNo, progressNo } = this.#delegate.revoke()
    this.#delegate = undefined
    this.#acks.frameNo = Math.min(frameNo, this.#lastReceived)
    this.#acks.progressNo = Math.min(progressNo, this.#awaitedProgressNo)
    // Only a local bug ends a link before its acknowledged packets are delivered.
    if (frameNo > this.#lastReceived || progressNo > this.#progressNo)
      this.#handlers.lostSync('gap')
    this.#handlers.changed()
  }

  /** The last frame that the primary has reported as processed. */
  get primaryProcessed(): number {
    return this.#primaryProcessed
  }

  /** Whether the primary has processed the first frame of the backlog. */
  get hasFrameDue(): boolean {
    return this.#epoch !== undefined && this.#lastProcessed() < this.#primaryProcessed
  }

  /** No frame or report is left. */
  get isEmpty(): boolean {
    return this.#backlog.length === 0 && this.#reports.length === 0
  }

  /** The caller must process the frame before it takes anything else. */
  takeFrame(): LoggedFrame | undefined {
    return this.hasFrameDue ? this.#backlog.shift() : undefined
  }

  /** The primary's next digest for the last frame taken. */
  takeDigest(): StateDigest | Comparison | undefined {
    return this.#digests.take(this.#lastProcessed())
  }

  /** The next report whose frames are all taken. */
  takeReport(): OutputReport | undefined {
    return this.#reports.take(this.#lastProcessed())
  }

  /** The primary has stopped after `frameNo`. Returns false unless that is the last one received. */
  endAt(frameNo: number): boolean {
    if (this.#lastReceived === frameNo) this.#primaryProcessed = frameNo
    return this.#lastReceived === frameNo
  }

  // Starting and stopping

  /** Follows `epoch` after `frameNo`. `isAcknowledged`: the primary knows that it has that frame. */
  start(epoch: Epoch, frameNo: number, { isAcknowledged }: { isAcknowledged: boolean }): void {
    this.recall()
    this.#epoch = epoch
    this.#lastReceived = frameNo
    this.#primaryProcessed = frameNo
    this.#progressNo = 0
    this.#awaitedProgressNo = 0
    this.#acks.start(frameNo, !isAcknowledged)
  }

  stopAcknowledging(): void {
    this.#acks.stop()
    this.recall()
  }

  /** Stops following, and returns the backlog, which will never be taken. */
  reset(): readonly LoggedFrame[] {
    this.stopAcknowledging()
    const frames = [...this.#backlog]
    this.#stop()
    this.#backlog.clear()
    return frames
  }

  /** Stops following, and removes all reports and the backlog before the frame `end`. */
  drain(end: number = Number.POSITIVE_INFINITY): {
    frames: LoggedFrame[]
    reports: OutputReport[]
  } {
    this.stopAcknowledging()
    const frames = [...this.#backlog].filter(({ frameNo }) => frameNo < end)
    this.#backlog.trim(end - 1)
    const reports = this.#reports.drain()
    this.#stop()
    return { frames, reports }
  }

  /** Later messages of the stream are ignored. */
  #stop(): void {
    this.#epoch = undefined
    this.#reports.clear()
    this.#digests.clear()
  }
}

/** The last acknowledgement, and whether another may and must be sent. */
class AckState implements Acknowledged {
  frameNo = 0
  progressNo = 0
  #isEnabled = false
  /** Set between links, because the next link would misread the old progress numbers. */
  #isPaused = false
  /** The next acknowledgement is sent even if nothing has changed. */
  #isForced = false

  get isOpen(): boolean {
    return this.#isEnabled && !this.#isPaused
  }

  /** Enables acknowledgements for the frames after `frameNo`. */
  start(frameNo: number, isForced: boolean): void {
    this.frameNo = frameNo
    this.progressNo = 0
    this.#isEnabled = true
    this.#isPaused = false
    this.#isForced = isForced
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
    this.progressNo = 0
    this.#isForced = true
  }

  /** Returns whether to send this acknowledgement, and if so records it as sent. */
  advance(frameNo: number, progressNo: number): boolean {
    if (!this.isOpen) return false
    const isUnchanged = frameNo === this.frameNo && progressNo === this.progressNo
    if (isUnchanged && !this.#isForced) return false
    this.frameNo = frameNo
    this.progressNo = progressNo
    this.#isForced = false
    return true
  }
}

/**
 * The primary's state digests for frames that are not processed here yet. A digest above the limit
 * or out of order is dropped, which only loses one comparison or pass.
 */
export class ExpectedDigests {
  readonly #queue = new Deque<StateDigest | Comparison>()
  /** The last digest was dropped, so the rest of its pass must be dropped too. */
  #hasDropped = false

  add(digest: StateDigest | Comparison): void {
    // The primary waits for the answer to a check, and bounds how many slices are unanswered.
    if ('checkNo' in digest && digest.checkNo > 0) return void this.#queue.push(digest)
    const { last, length } = this.#queue
    const continuesPass = digest.slice !== undefined && digest.slice.index > 0
    const isOutOfOrder = last !== undefined && last.frameNo > digest.frameNo
    this.#hasDropped =
      length >= maxExpectedDigests || isOutOfOrder || (continuesPass && this.#hasDropped)
    if (!this.#hasDropped) this.#queue.push(digest)
  }

  /** Removes the digests before `frameNo`, and the next one for that frame, which it returns. */
  take(frameNo: number): StateDigest | Comparison | undefined {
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

  take(frameNo: number): OutputReport | undefined {
    const { first } = this.#queue
    return first !== undefined && first.processed <= frameNo ? this.#queue.shift() : undefined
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

/**
 * The sending half of replication: the primary's stream to its follower, which `InboundStream`
 * receives. It carries a snapshot, then every frame, and progress messages that report the frames
 * processed and the outputs delivered (*notices*).
 *
 * Frames and notices are kept until they are acknowledged, so a broken link costs only a
 * retransmission. Writing follows the socket's back-pressure: it never buffers more than its
 * high-water mark plus one write. The stream reports how far the follower has caught up, and the
 * core decides about pairing.
 */

import type { ChunkWriter } from '../../ports/outbox.js'
import type { PeerLink } from '../../ports/peer.js'
import type { Epoch, HistoryId, Incarnation, Instant } from '../../util/branded.js'
import { Deque } from '../../util/deque.js'
import { withoutMetadata } from '../../wire/broker-input.js'
import {
  type AcknowledgeMessage,
  type SentNotice,
  type StateDigest,
  writeFrame,
  writeMessage,
} from '../../wire/message.js'
import type { MixedProgressMessage } from '../../wire/mixed-version.js'
import { PacketWriter } from '../../wire/packet.js'
import { beginResults, type FrameResults, writeFrameResults } from '../../wire/upgrade-messages.js'
import type { Comparison } from '../../wire/verification.js'
import { FrameLog, type LoggedFrame } from '../replica/frame-log.js'
import { comparesBeforeAck, type VerificationMode } from '../verification/policy.js'
import { CatchUp } from './catch-up.js'

/** Bytes of frames that are collected for one socket write. */
const writeBytes = 262_144
/**
 * A follower is nearly caught up when its unacknowledged frames span at most this much pair time.
 * Outputs wait about that long during pairing. With half of it, a busy pair would take longer to
 * find a moment to pair; with ten times as much, receivers would notice the pause. A follower that
 * gets no closer pairs from further behind.
 */
const maxPairingLagMs = 100
/** Notices in one progress message: 64 KiB, well below the packet limit. */
const maxNoticesPerMessage = 4_096
/** Frames in one `results` message: at most 128 KiB. */
const maxResultFrames = 128
/** What an unacknowledged notice counts for, in memory and on the wire together. */
const noticeBytes = 32

/**
 * While up to this much is unreported, a progress message without notices waits for the next write,
 * which saves both members a read, a write and a wake-up. With more, the follower had better start to
 * process them.
 */
const maxQuietFrames = 8
const maxQuietBytes = 4_096

/** Shared, to save an allocation per acknowledgement. Never modified. */
const noNotices = new Map<number, number>()
const emptyBatch: readonly SentNotice[] = []

export interface StreamStart {
  /** The follower's transfer request that this stream answers. */
  readonly requestNo: number
  readonly epoch: Epoch
  /** The follower gets the state as of this frame, or has it already. */
  readonly frameNo: number
  readonly mode?: VerificationMode
  /** The follower takes `compare` in place of `digest`. */
  readonly comparesByValue?: boolean
  /** The follower cannot read the metadata of a broker's messages. */
  readonly omitsMetadata?: boolean
  /** A follower that stays further behind than this does not pair. */
  readonly maxLagMs?: number
}

interface OutboundHandlers {
  /** What the digest of the state is combined with, as of the last frame processed. */
  resultsDigest?(): number
  /** What must precede a progress message if the follower runs a different version. */
  saidMessages(processed: number): readonly MixedProgressMessage[]
  nearlyCaughtUp(): void
  /** Everything that existed at `beginPairing` is acknowledged. */
  caughtUp(): void
}

/** What one acknowledgement has changed. */
interface AckResult {
  /** It covered new frames or new notices. Both make room for inputs. */
  readonly hasAdvanced: boolean
  /** By channel index, the last output number whose notice it covered. */
  readonly notices: ReadonlyMap<number, number>
}

export class OutboundStream {
  readonly follower: Incarnation
  readonly requestNo: number
  readonly epoch: Epoch
  readonly mode: VerificationMode
  readonly comparesByValue: boolean
  /** The follower has rebuilt its state by replay, so it is not caught up until that is verified. */
  awaitsVerification = false
  readonly #omitsMetadata: boolean
  readonly #maxLagMs: number
  readonly #handlers: OutboundHandlers
  readonly #writer: PacketWriter
  #link: PeerLink | undefined
  #isWritable = false
  #isClosed = false

  /** The chunks that remain to be written. No frame is written before the last of them. */
  #snapshot: ChunkWriter | undefined
  #snapshotBytes = 0
  #sentSnapshotBytes = 0

  /** The frames after `#acked`, up to `#lastPushed`. */
  readonly #unacked = new FrameLog()
  /** Invariant: `#acked < #nextToWrite <= #lastPushed + 1`. */
  #acked: number
  #nextToWrite: number
  #lastPushed: number
  #acknowledgedBytes = 0
  #waitingSince: Instant | undefined

  /** The last frame that the primary has processed. */
  #processed: number
  /** The last progress message written and the last acknowledged. Both restart on each link. */
  #progressNo = 0
  #ackedProgressNo = 0
  #isProgressDue = false
  /** At least the size of the frames after `#reportedFrameNo`. */
  #unreportedBytes = 0
  /** The follower needs the progress up to this frame at once. */
  #urgentFrameNo = 0
  #reportedFrameNo: number
  readonly #notices = new NoticeQueue()
  /** The results that the follower may lack, and how many of them this link has carried. */
  readonly #results = new Deque<FrameResults & { progressNo: number }>()
  #writtenResults = 0
  /** A newer digest replaces one that is not written yet. */
  #pendingDigest: StateDigest | Comparison | undefined
  /** The last frame on the primary's disk, and the last that was reported on this link. */
  #durable = -1
  #reportedDurable = -1

  readonly #catchUp = new CatchUp()
  #isNearlyCaughtUp = false
  /** During pairing: what the follower must acknowledge to be caught up. */
  #barrier: { readonly frameNo: number; readonly progressNo: number } | undefined

  constructor(
    follower: Incarnation,
    start: StreamStart,
    maxPacketBytes: number,
    handlers: OutboundHandlers,
  ) {
    const { requestNo, epoch, frameNo, mode = 'state-only', omitsMetadata = false } = start
    this.follower = follower
    this.comparesByValue = start.comparesByValue ?? false
    this.requestNo = requestNo
    this.epoch = epoch
    this.mode = mode
    this.#omitsMetadata = omitsMetadata
    this.#maxLagMs = start.maxLagMs ?? maxPairingLagMs
    this.#handlers = handlers
    this.#writer = new PacketWriter(maxPacketBytes)
    this.#acked = frameNo
    this.#lastPushed = frameNo
    this.#nextToWrite = frameNo + 1
    this.#processed = frameNo
    this.#reportedFrameNo = frameNo
  }

  /** The last frame that the follower has acknowledged. */
  get acked(): number {
    return this.#acked
  }

  /** Whether `pump` has a progress message to write, even with nothing else to send. */
  get isProgressDue(): boolean {
    if (!this.#isProgressDue) return false
    const isSmall =
      this.#lastPushed - this.#reportedFrameNo <= maxQuietFrames &&
      this.#unreportedBytes <= maxQuietBytes
    const canWait = isSmall && this.#reportedFrameNo >= this.#urgentFrameNo
    return (
      !canWait || comparesBeforeAck(this.mode) || this.#notices.hasUnsent || !this.#isNearlyCaughtUp
    )
  }

  /** Whether a progress message is waiting for another write. */
  get isProgressWaiting(): boolean {
    return this.#isProgressDue && this.#reportedFrameNo >= this.#urgentFrameNo
  }

  /** The unacknowledged frames, in order. */
  get unacknowledged(): Iterable<LoggedFrame> {
    return this.#unacked
  }

  get unacknowledgedCount(): number {
    return this.#unacked.length
  }

  /** Bytes of the unacknowledged frames and notices. */
  get unacknowledgedBytes(): number {
    return this.#unacked.bytes + this.#notices.bytes
  }

  /** Bytes of all frames acknowledged so far. */
  get acknowledgedBytes(): number {
    return this.#acknowledgedBytes
  }

  get areNoticesAcked(): boolean {
    return this.#notices.isEmpty
  }

  /** Since when a frame or notice has been outstanding without a new acknowledgement. */
  get waitingSince(): Instant | undefined {
    return this.#waitingSince
  }

  /** The snapshot, or the frames that piled up behind it, are still on their way. */
  get isCatchingUp(): boolean {
    return !this.#isNearlyCaughtUp && !this.#isClosed
  }

  /** The follower has stopped catching up, too far behind to pair. */
  get isTooFarBehind(): boolean {
    return this.isCatchingUp && (this.#catchUp.steadyLagMs ?? 0) > this.#maxLagMs
  }

  /** How much of the snapshot is written, from 0 to 1. */
  get snapshotFraction(): number {
    return Math.min(1, this.#sentSnapshotBytes / Math.max(1, this.#snapshotBytes))
  }

  /** Whether written data has yet to be passed to the operating system. */
  get hasBufferedWrites(): boolean {
    return (this.#link?.bufferedBytes ?? 0) > 0
  }

  /** Whether a slice of a digest would be written promptly, without replacing the previous one. */
  get isReadyForSlice(): boolean {
    const isFollowing = this.#isNearlyCaughtUp || this.awaitsVerification
    return this.#isWritable && isFollowing && this.#pendingDigest === undefined
  }

  // The link

  get hasLink(): boolean {
    return this.#link !== undefined
  }

  usesLink(link: PeerLink): boolean {
    return this.#link === link
  }

  /** Starts the stream with a snapshot. */
  begin(
    link: PeerLink,
    { history, snapshotBytes }: { readonly history: HistoryId; readonly snapshotBytes: number },
    chunks: ChunkWriter,
  ): void {
    this.#link = link
    this.#isWritable = true
    this.#snapshot = chunks
    this.#snapshotBytes = snapshotBytes
    writeMessage(this.#writer, {
      type: 'begin-load',
      ask: this.requestNo,
      epoch: this.epoch,
      // Frames pushed since the snapshot was taken follow it.
      frameNo: this.#nextToWrite - 1,
      history,
      snapshotBytes: snapshotBytes,
    })
    this.pump()
  }

  /** Takes the progress of a log transfer, which stands in for that of a snapshot. */
  setLogProgress(sentBytes: number, totalBytes: number): void {
    this.#sentSnapshotBytes = sentBytes
    this.#snapshotBytes = totalBytes
  }

  /** Starts the stream after the follower has been sent the log. `stamp` is the pair time. */
  beginAfterLog(link: PeerLink, stamp: number): void {
    const { requestNo: ask, epoch } = this
    this.#link = link
    this.#isWritable = true
    writeMessage(this.#writer, { type: 'end-log', ask, epoch, frameNo: this.#acked, stamp })
    this.pump()
  }

  /** Continues after `frameNo` over a new link. Returns false if that frame is out of range. */
  resume(link: PeerLink, frameNo: number): boolean {
    if (frameNo < this.#acked || frameNo > this.#lastPushed) return false
    this.#link = link
    this.#isWritable = true
    this.#nextToWrite = frameNo + 1
    writeMessage(this.#writer, { type: 'resume', epoch: this.epoch, frameNo })
    this.#notices.requeue()
    this.#writtenResults = 0
    this.#reportedDurable = -1
    this.#progressNo = 0
    this.#ackedProgressNo = 0
    this.#isProgressDue = true
    this.#reportedFrameNo = -1
    this.pump()
    return true
  }

  /** The link is down. Everything unacknowledged is kept for `resume`. */
  detach(): void {
    this.#link = undefined
    this.#isWritable = false
    this.#writer.take()
    // Earlier slices may be lost, and the follower could take this one for part of another pass.
    if (this.#pendingDigest?.slice) this.#pendingDigest = undefined
  }

  close(): void {
    this.#isClosed = true
    this.#snapshot?.close()
    this.#snapshot = undefined
    this.#link = undefined
    this.#unacked.clear()
  }

  // Sending: `push`, `progress` and `digest` only queue, and `pump` writes

  push(frame: LoggedFrame, now: Instant): void {
    this.#waitingSince ??= now
    this.#unacked.push(frame)
    this.#lastPushed = frame.frameNo
    this.#unreportedBytes += frame.data.length + (frame.outcome?.length ?? 0)
  }

  /**
   * Queues the last frame processed and the new `notices`. Takes ownership of that array, unless it is empty.
   */
  progress(processed: number, notices: SentNotice[], now: Instant): void {
    if (processed === this.#processed && notices.length === 0) return
    // Unacknowledged notices stall delivery even without new frames, so they can time out too.
    if (notices.length > 0) {
      this.#waitingSince ??= now
      this.#notices.add(notices)
    }
    this.#processed = processed
    this.#isProgressDue = true
  }

  /** The progress up to `frameNo` will not wait for another write. */
  hurry(frameNo: number): void {
    this.#urgentFrameNo = Math.max(this.#urgentFrameNo, frameNo)
  }

  /** Queues a digest of the last frame processed. It is written before any further progress. */
  digest(digest: StateDigest): void {
    const results = BigInt(this.#handlers.resultsDigest?.() ?? 0)
    this.#pendingDigest = { ...digest, digest: digest.digest ^ results }
  }

  /** As `digest`. The follower compares results by themselves, so they are not mixed in. */
  compare(comparison: Comparison): void {
    this.#pendingDigest = comparison
    this.hurry(comparison.frameNo)
  }

  /** Queues the results of the frame just processed. They are written before its progress. */
  results(frameNo: number, digests: readonly number[]): void {
    if (digests.length > 0 || this.mode === 'results-after-ack')
      this.#results.push({ frameNo, digests, progressNo: 0 })
    // They must leave before the answer does, or a crash could change that unnoticed.
    if (digests.length > 0) this.hurry(frameNo)
  }

  /** Queues the last frame on the primary's disk, if there is news. */
  durable(frameNo: number): void {
    this.#durable = frameNo
  }

  onWritable(): void {
    this.#isWritable = true
    this.pump()
  }

  /** Writes as much as the socket accepts: chunks, frames, the digest, then progress. */
  pump(): void {
    if (this.#link === undefined) return
    while (this.#isWritable && this.#snapshot) this.#writeChunk(this.#snapshot)
    while (this.#isWritable && this.#snapshot === undefined) {
      const frame = this.#unacked.at(this.#nextToWrite)
      if (frame === undefined) break
      writeFrame(this.#writer, this.epoch, this.#omitsMetadata ? withoutMetadataIn(frame) : frame)
      this.#nextToWrite += 1
      if (this.#writer.byteLength >= writeBytes) this.#flush()
    }
    if (this.#isWritable && this.#snapshot === undefined) {
      this.#writeDigest()
      this.#writeDurable()
    }
    const mayReport =
      this.#nextToWrite > this.#processed && (this.#writer.byteLength > 0 || this.isProgressDue)
    while (mayReport && this.#isWritable && this.#isProgressDue) {
      this.#writeProgress()
    }
    this.#flush()
  }

  #writeChunk(snapshot: ChunkWriter): void {
    const bytes = snapshot.next()
    if (bytes !== undefined) {
      this.#sentSnapshotBytes += bytes.length
      writeMessage(this.#writer, { type: 'chunk', bytes })
      return this.#flush()
    }
    snapshot.close()
    this.#snapshot = undefined
  }

  #writeDigest(): void {
    const pending = this.#pendingDigest
    if (pending === undefined || this.#nextToWrite <= pending.frameNo) return
    this.#pendingDigest = undefined
    const { epoch } = this
    if ('scope' in pending) writeMessage(this.#writer, { type: 'compare', epoch, ...pending })
    else writeMessage(this.#writer, { type: 'digest', epoch, ...pending })
  }

  #writeDurable(): void {
    if (this.#durable === this.#reportedDurable) return
    this.#reportedDurable = this.#durable
    writeMessage(this.#writer, { type: 'durable', epoch: this.epoch, frameNo: this.#durable })
  }

  #writeProgress(): void {
    this.#progressNo += 1
    const notices = this.#notices.takeBatch(this.#progressNo)
    this.#isProgressDue = this.#notices.hasUnsent
    this.#reportedFrameNo = this.#processed
    if (this.#processed === this.#lastPushed) this.#unreportedBytes = 0
    this.#writeResults()
    for (const message of this.#handlers.saidMessages(this.#processed)) {
      writeMessage(this.#writer, message)
    }
    writeMessage(this.#writer, {
      type: 'progress',
      epoch: this.epoch,
      progressNo: this.#progressNo,
      done: this.#processed,
      sent: notices,
    })
  }

  #writeResults(): void {
    while (this.#writtenResults < this.#results.length) {
      const count = Math.min(maxResultFrames, this.#results.length - this.#writtenResults)
      beginResults(this.#writer, this.epoch, count)
      for (let left = count; left > 0; left -= 1) {
        const frame = this.#results.at(this.#writtenResults++)
        if (frame === undefined) break
        frame.progressNo = this.#progressNo
        writeFrameResults(this.#writer, frame)
      }
      this.#writer.end()
    }
  }

  #flush(): void {
    const link = this.#link
    const writer = this.#writer
    if (writer.byteLength === 0 || link === undefined) return
    const mayReuse = link.hasCopiedWrites === true
    this.#isWritable = link.write(mayReuse ? writer.peek() : writer.take()) && this.#isWritable
    if (!mayReuse) return
    // New memory for each write would miss the processor's cache, and hasten garbage collections.
    if (link.hasCopiedWrites) writer.clear()
    else writer.take()
  }

  // Acknowledgements and pairing

  /**
   * Drops what `message` acknowledges. The caller acts on the result, then calls `reportCatchUp`.
   *
   * @returns `'stale'` for an earlier epoch, `'invalid'` if it acknowledges what was never sent.
   */
  acknowledge(message: AcknowledgeMessage, now: Instant): AckResult | 'stale' | 'invalid' {
    if (message.epoch < this.epoch) return 'stale'
    const isValid =
      message.epoch === this.epoch &&
      message.frameNo < this.#nextToWrite &&
      message.progressNo <= this.#progressNo
    if (!isValid) return 'invalid'
    const hasAdvanced = message.frameNo > this.#acked || message.progressNo > this.#ackedProgressNo
    this.#ackedProgressNo = message.progressNo
    const notices = this.#notices.acknowledge(message.progressNo)
    if (message.frameNo > this.#acked) {
      this.#acked = message.frameNo
      const { bytes } = this.#unacked
      this.#unacked.trim(message.frameNo)
      this.#acknowledgedBytes += bytes - this.#unacked.bytes
    }
    while (
      this.#writtenResults > 0 &&
      (this.#results.first?.progressNo ?? 0) <= message.progressNo
    ) {
      this.#results.shift()
      this.#writtenResults -= 1
    }
    if (hasAdvanced) this.#waitingSince = this.#isAllAcked() ? undefined : now
    if (!this.#isNearlyCaughtUp) this.#catchUp.onAcknowledged(this.#acked, this.#lastPushed, now)
    return { hasAdvanced, notices }
  }

  /** Calls `nearlyCaughtUp` and `caughtUp`, each once, when acknowledgements have come that far. */
  reportCatchUp(): void {
    const isCandidate = !this.#isNearlyCaughtUp && this.#snapshot === undefined
    if (isCandidate && !this.awaitsVerification && this.#isCloseEnough) {
      this.#isNearlyCaughtUp = true
      this.#handlers.nearlyCaughtUp()
    }
    this.#checkBarrier()
  }

  /**
   * Calls `caughtUp` once all current frames and notices are acknowledged. Notices count because a
   * standby must know of all delivered outputs but the last `inFlight` per channel.
   */
  beginPairing(): void {
    const unsent = this.#notices.unsentBatchCount
    const progressNo = unsent > 0 ? this.#progressNo + unsent : this.#notices.lastProgressNo
    this.#barrier = { frameNo: this.#lastPushed, progressNo }
    this.#checkBarrier()
  }

  sendInSync(epoch: Epoch): void {
    if (this.#link === undefined) return
    writeMessage(this.#writer, { type: 'in-sync', epoch, incarnation: this.follower })
    this.pump()
  }

  get #isCloseEnough(): boolean {
    const isSteady = this.#catchUp.steadyLagMs !== undefined && !this.isTooFarBehind
    return isSteady || this.#unacked.spanMs <= maxPairingLagMs
  }

  #isAllAcked(): boolean {
    return this.#unacked.length === 0 && this.#notices.isEmpty
  }

  #checkBarrier(): void {
    const barrier = this.#barrier
    if (barrier === undefined || this.#acked < barrier.frameNo) return
    if (this.#ackedProgressNo < barrier.progressNo) return
    this.#barrier = undefined
    this.#handlers.caughtUp()
  }
}

function withoutMetadataIn(frame: LoggedFrame): LoggedFrame {
  if (frame.kind === 'timer') return frame
  const { frameNo, stamp, kind, source, seq, data } = frame
  return { frameNo, stamp, kind, source, seq, data: withoutMetadata(source, data) }
}

/**
 * The notices that the follower has not acknowledged. They are sent in batches, one per progress
 * message, and acknowledged by that message's number.
 */
class NoticeQueue {
  #unsent: SentNotice[] = []
  readonly #unacked = new Deque<{ readonly progressNo: number; readonly batch: SentNotice[] }>()
  /** The number of notices in `#unacked`. */
  #unackedCount = 0

  get hasUnsent(): boolean {
    return this.#unsent.length > 0
  }

  get isEmpty(): boolean {
    return !this.hasUnsent && this.#unacked.length === 0
  }

  get bytes(): number {
    return noticeBytes * (this.#unsent.length + this.#unackedCount)
  }

  /** The last progress message with unacknowledged notices, or 0. */
  get lastProgressNo(): number {
    return this.#unacked.last?.progressNo ?? 0
  }

  get unsentBatchCount(): number {
    return Math.ceil(this.#unsent.length / maxNoticesPerMessage)
  }

  /** Takes ownership of the array. */
  add(notices: SentNotice[]): void {
    if (this.#unsent.length === 0) this.#unsent = notices
    else for (const notice of notices) this.#unsent.push(notice)
  }

  /** Returns the notices for the progress message `progressNo`. */
  takeBatch(progressNo: number): readonly SentNotice[] {
    if (!this.hasUnsent) return emptyBatch
    const isLast = this.#unsent.length <= maxNoticesPerMessage
    const batch = isLast ? this.#unsent : this.#unsent.splice(0, maxNoticesPerMessage)
    if (isLast) this.#unsent = []
    this.#unacked.push({ progressNo, batch })
    this.#unackedCount += batch.length
    return batch
  }

  /** Drops the batches up to `progressNo`. Returns their last output number by channel index. */
  acknowledge(progressNo: number): ReadonlyMap<number, number> {
    let lastNumbers = noNotices
    for (;;) {
      const { first } = this.#unacked
      if (first === undefined || first.progressNo > progressNo) return lastNumbers
      this.#unacked.shift()
      this.#unackedCount -= first.batch.length
      if (lastNumbers === noNotices) lastNumbers = new Map()
      collectLastNumbers(first.batch, lastNumbers)
    }
  }

  /** Sends the unacknowledged batches again over a new link. The follower ignores duplicates. */
  requeue(): void {
    const unacked = [...this.#unacked].flatMap(({ batch }) => batch)
    this.#unsent = [...unacked, ...this.#unsent]
    this.#unacked.clear()
    this.#unackedCount = 0
  }
}

/** Notices mostly come in runs of one channel, so the map is updated once per run. */
function collectLastNumbers(notices: readonly SentNotice[], into: Map<number, number>): void {
  let last: SentNotice | undefined
  for (const notice of notices) {
    if (last !== undefined && last.channel !== notice.channel) into.set(last.channel, last.number)
    last = notice
  }
  if (last !== undefined) into.set(last.channel, last.number)
}

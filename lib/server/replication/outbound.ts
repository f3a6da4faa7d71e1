/**
 * What a primary sends to the one member that follows it: a load, then every frame, progress and
 * notice.
 *
 * Frames are kept until they are acknowledged, so a link that breaks costs nothing but a
 * repetition. The socket never holds more than its high-water mark and one batch: chunks and frames
 * are written as it drains. Whether the mirror may be paired is decided elsewhere; the feed says
 * when it is near and when it covers all that was accepted or released.
 */

import type { ChunkWriter } from '../../ports/outbox.js'
import type { PeerLink } from '../../ports/peer.js'
import type { Epoch, Incarnation, Instant } from '../../util/branded.js'
import { Deque } from '../../util/deque.js'
import {
  type AcknowledgeMessage,
  type BeginLoadMessage,
  type SentNotice,
  writeFrame,
  writeMessage,
} from '../../wire/message.js'
import type { SaidMessage } from '../../wire/mixed-version.js'
import { PacketWriter } from '../../wire/packet.js'
import { FrameLog, type LoggedFrame } from '../replica/frame-log.js'

/** Bytes that are collected before a piece goes to the socket. */
const pieceBytes = 262_144
/**
 * Pair time between the first and the last unacknowledged frame at which a mirror counts as near.
 * Outputs wait about that long while pairing: half would make a busy pair wait longer for a good
 * moment, ten times as much would be heard as a silence.
 */
const nearMs = 100

export class OutboundStream {
  readonly standby: Incarnation
  /** The question that its load answers. */
  readonly ask: number
  readonly epoch: Epoch
  readonly #handlers: OutboundHandlers
  readonly #writer: PacketWriter
  readonly #log = new FrameLog()
  #link: PeerLink | undefined
  #isWritable = false
  #load: ChunkWriter | undefined
  #acked: number
  #last: number
  #next: number
  #done: number
  #progressNo = 0
  #isProgressDue = false
  /** The newest one that is not written. */
  #digest: { readonly frameNo: number; readonly digest: bigint } | undefined
  readonly #notices = new Notices()
  /** Last progress that the mirror holds, on the present link. */
  #heldProgressNo = 0
  #isNear = false
  #isClosed = false
  #imageBytes = 0
  #sentBytes = 0
  #acknowledgedBytes = 0
  /** While pairing: the frame up to which all must be acknowledged. */
  #barrier: { readonly frameNo: number; readonly progressNo: number } | undefined
  #waitingSince: Instant | undefined

  constructor(
    standby: Incarnation,
    { ask, epoch, frameNo }: StreamStart,
    mostPacketBytes: number,
    handlers: OutboundHandlers,
  ) {
    this.standby = standby
    this.ask = ask
    this.epoch = epoch
    this.#handlers = handlers
    this.#writer = new PacketWriter(mostPacketBytes)
    this.#acked = frameNo
    this.#last = frameNo
    this.#next = frameNo + 1
    this.#done = frameNo
  }

  /** Last frame that the mirror holds. */
  get acked(): number {
    return this.#acked
  }

  /** Bytes of frames and notices that it has not acknowledged. */
  get unacknowledgedBytes(): number {
    return this.#log.bytes + this.#notices.bytes
  }

  /** The snapshot, or the frames that piled up behind it, are still on their way. */
  get isCatchingUp(): boolean {
    return !this.#isNear && !this.#isClosed
  }

  /** How much of the snapshot was written, 0 to 1. */
  get sentShare(): number {
    return Math.min(1, this.#sentBytes / Math.max(1, this.#imageBytes))
  }

  /** Bytes of all frames acknowledged so far. */
  get acknowledgedBytes(): number {
    return this.#acknowledgedBytes
  }

  get unacknowledgedCount(): number {
    return this.#log.length
  }

  /** Frames that it has not acknowledged, in order. */
  get unacknowledged(): Iterable<LoggedFrame> {
    return this.#log
  }

  /** Since when a frame or a notice waits for an acknowledgement without any progress. */
  get waitingSince(): Instant | undefined {
    return this.#waitingSince
  }

  /** Whether it is sent over `link` already. */
  goesOver(link: PeerLink): boolean {
    return this.#link === link
  }

  /** Whether the mirror holds every notice that it was given. */
  get isNoticed(): boolean {
    return this.#notices.areHeld
  }

  /** Begins with a load over `link`. */
  begin(
    link: PeerLink,
    load: Pick<BeginLoadMessage, 'history' | 'imageBytes'>,
    chunks: ChunkWriter,
  ): void {
    this.#link = link
    this.#isWritable = true
    this.#load = chunks
    this.#imageBytes = load.imageBytes
    writeMessage(this.#writer, {
      type: 'begin-load',
      ask: this.ask,
      epoch: this.epoch,
      // What has been pushed since the image was taken is behind it.
      frameNo: this.#next - 1,
      ...load,
    })
    this.pump()
  }

  /** Goes on over a new link, from what the mirror holds. False when that is not possible. */
  resume(link: PeerLink, frameNo: number): boolean {
    if (frameNo < this.#acked || frameNo > this.#last) return false
    this.#link = link
    this.#isWritable = true
    this.#next = frameNo + 1
    writeMessage(this.#writer, { type: 'resume', epoch: this.epoch, frameNo })
    // Said again, and counted anew.
    this.#notices.tellAgain()
    this.#progressNo = 0
    this.#heldProgressNo = 0
    this.#isProgressDue = true
    this.pump()
    return true
  }

  /** The link is gone; what is kept stays. */
  detach(): void {
    this.#link = undefined
    this.#isWritable = false
    this.#writer.take()
  }

  /** One more frame. It is written by the next `pump`. */
  push(frame: LoggedFrame, now: Instant): void {
    this.#waitingSince ??= now
    this.#log.push(frame)
    this.#last = frame.frameNo
  }

  /** All up to `done` is processed; `sent`, the feed's own now, were sent since the last call. */
  progress(done: number, sent: SentNotice[], now: Instant): void {
    if (done === this.#done && sent.length === 0) return
    // Outputs stand still when notices are not taken, however idle the inputs are.
    if (sent.length > 0) this.#waitingSince ??= now
    this.#done = done
    this.#notices.add(sent)
    this.#isProgressDue = true
  }

  /** The state after `frameNo`, processed last, has this digest. Written before any progress. */
  digest(frameNo: number, digest: bigint): void {
    this.#digest = { frameNo, digest }
  }

  /** Tells the mirror that it is in sync. */
  sendInSync(epoch: Epoch): void {
    if (this.#link === undefined) return
    writeMessage(this.#writer, { type: 'in-sync', epoch, incarnation: this.standby })
    this.pump()
  }

  /**
   * Pairing begins: `covered` is told when all that exists now is acknowledged, the notices too,
   * for the mirror must know all but `inFlight` of what was sent.
   */
  hold(): void {
    const progressNo = this.#progressNo + this.#notices.packetCount
    this.#barrier = { frameNo: this.#last, progressNo }
    this.#checkBarrier()
  }

  /** Something that was written is not yet in the hands of the operating system. */
  get isOnItsWay(): boolean {
    return (this.#link?.bufferedBytes ?? 0) > 0
  }

  drained(): void {
    this.#isWritable = true
    this.pump()
  }

  /** Writes what there is, as far as the socket takes it. */
  pump(): void {
    if (this.#link === undefined) return
    while (this.#isWritable && this.#load) this.#writeChunk(this.#load)
    while (this.#isWritable && this.#load === undefined) {
      const frame = this.#log.at(this.#next)
      if (frame === undefined) break
      writeFrame(this.#writer, this.epoch, frame)
      this.#next += 1
      if (this.#writer.byteLength >= pieceBytes) this.#flush()
    }
    if (this.#isWritable && this.#load === undefined) this.#writeDigest()
    while (this.#isWritable && this.#isProgressDue && this.#next > this.#done) {
      this.#writeProgress()
    }
    this.#flush()
  }

  /**
   * Drops what `message` acknowledges. The caller acts on the result, then calls `reportCatchUp`.
   *
   * @returns `'stale'` for an earlier epoch, `'invalid'` if it acknowledges what was never sent.
   */
  acknowledge(message: AcknowledgeMessage, now: Instant): Acknowledged | 'stale' | 'invalid' {
    if (message.epoch < this.epoch) return 'stale'
    const isPossible =
      message.epoch === this.epoch &&
      message.frameNo < this.#next &&
      message.progressNo <= this.#progressNo
    if (!isPossible) return 'invalid'
    const hasAdvanced = message.frameNo > this.#acked || message.progressNo > this.#heldProgressNo
    this.#heldProgressNo = message.progressNo
    const notices = this.#notices.hold(message.progressNo)
    if (message.frameNo > this.#acked) {
      this.#acked = message.frameNo
      const { bytes } = this.#log
      this.#log.trim(message.frameNo)
      this.#acknowledgedBytes += bytes - this.#log.bytes
    }
    if (hasAdvanced) this.#waitingSince = this.#isAllHeld ? undefined : now
    return { hasAdvanced, notices }
  }

  /** Calls `near` and `covered`, each once, when the acknowledgements have come that far. */
  reportCatchUp(): void {
    if (!this.#isNear && this.#load === undefined && this.#log.spanMs <= nearMs) {
      this.#isNear = true
      this.#handlers.near()
    }
    this.#checkBarrier()
  }

  close(): void {
    this.#isClosed = true
    this.#load?.close()
    this.#load = undefined
    this.#link = undefined
    this.#log.clear()
  }

  get #isAllHeld(): boolean {
    return this.#log.length === 0 && this.#notices.areHeld
  }

  #checkBarrier(): void {
    const barrier = this.#barrier
    if (barrier === undefined || this.#acked < barrier.frameNo) return
    if (this.#heldProgressNo < barrier.progressNo) return
    this.#barrier = undefined
    this.#handlers.covered()
  }

  #writeChunk(load: ChunkWriter): void {
    const bytes = load.next()
    if (bytes !== undefined) {
      this.#sentBytes += bytes.length
      writeMessage(this.#writer, { type: 'chunk', bytes })
      return this.#flush()
    }
    load.close()
    this.#load = undefined
  }

  #writeDigest(): void {
    const digest = this.#digest
    if (digest === undefined || this.#next <= digest.frameNo) return
    this.#digest = undefined
    writeMessage(this.#writer, { type: 'digest', epoch: this.epoch, ...digest })
  }

  #writeProgress(): void {
    this.#progressNo += 1
    const sent = this.#notices.tell(this.#progressNo)
    this.#isProgressDue = this.#notices.areUntold
    for (const said of this.#handlers.said(this.#done)) writeMessage(this.#writer, said)
    writeMessage(this.#writer, {
      type: 'progress',
      epoch: this.epoch,
      progressNo: this.#progressNo,
      done: this.#done,
      sent,
    })
  }

  #flush(): void {
    if (this.#writer.byteLength === 0 || this.#link === undefined) return
    this.#isWritable = this.#link.write(this.#writer.take()) && this.#isWritable
  }
}

/* MERGED feed-handlers.ts:
 * What a feed tells its owner, and where it begins. Types only: what follows from it is decided by
 * the owner, and by the rules behind it.
 */

/** What the feed tells its owner. */
export interface OutboundHandlers {
  /** What is told before the progress `done`: something if the mirror is of another version. */
  said(done: number): readonly SaidMessage[]
  near(): void
  covered(): void
}

/** What one acknowledgement has changed. */
export interface Acknowledged {
  /** It covered new frames or new notices. Both make room for inputs. */
  readonly hasAdvanced: boolean
  /** By channel index, the last output number whose notice it covered. */
  readonly notices: ReadonlyMap<number, number>
}

/** Where a feed begins. */
export interface StreamStart {
  /** The question of the mirror that the load answers. */
  readonly ask: number
  readonly epoch: Epoch
  /** The image is as of this frame. */
  readonly frameNo: number
}

/* MERGED notices.ts:
 * The notices of one feed: what the mirror is to be told was sent, and what it was told and does
 * not hold yet.
 *
 * They travel in numbered progress packets, a bounded count in each, and are held when the packet
 * of that number is acknowledged. A link that breaks costs a repetition: the mirror passes over
 * what it knows.
 */

/** Notices in one packet: 64 KiB of them, well below the longest packet. */
const noticesAPacket = 4_096
/** What one counts for while the mirror does not hold it, kept and on the wire. */
const noticeBytes = 32

const nothing = new Map<number, number>()

interface Told {
  readonly progressNo: number
  readonly sent: readonly SentNotice[]
}

export class Notices {
  #untold: SentNotice[] = []
  readonly #unheld = new Deque<Told>()
  #unheldCount = 0

  /** Whether some are still to be told. */
  get areUntold(): boolean {
    return this.#untold.length > 0
  }

  /** Whether the mirror holds every one. */
  get areHeld(): boolean {
    return !this.areUntold && this.#unheld.length === 0
  }

  /** Bytes of what the mirror does not hold. */
  get bytes(): number {
    return noticeBytes * (this.#untold.length + this.#unheldCount)
  }

  /** Packets that it takes to tell what is still to be told. */
  get packetCount(): number {
    return Math.ceil(this.#untold.length / noticesAPacket)
  }

  /** `sent` is the list's own from here on. */
  add(sent: SentNotice[]): void {
    if (this.#untold.length === 0) this.#untold = sent
    else for (const notice of sent) this.#untold.push(notice)
  }

  /** The next to be told, in progress packet `progressNo`. */
  tell(progressNo: number): readonly SentNotice[] {
    const isLast = this.#untold.length <= noticesAPacket
    const sent = isLast ? this.#untold : this.#untold.splice(0, noticesAPacket)
    if (isLast) this.#untold = []
    if (sent.length > 0) this.#unheld.push({ progressNo, sent })
    this.#unheldCount += sent.length
    return sent
  }

  /**
   * The mirror holds all progress up to `progressNo`: the last number of each channel that it
   * learnt by that.
   */
  hold(progressNo: number): ReadonlyMap<number, number> {
    let learnt = nothing
    for (;;) {
      const { first } = this.#unheld
      if (first === undefined || first.progressNo > progressNo) return learnt
      this.#unheld.shift()
      this.#unheldCount -= first.sent.length
      if (learnt === nothing) learnt = new Map()
      learn(first.sent, learnt)
    }
  }

  /** What was said on a former link may be lost: it is to be told again. */
  tellAgain(): void {
    const again = [...this.#unheld].flatMap(({ sent }) => sent)
    this.#untold = [...again, ...this.#untold]
    this.#unheld.clear()
    this.#unheldCount = 0
  }
}

// Mostly there are many of one channel behind each other, and the last one counts.
function learn(sent: readonly SentNotice[], into: Map<number, number>): void {
  let last: SentNotice | undefined
  for (const notice of sent) {
    if (last !== undefined && last.channel !== notice.channel) into.set(last.channel, last.number)
    last = notice
  }
  if (last !== undefined) into.set(last.channel, last.number)
}

/**
 * What a standby does with the primary's stream: stage a load, hold frames, acknowledge, process
 * one step behind.
 *
 * A frame is acknowledged when it is held in order, and processed only after the primary has
 * reported it done (docs/PROTOCOL.md#13). A notice is applied when the frames before it are
 * processed. Acknowledging waits for processing while much waits to be processed: the primary then
 * throttles its intake; beyond `lagFrames` this member is out of step. Nothing here decides about
 * roles; what does not fit is reported as `outOfStep`.
 */

import { PairError } from '../../api/errors.js'
import type { OutOfStep } from '../../core/event.js'
import type { PeerLink } from '../../ports/peer.js'
import { Arena } from '../../util/arena.js'
import type { Epoch, HistoryId } from '../../util/branded.js'
import { Deque } from '../../util/deque.js'
import {
  type FrameMessage,
  type Message,
  type ProgressMessage,
  type SentNotice,
  writeMessage,
} from '../../wire/message.js'
import type { SaidMessage } from '../../wire/mixed-version.js'
import { PacketWriter } from '../../wire/packet.js'
import { FrameLog, type LoggedFrame } from '../replica/frame-log.js'
import { type LoadHeader, type LoadParts, SnapshotStaging } from './snapshot-install.js'

/** Frames processed before the event loop gets a turn, if `isTurnOver` does not say so before. */
const framesATurn = 512

export class InboundStream {
  readonly #handlers: InboundHandlers
  readonly #limits: InboundLimits
  readonly #writer: PacketWriter
  #link: PeerLink | undefined
  #epoch: Epoch | undefined
  readonly #staging: SnapshotStaging
  readonly #log = new FrameLog()
  readonly #digests = new Digests()
  readonly #arena = new Arena()
  readonly #reports = new Reports()
  #held = 0
  readonly #acknowledging = new Acknowledging()
  #progressNo = 0
  #done = 0
  #isScheduled = false

  constructor(parts: LoadParts, limits: InboundLimits, handlers: InboundHandlers) {
    this.#staging = new SnapshotStaging(parts, limits.stateBytes)
    this.#limits = limits
    this.#handlers = handlers
    this.#writer = new PacketWriter(limits.packetBytes)
  }

  /** The reign that is followed, once a load is in place. */
  get epoch(): Epoch | undefined {
    return this.#epoch
  }

  /** Last frame acknowledged: outputs of later ones cannot have left the primary. */
  get acked(): number {
    return this.#acknowledging.frameNo
  }

  /** Frames held and not processed. */
  get waiting(): Pick<FrameLog, 'length' | 'spanMs'> {
    return this.#log
  }

  get #processed(): number {
    return this.#held - this.#log.length
  }

  attach(link: PeerLink): void {
    this.#link = link
  }

  detach(): void {
    this.#link = undefined
    this.#acknowledging.pause()
    this.#reports.detach()
    this.#staging.detach()
    this.#writer.take()
  }

  askLoad(highest: Epoch): void {
    this.dropLoad()
    this.#send({ type: 'ask-load', ask: this.#staging.ask(), highest })
  }

  /** Tells the primary to stop sending the load that was asked for last. */
  rejectLoad(reason: string): void {
    if (this.#link === undefined || this.#link.hello.protocol < 2) return
    this.#send({ type: 'refuse-load', ask: this.#staging.newest, reason })
  }

  askResume(epoch: Epoch, history: HistoryId): void {
    this.#send({ type: 'ask-resume', epoch, history, frameNo: this.#held })
  }

  /** The newest question: the load that answers it is the one asked for or followed. */
  get newestAsk(): number {
    return this.#staging.newest
  }

  /** Follows a reign from `frameNo` on, all of which is held and processed: no load is needed. */
  followOn(epoch: Epoch, frameNo: number): void {
    this.dropLoad()
    this.#start(epoch, frameNo)
  }

  /** Processes all up to `frameNo` at once. False: that is not what is held, or out of step. */
  catchUp(frameNo: number): boolean {
    if (this.#held !== frameNo) return false
    this.#done = frameNo
    const isSound = this.#process(Number.POSITIVE_INFINITY)
    return isSound && this.#log.length === 0 && this.#reports.length === 0
  }

  forward(source: string, seq: number, data: Uint8Array): void {
    this.#send({ type: 'forward', source, seq, data })
  }

  /** Gives up the load under way, or the tail collected since. The state that is there stays. */
  dropLoad(): void {
    this.#end()
    if (this.#log.length > 0) this.#handlers.givenUp(this.#log)
    this.#log.clear()
  }

  stopAcknowledging(): void {
    this.#staging.giveUp()
    this.#acknowledging.stop()
  }

  /** Takes what is held before the frame `end`, and the reports that wait; the rest stays held. */
  drain(end: number = Number.POSITIVE_INFINITY): { frames: LoggedFrame[]; reports: Report[] } {
    const frames = [...this.#log].filter(({ frameNo }) => frameNo < end)
    this.#log.trim(end - 1)
    const reports = this.#reports.drain()
    this.#end()
    return { frames, reports }
  }

  onMessage(message: Message): boolean {
    switch (message.type) {
      case 'frame':
        return this.#onFrame(message)
      case 'progress':
        return this.#onProgress(message)
      case 'begin-pages':
      case 'begin-load':
      case 'chunk':
        return this.#onLoad(message)
      case 'resume':
        return this.#onResume(message)
      case 'said':
        if (message.epoch === this.#epoch) this.#reports.say(message)
        return true
      case 'digest':
        if (message.epoch === this.#epoch) this.#digests.tell(message.frameNo, message.digest)
        return true
      default:
        return false
    }
  }

  /** Once a turn: acknowledge what is held, then process what may be. */
  turn(): void {
    this.#isScheduled = false
    this.#acknowledge()
    if (!this.#process(framesATurn)) return
    this.#acknowledge()
    const next = this.#log.first
    if (next !== undefined && next.frameNo <= this.#done) this.#schedule(true)
  }

  close(): void {
    this.dropLoad()
    this.detach()
  }

  /** At most so many frames of those that may be. False: this member goes on no more. */
  #process(most: number): boolean {
    for (let count = 0; count < most && this.#epoch !== undefined; count += 1) {
      const frame = this.#log.first
      if (frame === undefined || frame.frameNo > this.#done) break
      if (count > 0 && most === framesATurn && this.#handlers.isTurnOver()) break
      this.#log.shift()
      const apart = this.#handlers.process(frame, this.#digests.at(frame.frameNo))
      if (apart && this.#epoch !== undefined) {
        this.#handlers.outOfStep(apart)
        return false
      }
    }
    // The program may have closed its own member.
    if (this.#epoch === undefined) return false
    const { reported } = this.#handlers
    const wrong = this.#handlers.flush() ?? this.#reports.apply(this.#processed, reported)
    if (wrong) this.#handlers.outOfStep(wrong)
    return wrong === undefined
  }

  #onFrame(message: FrameMessage): boolean {
    if (this.#epoch === undefined || message.epoch < this.#epoch) return true
    if (message.epoch > this.#epoch) return false
    if (message.frameNo !== this.#held + 1) {
      this.#handlers.outOfStep('gap')
      return true
    }
    const { frameNo, stamp, kind, source, seq, data } = message
    const frame: LoggedFrame = { frameNo, stamp, kind, source, seq, data: this.#arena.copy(data) }
    this.#log.push(frame)
    this.#held = frameNo
    this.#handlers.announced(frame, message.epoch)
    if (this.#log.length === this.#limits.lagFrames + 1) this.#handlers.outOfStep('lag')
    this.#schedule(false)
    return true
  }

  #onResume(message: Extract<Message, { type: 'resume' }>): boolean {
    // What was held has been given up since it was offered.
    if (this.#epoch === undefined) return true
    if (message.epoch !== this.#epoch || message.frameNo !== this.#held) return false
    this.#progressNo = 0
    // Whether the last acknowledgement has arrived is not known.
    this.#acknowledging.startAgain()
    this.#schedule(false)
    return true
  }

  #onProgress(message: ProgressMessage): boolean {
    if (this.#epoch === undefined || message.epoch < this.#epoch) return true
    if (message.epoch > this.#epoch || message.progressNo !== this.#progressNo + 1) return false
    if (message.done > this.#held) return false
    this.#progressNo = message.progressNo
    this.#done = Math.max(this.#done, message.done)
    this.#reports.push(message)
    this.#schedule(false)
    return true
  }

  #onLoad(message: Extract<Message, { type: 'begin-pages' | 'begin-load' | 'chunk' }>): true {
    const load = this.#staging.take(message, this.#link, this.#handlers.install)
    if (load instanceof PairError) {
      this.dropLoad()
      this.#handlers.loadFailed(load)
    } else if (load !== undefined) this.#begin(load)
    return true
  }

  /** Nothing of that reign is taken any more, whoever may still send it. */
  #end(): void {
    this.stopAcknowledging()
    this.#epoch = undefined
    this.#reports.clear()
    this.#digests.clear()
  }

  #begin(header: LoadHeader): void {
    this.#staging.giveUp()
    this.#start(header.epoch, header.frameNo)
    this.#acknowledging.remind()
    this.#handlers.installed(header)
    this.#schedule(false)
  }

  #start(epoch: Epoch, frameNo: number): void {
    this.#epoch = epoch
    this.#held = frameNo
    this.#done = frameNo
    this.#progressNo = 0
    this.#acknowledging.start(frameNo)
  }

  #acknowledge(): void {
    const epoch = this.#epoch
    if (epoch === undefined || this.#link === undefined) return
    const { unacknowledgedBytes, lagFrames } = this.#limits
    // Who is slow makes the primary as slow: it acknowledges no more than it can process in time.
    const most = Math.min(this.#held, this.#processed + lagFrames / 2)
    const isBehind = this.#log.bytes > unacknowledgedBytes
    const frameNo = isBehind ? this.acked : Math.max(this.acked, Math.floor(most))
    if (!this.#acknowledging.take(frameNo, this.#progressNo)) return
    this.#send({ type: 'acknowledge', epoch, frameNo, progressNo: this.#progressNo })
  }

  #send(message: Message): void {
    if (this.#link === undefined) return
    writeMessage(this.#writer, message)
    this.#link.write(this.#writer.take())
  }

  #schedule(later: boolean): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#handlers.schedule(later)
  }
}

/* MERGED follow-handlers.ts:
 * What a mirror of the primary's stream needs from its owner: whom it tells, and its bounds.
 * Types only.
 */

export interface InboundHandlers {
  /** A frame is held: its twin, if one is held back here, is answered. */
  announced(frame: LoggedFrame, epoch: Epoch): void
  /** These were held, in order, and will not be processed here. */
  givenUp(frames: Iterable<LoggedFrame>): void
  /** `digest`: that of the primary's state after the frame, where it was told. */
  process(frame: LoggedFrame, digest: bigint | undefined): OutOfStep | undefined
  /**
   * Frames were processed: outputs may be reconciled. False: they diverge, or the outbox is full.
   */
  flush(): OutOfStep | undefined
  /** All frames before it are processed. */
  reported(report: Report): OutOfStep | undefined
  /** The image is whole. Throws when it cannot be used. */
  install(image: Uint8Array, begun: LoadHeader): void
  installed(begun: LoadHeader): void
  loadFailed(error: PairError): void
  outOfStep(reason: OutOfStep): void
  /** The present turn has processed for long enough: the rest waits for the next one. */
  isTurnOver(): boolean
  /**
   * Call `turn()` when the present run of code is done (`later`: in the next turn of the event
   * loop).
   */
  schedule(later: boolean): void
}

export interface InboundLimits {
  readonly stateBytes: number
  readonly unacknowledgedBytes: number
  /** Frames held and not processed: from half of it on acknowledgements wait for processing. */
  readonly lagFrames: number
  readonly packetBytes: number
}

/* MERGED acknowledging.ts:
 * What a mirror has acknowledged, and what it is to say next: nothing twice, nothing before it may,
 * and once more where the last word may be lost.
 */

export class Acknowledging {
  #frameNo = 0
  #progressNo = 0
  #may = false
  /** Progress is counted anew over each link: the former numbers would mean something else. */
  #isBetweenLinks = false
  /** The last one is to be said again, or a first one for what a load brought. */
  #isDue = false

  /** Last frame acknowledged: outputs of later ones cannot have left the primary. */
  get frameNo(): number {
    return this.#frameNo
  }

  /** All up to `frameNo` is known to be held; from here on it may acknowledge. */
  start(frameNo: number): void {
    this.#frameNo = frameNo
    this.#progressNo = 0
    this.#may = true
    this.#isBetweenLinks = false
    this.#isDue = false
  }

  stop(): void {
    this.#may = false
  }

  /** Nothing is said before `startAgain`: the link is gone. */
  pause(): void {
    this.#isBetweenLinks = true
  }

  /** The primary goes on over a new link. */
  startAgain(): void {
    this.#isBetweenLinks = false
    this.#progressNo = 0
    this.#isDue = true
  }

  /** Whether anything is to be said of what is held; it counts as said then. */
  take(frameNo: number, progressNo: number): boolean {
    if (!this.#may || this.#isBetweenLinks) return false
    const isSaid = frameNo === this.#frameNo && progressNo === this.#progressNo
    if (isSaid && !this.#isDue) return false
    this.#frameNo = frameNo
    this.#progressNo = progressNo
    this.#isDue = false
    return true
  }

  /** Something is to be said even if nothing more is held. */
  remind(): void {
    this.#isDue = true
  }
}

/* MERGED digests.ts:
 * The digests that the primary has told and this mirror has not come to: each is compared when its
 * frame has been processed here, and not at any other.
 *
 * Bounded: what is beyond the bound is not compared, which is a comparison fewer and nothing worse.
 */

/** At one digest in a thousand frames a mirror would have to lag by a million of them. */
const mostAwaited = 1_024

interface Awaited {
  readonly frameNo: number
  readonly digest: bigint
}

export class Digests {
  readonly #awaited = new Deque<Awaited>()

  /** The primary's state after `frameNo` has this digest. */
  tell(frameNo: number, digest: bigint): void {
    const { last, length } = this.#awaited
    if (length >= mostAwaited || (last !== undefined && last.frameNo >= frameNo)) return
    this.#awaited.push({ frameNo, digest })
  }

  /** `frameNo` is processed: what its digest has to be, if that was told. */
  at(frameNo: number): bigint | undefined {
    for (let { first } = this.#awaited; first !== undefined; { first } = this.#awaited) {
      if (first.frameNo > frameNo) return undefined
      this.#awaited.shift()
      if (first.frameNo === frameNo) return first.digest
    }
    return undefined
  }

  clear(): void {
    this.#awaited.clear()
  }
}

/* MERGED reports.ts:
 * What the primary has reported of its outputs: it waits until the frames before it are processed.
 */

/** Of the frames up to `done`. */
export interface Report {
  readonly done: number
  readonly sent: readonly SentNotice[]
  /** From a primary of another version only, for whose mirror notices mean nothing. */
  readonly said: SaidMessage | undefined
}

export class Reports {
  readonly #queue = new Deque<Report>()
  #said: SaidMessage | undefined

  get length(): number {
    return this.#queue.length
  }

  /** Belongs to the next progress; one that follows another has further channels. */
  say(said: SaidMessage): void {
    const { channels = [], ...first } = this.#said ?? {}
    this.#said = { ...said, ...first, channels: [...channels, ...said.channels] }
  }

  /** The progress to which that belongs will not come. */
  detach(): void {
    this.#said = undefined
  }

  push({ done, sent }: ProgressMessage): void {
    const said = this.#said
    this.#said = undefined
    if (sent.length > 0 || said !== undefined) this.#queue.push({ done, sent, said })
  }

  /**
   * Gives `take` each of them whose frames are among the first `processed`, until it finds one
   * wrong.
   */
  apply<Wrong>(processed: number, take: (report: Report) => Wrong | undefined): Wrong | undefined {
    while (this.#queue.first !== undefined && this.#queue.first.done <= processed) {
      const next = this.#queue.shift()
      const wrong = next && take(next)
      if (wrong) return wrong
    }
    return undefined
  }

  /** Takes all that wait. */
  drain(): Report[] {
    const reports = [...this.#queue]
    this.clear()
    return reports
  }

  clear(): void {
    this.#queue.clear()
    this.#said = undefined
  }
}

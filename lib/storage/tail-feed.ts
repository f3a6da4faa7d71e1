/**
 * A primary's end of the witness's tail (docs/PROTOCOL.md#two-copies). While no follower's disk counts, it
 * uploads what its own disk has. Otherwise it only empties the tail, which also shows that the witness
 * could take one. One request is open at a time, so what arrives meanwhile shares the next write.
 */

import { reasonOf } from '../api/errors.js'
import { bodyOf } from '../files/log-file.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { type EpochHistory, hasPoint } from '../server/replica/epoch-history.js'
import type { PrimaryView } from '../server/server.js'
import { millis } from '../util/branded.js'
import { comparePoints, type LogPoint } from '../util/log-point.js'
import { blockHeader } from '../wire/journal.js'
import { maxPieceBytes, type TailPiece, type TailReply, type TailRequest } from '../wire/tail.js'
import type { StorageLog } from './log.js'
import type { RecentBlocks } from './recent-blocks.js'

const retryMs = 25
/** A paired primary empties the tail this often, and asks in between whether it is still there. */
const trimEveryMs = 5_000
const checkEveryMs = 1_000
/** What the witness adds to a piece, with a margin. */
const pieceOverheadBytes = 128

export interface FeedParts {
  readonly clock: ClockPort
  readonly log: StorageLog
  readonly recent: RecentBlocks
  readonly crc32c: (data: Uint8Array) => number
  readonly windowMs: number
  ask(request: TailRequest): Promise<TailReply>
  history(): EpochHistory
  /** The frames that the peer's disk is known to have. Undefined if this process has not seen it. */
  sharedFrames(): number | undefined
  /** Undefined unless this member is the primary of `epoch`, and needs a second disk. */
  primary(): PrimaryView | undefined
  /** `frames` or `failure` may have changed. */
  changed(): void
}

/** One write of the tail. */
interface Upload extends Omit<TailPiece, 'index' | 'isLast'> {
  readonly isRestart: boolean
  /** The first block that it lacks. */
  readonly nextNo: number
  index: number
}

/** Lasts for one epoch. */
export class TailFeed {
  readonly epoch: number
  /** The frames that the tail has together with this epoch, or 0. */
  frames = 0
  /** Why the last request has not helped. */
  failure: string | undefined
  /** The last reply. */
  tail: TailReply | undefined
  readonly #parts: FeedParts
  #upload: Upload | undefined
  /** Set while the tail ends with this feed's last write. */
  #sent: Pick<Upload, 'end' | 'nextNo'> | undefined
  #isAsking = false
  #askedAt = Number.NEGATIVE_INFINITY
  #trimmedAt = Number.NEGATIVE_INFINITY
  #retryAt = 0
  #timer: Timer | undefined

  constructor(epoch: number, parts: FeedParts) {
    this.epoch = epoch
    this.#parts = parts
    this.#tick()
  }

  close(): void {
    this.#timer?.clear()
    this.#timer = undefined
  }

  #tick(): void {
    const { clock, windowMs } = this.#parts
    const next = () => {
      this.#tick()
      this.update()
    }
    this.#timer = clock.setTimer(millis(Math.min(4 * retryMs, windowMs / 4)), next, 'periodic')
  }

  /** Call after each write of the log. */
  update(): void {
    if (this.#isAsking || this.#timer === undefined) return
    const { clock, log, ask } = this.#parts
    const view = this.#parts.primary()
    const now = clock.now()
    // A primary whose disk fails stays silent, so that its peer may claim.
    if (view?.epoch !== this.epoch || now < this.#retryAt || log.failure !== undefined) return
    const request = this.#nextRequest(view, now)
    if (request === undefined) return
    // The new tail may elect the peer without frames that the former one had, and that are not committed.
    if (request.type === 'restart') this.frames = 0
    this.#isAsking = true
    this.#askedAt = now
    ask(request).then(
      (reply) => clock.defer(() => this.#onAnswer(request, reply)),
      (error: unknown) => clock.defer(() => this.#onAnswer(request, reasonOf(error))),
    )
  }

  #nextRequest(view: PrimaryView, now: number): TailRequest | undefined {
    const { epoch, tail } = this
    const { log, windowMs } = this.#parts
    if (!tail?.isWritable) return { type: 'state', epoch }
    const isOnDisk = log.hasWritten && log.durable.epoch === epoch
    this.#upload ??= isOnDisk ? (this.#trim(tail, view, now) ?? this.#write(tail, view)) : undefined
    if (this.#upload) return requestFor(epoch, this.#upload)
    const isDue = now - this.#askedAt >= (view.usesFollowerDisk ? checkEveryMs : windowMs / 8)
    return isDue ? { type: 'state', epoch } : undefined
  }

  /** Once the follower has every committed frame, the tail needs none. */
  #trim(tail: TailReply, view: PrimaryView, now: number): Upload | undefined {
    const { acked = -1, usesFollowerDisk } = view
    const { secured } = this.#parts.recent
    const isCovered = acked >= secured && (tail.end.frames <= secured || !this.#has(tail.end))
    // A follower with one copy acknowledges frames that its disk may lack.
    const hasGap = !usesFollowerDisk
    const isTrimmed = tail.isOpen && tail.hasGap === hasGap && !hasFrames(tail)
    const isDue = now - this.#trimmedAt >= trimEveryMs || this.failure !== undefined || !isTrimmed
    if (!isCovered || !isDue) return undefined
    const from = this.#pointAfter(secured)
    return {
      isRestart: true,
      from,
      end: from,
      isOpen: true,
      hasGap,
      bytes: Buffer.of(),
      nextNo: 0,
      index: 0,
    }
  }

  #write(tail: TailReply, view: PrimaryView): Upload | undefined {
    if (view.usesFollowerDisk) return undefined
    const { recent } = this.#parts
    const sent =
      this.#sent && comparePoints(this.#sent.end, tail.end) === 0 ? this.#sent : undefined
    // Frames up to the base that the tail lacks are on the follower's disk too, unless a tail was lost.
    const continues = (tail.isOpen || sent) && this.#has(tail.end) && tail.end.frames >= recent.base
    const from = continues ? tail.end : this.#pointAfter(recent.base)
    const upload = this.#collect(from, continues ? (sent?.nextNo ?? 0) : 0)
    // Only a write shows that a failure is over.
    if (continues && upload.bytes.length === 0 && tail.isOpen && !this.failure) return undefined
    const pieces = Math.ceil(upload.bytes.length / maxPieceBytes)
    const bytes = (continues ? tail.bytes : 0) + upload.bytes.length + pieces * pieceOverheadBytes
    if (bytes <= tail.quotaBytes || upload.end.frames === from.frames)
      return { ...upload, isRestart: !continues, hasGap: !continues && this.#hasGap(tail, from) }
    this.failure = `its log tail has reached the quota of ${tail.quotaBytes} bytes`
    return undefined
  }

  /** Whether the peer may lack frames before a tail that replaces `former` and begins at `base`. */
  #hasGap(former: TailReply, base: LogPoint): boolean {
    const shared = this.#parts.sharedFrames()
    // Once the peer has joined, a tail is emptied at once. So one with frames is an old copy.
    if (shared === undefined && former.isOpen)
      return former.hasGap || (hasFrames(former) && base.frames > former.end.frames)
    return base.frames > (shared ?? 0)
  }

  /** Each epoch gets an entry, because a snapshot may stand in the log for its own. */
  #collect(from: LogPoint, firstNo: number): Omit<Upload, 'isRestart' | 'hasGap'> {
    const { recent, log, crc32c } = this.#parts
    const { epochs } = this.#parts.history()
    const parts: Uint8Array[] = []
    let { epoch, frames } = from
    let [size, nextNo] = [0, firstNo]
    const add = (body: Uint8Array) => parts.push(blockHeader(body, crc32c(body)), body)
    const addEpochs = (until: number) => {
      for (const start of epoch < this.epoch ? epochs : []) {
        if (start.epoch <= epoch || start.at > until) continue
        epoch = start.epoch
        add(bodyOf({ type: 'epoch', epoch }))
      }
    }
    for (const block of recent.after(from.frames, firstNo)) {
      if (block.to > log.durable.frames) break
      if (size > 0 && size + block.body.length > maxPieceBytes - 4_096) break
      addEpochs(block.from)
      add(block.body)
      size += block.body.length + 8
      frames = block.to
      nextNo = block.no + 1
    }
    addEpochs(frames)
    const isOpen = epoch === this.epoch && frames >= recent.secured
    return { from, end: { epoch, frames }, isOpen, bytes: Buffer.concat(parts), nextNo, index: 0 }
  }

  #has(point: LogPoint): boolean {
    return hasPoint(this.#parts.history(), point)
  }

  /** With the epoch of its last frame, since the peer may lack a later one. */
  #pointAfter(frames: number): LogPoint {
    const { epochs } = this.#parts.history()
    return { epoch: (epochs.findLast(({ at }) => at < frames) ?? epochs[0])?.epoch ?? 0, frames }
  }

  #onAnswer(request: TailRequest, answer: TailReply | string): void {
    this.#isAsking = false
    if (this.#timer === undefined) return
    const upload = this.#upload
    const reply = typeof answer === 'string' ? undefined : answer
    const hasFailed = !reply?.isWritable || (upload !== undefined && !reply.isStored)
    this.tail = reply
    if (hasFailed) {
      this.#upload = undefined
      const isNeeded = !this.#parts.primary()?.usesFollowerDisk
      this.#retryAt = this.#parts.clock.now() + (isNeeded ? retryMs : checkEveryMs)
      if (!reply?.isWritable) this.failure = reply ? notRecorded : String(answer)
    } else if (upload && 'piece' in request) this.#onStored(upload, request.piece)
    if (reply?.isOpen && reply.isWritable && reply.end.epoch === this.epoch)
      this.frames = reply.end.frames
    this.#parts.changed()
    this.update()
  }

  #onStored(upload: Upload, { isLast }: TailPiece): void {
    upload.index += 1
    this.failure = undefined
    if (!isLast) return
    this.#upload = undefined
    this.#sent = upload
    if (upload.isRestart && upload.bytes.length === 0) this.#trimmedAt = this.#parts.clock.now()
  }
}

const hasFrames = ({ base, end }: TailReply) => end.frames > base.frames

const notRecorded =
  "the witness's record does not name this member as primary in this epoch, and a lost record is restored only when the peer joins with its own log"

function requestFor(
  epoch: number,
  { isRestart, from, end, isOpen, hasGap, bytes, index }: Upload,
): TailRequest {
  const stop = (index + 1) * maxPieceBytes
  const piece = {
    from,
    end,
    isOpen,
    hasGap,
    index,
    isLast: stop >= bytes.length,
    bytes: bytes.subarray(stop - maxPieceBytes, stop),
  }
  return { type: isRestart && index === 0 ? 'restart' : 'append', epoch, piece }
}

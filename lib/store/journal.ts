/**
 * The journal of a member: every frame that its replica processes and what comes of it, in files
 * that another process can go through again (docs/REPLAY.md).
 *
 * A frame costs the copy of its bytes; the disk gets them some milliseconds later. It is there for
 * people who look for a fault, so it must never make one: a disk that is full, or slower than the
 * frames come, ends the journal, with a fault and a word in the file, and the pair goes on. No
 * journal has a gap. What a killed process had not handed over is missing at the end.
 */

import { join } from 'node:path'
import { PairError, reasonOf } from '../api/errors.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import type { ChannelNumber, JournalPort, NumberedOutput } from '../ports/journal.js'
import { type HistoryId, type Millis, millis } from '../util/branded.js'
import {
  entryBytes,
  type FrameOutcome,
  type JournalEntry,
  type JournalFrame,
  type JournalHead,
  type SegmentCause,
  writeEntry,
  writeJournalFrame,
} from '../wire/journal.js'
import { PacketWriter, slabBytes } from '../wire/packet.js'
import { nameOfPair } from './file-name.js'
import { type JournalDisk, JournalFiles, suffix } from './journal-files.js'
import { isDoneInTime } from './timeout.js'

/** Longest that an entry waits in memory: it is lost with a killed process. */
const linger: Millis = millis(20)
/** Most that waits in memory: half of a slab, so that the next entry seldom needs another one. */
const blockBytes = 32_768
/**
 * What may wait for the disk, beside the newest image: some seconds of a busy pair. Beyond, the
 * disk is too slow.
 */
const mostWaitingBytes = 67_108_864

export interface JournalOptions {
  readonly disk: JournalDisk
  readonly clock: ClockPort
  readonly folder: string
  readonly maxBytes: number
  readonly files: number
  readonly head: Omit<JournalHead, 'type' | 'begunAt'>
  /** A moment of the wall clock in a name: later ones come behind earlier ones. */
  readonly timeText: (wall: number) => string
  readonly crc32c: (data: Uint8Array) => number
  /** The journal has ended before its member. Once. */
  readonly failed: (error: PairError) => void
}

export class Journal implements JournalPort {
  isFull = false
  readonly #options: JournalOptions
  readonly #files: JournalFiles
  readonly #slabs = new Slabs()
  readonly #entries = new PacketWriter(entryBytes, () => this.#slabs.next())
  /** The file that is written; undefined before the first stretch. */
  #path: string | undefined
  #begunAt = 0
  /** Bytes that were handed over for it. */
  #bytes = 0
  /** Of the newest image. */
  #imageBytes = 0
  /** Indexes of the channels that have been named in this stretch. */
  readonly #named = new Set<number>()
  #lingering: Timer | undefined
  #isOver = false
  #isClosed = false

  constructor(options: JournalOptions) {
    const { pair, member } = options.head
    this.#options = options
    this.#files = new JournalFiles({
      ...options,
      stem: `${nameOfPair(pair, member)}-`,
      failed: (reason) => this.#fail(reason),
    })
  }

  /** The newest file, and whether nothing more is written though the member is open. */
  get status(): { readonly path: string | undefined; readonly hasEnded: boolean } {
    return { path: this.#path, hasEnded: this.#isOver && !this.#isClosed }
  }

  /** Files come when there is something to write. Rejects where the folder cannot be used. */
  async open(): Promise<void> {
    const { disk, folder } = this.#options
    await disk.own(folder).catch((cause: unknown) => {
      const text = `the folder ${folder} of the journal cannot be used: ${reasonOf(cause)}`
      throw new PairError('ERR_HOTPAIR_JOURNAL', text, { cause })
    })
  }

  begin(
    state: SegmentCause,
    { history, frameNo }: { readonly history: HistoryId; readonly frameNo: number },
    image?: Uint8Array,
  ): void {
    const { maxBytes } = this.#options
    const imageBytes = state === 'image' ? (image?.length ?? 0) : 0
    if (this.#isOver) return
    if (imageBytes > maxBytes / 2) {
      const why = `the state takes ${imageBytes} bytes, more than half of journal.maxBytes = ${maxBytes}`
      return this.#end(why)
    }
    this.#handOver()
    if (this.#path === undefined || this.#bytes + imageBytes > maxBytes) this.#beginFile()
    this.#named.clear()
    this.#write({ type: 'begin', state, history, frameNo, imageBytes })
    this.#handOver()
    if (imageBytes > 0 && image !== undefined) this.#files.appendImage(image)
    this.#imageBytes = imageBytes
    this.#bytes += imageBytes
    this.isFull = false
  }

  rename(history: HistoryId, channels: readonly ChannelNumber[]): void {
    this.#named.clear()
    this.#write({ type: 'rename', history, channels })
  }

  frame(frame: JournalFrame, outcome: FrameOutcome): void {
    if (this.#isOver) return
    writeJournalFrame(this.#entries, frame, outcome)
    this.#written()
  }

  outputs(outputs: readonly NumberedOutput[]): void {
    for (const { channel, owner } of outputs) {
      if (this.#named.has(channel)) continue
      this.#named.add(channel)
      this.#write({ type: 'channel', index: channel, name: owner.name })
    }
    this.#write({ type: 'outputs', outputs })
  }

  digest(frameNo: number, digest: bigint): void {
    this.#write({ type: 'digest', frameNo, digest })
  }

  /** Resolves when the last entry is written, or when the disk has had its time. */
  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    if (this.#path === undefined) return
    this.#write({ type: 'end', reason: '' })
    this.#handOver()
    this.#isOver = true
    await isDoneInTime(this.#files.close(), this.#options.clock)
  }

  #write(entry: JournalEntry): void {
    if (this.#isOver) return
    writeEntry(this.#entries, entry)
    this.#written()
  }

  #written(): void {
    if (this.#entries.byteLength >= blockBytes) this.#handOver()
    else this.#lingering ??= this.#options.clock.setTimer(linger, () => this.#handOver())
  }

  /** What waits in memory becomes a block. */
  #handOver(): void {
    this.#lingering?.clear()
    this.#lingering = undefined
    if (this.#entries.byteLength === 0 || this.#isOver) return
    this.#append()
    this.isFull = this.#bytes >= this.#options.maxBytes
    const { waitingBytes } = this.#files
    if (waitingBytes <= mostWaitingBytes + this.#imageBytes) return
    this.#end(`the disk is slower than the frames come: ${waitingBytes} bytes wait for it`)
  }

  #append(): void {
    const entries = this.#entries.take()
    this.#bytes += entries.length
    this.#slabs.taken(entries)
    this.#files.append(entries, () => this.#slabs.written(entries))
  }

  #beginFile(): void {
    const { head, clock, folder, timeText } = this.#options
    // Names are in order, whatever the clock does.
    this.#begunAt = Math.max(clock.wall(), this.#begunAt + 1)
    const time = timeText(this.#begunAt).replace(/[-:]/g, '')
    const name = `${nameOfPair(head.pair, head.member)}-${time}${suffix}`
    if (this.#path !== undefined) this.#write({ type: 'end', reason: `it goes on in ${name}` })
    this.#handOver()
    this.#path = join(folder, name)
    this.#bytes = 0
    this.#files.begin(name)
    this.#write({ type: 'head', ...head, begunAt: this.#begunAt })
  }

  /** Nothing is written behind what was handed over, but why. */
  #end(reason: string): void {
    this.#write({ type: 'end', reason })
    this.#append()
    void this.#files.close()
    this.#fail(reason)
  }

  #fail(reason: string): void {
    if (this.#isOver) return
    this.#isOver = true
    this.isFull = false
    this.#lingering?.clear()
    const text = `the journal ${this.#path ?? 'of this member'} has ended: ${reason}. The pair goes on; a new one is begun when this member is opened again.`
    this.#options.failed(new PairError('ERR_HOTPAIR_JOURNAL', text))
  }
}

/* MERGED slabs.ts:
 * Memory that is written over again when the disk has what stood in it.
 *
 * New memory for each block would cost more than what is put into it: the system hands it out page
 * by page, at the first touch. A slab is free when the writer has gone on to the next one and every
 * block of it is written. Larger ones, which single entries may need, are not kept.
 */

/** Slabs that lie ready: what a disk takes in one turn of a busy pair. */
const mostFree = 64

export class Slabs {
  readonly #free: Buffer[] = []
  /** Blocks of each slab that are not written yet. */
  readonly #blocks = new Map<ArrayBufferLike, number>()
  /** The one that is being filled. */
  #present: Buffer | undefined

  /** The next one to fill; the one before has come to its end. */
  next(): Buffer {
    const before = this.#present
    this.#present = this.#free.pop() ?? Buffer.allocUnsafeSlow(slabBytes)
    if (before !== undefined && !this.#blocks.has(before.buffer)) this.#keep(before)
    return this.#present
  }

  /** `block` waits for the disk. */
  taken(block: Uint8Array): void {
    this.#blocks.set(block.buffer, (this.#blocks.get(block.buffer) ?? 0) + 1)
  }

  /** Nobody reads `block` any more. */
  written({ buffer }: Uint8Array): void {
    const left = (this.#blocks.get(buffer) ?? 1) - 1
    if (left > 0) {
      this.#blocks.set(buffer, left)
      return
    }
    this.#blocks.delete(buffer)
    if (buffer !== this.#present?.buffer) this.#keep(Buffer.from(buffer))
  }

  #keep(slab: Buffer): void {
    if (slab.length === slabBytes && this.#free.length < mostFree) this.#free.push(slab)
  }
}

/**
 * A member's journal: every frame that its replica processes, with the results, in files that
 * `hotpair replay` can run again (docs/REPLAY.md).
 *
 * Journaling a frame costs one copy; the write follows a few milliseconds later, so a killed
 * process loses the tail. The journal is a debugging aid and must never disturb the pair. If the
 * disk is full or too slow, the journal stops rather than leave a gap, emits a fault and records
 * the reason in its last entry.
 */

import { join } from 'node:path'
import { PairError, reasonOf } from '../api/errors.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import type { ChannelNumber, JournalPort, NumberedOutput } from '../ports/journal.js'
import type { JournalDisk } from '../ports/storage.js'
import { type HistoryId, type Millis, millis } from '../util/branded.js'
import {
  type FrameOutcome,
  type JournalEntry,
  type JournalHead,
  type SegmentCause,
  writeEntry,
  writeJournalFrame,
} from '../wire/journal.js'
import type { DigestSlice, LoggedFrame } from '../wire/message.js'
import { fileStem } from './file-name.js'
import { JournalFiles, journalSuffix } from './journal-files.js'
import { EntryBuffer } from './log-file.js'
import { waitForDisk } from './timeout.js'

/** The longest that an entry stays buffered. A killed process loses buffered entries. */
const flushDelayMs: Millis = millis(20)
/** The write queue's limit, not counting the latest snapshot: a few seconds of a busy pair. */
const maxQueuedBytes = 67_108_864

interface JournalOptions {
  readonly disk: JournalDisk
  readonly clock: ClockPort
  readonly folder: string
  /** The size at which a file is rotated. */
  readonly maxBytes: number
  /** How many files to retain, including the current one. */
  readonly files: number
  readonly head: Omit<JournalHead, 'type' | 'begunAt'>
  /** Formats a wall clock time for a file name. The results must sort chronologically. */
  readonly formatTime: (wall: number) => string
  readonly crc32c: (data: Uint8Array) => number
  /** Called at most once, if the journal stops while the member is still open. */
  readonly onError: (error: PairError) => void
}

export class Journal implements JournalPort {
  isFull = false
  readonly #options: JournalOptions
  readonly #files: JournalFiles
  readonly #entries = new EntryBuffer()
  /** The current file; undefined before the first segment. */
  #path: string | undefined
  #begunAt = 0
  /** Bytes queued or written for the current file. */
  #fileBytes = 0
  /** The size of the latest snapshot. */
  #snapshotBytes = 0
  /** Indexes of the channels whose names have been written in this segment. */
  readonly #namedChannels = new Set<number>()
  #flushTimer: Timer | undefined
  #isStopped = false
  #isClosed = false

  constructor(options: JournalOptions) {
    const { pair, member } = options.head
    this.#options = options
    this.#files = new JournalFiles({
      ...options,
      stem: `${fileStem(pair, member)}-`,
      onError: (reason) => this.#fail(reason),
    })
  }

  /** The latest file, and whether the journal has stopped although the member is open. */
  get status(): { readonly path: string | undefined; readonly hasEnded: boolean } {
    return { path: this.#path, hasEnded: this.#isStopped && !this.#isClosed }
  }

  /** Checks the folder, or rejects with `ERR_HOTPAIR_JOURNAL`. Files are created on demand. */
  async open(): Promise<void> {
    const { disk, folder } = this.#options
    await disk.ensureFolder(folder).catch((cause: unknown) => {
      const message = `the journal folder ${folder} cannot be used: ${reasonOf(cause)}`
      throw new PairError('ERR_HOTPAIR_JOURNAL', message, { cause })
    })
  }

  begin(
    cause: SegmentCause,
    { history, frameNo }: { readonly history: HistoryId; readonly frameNo: number },
    snapshot?: Uint8Array,
  ): void {
    const { maxBytes } = this.#options
    const size = cause === 'image' ? (snapshot?.length ?? 0) : 0
    if (this.#isStopped) return
    if (size > maxBytes / 2) {
      const limit = `journal.maxBytes = ${maxBytes}`
      return this.#stop(`the state takes ${size} bytes, more than half of ${limit}`)
    }
    this.#flush()
    if (this.#path === undefined || this.#fileBytes + size > maxBytes) this.#rotate()
    this.#namedChannels.clear()
    this.#write({ type: 'begin', state: cause, history, frameNo, snapshotBytes: size })
    this.#flush()
    if (size > 0 && snapshot !== undefined) this.#files.appendSnapshot(snapshot)
    this.#snapshotBytes = size
    this.#fileBytes += size
    this.isFull = false
  }

  rename(history: HistoryId, channels: readonly ChannelNumber[]): void {
    this.#namedChannels.clear()
    this.#write({ type: 'rename', history, channels })
  }

  frame(frame: LoggedFrame, outcome: FrameOutcome): void {
    if (this.#isStopped) return
    writeJournalFrame(this.#entries.writer, frame, outcome)
    this.#scheduleFlush()
  }

  outputs(outputs: readonly NumberedOutput[]): void {
    for (const { channel, owner } of outputs) {
      if (this.#namedChannels.has(channel)) continue
      this.#namedChannels.add(channel)
      this.#write({ type: 'channel', index: channel, name: owner.name })
    }
    this.#write({ type: 'outputs', outputs })
  }

  digest(frameNo: number, digest: bigint, slice?: DigestSlice): void {
    this.#write({ type: 'digest', frameNo, digest, ...(slice && { slice }) })
  }

  /** Resolves when the last entry is written, or after the disk timeout. */
  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    if (this.#path === undefined) return
    this.#write({ type: 'end', reason: '' })
    this.#flush()
    this.#isStopped = true
    await waitForDisk(this.#files.close(), this.#options.clock)
  }

  #write(entry: JournalEntry): void {
    if (this.#isStopped) return
    writeEntry(this.#entries.writer, entry)
    this.#scheduleFlush()
  }

  #scheduleFlush(): void {
    if (this.#entries.isFull) this.#flush()
    else this.#flushTimer ??= this.#options.clock.setTimer(flushDelayMs, () => this.#flush())
  }

  /** Queues the buffered entries as one block. Stops the journal if the disk has fallen behind. */
  #flush(): void {
    this.#flushTimer?.clear()
    this.#flushTimer = undefined
    if (this.#entries.writer.byteLength === 0 || this.#isStopped) return
    this.#append()
    this.isFull = this.#fileBytes >= this.#options.maxBytes
    const { queuedBytes } = this.#files
    if (queuedBytes <= maxQueuedBytes + this.#snapshotBytes) return
    this.#stop(`the disk is slower than the frames come: ${queuedBytes} bytes wait for it`)
  }

  #append(): void {
    const entries = this.#entries.take()
    this.#fileBytes += entries.length
    this.#files.append(entries, () => this.#entries.release(entries))
  }

  #rotate(): void {
    const { head, clock, folder, formatTime } = this.#options
    // File names must stay in order even if the wall clock steps back.
    this.#begunAt = Math.max(clock.wall(), this.#begunAt + 1)
    const time = formatTime(this.#begunAt).replace(/[-:]/g, '')
    const name = `${fileStem(head.pair, head.member)}-${time}${journalSuffix}`
    if (this.#path !== undefined) this.#write({ type: 'end', reason: `it goes on in ${name}` })
    this.#flush()
    this.#path = join(folder, name)
    this.#fileBytes = 0
    this.#files.rotate(name)
    this.#write({ type: 'head', ...head, begunAt: this.#begunAt })
  }

  /** Stops the journal, with `reason` as its last entry. */
  #stop(reason: string): void {
    this.#write({ type: 'end', reason })
    this.#append()
    void this.#files.close()
    this.#fail(reason)
  }

  #fail(reason: string): void {
    if (this.#isStopped) return
    this.#isStopped = true
    this.isFull = false
    this.#flushTimer?.clear()
    const problem = `the journal ${this.#path ?? 'of this member'} has stopped: ${reason}`
    const message = `${problem}. The pair keeps running; restart this member to resume journaling`
    this.#options.onError(new PairError('ERR_HOTPAIR_JOURNAL', message))
  }
}

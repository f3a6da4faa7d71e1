/**
 * Appends to the log of a member's `storage`, one write at a time. What arrives during a write goes
 * into the next, which is the group commit.
 *
 * A failed write is repeated in a new file, because after a failed fsync nothing is known of the old
 * file's tail. If too much piles up meanwhile, the entries are dropped. The log then has a *gap*, and
 * continues only after `rebase` has given it a snapshot.
 */

import { reasonOf } from '../api/errors.js'
import { bodyOf, EntryBuffer, type LogFile } from '../files/log-file.js'
import { waitForDisk } from '../files/timeout.js'
import type { ClockPort } from '../ports/clock.js'
import type { StorageOptions } from '../ports/storage.js'
import { millis } from '../util/branded.js'
import type { LoggedFrame } from '../wire/message.js'
import {
  type LogFlags,
  type LogPosition,
  type MarkEntry,
  type StorageEntry,
  writeInput,
  writeStorageEntry,
} from '../wire/storage-entries.js'
import { type EndNote, LastWriteNote } from './end-note.js'
import type { Flags, RevocableFlag } from './flags.js'
import type { StorageFolder } from './folder.js'
import { blocksOf, type StateSnapshot, writeSnapshotFile } from './snapshot-file.js'

/** Ticks that an entry may wait before the disk counts as stalled, and between two retries. */
const stalledTicks = 10
const retryTicks = 5
/** An idle log writes a mark this often, because only a write shows that the disk still works. */
const probeTicks = 50
const noteCheckTicks = 10
/** So much is written without waiting for a tick, which keeps each write's checksums short. */
const earlyWriteBytes = 1_048_576

const stopPollMs = millis(10)

const nowhere: LogPosition = { epoch: 0, frameEpoch: 0, frames: 0 }

/** The end of a log file. */
export interface LogOffset {
  readonly no: number
  readonly bytes: number
}

/** The content of one write. */
interface Batch {
  readonly bodies: readonly Uint8Array[]
  readonly end: LogPosition
  readonly flags: LogFlags
  /** The last frame that the log proves to have completed, once it has this write. */
  readonly completed: number
  readonly startsFile: boolean
  /** Called once: when it is written, or with undefined when that has failed or stalled. */
  settle: ((offset: LogOffset | undefined) => void) | undefined
}

interface Rebase {
  readonly snapshot: StateSnapshot
  readonly end: LogPosition
  readonly flags: LogFlags
  readonly completed: number
}

interface LogOwner {
  /** Whether every frame so far has run to its end. */
  isProcessed(): boolean
  readonly flags: Flags
  /** A write may begin: the time to append what is worth one. */
  beforeWrite(): void
  /** A batch is about to end: the time to append what can wait for a write. */
  beforeSeal?(startsFile: boolean): void
  /** The block with which each write must end, if any. Another object is worth a write. */
  lastBlock?(): Uint8Array | undefined
  /** Gets each block, also during a gap, with the frames that the log then has. */
  readonly onBlock?: ((body: Uint8Array, frames: number) => void) | undefined
  /** Something was written, or the disk has failed. Called outside any call to the log. */
  changed(): void
}

export class StorageLog {
  /** What is on the disk. */
  durable: LogPosition = nowhere
  /** The last frame that the disk proves to have completed (`storage/completed-frames.ts`). */
  completedFrames = 0
  /** This process has written since it started, or since the state was last replaced. */
  hasWritten = false
  hasGap = false
  /** Changes with every write that succeeds. */
  writes = 0
  /** The size of the entries that are not on the disk. */
  queuedBytes = 0
  /** Set with two copies. */
  readonly lastWrite: LastWriteNote | undefined
  readonly #folder: StorageFolder
  readonly #options: StorageOptions
  readonly #clock: ClockPort
  readonly #owner: LogOwner
  readonly #entries = new EntryBuffer()
  /** The end of the log. Plain fields, because every frame changes them. */
  #epoch = 0
  #frameEpoch = 0
  #frames = 0
  /** The timestamp of the last frame, and the last frame that the entries prove to have completed. */
  #stamp = Number.POSITIVE_INFINITY
  #completed = 0
  #bodies: Uint8Array[] = []
  #batches: Batch[] = []
  #rebase: Rebase | undefined
  /** Counts rebases and gaps. A write of an earlier generation changes nothing here. */
  #generation = 0
  #file: LogFile | undefined
  #keepsFiles = false
  /** The last write had entries, and no later one proves that they reached the disk. */
  #isUnsealed = false
  /** See `LogOwner.lastBlock`. That of the last write. */
  #lastBlock: Uint8Array | undefined
  #isWriting = false
  #isFlushWanted = false
  #isProofWanted = false
  #isAbandoned = false
  #error: string | undefined
  #ticks = 0
  #retryAt = 0
  #revokeRetryAt = 0
  #writtenAt = 0
  /** No unwritten entry is older than this tick. */
  #behindSince = 0

  constructor(folder: StorageFolder, options: StorageOptions, clock: ClockPort, owner: LogOwner) {
    this.#folder = folder
    this.#options = options
    this.#clock = clock
    this.#owner = owner
    this.lastWrite = options.copies === 2 ? new LastWriteNote(folder.place) : undefined
  }

  get end(): LogPosition {
    return { epoch: this.#epoch, frameEpoch: this.#frameEpoch, frames: this.#frames }
  }

  get epoch(): number {
    return this.#epoch
  }

  get frames(): number {
    return this.#frames
  }

  /** Changes whenever the files stop leading to the end of the log. */
  get generation(): number {
    return this.#generation
  }

  get isWriting(): boolean {
    return this.#isWriting
  }

  /** Why entries are not reaching the disk in time. */
  get failure(): string | undefined {
    const isStalled = this.#isWriting && this.#ticks - this.#behindSince >= stalledTicks
    return this.#error ?? (isStalled ? 'the disk is stalled or too slow' : undefined)
  }

  /** Forgets a log to which nothing was written, because another is being recovered. */
  reset(): void {
    if (this.hasGap) this.#endBlock()
    this.resume(nowhere)
    this.hasGap = false
    this.#error = undefined
  }

  /** As `reset`, for a log that may have been written to. What is unwritten is dropped. */
  async stop(): Promise<void> {
    this.openGap('its files are being read again')
    while (this.#isWriting) {
      await new Promise<void>((resolve) => this.#clock.setTimer(stopPollMs, resolve))
      if (this.#isAbandoned) return
    }
    await this.#closeFile()
    this.#isFlushWanted = false
    this.retryNow()
    this.reset()
  }

  /** Continues the recovered log. */
  resume(end: LogPosition): void {
    this.#moveTo(end)
    this.durable = end
  }

  /** Copies the frame. Ignores one that the log already has. */
  appendFrame(frame: Omit<LoggedFrame, 'frameNo'>, position: number, isMixed: boolean): void {
    if (position <= this.#frames) return
    this.#frames = position
    this.#frameEpoch = this.#epoch
    if (frame.stamp > this.#stamp) this.#completed = position - 1
    this.#stamp = frame.stamp
    if (this.#isDropping) return
    writeInput(this.#entries.writer, frame, position, isMixed)
    if (this.#entries.isFull) this.#onBlockFull()
  }

  append(entry: StorageEntry): void {
    if (!this.#isDropping) writeStorageEntry(this.#entries.writer, entry)
  }

  get #isDropping(): boolean {
    return this.hasGap && this.#owner.onBlock === undefined
  }

  /** Appends an entry of another log. */
  appendAny(entry: StorageEntry): void {
    if (entry.type === 'input') this.appendFrame(entry, entry.position, entry.isMixed)
    else if (entry.type === 'epoch') this.beginEpoch(entry.epoch)
    else this.append(entry)
  }

  beginEpoch(epoch: number): void {
    if (epoch !== this.#epoch) this.append({ type: 'epoch', epoch })
    this.#epoch = epoch
  }

  /** Starts a write now, or as soon as the running one has ended. */
  flush(): void {
    this.#isFlushWanted = true
    this.#run()
  }

  /** As `flush`, but also writes if the only news is that the last frames have completed. */
  flushProof(): void {
    this.#isProofWanted = true
    this.flush()
  }

  /** Call at the interval of the writes. */
  tick(): void {
    this.#ticks += 1
    if (this.#ticks % noteCheckTicks === 0) this.lastWrite?.check()
    const isProbeDue = this.hasWritten && this.#ticks - this.#writtenAt >= probeTicks
    const needsMark = this.#isUnsealed || isProbeDue
    if (needsMark && !this.#isWriting && this.#error === undefined) this.#seal()
    this.flushProof()
    if (this.failure !== undefined) this.#onFailure()
  }

  /**
   * Writes all entries so far. Resolves with where they end, or with undefined if the disk fails or
   * the state is replaced first. With `startsFile`, the result is the start of a new log without frames.
   */
  checkpoint(startsFile = false): Promise<LogOffset | undefined> {
    if (this.hasGap) return Promise.resolve(undefined)
    return new Promise((settle) => {
      if (startsFile) this.#seal()
      this.#seal({ startsFile, settle })
      this.#run()
    })
  }

  /** Replaces everything with `snapshot`, which is the state as of `end`. */
  rebase(snapshot: StateSnapshot, end: LogPosition): void {
    this.#dropQueue()
    this.#moveTo(end)
    this.hasGap = false
    this.#completed = end.frames - snapshot.after.length
    this.#rebase = { snapshot, end, flags: this.#owner.flags.current, completed: this.#completed }
    this.flush()
  }

  /** Whether the next rebase sets the old files aside, because only they hold some frames. */
  keepFiles(isWanted: boolean): void {
    this.#keepsFiles = isWanted
  }

  /** Stops logging until the next `rebase`. */
  openGap(reason: string, end: LogPosition = this.end): void {
    this.#dropQueue()
    this.#moveTo(end)
    this.hasGap = true
    this.#error = reason
  }

  /** Makes the next write try the disk again without waiting. */
  retryNow(): void {
    this.#retryAt = 0
    this.#revokeRetryAt = 0
    this.#error = undefined
  }

  /** Starts no further write. */
  async close(): Promise<void> {
    this.#isAbandoned = true
    this.#dropQueue()
    if (!this.#isWriting) await waitForDisk(this.#closeFile(), this.#clock)
  }

  #moveTo({ epoch, frameEpoch, frames }: LogPosition): void {
    this.#epoch = epoch
    this.#frameEpoch = frameEpoch
    this.#frames = frames
    this.#stamp = Number.POSITIVE_INFINITY
    this.#completed = 0
  }

  /** The size of the entries that are in no block yet. */
  get openBytes(): number {
    return this.#entries.writer.byteLength
  }

  #onBlockFull(): void {
    this.#endBlock()
    if (this.hasGap) return
    const isOverLimit = this.queuedBytes > this.#options.maxQueuedBytes
    // An idle disk has not been tried yet, so it is not too slow.
    if (isOverLimit && (this.#isWriting || this.#error !== undefined)) {
      this.openGap(this.failure ?? 'the disk is too slow')
    } else if (!this.#isWriting && (isOverLimit || this.queuedBytes >= earlyWriteBytes))
      this.flush()
  }

  #endBlock(): void {
    if (this.#entries.writer.byteLength === 0) return
    const body = this.#entries.take()
    this.#owner.onBlock?.(body, this.#frames)
    if (this.hasGap) return this.#entries.release(body)
    this.#bodies.push(body)
    this.queuedBytes += body.length
  }

  #seal(parts: Partial<Pick<Batch, 'startsFile' | 'settle'>> = {}): void {
    const { startsFile = false, settle } = parts
    this.#owner.beforeWrite()
    this.#owner.beforeSeal?.(startsFile)
    this.#endBlock()
    const bodies = this.#bodies.splice(0)
    if (this.#owner.isProcessed()) this.#completed = this.#frames
    const [flags, completed] = [this.#owner.flags.current, this.#completed]
    this.#batches.push({ bodies, end: this.end, flags, completed, startsFile, settle })
  }

  /** The batch that is being written stays in memory that nothing else will use. */
  #dropQueue(): void {
    this.#endBlock()
    const idle = this.#batches.slice(this.#isWriting ? 1 : 0).flatMap(({ bodies }) => bodies)
    for (const body of [...idle, ...this.#bodies]) this.#entries.release(body)
    for (const batch of this.#batches) batch.settle?.(undefined)
    this.#batches = []
    this.#bodies = []
    this.#endRebase()
    this.#generation += 1
    this.queuedBytes = 0
    this.durable = nowhere
    this.completedFrames = 0
    this.hasWritten = false
    this.#isUnsealed = false
  }

  #endRebase(): void {
    this.#rebase?.snapshot.pages?.close()
    this.#rebase = undefined
  }

  #run(): void {
    if (this.#isWriting || this.#isAbandoned) return
    this.#behindSince = this.#ticks
    const write = this.#nextWrite()
    if (write === undefined) return
    this.#isWriting = true
    void this.#writeAll(write)
  }

  #nextWrite(): (() => Promise<void>) | undefined {
    const rebase = this.#rebase
    if (this.#isAbandoned) return undefined
    const stale = this.#error === undefined ? undefined : this.#owner.flags.stale
    // This does not wait for the retry of a write: after a crash, a stale flag can cost the history.
    if (stale) return this.#ticks < this.#revokeRetryAt ? undefined : () => this.#revoke(stale)
    if (this.hasGap || this.#ticks < this.#retryAt) return undefined
    if (rebase !== undefined) {
      // A failed attempt is repeated from the first page.
      const snapshot = { ...rebase.snapshot, pages: rebase.snapshot.pages?.clone() }
      return () => this.#writeRebase(rebase, snapshot).finally(() => snapshot.pages?.close())
    }
    if (this.#batches.length === 0 && this.#isFlushWanted) {
      this.#isFlushWanted = false
      if (this.#hasNews()) this.#seal()
      this.#isProofWanted = false
    }
    const [batch] = this.#batches
    return batch && (() => this.#writeBatch(batch))
  }

  #hasNews(): boolean {
    this.#owner.beforeWrite()
    if (this.#bodies.length > 0 || this.#entries.writer.byteLength > 0) return true
    if (this.#owner.lastBlock?.() !== this.#lastBlock) return true
    const lacksProof = this.#isProofWanted && this.completedFrames < this.#frames
    return (lacksProof && this.#owner.isProcessed()) || this.#owner.flags.hasChanged
  }

  async #writeAll(first: () => Promise<void>): Promise<void> {
    let generation = this.#generation
    try {
      for (let write: typeof first | undefined = first; write; write = this.#nextWrite()) {
        const startedAt = this.#ticks
        generation = this.#generation
        await write()
        this.#behindSince = Math.max(this.#behindSince, startedAt)
        this.#clock.defer(this.#owner.changed)
      }
    } catch (error) {
      await this.#closeFile()
      if (generation === this.#generation) {
        this.#error = reasonOf(error)
        // A snapshot fills the disk anew with each attempt.
        this.#retryAt = this.#ticks + retryTicks * (this.#rebase ? 4 : 1)
        this.#onFailure()
        // The logs that are kept for a returning peer may be what fills the disk.
        await this.#folder.prune(0).catch(() => {})
      }
    }
    if (this.#isAbandoned) await this.#closeFile()
    this.#isWriting = false
    this.#run()
  }

  #onFailure(): void {
    for (const batch of this.#batches) {
      batch.settle?.(undefined)
      batch.settle = undefined
    }
    this.#clock.defer(this.#owner.changed)
  }

  async #writeBatch(batch: Batch): Promise<void> {
    const generation = this.#generation
    const flags = this.#owner.flags.beginWrite(batch.flags, this.#error !== undefined)
    const isProcessed = batch.completed === batch.end.frames
    const start = this.durable
    if (batch.startsFile || (this.#file?.bytes ?? 0) >= this.#options.segmentBytes) {
      await this.#closeFile()
    }
    const segment = await this.#appendBlocks(this.#withLastBlock(batch.bodies), start, {
      ...batch.end,
      ...flags,
      isProcessed,
    })
    this.#owner.flags.onStored(flags)
    await this.#folder.trustMarks()
    for (const body of batch.bodies) this.#entries.release(body)
    if (generation !== this.#generation) return
    this.#batches.shift()
    for (const { length } of batch.bodies) this.queuedBytes -= length
    this.#isUnsealed = batch.bodies.length > 0
    this.#onWritten(batch, flags)
    batch.settle?.(segment && { no: segment.no, bytes: segment.bytes })
  }

  #withLastBlock(bodies: readonly Uint8Array[]): readonly Uint8Array[] {
    this.#lastBlock = this.#owner.lastBlock?.()
    return this.#lastBlock ? [...bodies, this.#lastBlock] : bodies
  }

  /** One write, which ends with a mark. `start` is where a new log would begin. */
  async #appendBlocks(
    bodies: readonly Uint8Array[],
    start: LogPosition,
    fields: Omit<MarkEntry, 'type' | 'at' | 'syncedBytes'>,
  ): Promise<LogOffset | undefined> {
    const [folder, lastWrite, former] = [this.#folder, this.lastWrite, this.#file]
    const mark = { type: 'mark' as const, ...fields, at: 0, syncedBytes: former?.bytes ?? 0 }
    const markAt = (at: number) => bodyOf(Object.assign(mark, { at }))
    const noteAt = (bytes: number): EndNote | undefined => {
      const [{ snapshot }, log] = [folder, folder.segments.at(-1)]
      return snapshot && log && { snapshot, log: { no: log.no, bytes, writer: log.writer }, mark }
    }
    const isNoted = former !== undefined && lastWrite?.isOpen === true
    const file = former ?? (await folder.createLog(start, bodies, markAt))
    this.#file = file
    if (former) await former.append(bodies, markAt, (bytes) => lastWrite?.after(noteAt(bytes)))
    const segment = folder.segments.at(-1)
    if (segment) segment.bytes = file.bytes
    if (lastWrite && !isNoted) await lastWrite.write(noteAt(file.bytes))
    return segment
  }

  async #writeRebase(rebase: Rebase, snapshot: StateSnapshot): Promise<void> {
    const { place } = this.#folder
    const onProgress = () => {
      this.writes += 1
      this.#behindSince = this.#ticks
      if (rebase !== this.#rebase) throw new Error('the state was replaced again')
    }
    await this.#closeFile()
    await this.#folder.reclaim()
    if (this.#keepsFiles) await this.#folder.setAside()
    const flags = this.#owner.flags.beginWrite(rebase.flags, this.#error !== undefined)
    const isProcessed = rebase.completed === rebase.end.frames
    const mark = () => ({ ...rebase.end, ...flags, isProcessed })
    const options = {
      mark,
      onProgress,
      finish: (bodies: Uint8Array[]) => this.#withLastBlock(bodies),
    }
    await this.#folder.addSnapshot(this.#folder.reserveNo(), (path) =>
      writeSnapshotFile(place, path, blocksOf(place, snapshot), options),
    )
    this.#owner.flags.onStored(flags)
    await this.#folder.trustMarks()
    // Files that remain are removed with the next snapshot.
    await this.#folder.prune(0).catch(() => {})
    await this.#folder.removeNote()
    this.#keepsFiles = false
    if (rebase !== this.#rebase) return
    this.#endRebase()
    this.#onWritten(rebase, flags)
  }

  /** Lets the member serve and pair although the log cannot be written. */
  async #revoke(flag: RevocableFlag): Promise<void> {
    this.#revokeRetryAt = this.#ticks + retryTicks
    await this.#folder.revoke(flag)
    this.#revokeRetryAt = 0
    this.#owner.flags.onRevoked(flag)
  }

  #onWritten({ end, completed }: Batch | Rebase, flags: LogFlags): void {
    this.completedFrames = completed
    this.durable = end
    this.#owner.flags.onWritten(flags)
    this.writes += 1
    this.hasWritten = true
    this.#writtenAt = this.#ticks
    this.#error = undefined
  }

  async #closeFile(): Promise<void> {
    const file = this.#file
    this.#file = undefined
    void this.lastWrite?.close()
    await file?.close().catch(() => {})
  }
}

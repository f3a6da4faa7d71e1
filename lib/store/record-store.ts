/**
 * The record of a member in a folder of its host: what it knows when it starts again.
 *
 * Nothing waits for the disk that need not. Reigns are reserved ahead, and whoever is left out of
 * the record may be left out late: a restarted member then waits for one more to be known gone.
 * Only who comes into the record is kept before anything rests on it, for a restarted member that
 * does not know of a holder would begin anew beside it (docs/PROTOCOL.md#22).
 *
 * A disk that fails or stands still stops nobody. It is told once, tried again, and until it works
 * a restart knows what one without a folder would know, or a former record.
 */

import { PairError, reasonOf } from '../api/errors.js'
import type { PairRecord, Remembered } from '../core/state.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import type { StorePort } from '../ports/runtime.js'
import { type Epoch, epochOf, type MemberId, millis } from '../util/branded.js'
import { decodeRecord, encodeRecord } from '../wire/record.js'
import { decodeKept, encodeKept } from '../wire/record-file.js'
import { AtomicFile, type Files } from './atomic-file.js'
import { fileNameOf } from './file-name.js'
import { isDoneInTime, patience } from './timeout.js'

export interface RecordStoreOptions {
  readonly files: Files
  readonly clock: ClockPort
  /** It is there already. */
  readonly folder: string
  readonly pair: string
  readonly member: MemberId
  /** The record cannot be kept: told once, until it could be again. */
  readonly failed: (error: PairError) => void
}

/** So many reigns lie between the highest known one and the last that may be used unkept. */
const reignsAhead = 1_000
const firstPauseMs = 1_000
const longestPauseMs = 60_000

/**
 * Files that a closed member is still writing. Its last step may be done at any time, and would put
 * an old record in the place of a newer one.
 */
const unfinished = new WeakMap<Files, Set<string>>()

/** Somebody waits until `record` is kept. */
interface Waiter {
  readonly record: PairRecord
  readonly done: () => void
}

export class RecordStore implements StorePort {
  readonly path: string
  readonly #options: RecordStoreOptions
  readonly #file: AtomicFile
  /** On disk for certain. */
  #kept: Kept
  /** To be on disk. */
  #record: PairRecord | undefined
  #highest: Epoch
  #waiters: Waiter[] = []
  #writing: Promise<void> | undefined
  #pauseMs = 0
  #pause: Timer | undefined
  #isFailing = false
  #isClosed = false

  private constructor(options: RecordStoreOptions, file: AtomicFile, kept: Kept) {
    this.#options = options
    this.#file = file
    this.#kept = kept
    this.#record = kept.record
    this.#highest = kept.reserved
    this.path = file.path
  }

  /**
   * Reads what was kept of `member` of `pair` in `folder`.
   *
   * @throws PairError `ERR_HOTPAIR_FOLDER` for a file that is damaged, of a version from the
   * future, or of another member, where nothing can be read, and where a closed member of this
   * process is still writing.
   */
  static async open(options: RecordStoreOptions): Promise<RecordStore> {
    const { files, folder, pair, member } = options
    const file = new AtomicFile(files, folder, fileNameOf(pair, member))
    if (unfinished.get(files)?.has(file.path) === true)
      throw refusal(`${file.path} is still being written for a member that was closed: ${stands}`)
    const bytes = await file.load().catch((cause: unknown) => {
      throw refusal(`${file.path} cannot be read: ${reasonOf(cause)}`, cause)
    })
    const none = { reserved: epochOf(0), record: undefined }
    const kept = bytes === undefined ? none : keptIn(pair, member, bytes)
    if (typeof kept === 'string') throw refusal(`${file.path} cannot be used: ${kept}. ${wayOut}`)
    return new RecordStore(options, file, kept)
  }

  get remembered(): Remembered {
    return { record: this.#kept.record, highest: this.#kept.reserved }
  }

  /** What is on disk is older than what is known, because it cannot be written. */
  get isFailing(): boolean {
    return this.#isFailing
  }

  save(record: PairRecord): Promise<void> | undefined {
    this.note(record, record.epoch)
    if (this.#covers(record) || this.#isFailing || this.#isClosed) return undefined
    return new Promise((resolve) => {
      const timer = this.#options.clock.setTimer(patience, () => {
        this.#tell(`keeping ${this.path} has taken more than ${patience} ms so far`)
        this.#release()
      })
      this.#waiters.push({
        record,
        done: () => {
          timer.clear()
          resolve()
        },
      })
    })
  }

  note(record: PairRecord | undefined, highest: Epoch): void {
    this.#record = record ?? this.#record
    this.#highest = epochOf(Math.max(this.#highest, highest))
    if (this.#pause === undefined) this.#write()
  }

  /** Resolves when nothing is being written any more, or when the disk has had its time. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#pause?.clear()
    this.#release()
    if (this.#writing === undefined) return
    const paths = unfinished.get(this.#options.files) ?? new Set()
    unfinished.set(this.#options.files, paths.add(this.path))
    const written = this.#writing.then(() => paths.delete(this.path))
    if (await isDoneInTime(written, this.#options.clock)) return
    this.#file.abandon()
    if (this.#isFailing) return
    const what = `${this.path} could not be written before this member closed: ${stands}`
    this.#options.failed(refusal(`${what}. After a restart it may know less than it should`))
  }

  get #isDue(): boolean {
    const { record, reserved } = this.#kept
    if (this.#waiters.length > 0 || this.#record !== record) return true
    return this.#highest + reignsAhead / 2 > reserved
  }

  /**
   * The record, and in it whoever somebody waits for. Such a one may have been left out again while
   * the disk was busy; what rests on it being kept is carried out all the same.
   */
  get #toWrite(): PairRecord | undefined {
    const record = this.#record
    const awaited = this.#waiters.flatMap((waiter) => waiter.record.inSync)
    const missing = awaited.filter(
      ({ incarnation }) => !record?.inSync.some((holder) => holder.incarnation === incarnation),
    )
    if (record === undefined || missing.length === 0) return record
    return { ...record, inSync: [...record.inSync, ...missing] }
  }

  /**
   * Whether a member that reads what is kept waits for everybody that `record` names, but for
   * itself, which is gone then, and takes no reign that may have been used.
   */
  #covers({ inSync, epoch }: PairRecord): boolean {
    const { record, reserved } = this.#kept
    if (epoch > reserved) return false
    return inSync.every((holder) => {
      if (holder.member === this.#options.member) return true
      return record?.inSync.some(({ incarnation }) => incarnation === holder.incarnation) === true
    })
  }

  #write(): void {
    if (this.#writing !== undefined || this.#isClosed || !this.#isDue) return
    this.#writing = this.#writeOnce().finally(() => {
      this.#writing = undefined
      if (this.#pause === undefined) this.#write()
    })
  }

  async #writeOnce(): Promise<void> {
    const { pair, member } = this.#options
    const reserved = epochOf(this.#highest + reignsAhead)
    const next: Kept = { reserved, record: this.#toWrite }
    try {
      await this.#file.save(fileOf(pair, member, next))
    } catch (error) {
      this.#tell(`${this.path} cannot be written: ${reasonOf(error)}`, error)
      this.#release()
      return this.#tryLater()
    }
    this.#kept = next
    this.#isFailing = false
    this.#pauseMs = 0
    this.#release((record) => this.#covers(record))
  }

  #tryLater(): void {
    if (this.#isClosed) return
    this.#pauseMs = Math.min(longestPauseMs, this.#pauseMs === 0 ? firstPauseMs : 2 * this.#pauseMs)
    this.#pause = this.#options.clock.setTimer(millis(this.#pauseMs), () => {
      this.#pause = undefined
      this.#write()
    })
  }

  #release(isReady: (record: PairRecord) => boolean = () => true): void {
    const ready = this.#waiters.filter(({ record }) => isReady(record))
    this.#waiters = this.#waiters.filter((waiter) => !ready.includes(waiter))
    for (const { done } of ready) done()
  }

  #tell(what: string, cause?: unknown): void {
    if (this.#isFailing || this.#isClosed) return
    this.#isFailing = true
    const message = `${what}; the pair goes on, and after a restart this member may know less than it should. It is tried again.`
    this.#options.failed(new PairError('ERR_HOTPAIR_FOLDER', message, { cause }))
  }
}

const stands = 'the disk stands still'
const wayOut =
  'Move it away to start without it, which is safe when the other member runs or nobody does'

function refusal(message: string, cause?: unknown): PairError {
  return new PairError('ERR_HOTPAIR_FOLDER', message, { cause })
}

/* MERGED kept-bytes.ts:
 * What a member keeps, as the content of its file (`lib/wire/kept.ts`):
 *
 *     u8 member (0 a, 1 b) │ 7 bytes zero │ u64 highest reign that is reserved │ record or nothing
 *
 * Little-endian. Reading is total and guesses nothing. Pure.
 */

/** What survives a restart. */
export interface Kept {
  /** No reign up to this one needs to be kept before it is used. */
  readonly reserved: Epoch
  /** Undefined: no reign was known yet. */
  readonly record: PairRecord | undefined
}

const headBytes = 16
const members: readonly MemberId[] = ['a', 'b']

/** The file of `member` of `pair`. */
export function fileOf(pair: string, member: MemberId, { reserved, record }: Kept): Uint8Array {
  const tail = record === undefined ? new Uint8Array(0) : encodeRecord({ ...record, claim: 0n })
  const content = Buffer.alloc(headBytes + tail.length)
  content.writeUInt8(members.indexOf(member))
  content.writeBigUInt64LE(BigInt(reserved), 8)
  content.set(tail, headBytes)
  return encodeKept('member', pair, content)
}

/** What is kept for `member` of `pair`, or in words why that cannot be told. */
export function keptIn(pair: string, member: MemberId, file: Uint8Array): Kept | string {
  const content = decodeKept('member', pair, file)
  if (typeof content === 'string') return content
  const odd = 'what it says is of another version'
  if (content.length < headBytes) return odd
  const view = new DataView(content.buffer, content.byteOffset, content.byteLength)
  const found = view.getBigUint64(0, true)
  const reserved = view.getBigUint64(8, true)
  if (found > 1n || reserved > BigInt(Number.MAX_SAFE_INTEGER)) return odd
  if (found !== BigInt(members.indexOf(member)))
    return `it belongs to member ${members[Number(found)]}`
  const highest = epochOf(Number(reserved))
  if (content.length === headBytes) return { reserved: highest, record: undefined }
  const record = decodeRecord(content.subarray(headBytes))
  if (record === undefined) return odd
  const { history, epoch, primary, inSync } = record
  return { reserved: highest, record: { history, epoch, primary, inSync } }
}

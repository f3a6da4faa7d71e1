/**
 * Persists a member's record in its folder, for use after a restart (docs/PROTOCOL.md#persistent-member-record).
 *
 * Most changes do not wait for the disk. Epochs are reserved ahead, and a member may be removed
 * from the record late, which only makes a restarted member wait for one incarnation too many.
 * Adding a member is written first: a restarted member that did not know of it could start a second
 * history.
 *
 * A failed or stalled disk does not stop the pair. The failure is reported once and the write is
 * retried. Until it succeeds, a restart finds an older record or none.
 *
 * A damaged file stays until there is a record to replace it, so that every restart until then knows
 * that this member has forgotten something.
 */

import { PairError, reasonOf } from '../api/errors.js'
import type { PairRecord, PersistedState } from '../core/state.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import type { StorePort } from '../ports/runtime.js'
import { type Epoch, epochOf, type MemberId, millis } from '../util/branded.js'
import { claimId, diskEpochOf } from '../util/claim-id.js'
import { areSameBytes, decodeRecord, encodeRecord } from '../wire/record.js'
import { decodeRecordFile, encodeRecordFile, isDamagedRecordFile } from '../wire/record-file.js'
import { AtomicFile, type Files } from './atomic-file.js'
import { damagedCopyOf, keepDamagedCopy } from './damaged-copy.js'
import { recordFileName } from './file-name.js'
import { diskTimeoutMs, waitForDisk } from './timeout.js'

interface RecordStoreOptions {
  readonly files: Files
  readonly clock: ClockPort
  /** Must exist. */
  readonly folder: string
  readonly pair: string
  readonly member: MemberId
  /** Called when a write fails or stalls, and not again until one has succeeded. Also for damage. */
  readonly onError: (error: PairError) => void
}

/** The content of the file. */
interface StoredRecord {
  /** Epochs up to this one may be used without a write. A restarted member stays above it. */
  readonly reserved: Epoch
  /** Undefined until the member knows of an epoch. */
  readonly record: PairRecord | undefined
  /** The last epoch that the member's storage has held. It is stored only with a record. */
  readonly diskEpoch?: Epoch | undefined
}

/** A caller of `save` that waits until `record` is durable. */
interface Waiter {
  readonly record: PairRecord
  readonly done: () => void
}

const nothingStored: StoredRecord = { reserved: epochOf(0), record: undefined }
const headerBytes = 16
const members: readonly MemberId[] = ['a', 'b']
/** How many epochs each write reserves above the highest known one. */
const epochsAhead = 1_000
/** A write that no restart depends on stays out of the takeover that has caused it. */
const safeDelayMs = millis(20)
const minRetryMs = 1_000
const maxRetryMs = 60_000

/**
 * Paths that a closed store is still writing. Its rename could complete at any time and replace a
 * newer record, so these paths cannot be opened again yet.
 */
const unfinishedWrites = new WeakMap<Files, Set<string>>()

export class RecordStore implements StorePort {
  readonly path: string
  readonly #options: RecordStoreOptions
  readonly #file: AtomicFile
  /** What is known to be on disk. */
  #durable: StoredRecord
  /** The latest record, which may not be on disk yet. */
  #record: PairRecord | undefined
  #highest: Epoch
  #diskEpoch: Epoch | undefined
  /** The file as `open` has found it, until it is replaced. */
  #damaged: Uint8Array | undefined
  #waiters: Waiter[] = []
  #writing: Promise<void> | undefined
  #retryMs = 0
  #retryTimer: Timer | undefined
  #delayTimer: Timer | undefined
  #isFailing = false
  #isClosed = false

  private constructor(options: RecordStoreOptions, file: AtomicFile, stored: StoredRecord) {
    this.#options = options
    this.#file = file
    this.#durable = stored
    this.#record = stored.record
    this.#highest = stored.reserved
    this.#diskEpoch = stored.diskEpoch
    this.path = file.path
  }

  /**
   * Loads the member's file, if there is one.
   *
   * @throws PairError `ERR_HOTPAIR_FOLDER` if the file is unreadable, foreign, from a later version
   * or from another member, or if a closed member in this process is still writing it.
   */
  static async open(options: RecordStoreOptions): Promise<RecordStore> {
    const { files, folder, pair, member } = options
    const file = new AtomicFile(files, folder, recordFileName(pair, member))
    if (unfinishedWrites.get(files)?.has(file.path) === true) {
      const problem = `${file.path} is still being written for a member that was closed`
      throw folderError(`${problem}: the disk is stalled; try again when it has recovered`)
    }
    const bytes = await file.load().catch((cause: unknown) => {
      throw folderError(`${file.path} cannot be read: ${reasonOf(cause)}`, cause)
    })
    const stored = bytes === undefined ? nothingStored : decodeMemberFile(pair, member, bytes)
    if (typeof stored !== 'string') return new RecordStore(options, file, stored)
    if (bytes !== undefined && isDamagedRecordFile('member', bytes)) {
      const store = new RecordStore(options, file, nothingStored)
      store.#damaged = bytes
      return store
    }
    const remedy = 'Move it away while the peer is running, or while both members are stopped'
    throw folderError(`${file.path} cannot be used: ${stored}. ${remedy}`)
  }

  get remembered(): PersistedState {
    const { record, reserved: highest, diskEpoch } = this.#durable
    if (this.#damaged) return { record, highest, isDamaged: true }
    return { record, highest, ...(diskEpoch !== undefined && { diskEpoch }) }
  }

  /** Reports the damage that `open` has found, if any. Call it once, when somebody can listen. */
  reportDamage(): void {
    if (this.#damaged === undefined) return
    const effect = 'this member starts without its record, and begins no history without its peer'
    const repair = `The file will be replaced, with a copy in ${damagedCopyOf(this.path)}`
    const message = `${this.path} is damaged: ${effect}. ${repair}; check the disk`
    this.#options.onError(folderError(message))
  }

  /** The file is out of date because a write has failed or stalled. */
  get isFailing(): boolean {
    return this.#isFailing
  }

  save(record: PairRecord): Promise<void> | undefined {
    this.note(record, record.epoch)
    if (this.#covers(record) || this.#isFailing || this.#isClosed) return undefined
    return new Promise((resolve) => {
      const timer = this.#options.clock.setTimer(diskTimeoutMs, () => {
        this.#reportFailure(`writing ${this.path} has taken more than ${diskTimeoutMs} ms`)
        this.#releaseWaiters()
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

  note(record: PairRecord | undefined, highest: Epoch, diskEpoch?: Epoch): void {
    this.#diskEpoch = diskEpoch ?? this.#diskEpoch
    this.#record = record ?? this.#record
    this.#highest = epochOf(Math.max(this.#highest, highest))
    if (this.#retryTimer !== undefined || this.#isClosed || !this.#needsWrite) return
    if (!this.#isRestartSafe) return this.#write()
    this.#delayTimer ??= this.#options.clock.setTimer(safeDelayMs, () => this.#write())
  }

  /** Writes the file again if it is deleted, replaced or damaged. Calls must not overlap. */
  async verify(): Promise<void> {
    const { files, pair, member, onError } = this.#options
    const durable = this.#durable
    const isIdle = () => this.#writing === undefined && this.#durable === durable && !this.#isClosed
    if (durable === nothingStored || this.#isFailing || !isIdle()) return
    const expected = encodeMemberFile(pair, member, durable)
    // An error is no loss. The writes report a failing disk.
    const found = await this.#file.peek().catch(() => expected)
    if (!isIdle() || (found !== undefined && areSameBytes(found, expected))) return
    this.#durable = nothingStored
    this.#write()
    await this.#writing
    const isDamaged = found !== undefined && isDamagedRecordFile('member', found)
    const copy = isDamaged && (await keepDamagedCopy(files, this.path, found))
    // A write that has failed is reported already.
    if (this.#isFailing) return
    const what = copy ? `damaged (${copy})` : 'deleted or replaced'
    onError(folderError(`${this.path} was ${what}; this member has written it again`))
  }

  /** Resolves when the running write has finished, or after the disk timeout. */
  async close(): Promise<void> {
    if (this.#delayTimer) this.#write()
    this.#isClosed = true
    this.#retryTimer?.clear()
    this.#releaseWaiters()
    if (this.#writing === undefined) return
    const paths = unfinishedWrites.get(this.#options.files) ?? new Set()
    unfinishedWrites.set(this.#options.files, paths.add(this.path))
    const written = this.#writing.then(() => paths.delete(this.path))
    if (await waitForDisk(written, this.#options.clock)) return
    this.#file.abandon()
    if (this.#isFailing) return
    const problem = `${this.path} could not be written before this member closed`
    const effect = 'The member may restart with an outdated record; check the disk'
    this.#options.onError(folderError(`${problem}: the disk is stalled. ${effect}`))
  }

  /** True if the record has changed, a caller waits, or half of the reserved epochs are used. */
  get #needsWrite(): boolean {
    const { record, diskEpoch } = this.#durable
    if (this.#damaged && this.#record === undefined) return false
    if (this.#waiters.length > 0 || this.#record !== record) return true
    if (this.#diskEpoch !== diskEpoch) return true
    return this.#lacksEpochs
  }

  get #lacksEpochs(): boolean {
    return this.#highest + epochsAhead / 2 > this.#durable.reserved
  }

  /** Whether a restart from the file as it is would at most wait for a member in vain. */
  get #isRestartSafe(): boolean {
    const [record, durable] = [this.#record, this.#durable]
    if (record === undefined || record.history !== durable.record?.history) return false
    return this.#covers(record) && this.#diskEpoch === durable.diskEpoch && !this.#lacksEpochs
  }

  /**
   * The latest record, plus every incarnation that a waiter needs. One may have been removed again
   * while the disk was busy, but the waiter will still act as if it were stored.
   */
  get #recordToWrite(): PairRecord | undefined {
    const record = this.#record
    const awaited = this.#waiters.flatMap((waiter) => waiter.record.inSync)
    const missing = awaited.filter(
      ({ incarnation }) => !record?.inSync.some((holder) => holder.incarnation === incarnation),
    )
    if (record === undefined || missing.length === 0) return record
    return { ...record, inSync: [...record.inSync, ...missing] }
  }

  /**
   * Whether the file already makes a restart safe for this record: its epoch is reserved, and the
   * file names all of the peer's in-sync incarnations. This member's own do not matter, because a
   * restart ends them.
   */
  #covers({ inSync, epoch }: PairRecord): boolean {
    const { record, reserved } = this.#durable
    if (epoch > reserved) return false
    return inSync.every((holder) => {
      if (holder.member === this.#options.member) return true
      return record?.inSync.some(({ incarnation }) => incarnation === holder.incarnation) === true
    })
  }

  #write(): void {
    this.#delayTimer?.clear()
    this.#delayTimer = undefined
    if (this.#writing !== undefined || this.#isClosed || !this.#needsWrite) return
    this.#writing = this.#writeOnce().finally(() => {
      this.#writing = undefined
      if (this.#retryTimer === undefined) this.#write()
    })
  }

  async #writeOnce(): Promise<void> {
    const { files, pair, member } = this.#options
    if (this.#damaged) await keepDamagedCopy(files, this.path, this.#damaged)
    const reserved = epochOf(this.#highest + epochsAhead)
    const next: StoredRecord = { reserved, record: this.#recordToWrite, diskEpoch: this.#diskEpoch }
    try {
      await this.#file.save(encodeMemberFile(pair, member, next))
    } catch (error) {
      this.#reportFailure(`${this.path} cannot be written: ${reasonOf(error)}`, error)
      this.#releaseWaiters()
      return this.#scheduleRetry()
    }
    this.#durable = next
    this.#damaged = undefined
    this.#isFailing = false
    this.#retryMs = 0
    this.#releaseWaiters((record) => this.#covers(record))
  }

  #scheduleRetry(): void {
    if (this.#isClosed) return
    this.#retryMs = Math.min(maxRetryMs, this.#retryMs === 0 ? minRetryMs : 2 * this.#retryMs)
    this.#retryTimer = this.#options.clock.setTimer(millis(this.#retryMs), () => {
      this.#retryTimer = undefined
      this.#write()
    })
  }

  #releaseWaiters(isReady: (record: PairRecord) => boolean = () => true): void {
    const ready = this.#waiters.filter(({ record }) => isReady(record))
    this.#waiters = this.#waiters.filter((waiter) => !ready.includes(waiter))
    for (const { done } of ready) done()
  }

  #reportFailure(problem: string, cause?: unknown): void {
    if (this.#isFailing || this.#isClosed) return
    this.#isFailing = true
    const effect = 'Until a retry succeeds, this member may restart with an outdated record'
    const message = `${problem}. The pair keeps running. ${effect}; check the disk`
    this.#options.onError(folderError(message, cause))
  }
}

function folderError(message: string, cause?: unknown): PairError {
  return new PairError('ERR_HOTPAIR_FOLDER', message, { cause })
}

/**
 * Encodes a member's record file. Inside the envelope of `wire/record-file.ts`, little-endian:
 *
 *     u8 member (0 a, 1 b) │ 7 bytes zero │ u64 highest reserved epoch │ record or nothing
 */
export function encodeMemberFile(
  pair: string,
  member: MemberId,
  { reserved, record, diskEpoch }: StoredRecord,
): Uint8Array {
  const claim = claimId(0n, diskEpoch)
  const tail = record === undefined ? new Uint8Array(0) : encodeRecord({ ...record, claim })
  const content = Buffer.alloc(headerBytes + tail.length)
  content.writeUInt8(members.indexOf(member))
  content.writeBigUInt64LE(BigInt(reserved), 8)
  content.set(tail, headerBytes)
  return encodeRecordFile('member', pair, content)
}

/** Decodes a member's record file, or returns why it is unusable. Never throws. */
export function decodeMemberFile(
  pair: string,
  member: MemberId,
  file: Uint8Array,
): StoredRecord | string {
  const content = decodeRecordFile('member', pair, file)
  if (typeof content === 'string') return content
  const unsupported = 'its content has an unsupported format'
  if (content.length < headerBytes) return unsupported
  const view = new DataView(content.buffer, content.byteOffset, content.byteLength)
  const memberIndex = view.getBigUint64(0, true)
  const reserved = view.getBigUint64(8, true)
  if (memberIndex > 1n || reserved > BigInt(Number.MAX_SAFE_INTEGER)) return unsupported
  if (memberIndex !== BigInt(members.indexOf(member)))
    return `it belongs to member ${members[Number(memberIndex)]}`
  const highest = epochOf(Number(reserved))
  if (content.length === headerBytes) return { reserved: highest, record: undefined }
  const record = decodeRecord(content.subarray(headerBytes))
  if (record === undefined) return unsupported
  const { history, epoch, primary, inSync } = record
  const diskEpoch = diskEpochOf(record.claim)
  const stored = { reserved: highest, record: { history, epoch, primary, inSync } }
  return { ...stored, ...(diskEpoch !== undefined && { diskEpoch }) }
}

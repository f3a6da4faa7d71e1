/**
 * Stores one pair's record at a witness. Requests run one at a time, and a change is durable before
 * it is acknowledged.
 *
 * After a write fails midway, the disk may hold either record. The cache is then dropped, and the
 * next request reads and syncs the file again. The same happens if another process has written the
 * file. A damaged file is set aside; if the record is lost with it, the primary restores that. Any
 * other invalid file is never overwritten: an operator must decide what to do with it.
 *
 * The error messages are sent to the member, whose client adds the remedy.
 */

import { PairError, reasonOf } from '../../api/errors.js'
import { SaveError } from '../../files/atomic-file.js'
import { recordFileName } from '../../files/file-name.js'
import {
  type RepairSource,
  WriteAheadFile,
  type WriteAheadPlace,
} from '../../files/write-ahead-file.js'
import type { LogPoint } from '../../util/log-point.js'
import { type ArbiterRecord, areSameBytes, decodeRecord } from '../../wire/record.js'
import { decodeRecordFile, encodeRecordFile, isDamagedRecordFile } from '../../wire/record-file.js'
import type { TailKeeper } from './tail-keeper.js'

const noRecord = new Uint8Array(0)

const repairs: Readonly<Record<RepairSource, string>> = {
  memory: 'the record was written again from memory',
  disk: 'the current record was recovered, and its checksum is right',
  nowhere: 'the record is lost until the primary restores it',
}

export class RecordKeeper {
  /** Called when a write fails, and not again until one has succeeded. */
  onUnwritable: (message: string) => void = () => {}
  /** Called when a damaged file has been set aside. */
  onDamage: (message: string) => void = () => {}
  /** Without it, the witness serves no member with `storage.copies: 2`. */
  tail: TailKeeper | undefined
  #isUnwritable = false
  readonly #pair: string
  readonly #file: WriteAheadFile
  readonly #onChange: (record: Uint8Array) => void
  /** The encoded record, empty if there is none. Undefined: the file must be read first. */
  #cached: Uint8Array | undefined
  #decoded: { readonly bytes: Uint8Array; readonly record: ArbiterRecord | undefined } | undefined
  /** The last request in the queue. Never rejects. */
  #queue: Promise<unknown> = Promise.resolve()

  /** `onChange` is called with each new record once it is durable. */
  constructor(
    place: WriteAheadPlace,
    pair: string,
    onChange: (record: Uint8Array) => void = () => {},
  ) {
    this.#pair = pair
    this.#file = new WriteAheadFile(place, recordFileName(pair), (file) => {
      if (typeof decodeRecordFile('witness', pair, file) !== 'string') return 'intact'
      return isDamagedRecordFile('witness', file) ? 'damaged' : 'foreign'
    })
    this.#file.onDamage = (damaged, source) =>
      this.onDamage(`${damaged.join(' and ')}; ${repairs[source]}. Check the disk`)
    this.#onChange = onChange
  }

  /**
   * Resolves with the encoded record, empty if there is none. Rejects with
   * `ERR_HOTPAIR_ARBITER_RECORD` for an invalid file, `ERR_HOTPAIR_ARBITER_UNREACHABLE` for an I/O
   * error and for files that `TailKeeper.onLoaded` refuses.
   */
  read(): Promise<Uint8Array> {
    return this.#enqueue(() => this.#current())
  }

  /**
   * Compare-and-swap. Resolves with undefined if it was applied, otherwise with the current record.
   * Rejects like `read`, and after a failed write with `ERR_HOTPAIR_ARBITER_UNKNOWN` if the record
   * may have changed, or `ERR_HOTPAIR_ARBITER_UNREACHABLE` if it has not.
   *
   * `onStored` is called as soon as the record is durable, before `onChange`: a takeover waits for it.
   * For `log`, see `TailKeeper.allows`.
   */
  swap(
    expected: Uint8Array,
    next: Uint8Array,
    onStored?: (record: Uint8Array) => void,
    log?: LogPoint,
  ): Promise<Uint8Array | undefined> {
    return this.#enqueue(async () => {
      const current = await this.#current()
      if (!areSameBytes(current, expected)) return current
      await this.#assertUnmodified(current)
      const record = new Uint8Array(next)
      const [former, decoded] = [this.#decode(current), decodeRecord(record)]
      if (decoded && (await this.tail?.allows(former, decoded, log)) === false) return current
      await this.#save(record)
      onStored?.(record)
      // Members probe the disk by swapping the record with itself.
      if (!areSameBytes(current, record)) this.#onChange(record)
      if (decoded) await this.tail?.onStored(former, decoded)
      return undefined
    })
  }

  /** Runs `use` while the record cannot change. Rejects like `read`. */
  withRecord<Result>(use: (record: ArbiterRecord | undefined) => Promise<Result>): Promise<Result> {
    return this.#enqueue(async () => use(this.#decode(await this.#current())))
  }

  /** Every append needs the record, which rarely changes. */
  #decode(bytes: Uint8Array): ArbiterRecord | undefined {
    if (this.#decoded?.bytes !== bytes) this.#decoded = { bytes, record: decodeRecord(bytes) }
    return this.#decoded.record
  }

  /** Resolves when all requests queued so far have finished, and the file is current. */
  idle(): Promise<void> {
    return this.#enqueue(() => this.#file.idle())
  }

  #enqueue<Result>(run: () => Promise<Result>): Promise<Result> {
    const result = this.#queue.then(run)
    this.#queue = result.catch(() => {})
    return result
  }

  async #current(): Promise<Uint8Array> {
    this.#cached ??= await this.#load()
    return this.#cached
  }

  async #load(): Promise<Uint8Array> {
    const file = await this.#file.load().catch((cause: unknown) => {
      const message = `the file ${this.#file.path} cannot be read: ${reasonOf(cause)}`
      throw new PairError('ERR_HOTPAIR_ARBITER_UNREACHABLE', message, { cause })
    })
    if (file === undefined) return noRecord
    const record = decodeRecordFile('witness', this.#pair, file)
    const decoded = typeof record === 'string' ? undefined : decodeRecord(record)
    await this.tail?.onLoaded(decoded)
    if (decoded && typeof record !== 'string') return record
    const reason = typeof record === 'string' ? record : 'its record is of another version'
    const message = `the file ${this.#file.path} is not taken: ${reason}`
    throw new PairError('ERR_HOTPAIR_ARBITER_RECORD', message)
  }

  /**
   * Rejects if the file differs from the cache. The folder lock cannot exclude a witness on another
   * host that shares the folder. That setup is unsupported, and this check is only best effort.
   */
  async #assertUnmodified(current: Uint8Array): Promise<void> {
    const file = await this.#file.peek().catch(() => undefined)
    if (file === undefined || areSameBytes(file, encodeRecordFile('witness', this.#pair, current)))
      return
    this.#cached = undefined
    const message = `the record was not changed: somebody else has written ${this.#file.path}`
    throw new PairError('ERR_HOTPAIR_ARBITER_UNREACHABLE', message)
  }

  async #save(record: Uint8Array): Promise<void> {
    try {
      await this.#file.save(encodeRecordFile('witness', this.#pair, record))
      this.#isUnwritable = false
    } catch (cause) {
      if (!this.#isUnwritable) this.onUnwritable(reasonOf(cause))
      this.#isUnwritable = true
      if (cause instanceof SaveError && cause.isUnchanged) {
        const message = `the record was not changed, it cannot be written: ${reasonOf(cause)}`
        throw new PairError('ERR_HOTPAIR_ARBITER_UNREACHABLE', message, { cause })
      }
      this.#cached = undefined
      const message = `the record may have been changed, writing it has failed: ${reasonOf(cause)}`
      throw new PairError('ERR_HOTPAIR_ARBITER_UNKNOWN', message, { cause })
    }
    this.#cached = record
  }
}

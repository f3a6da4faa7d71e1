/**
 * Keeps a member's permit in a file (docs/PROTOCOL.md#two-of-three). Inside the envelope of
 * `wire/record-file.ts`, it is empty or has, little-endian:
 *
 *     u8 kind (0 claim, 1 consent) │ u64 epoch
 *
 * Failed writes are retried but not reported: the record or the log in the same folder does that.
 */

import { PairError } from '../api/errors.js'
import type { Permit } from '../core/state.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import type { PermitPort } from '../ports/runtime.js'
import { epochOf, type MemberId, millis } from '../util/branded.js'
import { epochAt } from '../wire/fields.js'
import { areSameBytes } from '../wire/record.js'
import { decodeRecordFile, encodeRecordFile, isDamagedRecordFile } from '../wire/record-file.js'
import { AtomicFile, type Files, SaveError } from './atomic-file.js'
import { keepDamagedCopy } from './damaged-copy.js'
import { fileStem } from './file-name.js'
import { waitForDisk } from './timeout.js'

interface PermitStoreOptions {
  readonly files: Files
  readonly clock: ClockPort
  /** Must exist. */
  readonly folder: string
  readonly pair: string
  readonly member: MemberId
  /** Called for a damaged file. */
  readonly onError?: (error: PairError) => void
}

const kinds = ['claim', 'consent'] as const
const permitBytes = 9
/** Between two attempts to write, and between two checks of the file. */
const retryMs = millis(1_000)
/** Stands for a file that cannot be read now. It allows nothing, but has to be removed like any. */
const unknown: Permit = { kind: 'claim', epoch: epochOf(0) }

export class PermitStore implements PermitPort {
  /** What the former process has left. */
  readonly inherited: Permit | undefined
  readonly #options: PermitStoreOptions
  readonly #file: AtomicFile
  #wanted: Permit | undefined
  #durable: Permit | undefined | 'in doubt'
  /** Damage that is not reported yet. */
  #damage: string | undefined
  #writeCount = 0
  #onRemoved: (() => void) | undefined
  #writing: Promise<void> | undefined
  #retryTimer: Timer | undefined
  #isClosed = false

  private constructor(options: PermitStoreOptions, file: AtomicFile, permit: Permit | undefined) {
    this.#options = options
    this.#file = file
    this.inherited = permit
    this.#wanted = permit
    this.#durable = permit
  }

  /** Never rejects. */
  static async open(options: PermitStoreOptions): Promise<PermitStore> {
    const { files, folder, pair, member } = options
    const file = new AtomicFile(files, folder, `${fileStem(pair, member)}.permit`)
    let bytes: Uint8Array | undefined
    try {
      bytes = (await file.peek()) && (await file.load())
    } catch {
      return new PermitStore(options, file, unknown)
    }
    const store = new PermitStore(options, file, bytes && decodePermit(pair, bytes))
    if (bytes) await store.#noteDamage(bytes, 'it permits nothing')
    return store
  }

  /** Reports the damage that `open` has found, if any. Call it when somebody can listen. */
  reportDamage(): void {
    const damage = this.#damage
    this.#damage = undefined
    if (damage) this.#options.onError?.(new PairError('ERR_HOTPAIR_FOLDER', damage))
  }

  store(permit: Permit): void {
    this.#wanted = permit
    this.#update()
  }

  remove(onRemoved: () => void): void {
    this.#wanted = undefined
    this.#onRemoved = onRemoved
    this.#update()
  }

  /** Resolves when the running write has finished, or after the disk timeout. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#retryTimer?.clear()
    if (this.#writing !== undefined) await waitForDisk(this.#writing, this.#options.clock)
    this.#file.abandon()
  }

  #update(): void {
    if (this.#writing !== undefined || this.#isClosed) return
    this.#retryTimer?.clear()
    if (this.#wanted !== this.#durable) this.#writing = this.#write(this.#wanted)
    else if (this.#onRemoved) {
      this.#options.clock.defer(this.#onRemoved)
      this.#onRemoved = undefined
    } else if (this.#wanted) {
      this.#retryTimer = this.#options.clock.setTimer(retryMs, () => void this.#verify())
    }
  }

  async #write(permit: Permit | undefined): Promise<void> {
    const { pair, clock } = this.#options
    this.#writeCount += 1
    try {
      await this.#file.save(encodePermit(pair, permit))
      this.#durable = permit
    } catch (error) {
      if (!(error instanceof SaveError && error.isUnchanged)) this.#durable = 'in doubt'
    }
    this.#writing = undefined
    const isRetry = this.#wanted === permit && this.#durable !== permit && !this.#isClosed
    if (isRetry) this.#retryTimer = clock.setTimer(retryMs, () => this.#update())
    else this.#update()
  }

  /** Writes the file again if it is deleted, replaced or damaged. A failed read is no loss. */
  async #verify(): Promise<void> {
    const [wanted, writeCount] = [this.#wanted, this.#writeCount]
    const expected = encodePermit(this.#options.pair, wanted)
    const found = await this.#file.peek().catch(() => expected)
    // The bytes that `unknown` stands for are not in memory.
    const isRight = found !== undefined && (wanted === unknown || areSameBytes(found, expected))
    if (isRight || writeCount !== this.#writeCount || this.#isClosed) return this.#update()
    this.#durable = 'in doubt'
    this.#update()
    if (found) await this.#noteDamage(found, 'this member writes it again')
    this.reportDamage()
  }

  async #noteDamage(bytes: Uint8Array, effect: string): Promise<void> {
    if (!isDamagedRecordFile('permit', bytes)) return
    const { path } = this.#file
    const copy = await keepDamagedCopy(this.#options.files, path, bytes)
    this.#damage = `${path} is damaged (${copy}); ${effect}. Check the disk`
  }
}

function encodePermit(pair: string, permit: Permit | undefined): Uint8Array {
  const content = Buffer.alloc(permit ? permitBytes : 0)
  if (permit) {
    content.writeUInt8(kinds.indexOf(permit.kind))
    content.writeBigUInt64LE(BigInt(permit.epoch), 1)
  }
  return encodeRecordFile('permit', pair, content)
}

function decodePermit(pair: string, file: Uint8Array): Permit | undefined {
  const content = decodeRecordFile('permit', pair, file)
  if (content.length === 0) return undefined
  if (typeof content === 'string' || content.length !== permitBytes) return unknown
  const view = new DataView(content.buffer, content.byteOffset, content.byteLength)
  const [kind, epoch] = [kinds[view.getUint8(0)], epochAt(view, 1)]
  return kind && epoch ? { kind, epoch } : unknown
}

/** Estimates whether a copy of the state fits into memory, before it is made (docs/MEMORY.md). */

import { PairError } from '../../api/errors.js'
import type { ServerOptions } from '../../ports/server.js'
import { attempt } from '../../util/attempt.js'
import { millis } from '../../util/branded.js'
import { StateScan } from '../inspect/state-scan.js'
import type { Replica } from './replica.js'

const MiB = 1_048_576
/** Less than this is lost among the other allocations, so refusing it would save nothing. */
const negligibleBytes = 4 * MiB
/** Node.js with an application's modules. */
const processBytes = 64 * MiB
/** A scan counts one byte for a character that may take two, and nothing for the serializer's tables. */
const snapshotPerScannedByte = 2
/** Small objects take up to this many times their serialized size. */
const heapPerSnapshotByte = 8
/** About half a millisecond of a scan. */
const valuesPerSlice = 4_096
const sliceRestMs = millis(1)
/** Collections that do not help, and scans that lead to a refusal, each take at most 1 % of the time. */
const restFactor = 100

const unlimited = { freeBytes: Infinity, freeHeapBytes: Infinity, heapBytes: 0, dataBytes: 0 }

type RoomOptions = Pick<ServerOptions<unknown>, 'memory' | 'clock'>

/** `scannedBytes` is the size of the state according to a `StateScan`, or infinite if unknown. */
export class Room {
  /** The last compaction process was killed, so there may be a limit that this member cannot see. */
  mayHaveHiddenLimit = false
  readonly #replica: Replica<unknown>
  readonly #options: RoomOptions
  #collectAt = 0
  /** The last scan that led to a refusal, and until when it is not repeated. */
  #refused = { scannedBytes: 0, until: 0 }

  constructor(replica: Replica<unknown>, options: RoomOptions) {
    this.#replica = replica
    this.#options = options
  }

  get #now(): typeof unlimited {
    return this.#options.memory?.room() ?? unlimited
  }

  get isExhausted(): boolean {
    return this.#now.freeBytes < 0
  }

  /** What may still be put on the heap. It takes a few system calls. */
  get spareBytes(): number {
    const { freeBytes, freeHeapBytes } = this.#now
    return Math.min(freeBytes, freeHeapBytes)
  }

  get isHeapOrMemoryShort(): boolean {
    return this.spareBytes < 0
  }

  /** Whether another process can load a snapshot of `storedBytes`, reach this state and serialize it. */
  fitsReplay(scannedBytes: number, storedBytes: number): boolean {
    const { freeBytes, dataBytes } = this.#now
    const stateBytes = Math.min(dataBytes, heapPerSnapshotByte * scannedBytes)
    const snapshotBytes = Math.min(dataBytes, snapshotPerScannedByte * scannedBytes)
    return processBytes + storedBytes + stateBytes + snapshotBytes <= freeBytes
  }

  fitsSnapshot(scannedBytes: number): boolean {
    if (this.#replica.machine.traits.storesBy === 'view') return true
    const { freeBytes, dataBytes } = this.#now
    const bytes = Math.min(dataBytes, snapshotPerScannedByte * scannedBytes)
    return bytes <= Math.max(negligibleBytes, freeBytes)
  }

  /** Collects garbage if a snapshot may not fit, and returns an error if it still does not. */
  prepareSnapshot(scannedBytes: number): PairError | undefined {
    if (!this.mayHaveHiddenLimit && this.fitsSnapshot(scannedBytes)) return undefined
    const { clock } = this.#options
    const startedAt = clock.now()
    const mayCollect = startedAt >= this.#collectAt
    if (mayCollect) this.collect()
    if (this.fitsSnapshot(scannedBytes)) return undefined
    if (mayCollect) this.#collectAt = startedAt + restFactor * (clock.now() - startedAt)
    const megabytes = Math.max(0, Math.round(this.#now.freeBytes / 1e6))
    const text = `a snapshot may not fit into the ${megabytes} MB of memory that are left; raise the memory limit or shrink the state`
    return new PairError('ERR_HOTPAIR_NO_MEMORY', text)
  }

  /**
   * As `prepareSnapshot`, for a state that may have grown since a scan found `lastBytes`. It is
   * scanned again, with a pause, unless even the whole heap would fit.
   */
  prepareTransfer(lastBytes: number): PairError | undefined {
    if (this.fitsSnapshot(Infinity)) return this.prepareSnapshot(Infinity)
    const { clock } = this.#options
    const knownBytes = clock.now() < this.#refused.until ? this.#refused.scannedBytes : lastBytes
    const known = Number.isFinite(knownBytes) ? this.prepareSnapshot(knownBytes) : undefined
    if (known) return known
    const startedAt = clock.now()
    const scannedBytes = this.#scanNow(Infinity)
    const until = startedAt + restFactor * (clock.now() - startedAt)
    const lack = this.prepareSnapshot(scannedBytes)
    if (lack) this.#refused = { scannedBytes, until }
    return lack
  }

  /** Scans no more than it takes to tell. */
  isStateLargerThan(bytes: number): boolean {
    return Number.isFinite(bytes) && this.#scanNow(bytes) > bytes
  }

  /** Stops above `maxBytes`. 0 if `app.snapshot` fails, which the snapshot itself reports. */
  #scanNow(maxBytes: number): number {
    const replica = this.#replica
    if (replica.machine.copyBytes) return replica.machine.copyBytes() / snapshotPerScannedByte
    const run = () => {
      const scan = this.#beginScan()
      while (scan.bytes <= maxBytes && !scan.advance(valuesPerSlice));
      return scan.bytes
    }
    return attempt(() => replica.runBlocking(run)) ?? 0
  }

  #beginScan(): StateScan {
    const replica = this.#replica
    return new StateScan(replica.walkedData(), { instances: replica.machine.instances })
  }

  /** Whether another state and its snapshot fit. Without `snapshotBytes`, it is taken to be like this one. */
  fitsSecondState(snapshotBytes?: number): boolean {
    const { freeBytes, freeHeapBytes, heapBytes, dataBytes } = this.#now
    const { machine, current } = this.#replica
    if (machine.receivedBytes)
      return machine.receivedBytes(current?.state) <= Math.max(negligibleBytes, freeBytes)
    const mostBytes = heapPerSnapshotByte * (snapshotBytes ?? Infinity)
    if (mostBytes <= negligibleBytes) return true
    const like = (ownBytes: number) => Math.min(mostBytes, Math.max(ownBytes, snapshotBytes ?? 0))
    return like(heapBytes) <= freeHeapBytes && 2 * like(dataBytes) <= freeBytes
  }

  /** V8 does not know the memory limit, and may keep garbage beyond it. */
  collect(): void {
    this.#replica.runBlocking(() => this.#options.memory?.collect())
  }

  /** Resolves with `scannedBytes`, without a pause. Rejects if `app.snapshot` fails. */
  async scan(signal: AbortSignal): Promise<number> {
    const { clock } = this.#options
    const replica = this.#replica
    if (replica.machine.copyBytes) return replica.machine.copyBytes() / snapshotPerScannedByte
    const scan = replica.runBlocking(() => this.#beginScan())
    while (!replica.runBlocking(() => scan.advance(valuesPerSlice))) {
      await new Promise<void>((resolve) => clock.setTimer(sliceRestMs, resolve))
      signal.throwIfAborted()
    }
    return scan.bytes
  }
}

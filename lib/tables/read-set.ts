/** What one run of a query has read of the store. It may include more than that, but never less. */

import type { ByteString } from '../ports/rows.js'
import { afterAll } from './keys.js'

/** The memory of an entry here and in `Dependents`, without its keys. */
const keyBytes = 128
const rangeBytes = 384

/** Includes `from`, but not `to`. */
export interface ReadRange {
  from: ByteString
  to: ByteString
}

/** The reads of one table or index. */
export interface SpaceReads {
  /** Present or absent. */
  keys: ByteString[]
  ranges: ReadRange[]
  hasSize: boolean
  /** The entries had no room, so one range stands for all. */
  isWhole: boolean
  bytes: number
}

export class ReadSet {
  readonly spaces: Map<number, SpaceReads> = new Map()
  /** An estimate. */
  bytes = 0
  /** The query has read the time or a random value. */
  isVolatile = false
  readonly #maxBytes: number

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
  }

  addKey(space: number, key: ByteString): void {
    this.#reserve(space, keyBytes + key.length)?.keys.push(key)
  }

  /** The caller may change `range` until the query ends. `length` is that of its keys. */
  addRange(space: number, range: ReadRange, length: number): void {
    this.#reserve(space, rangeBytes + length)?.ranges.push(range)
  }

  addSize(space: number): void {
    this.#readsOf(space).hasSize = true
  }

  #readsOf(space: number): SpaceReads {
    const reads = this.spaces.get(space) ?? {
      keys: [],
      ranges: [],
      hasSize: false,
      isWhole: false,
      bytes: 0,
    }
    this.spaces.set(space, reads)
    return reads
  }

  /** Returns undefined if the whole space counts as read. */
  #reserve(space: number, bytes: number): SpaceReads | undefined {
    const reads = this.#readsOf(space)
    if (reads.isWhole) return undefined
    reads.bytes += bytes
    this.bytes += bytes
    if (this.bytes <= this.#maxBytes) return reads
    this.bytes -= reads.bytes
    Object.assign(reads, { keys: [], ranges: [{ from: '', to: afterAll }], isWhole: true })
    return undefined
  }
}

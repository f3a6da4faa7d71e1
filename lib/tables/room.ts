/** How full the tables are, by their contents and by the memory that the store takes for them. */

import type { RowStore } from '../ports/rows.js'
import { TableError } from './table-error.js'

/** Only a command can be repeated by its caller, so other work may fill the tables to this share. */
export const reserveShare = 1.25
/** A build or a rewrite leaves the rest to the application's writes. */
export const maintenanceShare = 0.95
/** The tables seldom reach their limit exactly, because the write that would cross it is refused. */
export const fullShare = 0.99

/** No shape of keys makes the store take this multiple of its contents. */
const maxOverhead = 8

export interface RoomLimits {
  readonly tableBytes: number
  /** For `RowStore.memoryBytes`. */
  readonly memoryBytes?: number | undefined
}

export class Room {
  readonly #store: RowStore
  readonly #tableBytes: number
  readonly memoryBytes: number

  constructor(store: RowStore, { tableBytes, memoryBytes = Infinity }: RoomLimits) {
    this.#store = store
    this.#tableBytes = tableBytes
    this.memoryBytes = memoryBytes
  }

  /** The used share of the nearer limit, if the contents grew by `moreBytes`. */
  share(moreBytes = 0): number {
    const { bytes } = this.#store
    const ofContents = (bytes + moreBytes) / this.#tableBytes
    if (maxOverhead * (bytes + moreBytes) < this.memoryBytes) return ofContents
    const { memoryBytes } = this.#store
    const overhead = Math.min(2, memoryBytes / Math.max(1, bytes))
    return Math.max(ofContents, (memoryBytes + overhead * moreBytes) / this.memoryBytes)
  }

  get isBoundByMemory(): boolean {
    return this.share() > this.#store.bytes / this.#tableBytes
  }

  fullError(): TableError {
    const text = this.isBoundByMemory
      ? 'the tables have reached their share of the memory limit; delete rows, or raise it'
      : 'the tables have reached limits.tableBytes; delete rows, or raise it'
    return new TableError('ERR_HOTPAIR_TABLES_FULL', text)
  }
}

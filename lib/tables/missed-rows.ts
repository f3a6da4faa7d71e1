/**
 * Stops a command that has mistaken a row for absent. `set` converts its key and a lookup does not, so
 * `has('12a')` misses the row that `set('12a')` stores as '12A' (docs/SERVICE-REFERENCE.md#lookups).
 *
 * It judges at the command's end, since that may go on to the stored key, or catch an earlier error.
 */

import type { ByteString } from '../ports/rows.js'
import type { TableError } from './table-error.js'

interface Miss {
  readonly error: () => TableError
  /** Whether the row now differs from the one that the lookup has missed. */
  readonly isChanged: () => boolean
}

/** A loop may name the same rows millions of times. */
const maxListed = 1_024

/** Of one table, in one command. All keys are stored ones. */
export class MissedRows {
  /** The rows that the command knows of, whatever it misses. Most commands never need `#index`. */
  readonly #read: ByteString[] = []
  readonly #written: ByteString[] = []
  #index: Map<ByteString, boolean> | undefined
  #unread: Map<ByteString, Miss> | undefined
  #undeleted: Map<ByteString, Miss> | undefined
  /** Those of `#unread` that `set` has written before they were known. */
  #replaced: Miss[] | undefined

  /** Whether the command has written each row that it knows of. */
  #known(): ReadonlyMap<ByteString, boolean> {
    this.#index ??= new Map()
    for (const key of this.#read.splice(0)) if (!this.#index.has(key)) this.#index.set(key, false)
    for (const key of this.#written.splice(0)) this.#index.set(key, true)
    return this.#index
  }

  isWritten(key: ByteString): boolean {
    return this.#known().get(key) === true
  }

  onKnown(key: ByteString): void {
    if (this.#read.push(key) === maxListed) this.#known()
  }

  onMissed(key: ByteString, method: 'get' | 'has' | 'delete', miss: Miss): void {
    if (method === 'delete') {
      this.#undeleted ??= new Map()
      this.#undeleted.set(key, miss)
    } else {
      this.#unread ??= new Map()
      this.#unread.set(key, miss)
    }
  }

  onSet(key: ByteString): void {
    const miss = this.#unread?.get(key)
    if (miss && !this.#known().has(key)) {
      this.#replaced ??= []
      this.#replaced.push(miss)
    }
    if (this.#written.push(key) === maxListed) this.#known()
  }

  /** Throws `ERR_HOTPAIR_TABLE_KEY`. */
  checkCommit(): void {
    for (const miss of this.#replaced ?? []) if (miss.isChanged()) throw miss.error()
    for (const [key, miss] of this.#undeleted ?? []) if (!this.#known().has(key)) throw miss.error()
  }
}

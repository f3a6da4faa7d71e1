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

/** Of one table, in one command. All keys are stored ones. */
export class MissedRows {
  /** The rows that the command has read or written. It knows of them, whatever it misses. */
  readonly #known = new Set<ByteString>()
  #unread: Map<ByteString, Miss> | undefined
  #undeleted: Map<ByteString, Miss> | undefined
  /** Those of `#unread` that `set` has written before they were known. */
  #replaced: Miss[] | undefined

  isKnown(key: ByteString): boolean {
    return this.#known.has(key)
  }

  onKnown(key: ByteString): void {
    this.#known.add(key)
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
    if (miss && !this.isKnown(key)) {
      this.#replaced ??= []
      this.#replaced.push(miss)
    }
    this.onKnown(key)
  }

  /** Throws `ERR_HOTPAIR_TABLE_KEY`. */
  checkCommit(): void {
    for (const miss of this.#replaced ?? []) if (miss.isChanged()) throw miss.error()
    for (const [key, miss] of this.#undeleted ?? []) if (!this.isKnown(key)) throw miss.error()
  }
}

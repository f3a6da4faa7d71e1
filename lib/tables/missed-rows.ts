/**
 * Stops a command that has mistaken a row for absent. `set` converts its key and a lookup does not, so
 * `has('12a')` misses the row that `set('12a')` stores as '12A' (docs/SERVICE-REFERENCE.md#lookups).
 */

import type { ByteString } from '../ports/rows.js'
import type { TableError } from './table-error.js'

type Refusal = () => TableError

/** Of one table, in one command. All keys are stored ones. */
export class MissedRows {
  /** The rows that the command has found or written. It knows of them, whatever it misses. */
  readonly #known = new Set<ByteString>()
  #unread: Map<ByteString, Refusal> | undefined
  #undeleted: Map<ByteString, Refusal> | undefined

  onKnown(key: ByteString): void {
    this.#known.add(key)
  }

  isKnown(key: ByteString): boolean {
    return this.#known.has(key)
  }

  onMissed(key: ByteString, method: 'get' | 'has' | 'delete', refusal: Refusal): void {
    if (method === 'delete') {
      this.#undeleted ??= new Map()
      this.#undeleted.set(key, refusal)
    } else {
      this.#unread ??= new Map()
      this.#unread.set(key, refusal)
    }
  }

  /** Throws if `set` would replace a row that the command has looked for in vain. */
  checkReplace(key: ByteString): void {
    const refusal = this.#unread?.get(key)
    if (refusal && !this.#known.has(key)) throw refusal()
  }

  /** A `delete` is judged only now, because the command may go on to the row's stored key. */
  checkCommit(): void {
    for (const [key, refusal] of this.#undeleted ?? []) if (!this.#known.has(key)) throw refusal()
  }
}

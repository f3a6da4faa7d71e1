/**
 * Finds the part of a recovered log that may not be on the disk. Linux keeps a page whose write has
 * failed in its cache as clean, so a restarted process can read it, and fsync reports no error.
 *
 * A log's first write precedes its name, and no write follows one that failed. So only the last write
 * is in doubt. The next log repeats its entries, and its link cuts them off this one.
 */

import { blockHeaderBytes } from '../wire/journal.js'
import type { MarkEntry } from '../wire/storage-entries.js'
import type { FileBlock } from './read-blocks.js'

export class LogTail {
  /** The number of the log. */
  readonly no: number
  /** The end of the last write that is known to have succeeded, and its mark. */
  proven: { readonly bytes: number; readonly mark: MarkEntry } | undefined
  /** Copies of the blocks after that, without marks. */
  bodies: Uint8Array[] = []
  /** Set if the latest block was a mark. */
  #ended: LogTail['proven']

  constructor(no: number) {
    this.no = no
  }

  /** Call with each intact block of the log, in order. */
  add({ entries: [first], body, offset }: FileBlock): void {
    if (this.#ended) {
      this.proven = this.#ended
      this.bodies = []
    }
    this.#ended = undefined
    if (first?.type === 'mark') {
      this.#ended = { bytes: offset + blockHeaderBytes + body.length, mark: first }
      this.proven ??= this.#ended
    } else if (this.proven) this.bodies.push(new Uint8Array(body))
  }
}

/**
 * The log stands in for a vote file that a join could not wait for (docs/PROTOCOL.md#former-folders). Each
 * write repeats the values until the file has them, so only the last write counts.
 */

import { bodyOf } from '../files/log-file.js'
import type { MemberId } from '../util/branded.js'
import type { LoggedFolders } from '../util/folder-epochs.js'
import { decodeFolders, encodeFolders } from '../wire/logged-folders.js'
import type { StorageEntry } from '../wire/storage-entries.js'

export interface VoteFileLink {
  /** Another object if the values have changed. */
  unsaved(): LoggedFolders | undefined
  /** Called before a recovery is reported. */
  onRecovered(logged: LoggedFolders | undefined): void
}

export class FoldersWriter {
  readonly #member: MemberId
  #last: { readonly values: LoggedFolders; readonly block: Uint8Array } | undefined

  constructor(member: MemberId) {
    this.#member = member
  }

  /** The same object for the same `values`. */
  blockOf(values: LoggedFolders | undefined): Uint8Array | undefined {
    if (values === undefined) return undefined
    if (values !== this.#last?.values) {
      const block = bodyOf({ type: 'part', bytes: encodeFolders(this.#member, values) })
      this.#last = { values, block }
    }
    return this.#last.block
  }
}

export class FoldersReader {
  /** What the last write has. */
  last: LoggedFolders | undefined
  readonly #member: MemberId
  #sinceMark: LoggedFolders | undefined

  constructor(member: MemberId) {
    this.#member = member
  }

  /** Call with each entry that a recovery reads. */
  add(entry: StorageEntry): void {
    if (entry.type === 'part')
      this.#sinceMark = decodeFolders(this.#member, entry.bytes) ?? this.#sinceMark
    if (entry.type !== 'mark') return
    this.last = this.#sinceMark
    this.#sinceMark = undefined
  }
}

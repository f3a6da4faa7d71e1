/**
 * Appends blocks to a member's journal files, in order, and rotates the files.
 *
 * Operations are queued and run one at a time. The first failure ends the journal: any torn block
 * is truncated, the reason is appended, and the rest of the queue is dropped. A file is therefore
 * valid up to its end and has no gaps. The content of a block is opaque here.
 */

import { join } from 'node:path'
import { reasonOf } from '../api/errors.js'
import type { JournalDisk } from '../ports/storage.js'
import { journalStart } from '../wire/journal.js'
import { partBytes } from '../wire/limits.js'
import { bodyOf, LogFile, partsOf } from './log-file.js'

export const journalSuffix = '.journal'

interface JournalFilesOptions {
  readonly disk: JournalDisk
  readonly folder: string
  /** The prefix of all of this member's journal file names. */
  readonly stem: string
  /** How many files to retain, including the current one. */
  readonly files: number
  readonly crc32c: (data: Uint8Array) => number
  /** Called when an operation has failed. Nothing is written afterwards. */
  readonly onError: (reason: string) => void
}

export class JournalFiles {
  /** Bytes queued but not yet written. */
  queuedBytes = 0
  readonly #options: JournalFilesOptions
  #queue: (() => Promise<void>)[] = []
  #running: Promise<void> | undefined
  #file: LogFile | undefined
  /** Closed or failed: further operations are ignored. */
  #isStopped = false

  constructor(options: JournalFilesOptions) {
    this.#options = options
  }

  /** Starts a new file and deletes the oldest files beyond the retention limit. */
  rotate(name: string): void {
    this.#enqueue(async () => {
      const { disk, folder, crc32c } = this.#options
      await this.#file?.close()
      this.#file = undefined
      this.#file = new LogFile(await disk.create(join(folder, name)), journalStart, crc32c)
      await this.#file.append([])
      await this.#removeOldest(name)
    })
  }

  /** Appends one block. `entries` must not be modified until `onWritten` is called. */
  append(entries: Uint8Array, onWritten: () => void): void {
    this.queuedBytes += entries.length
    this.#enqueue(async () => {
      await this.#file?.append([entries])
      this.queuedBytes -= entries.length
      onWritten()
    })
  }

  /** Appends a snapshot in parts, which spreads the CPU cost over many event loop turns. */
  appendSnapshot(snapshot: Uint8Array): void {
    this.queuedBytes += snapshot.length
    this.#enqueue(async () => {
      let left = snapshot.length
      for (const part of partsOf(snapshot)) {
        await this.#file?.append([part])
        this.queuedBytes -= Math.min(left, partBytes)
        left -= partBytes
      }
    })
  }

  /** Resolves when the queue has been written or has failed. Later calls are ignored. */
  async close(): Promise<void> {
    this.#enqueue(async () => {
      await this.#file?.close()
      this.#file = undefined
    })
    this.#isStopped = true
    await this.#running
  }

  #enqueue(operation: () => Promise<void>): void {
    if (this.#isStopped) return
    this.#queue.push(operation)
    this.#running ??= this.#drain().finally(() => {
      this.#running = undefined
    })
  }

  async #drain(): Promise<void> {
    try {
      for (let next = this.#queue.shift(); next; next = this.#queue.shift()) await next()
    } catch (error) {
      this.#isStopped = true
      this.#queue = []
      const reason = reasonOf(error)
      await this.#writeEndEntry(reason)
      this.#options.onError(reason)
    }
  }

  /**
   * Replaces any torn block with an `end` entry that gives the reason. On a full disk, the entry
   * usually fits into the space that the torn block took.
   */
  async #writeEndEntry(reason: string): Promise<void> {
    const file = this.#file
    if (file === undefined) return
    try {
      await file.dropTornTail()
      await file.append([bodyOf({ type: 'end', reason })])
    } catch {
      // Best effort: the file ends without a reason.
    }
    this.#file = undefined
    await file.close().catch(() => {})
  }

  async #removeOldest(current: string): Promise<void> {
    const { disk, folder, stem, files } = this.#options
    const names = await disk.list(folder)
    // Leave files alone that an operator has compressed or renamed.
    const ours = names.filter((name) => name.startsWith(stem) && name.endsWith(journalSuffix))
    const others = ours.filter((name) => name !== current).sort()
    for (const name of others.slice(0, Math.max(0, others.length + 1 - files))) {
      await disk.remove(join(folder, name))
    }
  }
}

/**
 * Appends blocks to a member's journal files, in order, and rotates the files.
 *
 * Operations are queued and run one at a time. The first failure ends the journal: any torn block
 * is truncated, the reason is appended, and the rest of the queue is dropped. A file is therefore
 * valid up to its end and has no gaps. The content of a block is opaque here.
 */

import { open, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { reasonOf } from '../api/errors.js'
import { blockHeader, journalStart, maxEntryBytes, writeEntry } from '../wire/journal.js'
import { PacketWriter } from '../wire/packet.js'
import { ensureFolder } from './own-folder.js'

export const journalSuffix = '.journal'
/** Snapshots are written in parts of this size, each copied and checksummed in about 0.1 ms. */
const partBytes = 262_144

/** A journal file that is open for writing. Calls must not overlap. */
export interface JournalWriter {
  /** If it rejects, any prefix of `parts` may have been written. */
  append(parts: readonly Uint8Array[]): Promise<void>
  truncate(length: number): Promise<void>
  close(): Promise<void>
}

/** The file system operations of a journal. Any of them may fail. */
export interface JournalDisk {
  /** Creates `folder` if it is missing, and checks its owner and mode. */
  ensureFolder(folder: string): Promise<void>
  list(folder: string): Promise<readonly string[]>
  /** Creates a file with mode 0600. Rejects if it already exists. */
  create(path: string): Promise<JournalWriter>
  remove(path: string): Promise<void>
}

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
  #file: JournalWriter | undefined
  /** The file's length up to the end of its last complete block. */
  #validBytes = 0
  /** Closed or failed: further operations are ignored. */
  #isStopped = false

  constructor(options: JournalFilesOptions) {
    this.#options = options
  }

  /** Starts a new file and deletes the oldest files beyond the retention limit. */
  rotate(name: string): void {
    this.#enqueue(async () => {
      const { disk, folder } = this.#options
      await this.#file?.close()
      this.#file = undefined
      this.#file = await disk.create(join(folder, name))
      this.#validBytes = 0
      await this.#file.append([journalStart])
      this.#validBytes = journalStart.length
      await this.#removeOldest(name)
    })
  }

  /** Appends one block. `entries` must not be modified until `onWritten` is called. */
  append(entries: Uint8Array, onWritten: () => void): void {
    this.queuedBytes += entries.length
    this.#enqueue(async () => {
      await this.#write(entries)
      this.queuedBytes -= entries.length
      onWritten()
    })
  }

  /** Appends a snapshot in parts, which spreads the CPU cost over many event loop turns. */
  appendSnapshot(snapshot: Uint8Array): void {
    this.queuedBytes += snapshot.length
    this.#enqueue(async () => {
      const writer = new PacketWriter(maxEntryBytes)
      for (let at = 0; at < snapshot.length; at += partBytes) {
        const bytes = snapshot.subarray(at, at + partBytes)
        writeEntry(writer, { type: 'part', bytes })
        await this.#write(writer.take())
        this.queuedBytes -= bytes.length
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

  async #write(entries: Uint8Array): Promise<void> {
    const header = blockHeader(entries, this.#options.crc32c(entries))
    await this.#file?.append([header, entries])
    this.#validBytes += header.length + entries.length
  }

  /**
   * Replaces any torn block with an `end` entry that gives the reason. On a full disk, the entry
   * usually fits into the space that the torn block took.
   */
  async #writeEndEntry(reason: string): Promise<void> {
    const file = this.#file
    if (file === undefined) return
    const writer = new PacketWriter(maxEntryBytes)
    writeEntry(writer, { type: 'end', reason })
    try {
      await file.truncate(this.#validBytes)
      await this.#write(writer.take())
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

export const systemDisk: JournalDisk = {
  ensureFolder: ensureFolder,
  list: readdir,
  // An operator may already have removed the file.
  remove: (path) => rm(path, { force: true }),
  async create(path) {
    // Append mode, so that this process and any other writer cannot overwrite each other.
    const file = await open(path, 'ax', 0o600)
    return {
      async append(parts) {
        const length = parts.reduce((sum, part) => sum + part.length, 0)
        const { bytesWritten } = await file.writev(parts)
        // A nearly full disk accepts a partial write, and reports the error only on the next one.
        if (bytesWritten < length)
          await file.appendFile(Buffer.concat(parts).subarray(bytesWritten))
      },
      truncate: (length) => file.truncate(length),
      close: () => file.close(),
    }
  },
}

/**
 * The files of a member's journal: block behind block, in the order in which they were handed over,
 * whatever the disk takes for it.
 *
 * At most one step is under way, and the rest waits in a line. A step that fails is the last: what
 * it may have left is cut off, the reason is put in its place, and nothing follows. So a file is
 * whole up to where it ends, and never has a gap. What a block means is not known here.
 */

import { open, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { reasonOf } from '../api/errors.js'
import { blockHeader, entryBytes, journalStart, writeEntry } from '../wire/journal.js'
import { PacketWriter } from '../wire/packet.js'
import { ownFolder } from './own-folder.js'

/** What the name of a journal ends with. */
export const suffix = '.journal'
/** Parts of an image: a block of this size is copied and summed in a tenth of a millisecond. */
const partBytes = 262_144

export interface JournalFilesOptions {
  readonly disk: JournalDisk
  readonly folder: string
  /** What the names of all files of this member begin with. */
  readonly stem: string
  /** How many are kept, the one that is written included. */
  readonly files: number
  readonly crc32c: (data: Uint8Array) => number
  /** A step has failed: nothing more is written. */
  readonly failed: (reason: string) => void
}

export class JournalFiles {
  /** Bytes that wait for the disk. */
  waitingBytes = 0
  readonly #options: JournalFilesOptions
  #steps: (() => Promise<void>)[] = []
  #running: Promise<void> | undefined
  #file: JournalOut | undefined
  /** Bytes of whole blocks in the file. */
  #wholeBytes = 0
  /** Nothing is taken any more. */
  #isOver = false

  constructor(options: JournalFilesOptions) {
    this.#options = options
  }

  /** The next blocks go to a new file, and the oldest ones beyond the bound are removed. */
  begin(name: string): void {
    this.#add(async () => {
      const { disk, folder } = this.#options
      await this.#file?.close()
      this.#file = undefined
      this.#file = await disk.create(join(folder, name))
      this.#wholeBytes = 0
      await this.#file.append([journalStart])
      this.#wholeBytes = journalStart.length
      await this.#removeOldest(name)
    })
  }

  /** One block. `entries` must not change until `written` is called. */
  append(entries: Uint8Array, written: () => void): void {
    this.waitingBytes += entries.length
    this.#add(async () => {
      await this.#write(entries)
      this.waitingBytes -= entries.length
      written()
    })
  }

  /** An image, part by part: what it costs this thread is spread over as many turns. */
  appendImage(image: Uint8Array): void {
    this.waitingBytes += image.length
    this.#add(async () => {
      const writer = new PacketWriter(entryBytes)
      for (let at = 0; at < image.length; at += partBytes) {
        const bytes = image.subarray(at, at + partBytes)
        writeEntry(writer, { type: 'part', bytes })
        await this.#write(writer.take())
        this.waitingBytes -= bytes.length
      }
    })
  }

  /** What comes later is not taken. Resolves when all is written that will be. */
  async close(): Promise<void> {
    this.#add(async () => {
      await this.#file?.close()
      this.#file = undefined
    })
    this.#isOver = true
    await this.#running
  }

  #add(step: () => Promise<void>): void {
    if (this.#isOver) return
    this.#steps.push(step)
    this.#running ??= this.#run().finally(() => {
      this.#running = undefined
    })
  }

  async #run(): Promise<void> {
    try {
      for (let step = this.#steps.shift(); step; step = this.#steps.shift()) await step()
    } catch (error) {
      this.#isOver = true
      this.#steps = []
      const reason = reasonOf(error)
      await this.#endWith(reason)
      this.#options.failed(reason)
    }
  }

  async #write(entries: Uint8Array): Promise<void> {
    const header = blockHeader(entries, this.#options.crc32c(entries))
    await this.#file?.append([header, entries])
    this.#wholeBytes += header.length + entries.length
  }

  /**
   * Says in the file why it ends there. On a full disk there is room for that where the torn block
   * was; where there is none, the file ends without a word.
   */
  async #endWith(reason: string): Promise<void> {
    const file = this.#file
    if (file === undefined) return
    const writer = new PacketWriter(entryBytes)
    writeEntry(writer, { type: 'end', reason })
    try {
      await file.truncate(this.#wholeBytes)
      await this.#write(writer.take())
    } catch {
      // As it is.
    }
    this.#file = undefined
    await file.close().catch(() => {})
  }

  async #removeOldest(present: string): Promise<void> {
    const { disk, folder, stem, files } = this.#options
    const names = await disk.list(folder)
    // What somebody has put beside them, packed or renamed, is his.
    const ours = names.filter((name) => name.startsWith(stem) && name.endsWith(suffix))
    const others = ours.filter((name) => name !== present).sort()
    for (const name of others.slice(0, Math.max(0, others.length + 1 - files))) {
      await disk.remove(join(folder, name))
    }
  }
}

/* MERGED journal-disk.ts:
 * What journals need of a file system, and that of this host. Each call is one step that may fail.
 */

/** A journal that is being written. Calls must not overlap. */
export interface JournalOut {
  /** Behind all that is there. What was written of it when it rejects is anybody's guess. */
  append(parts: readonly Uint8Array[]): Promise<void>
  /** Takes away all behind the first `length` bytes. */
  truncate(length: number): Promise<void>
  close(): Promise<void>
}

export interface JournalDisk {
  /** Makes `folder` where it is missing; rejects where `ownFolder` does. */
  own(folder: string): Promise<void>
  /** The names in a folder. */
  list(folder: string): Promise<readonly string[]>
  /** Makes a new file that only this user may read; rejects where there is one. */
  create(path: string): Promise<JournalOut>
  remove(path: string): Promise<void>
}

/** The file system of this host. */
export const systemDisk: JournalDisk = {
  own: ownFolder,
  list: readdir,
  // An operator may have taken it away meanwhile.
  remove: (path) => rm(path, { force: true }),
  async create(path) {
    // Appended to: whoever writes here too, for whatever reason, puts nothing of ours asunder.
    const file = await open(path, 'ax', 0o600)
    return {
      async append(parts) {
        const length = parts.reduce((sum, part) => sum + part.length, 0)
        const { bytesWritten } = await file.writev(parts)
        // A disk that is nearly full takes a part and says so at the next try.
        if (bytesWritten < length)
          await file.appendFile(Buffer.concat(parts).subarray(bytesWritten))
      },
      truncate: (length) => file.truncate(length),
      close: () => file.close(),
    }
  },
}

/**
 * The storage folder of a simulated host, in virtual time.
 *
 * A killed process leaves what it had written, synced or not. A power cut keeps what was synced, and
 * of the rest an arbitrary part: a prefix of each file's tail, with holes and garbage, and a prefix
 * of the changes to the folder.
 */

import type { ClockPort } from '../ports/clock.js'
import type { JournalWriter, StorageDisk } from '../ports/storage.js'
import { type Millis, millis } from '../util/branded.js'

interface Content {
  /** The file is the first `length` bytes. */
  bytes: Buffer
  length: number
  syncedLength: number
}

type Names = Map<string, Content>

/** How often a stalled operation checks whether the disk is back. */
const stallPollMs = millis(20)

export class SimStorageDisk {
  /** `full` fails writes part-way, `broken` fails everything, and `stalled` delays everything. */
  fault: 'full' | 'broken' | 'stalled' | undefined
  /** A planted bug: appends after a file's first resolve without reaching the disk. */
  skipsSync = false
  readonly #latency: () => Millis
  readonly #random: () => number
  #names: Names = new Map()
  /** The folder as of its last sync, and after each change since. */
  #unsyncedNames: Names[] = [new Map()]

  /** `latency` returns the duration of the next I/O step. */
  constructor(latency: () => Millis, random: () => number) {
    this.#latency = latency
    this.#random = random
  }

  /** Views of the files, by path. A test may damage them. */
  get files(): ReadonlyMap<string, Uint8Array> {
    return new Map(
      [...this.#names].map(([path, file]) => [path, file.bytes.subarray(0, file.length)]),
    )
  }

  /** Call after the process has died. */
  cutPower(): void {
    const below = (count: number) => Math.floor(this.#random() * count)
    this.#names = new Map(this.#unsyncedNames[below(this.#unsyncedNames.length)])
    this.#unsyncedNames = [new Map(this.#names)]
    for (const file of this.#names.values()) {
      const { syncedLength } = file
      if (file.length === syncedLength) continue
      if (this.#random() < 0.7) file.length = syncedLength + below(file.length - syncedLength + 1)
      const from = syncedLength + below(file.length - syncedLength)
      const to = from + below(file.length - from + 1)
      if (this.#random() < 0.5) file.bytes.fill(this.#random() < 0.5 ? 0 : below(256), from, to)
      file.syncedLength = file.length
    }
  }

  /** Replaces the disk with an empty one. */
  wipe(): void {
    this.#names = new Map()
    this.#unsyncedNames = [new Map()]
  }

  /** The file system as seen by the process that owns `clock`. */
  diskOf(clock: ClockPort): StorageDisk {
    const wait = (ms: Millis) => new Promise<void>((resolve) => clock.setTimer(ms, resolve))
    const step = async <Result>(run: () => Result): Promise<Result> => {
      await wait(this.#latency())
      while (this.fault === 'stalled') await wait(stallPollMs)
      if (this.fault === 'broken') throw new Error('EIO: simulated disk failure')
      return run()
    }
    return {
      list: (folder) =>
        step(() => [...this.#names.keys()].map((path) => path.slice(folder.length + 1))),
      remove: (path) => step(() => this.#changeNames((names) => names.delete(path))),
      rename: (from, to) =>
        step(() => {
          const file = this.#find(from)
          this.#changeNames((names) => names.set(to, file).delete(from))
        }),
      sync: (path) =>
        step(() => {
          const file = this.#names.get(path)
          if (file) file.syncedLength = file.length
          else this.#unsyncedNames = [new Map(this.#names)]
        }),
      createSynced: (path) => step(() => this.#writerOf(this.#create(path), step)),
      createNote: (path) =>
        step(() => {
          const file = this.#create(path)
          const write = (bytes: Uint8Array) => {
            Object.assign(file, { bytes: Buffer.from(bytes), length: bytes.length })
          }
          return { write, close: async () => {} }
        }),
      open: (path) =>
        step(() => {
          const file = this.#find(path)
          const read = (at: number, length: number) =>
            step(() => new Uint8Array(file.bytes.subarray(at, Math.min(file.length, at + length))))
          return { size: file.length, read, close: async () => {} }
        }),
    }
  }

  #writerOf(file: Content, step: (run: () => void) => Promise<void>): JournalWriter {
    return {
      append: async (parts) => {
        await step(() => {
          const bytes = Buffer.concat(parts)
          const isFull = this.fault === 'full'
          write(file, isFull ? bytes.subarray(0, this.#random() * bytes.length) : bytes)
          if (isFull) throw new Error('ENOSPC: no space left on the simulated disk')
        })
        await step(() => {
          if (!this.skipsSync || file.syncedLength === 0) file.syncedLength = file.length
        })
      },
      truncate: () => Promise.reject(new Error('storage truncates no file')),
      close: async () => {},
    }
  }

  #create(path: string): Content {
    const file = { bytes: Buffer.alloc(0), length: 0, syncedLength: 0 }
    this.#changeNames((names) => names.set(path, file))
    return file
  }

  #find(path: string): Content {
    const file = this.#names.get(path)
    if (file === undefined) throw new Error(`ENOENT: ${path}`)
    return file
  }

  #changeNames(change: (names: Names) => unknown): void {
    change(this.#names)
    this.#unsyncedNames.push(new Map(this.#names))
  }
}

function write(file: Content, bytes: Uint8Array): void {
  const length = file.length + bytes.length
  if (length > file.bytes.length) file.bytes = Buffer.concat([file.bytes], 2 * length)
  file.bytes.set(bytes, file.length)
  file.length = length
}

/**
 * The storage folder of a simulated host, in virtual time.
 *
 * A killed process leaves what it had written, synced or not. A power cut keeps what was synced, and
 * of the rest an arbitrary part: a prefix of each file's tail, with holes and garbage, and a prefix
 * of the changes to the folder.
 */

import type { ClockPort } from '#lib/ports/clock.js'
import type { JournalWriter, StorageDisk } from '#lib/ports/storage.js'
import { type Millis, millis } from '#lib/util/branded.js'
import { SimDisk } from '../record-disk.js'

interface Content {
  readonly id: string
  /** The file is the first `length` bytes. */
  bytes: Buffer
  length: number
  syncedLength: number
  /** The ranges whose write has failed. They can be read until the power is cut. */
  holes: (readonly [from: number, to: number])[]
}

type Names = Map<string, Content>

/** The files of a disk at one moment, by path. */
export type DiskImage = ReadonlyMap<string, Uint8Array>

/** How often a stalled operation checks whether the disk is back. */
const stallPollMs = millis(20)

export class SimStorageDisk {
  /**
   * `full` fails writes part-way, `broken` fails everything, and `stalled` delays everything.
   * `writeback` fails writes as Linux does: they stay readable, and no later sync stores them.
   * `slow` adds `slowMs` to every step.
   */
  fault: 'full' | 'broken' | 'stalled' | 'writeback' | 'slow' | undefined
  slowMs = 0
  /** A planted bug: appends after a file's first resolve without reaching the disk. */
  skipsSync = false
  /** A planted bug: `overwrite` does nothing. */
  skipsOverwrites = false
  /** A planted bug: all files have the same birth time, so that a note takes no copy for one. */
  hidesIdentity = false
  /** Changes with every step of any process. */
  steps = 0
  /** Changes whenever `syncedFiles` may have. */
  revision = 0
  /** The paths of the files that were ever flipped, truncated or deleted. */
  readonly damaged = new Set<string>()
  /** Something other than the member has changed its files. */
  onChanged = () => {}
  /** The permit file of a member without a record folder, which shares this disk's faults. */
  readonly permits = new SimDisk((clock, isWrite) =>
    this.#step(clock, () => {
      if (isWrite && (this.fault === 'full' || this.fault === 'writeback'))
        throw new Error('EIO: not written')
    }),
  )
  readonly #wipePermits = this.permits.copy()
  readonly #revertPermits = new WeakMap<DiskImage, () => void>()
  readonly #latency: () => Millis
  readonly #random: () => number
  #names: Names = new Map()
  #createdFiles = 0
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

  /** The parts of the files that every power cut would leave, by path. */
  get syncedFiles(): ReadonlyMap<string, Uint8Array> {
    const kept = [...this.#unsyncedNames[0]].filter(
      ([path, file]) => this.#names.get(path) === file,
    )
    return new Map(kept.map(([path, file]) => [path, file.bytes.subarray(0, file.syncedLength)]))
  }

  /** Call after the process has died. */
  cutPower(): void {
    this.revision += 1
    this.permits.cutPower()
    const below = (count: number) => Math.floor(this.#random() * count)
    this.#names = new Map(this.#unsyncedNames[below(this.#unsyncedNames.length)])
    this.#unsyncedNames = [new Map(this.#names)]
    for (const file of this.#names.values()) {
      for (const [from, to] of file.holes.splice(0)) file.bytes.fill(0, from, to)
      const { syncedLength } = file
      if (file.length === syncedLength) continue
      if (this.#random() < 0.7) file.length = syncedLength + below(file.length - syncedLength + 1)
      const from = syncedLength + below(file.length - syncedLength)
      const to = from + below(file.length - from + 1)
      if (this.#random() < 0.5) file.bytes.fill(this.#random() < 0.5 ? 0 : below(256), from, to)
      file.syncedLength = file.length
    }
  }

  /** Deletes all files. As with `delete` and `revert`, a process can still write to its open ones. */
  wipe(): void {
    this.revert(new Map())
  }

  /** Deletes one file, for good. */
  delete(path: string): void {
    this.#onDamage(path)
    for (const names of [this.#names, ...this.#unsyncedNames]) names.delete(path)
  }

  /** Inverts one bit of a file. */
  flip(path: string, bit: number): void {
    this.#onDamage(path)
    this.#find(path).bytes[bit >> 3] ^= 1 << (bit & 7)
  }

  /** Drops the end of a file, synced or not. */
  truncate(path: string, length: number): void {
    this.#onDamage(path)
    const file = this.#find(path)
    Object.assign(file, { length, syncedLength: Math.min(length, file.syncedLength) })
  }

  /** Copies the files as a process would read them now. */
  image(): DiskImage {
    const image = new Map([...this.files].map(([path, bytes]) => [path, new Uint8Array(bytes)]))
    this.#revertPermits.set(image, this.permits.copy())
    return image
  }

  /** Replaces all files with synced copies of those in `image`. */
  revert(image: DiskImage): void {
    const revertPermits = this.#revertPermits.get(image) ?? this.#wipePermits
    revertPermits()
    this.revision += 1
    this.onChanged()
    this.#names = new Map([...image].map(([path, bytes]) => [path, this.#contentOf(bytes)]))
    this.#unsyncedNames = [new Map(this.#names)]
  }

  /** As `cp` into the folder: the files of `image` keep their identity, and others remain. */
  overwrite(image: DiskImage): void {
    const former = this.#names
    this.revert(image)
    for (const [path, file] of former) {
      const copy = this.#names.get(path)
      this.#names.set(path, copy ? { ...copy, id: file.id } : file)
    }
    this.#unsyncedNames = [new Map(this.#names)]
  }

  /** Returns a function that rolls the volume back, so that no file is a copy. */
  snapshot(): () => void {
    const [image, former] = [this.image(), new Map(this.#names)]
    return () => {
      this.#names = former
      this.overwrite(image)
    }
  }

  /** The file system as seen by the process that owns `clock`. */
  diskOf(clock: ClockPort): StorageDisk {
    const step = <Result>(run: () => Result) => this.#step(clock, run)
    return {
      list: (folder) =>
        step(() => [...this.#names.keys()].map((path) => path.slice(folder.length + 1))),
      remove: (path) => step(() => this.#changeNames((names) => names.delete(path))),
      stat: (path) =>
        step(() => {
          const file = this.#names.get(path)
          return file && this.#statsOf(file)
        }),
      rename: (from, to) =>
        step(() => {
          const file = this.#find(from)
          if (this.damaged.has(from)) this.damaged.add(to)
          this.#changeNames((names) => names.set(to, file).delete(from))
        }),
      sync: (path) =>
        step(() => {
          const file = this.#names.get(path)
          this.revision += 1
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
      openToOverwrite: (path) =>
        step(() => {
          const file = this.#names.get(path) ?? this.#create(path)
          const overwrite = (bytes: Uint8Array) =>
            step(() => {
              if (this.skipsOverwrites) return
              if (this.fault === 'full' && file.length === 0) throw new Error('ENOSPC: no space')
              Object.assign(file, { bytes: Buffer.from(bytes), length: bytes.length })
              // A power cut leaves the new content, a torn one, or none.
              file.syncedLength = 0
            })
          return { overwrite, close: async () => {} }
        }),
      open: (path) =>
        step(() => {
          const file = this.#find(path)
          const read = (at: number, length: number) =>
            step(() => new Uint8Array(file.bytes.subarray(at, Math.min(file.length, at + length))))
          return { ...this.#statsOf(file), read, close: async () => {} }
        }),
    }
  }

  #statsOf({ id, length }: Content) {
    return { id, size: length, ...(this.hidesIdentity && { birth: '1' }) }
  }

  #onDamage(path: string): void {
    this.damaged.add(path)
    this.revision += 1
    this.onChanged()
  }

  async #step<Result>(clock: ClockPort, run: () => Result): Promise<Result> {
    const wait = (ms: Millis) => new Promise<void>((resolve) => clock.setTimer(ms, resolve))
    await wait(this.#latency())
    for (let ms = 0; this.fault === 'slow' && ms < this.slowMs; ms += stallPollMs)
      await wait(stallPollMs)
    while (this.fault === 'stalled') await wait(stallPollMs)
    if (this.fault === 'broken') throw new Error('EIO: simulated disk failure')
    this.steps += 1
    return run()
  }

  #writerOf(file: Content, step: (run: () => void) => Promise<void>): JournalWriter {
    return {
      append: async (parts, note) => {
        await step(() => {
          const bytes = Buffer.concat(parts)
          const isFull = this.fault === 'full'
          write(file, isFull ? bytes.subarray(0, this.#random() * bytes.length) : bytes)
          if (isFull) throw new Error('ENOSPC: no space left on the simulated disk')
          if (this.fault !== 'writeback') return
          file.holes.push([file.length - bytes.length, file.length])
          throw new Error('EIO: simulated writeback failure')
        })
        await step(() => {
          this.revision += 1
          if (!this.skipsSync || file.syncedLength === 0) file.syncedLength = file.length
        })
        if (note) await note.file.overwrite(note.bytes).catch(() => {})
      },
      truncate: () => Promise.reject(new Error('storage truncates no file')),
      close: async () => {},
    }
  }

  #contentOf(bytes: Uint8Array): Content {
    const { length } = bytes
    this.#createdFiles += 1
    const id = String(this.#createdFiles)
    return { id, bytes: Buffer.from(bytes), length, syncedLength: length, holes: [] }
  }

  #create(path: string): Content {
    const file = this.#contentOf(new Uint8Array())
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
    this.revision += 1
    this.#unsyncedNames.push(new Map(this.#names))
  }
}

function write(file: Content, bytes: Uint8Array): void {
  const length = file.length + bytes.length
  if (length > file.bytes.length) file.bytes = Buffer.concat([file.bytes], 2 * length)
  file.bytes.set(bytes, file.length)
  file.length = length
}

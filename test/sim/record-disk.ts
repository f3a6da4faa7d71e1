/**
 * The disk of a simulated host: a page cache over durable storage, in virtual time.
 *
 * Every I/O step takes time and can fail, and a process can die between any two steps. Writes are
 * visible at once and outlive the process. Only synced data survives a power cut.
 */

import type { Files, FileWriter } from '#lib/files/atomic-file.js'
import type { ClockPort } from '#lib/ports/clock.js'

interface Content {
  cached: Uint8Array
  durable: Uint8Array
}

const nothing = new Uint8Array(0)

export class SimDisk {
  isFailing = false
  /** Only writes of data fail. */
  isFull = false
  /** No file can be created, renamed or emptied. */
  isReadOnly = false
  /** The paths of the files that were ever flipped. */
  readonly damaged = new Set<string>()
  readonly #wait: (clock: ClockPort, isWrite: boolean) => Promise<void>
  #names = new Map<string, Content>()
  #durableNames = new Map<string, Content>()

  /** `wait` takes as long as one I/O step. */
  constructor(wait: (clock: ClockPort, isWrite: boolean) => Promise<void>) {
    this.#wait = wait
  }

  /** The files as a process would read them now, by path. */
  get files(): ReadonlyMap<string, Uint8Array> {
    return new Map([...this.#names].map(([path, { cached }]) => [path, cached]))
  }

  /** Inverts one bit of a file. Copies keep their content. */
  flip(path: string, bit: number): void {
    this.damaged.add(path)
    const content = this.#names.get(path)
    const flipped = (bytes: Uint8Array) =>
      Uint8Array.from(bytes, (byte, at) => (at === bit >> 3 ? byte ^ (1 << (bit & 7)) : byte))
    Object.assign(content, { cached: flipped(content.cached), durable: flipped(content.durable) })
  }

  /** Returns a function that puts the present files back. */
  copy(): () => void {
    const files = [...this.#names].map(([name, { cached }]) => [name, { cached, durable: cached }])
    return () => {
      this.#durableNames = new Map(files)
      this.cutPower()
    }
  }

  wipe(): void {
    this.#durableNames = new Map()
    this.cutPower()
  }

  /** Discards everything that was not synced. */
  cutPower(): void {
    this.#names = new Map(
      [...this.#durableNames].map(([name, { durable }]) => [name, { cached: durable, durable }]),
    )
    this.#durableNames = new Map(this.#names)
  }

  /** The content that the file would have after a power cut. */
  durable(path: string): Uint8Array | undefined {
    return this.#durableNames.get(path)?.durable
  }

  /** The file system as seen by the process that owns `clock`. */
  filesOf(clock: ClockPort): Files {
    const step = async (isWrite = false): Promise<void> => {
      await this.#wait(clock, isWrite)
      if (this.isFailing) throw new Error('EIO: simulated disk failure')
    }
    const change = async (): Promise<void> => {
      await step()
      if (this.isReadOnly) throw new Error('EACCES: simulated read-only folder')
    }
    return {
      read: async (path) => {
        await step()
        return this.#names.get(path)?.cached
      },
      create: async (path) => {
        await change()
        return this.#create(path, () => step(true))
      },
      rename: async (from, to) => {
        await change()
        const content = this.#names.get(from)
        if (content === undefined) throw new Error(`ENOENT: ${from}`)
        if (this.damaged.has(from)) this.damaged.add(to)
        this.#names.delete(from)
        this.#names.set(to, content)
      },
      sync: async (path) => {
        await step()
        const content = this.#names.get(path)
        if (content) content.durable = content.cached
        else this.#durableNames = new Map(this.#names)
      },
    }
  }

  #create(path: string, step: () => Promise<void>): FileWriter {
    const content: Content = this.#names.get(path) ?? { cached: nothing, durable: nothing }
    content.cached = nothing
    this.#names.set(path, content)
    return {
      write: async (bytes) => {
        content.cached = bytes.slice(0, bytes.length >> 1)
        await step()
        if (this.isFull) throw new Error('ENOSPC: simulated full disk')
        content.cached = bytes.slice()
      },
      sync: async () => {
        await step()
        content.durable = content.cached
      },
      close: async () => {},
    }
  }
}

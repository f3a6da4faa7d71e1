/**
 * An in-memory disk for journals, which can be made full or stalled.
 */

import { basename } from 'node:path'
import type { JournalDisk, JournalWriter } from '#lib/ports/storage.js'

export class MemoryDisk implements JournalDisk {
  readonly #files = new Map<string, Buffer[]>()
  /** Bytes that all files may take together. */
  room = Number.POSITIVE_INFINITY
  /** Why the folder cannot be used. */
  refusal: string | undefined
  #waiting: (() => void)[] | undefined

  /** What is in each file, by name. */
  get files(): ReadonlyMap<string, Uint8Array> {
    return new Map([...this.#files].map(([name, parts]) => [name, Buffer.concat(parts)]))
  }

  get #used(): number {
    return [...this.#files.values()].flat().reduce((sum, { length }) => sum + length, 0)
  }

  /** From here on each step waits, until `goOn`. */
  stop(): void {
    this.#waiting = []
  }

  goOn(): void {
    const waiting = this.#waiting ?? []
    this.#waiting = undefined
    for (const resolve of waiting) resolve()
  }

  async ensureFolder(): Promise<void> {
    if (this.refusal !== undefined) throw new Error(this.refusal)
  }

  async list(): Promise<readonly string[]> {
    return [...this.#files.keys()]
  }

  async remove(path: string): Promise<void> {
    this.#files.delete(basename(path))
  }

  async create(path: string): Promise<JournalWriter> {
    await this.#step()
    const name = basename(path)
    if (this.#files.has(name)) throw new Error('EEXIST: there is one')
    const parts: Buffer[] = []
    this.#files.set(name, parts)
    return {
      append: async (given) => {
        await this.#step()
        const bytes = Buffer.concat(given)
        const taken = bytes.subarray(0, Math.max(0, this.room - this.#used))
        parts.push(taken)
        if (taken.length < bytes.length) throw new Error('ENOSPC: no space left on device')
      },
      truncate: async (length) => {
        parts.splice(0, parts.length, Buffer.concat(parts).subarray(0, length))
      },
      close: async () => {},
    }
  }

  async #step(): Promise<void> {
    await new Promise<void>((resolve) => {
      if (this.#waiting === undefined) resolve()
      else this.#waiting.push(resolve)
    })
  }
}

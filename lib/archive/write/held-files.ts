/** Reads a member's files, and keeps a few open so that they outlast their removal by the member. */

import type { StoredFile } from '../../ports/archive.js'
import type { FileReader, StorageDisk } from '../../ports/storage.js'

type Disk = Pick<StorageDisk, 'open'>

interface Held {
  readonly opening: Promise<FileReader>
  /** A running read needs the descriptor. */
  reading: Promise<unknown>
}

export class HeldFiles {
  readonly #disk: Disk
  readonly #held = new Map<string, Held>()

  constructor(disk: Disk) {
    this.#disk = disk
  }

  /** Keeps exactly these files open. */
  hold(files: readonly StoredFile[]): void {
    for (const [path, { opening, reading }] of this.#held) {
      if (files.some((file) => file.path === path)) continue
      this.#held.delete(path)
      reading.then(async () => (await opening).close()).catch(() => {})
    }
    for (const file of files.filter(({ path }) => !this.#held.has(path))) {
      const opening = this.#open(file)
      const forget = () =>
        this.#held.get(file.path)?.opening === opening && this.#held.delete(file.path)
      this.#held.set(file.path, { opening, reading: opening.catch(forget) })
    }
  }

  /** A disk with just that file. Its readers keep no descriptor between two reads. */
  diskOf(file: StoredFile): Disk {
    const read: FileReader['read'] = async (at, length) => {
      const held = this.#held.get(file.path)
      if (held === undefined) {
        const reader = await this.#open(file)
        return reader.read(at, length).finally(() => reader.close())
      }
      const result = held.reading.then(async () => (await held.opening).read(at, length))
      held.reading = result.catch(() => {})
      return result
    }
    return { open: async () => ({ id: file.id, size: file.bytes, read, close: async () => {} }) }
  }

  async #open({ path, id }: StoredFile): Promise<FileReader> {
    const reader = await this.#disk.open(path)
    if (reader.id === id) return reader
    await reader.close()
    throw new Error('it was replaced')
  }
}

/**
 * The number of a tail's last acknowledged block. Without it, a tail that has lost its end looks like one
 * whose last write was interrupted. It is not synced, so after a power cut it may be older or missing.
 * Calls must not overlap.
 */

import type { OverwrittenFile, StorageDisk } from '../../ports/storage.js'
import { decodeTailNote, encodeTailNote, tailNoteBytes } from '../../wire/tail.js'

interface NotePlace {
  readonly disk: StorageDisk
  readonly crc32c: (data: Uint8Array) => number
}

export class TailNote {
  readonly path: string
  readonly #place: NotePlace
  #file: OverwrittenFile | undefined

  constructor(place: NotePlace, path: string) {
    this.#place = place
    this.path = path
  }

  /** Resolves with 0 if there is no intact note. */
  async read(): Promise<number> {
    const { disk, crc32c } = this.#place
    if ((await disk.stat(this.path)) === undefined) return 0
    const reader = await disk.open(this.path)
    return decodeTailNote(await reader.read(0, tailNoteBytes).finally(() => reader.close()), crc32c)
  }

  /** Never rejects, because a full disk must not keep a tail from being read. */
  async write(no: number): Promise<void> {
    const { disk, crc32c } = this.#place
    try {
      this.#file ??= await disk.openToOverwrite(this.path)
      await this.#file.overwrite(encodeTailNote(no, crc32c))
    } catch {
      await this.close()
    }
  }

  async close(): Promise<void> {
    const file = this.#file
    this.#file = undefined
    await file?.close().catch(() => {})
  }
}

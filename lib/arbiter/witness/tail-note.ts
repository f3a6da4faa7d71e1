/**
 * The number of a tail's last acknowledged block. Without it, a tail that has lost its end looks like one
 * whose last write was interrupted. It is not synced, so after a power cut it may be older or missing.
 * Calls must not overlap.
 */

import { reasonOf } from '../../api/errors.js'
import type { OverwrittenFile, StorageDisk } from '../../ports/storage.js'
import { decodeTailNote, encodeTailNote, tailNoteBytes } from '../../wire/tail.js'

interface NotePlace {
  readonly disk: StorageDisk
  readonly crc32c: (data: Uint8Array) => number
}

export class TailNote {
  readonly path: string
  readonly #place: NotePlace
  readonly #onDamage: (message: string) => void
  #file: OverwrittenFile | undefined
  #isFailing = false

  /** `onDamage` is told when the note begins to fail. The tail is used all the same. */
  constructor(place: NotePlace, path: string, onDamage: (message: string) => void) {
    this.#place = place
    this.path = path
    this.#onDamage = onDamage
  }

  /** Resolves with 0 if there is no intact note. Never rejects. */
  async read(): Promise<number> {
    const { disk, crc32c } = this.#place
    try {
      if ((await disk.stat(this.path)) === undefined) return 0
      const reader = await disk.open(this.path)
      const bytes = await reader.read(0, tailNoteBytes).finally(() => reader.close())
      return decodeTailNote(bytes, crc32c)
    } catch (error) {
      this.#onError(error)
      return 0
    }
  }

  /** Never rejects. */
  async write(no: number): Promise<void> {
    const { disk, crc32c } = this.#place
    try {
      this.#file ??= await disk.openToOverwrite(this.path)
      await this.#file.overwrite(encodeTailNote(no, crc32c))
      this.#isFailing = false
    } catch (error) {
      this.#onError(error)
      await this.close()
    }
  }

  #onError(error: unknown): void {
    const effect = 'damage to the end of the log tail could go unnoticed. Check the disk'
    if (!this.#isFailing) this.#onDamage(`${this.path} fails: ${reasonOf(error)}; ${effect}`)
    this.#isFailing = true
  }

  async close(): Promise<void> {
    const file = this.#file
    this.#file = undefined
    await file?.close().catch(() => {})
  }
}

/**
 * Keeps the end note close behind the log. No write of the log waits for it, and a note that cannot be
 * written only stays older.
 */

import { type EndNote, readEndNote, writeEndNote } from './end-note.js'
import type { StorageFolder } from './folder.js'
import type { StorageLog } from './log.js'

/** Each note costs the disk two syncs. */
const ticksPerNote = 2

export class EndNoteWriter {
  readonly #folder: StorageFolder
  readonly #log: StorageLog
  #running: Promise<void> | undefined
  #ticks = ticksPerNote
  /** The ends of the files when the note was last found or made current. */
  #seen = ''
  #written: string | undefined

  constructor(folder: StorageFolder, log: StorageLog) {
    this.#folder = folder
    this.#log = log
  }

  /** Call twice a second, after a check of the folder. */
  tick(): void {
    this.#ticks += 1
    if (this.#running || this.#ticks < ticksPerNote) return
    this.#running = this.#update()
      .catch(() => {})
      .finally(() => {
        this.#running = undefined
      })
  }

  /** Call after the last write of the log. Never rejects. */
  async finish(): Promise<void> {
    await this.#running
    await this.#update().catch(() => {})
  }

  async #update(): Promise<void> {
    const folder = this.#folder
    const { snapshot, place } = folder
    const last = folder.chain.at(-1)
    // Until this process has written, the last log may end in pages that never reached the disk.
    if (!this.#log.hasWritten || folder.hasLoss || !snapshot || !last) return
    const log = { ...last }
    const ends = `${snapshot.no} ${log.no} ${log.bytes}`
    if (ends === this.#seen) return
    this.#ticks = 0
    const mark = await folder.markAtEnd(log)
    if (mark === undefined) return
    const note = { snapshot, log, mark }
    const claim = claimOf(note)
    const isCurrent = claim === this.#written && (await readEndNote(place)) !== undefined
    if (folder.hasLoss) return
    if (!isCurrent) await writeEndNote(place, note, () => folder.verify())
    this.#written = claim
    this.#seen = ends
  }
}

/** Leaves out the offsets, because an idle log grows by marks that say nothing new. */
function claimOf({ snapshot, log, mark }: EndNote): string {
  return JSON.stringify([snapshot.no, log.no, { ...mark, at: 0, syncedBytes: 0 }])
}

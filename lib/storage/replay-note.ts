/**
 * Tells a recovery where earlier ones have died. The note is an array of doubles: the first and last
 * frame being replayed, whether a process has died in them before, the last frame that a recovery has
 * completed and the number of its snapshot, and the frames that are skipped. The fourth and fifth are
 * negated, so that release 0.2.0, which does not write them, ignores them.
 *
 * A disk that takes no note does not prevent the recovery.
 */

import type { NoteWriter } from '../ports/storage.js'
import type { StorageFolder } from './folder.js'

export class ReplayNote {
  /** The frame in which a second process died, or 0. */
  suspect = 0
  skipped: number[] = []
  /** A recovery has run the frames up to here to their end, except those that are skipped. */
  completed = 0
  readonly #folder: StorageFolder
  readonly #snapshotNo: number
  #writer: NoteWriter | undefined
  /** The frames in which the previous process died. */
  #previous = { from: 0, to: 0 }

  constructor(folder: StorageFolder) {
    this.#folder = folder
    this.#snapshotNo = folder.snapshot?.no ?? 0
  }

  get hasSuspects(): boolean {
    return this.suspect > 0 || this.skipped.length > 0
  }

  async open(): Promise<void> {
    const { place, notePath } = this.#folder
    const [from = 0, to = 0, isRepeat, ...rest] = await this.#read().catch(() => [])
    const [completed = 0, snapshotNo = 0] = rest
    this.#previous = { from, to }
    // After another snapshot, the same positions may be other frames.
    this.completed = completed < 0 && -snapshotNo === this.#snapshotNo ? -completed : 0
    this.suspect = isRepeat === 1 && from > this.completed ? from : 0
    this.skipped = rest.filter((position) => position > 0)
    this.#writer = await place.disk.createNote(notePath).catch(() => undefined)
    this.#write(from, to, isRepeat === 1)
  }

  /** The log proves that the frames up to `completed` have run to their end. */
  acquit(completed: number): void {
    if (this.suspect <= completed) this.suspect = 0
    // The file is overwritten in place, so the array must not shrink.
    this.skipped = this.skipped.map((position) => (position > completed ? position : -1))
  }

  /** Returns true, instead of noting them, if these frames must be noted one by one. */
  beginFrames(from: number, to: number): boolean {
    if (from > 0 && from <= this.#previous.to && to >= this.#previous.from) return true
    this.#write(from, to, false)
    return false
  }

  beginFrame(position: number): void {
    this.#write(position, position, true)
  }

  /** The note stays if it has skipped frames, or proves more than the log's `completed`. */
  async close(completed: number): Promise<void> {
    const { place, notePath } = this.#folder
    this.#write(0, 0, false)
    await this.#writer?.close().catch(() => {})
    const isNeeded = this.completed > completed || this.skipped.some((position) => position > 0)
    if (!isNeeded) await place.disk.remove(notePath).catch(() => {})
  }

  async #read(): Promise<number[]> {
    const reader = await this.#folder.place.disk.open(this.#folder.notePath)
    const bytes = await reader.read(0, reader.size - (reader.size % 8)).finally(reader.close)
    return [...new Float64Array(bytes.slice().buffer)]
  }

  #write(from: number, to: number, isRepeat: boolean): void {
    const progress = [from, to, Number(isRepeat), -this.completed, -this.#snapshotNo]
    try {
      this.#writer?.write(new Uint8Array(Float64Array.of(...progress, ...this.skipped).buffer))
    } catch {
      // See the comment at the top.
    }
  }
}

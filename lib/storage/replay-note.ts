/**
 * Tells a recovery where earlier ones have died. The note is an array of doubles: the first and last
 * frame being replayed, whether a process has died in them before, the last frame that a recovery has
 * completed and the number of its snapshot, the note's version, 1 + the index of the running call, the
 * version 3 and a checksum, and the frames and the queries that are skipped. From the fourth on, all
 * but the frames are negated, so that the releases which do not write them ignore them.
 *
 * A disk that takes no note does not prevent the recovery.
 */

import type { NoteWriter } from '../ports/storage.js'
import type { StorageFolder } from './folder.js'

/** Release 0.4.0 reads the call and the queries only under this version, so the next has its own place. */
const version = 2
const checkedVersion = 3
const checkedVersionIndex = 7
const checksumIndex = 8
/** A query is noted as its frame's position times this, plus its index. It is part of the stored format. */
export const callsPerFrame = 64

export class ReplayNote {
  /** The frame in which a second process died, or 0. */
  suspect = 0
  /** The index of the call in which it died, if it was in one. */
  suspectCall: number | undefined
  skipped: number[] = []
  /** A recovery has run the frames up to here to their end, except those that are skipped. */
  completed = 0
  readonly #folder: StorageFolder
  readonly #snapshotNo: number
  #writer: NoteWriter | undefined
  #queries: number[] = []
  #acquitted = 0
  /** The frames in which the previous process died. */
  #previous = { from: 0, to: 0 }

  constructor(folder: StorageFolder) {
    this.#folder = folder
    this.#snapshotNo = folder.snapshot?.no ?? 0
  }

  get hasSuspects(): boolean {
    return this.suspect > 0 || this.skipped.length > 0 || this.#queries.length > 0
  }

  async open(): Promise<void> {
    const { place, notePath } = this.#folder
    const [from = 0, to = 0, isRepeat, ...rest] = await this.#read().catch(() => [])
    const [completed = 0, snapshotNo = 0, written = 0, call = 0, ...entries] = rest
    this.#previous = { from, to }
    // After another snapshot, the same positions may be other frames.
    this.completed = completed < 0 && -snapshotNo === this.#snapshotNo ? -completed : 0
    this.suspect = isRepeat === 1 && from > this.completed ? from : 0
    this.skipped = rest.filter((position) => position > 0)
    if (-written === version && -snapshotNo === this.#snapshotNo) {
      this.suspectCall = call < 0 ? -call - 1 : undefined
      this.#queries = entries.filter((entry) => entry <= -callsPerFrame).map((entry) => -entry)
    }
    this.#writer = await place.disk.createNote(notePath).catch(() => undefined)
    this.#write(from, to, isRepeat === 1, this.suspectCall)
  }

  /** The log proves that the frames up to `completed` have run to their end. */
  acquit(completed: number): void {
    this.#acquitted = completed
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

  /** Call again before each call of the frame, with its index. */
  beginFrame(position: number, call?: number): void {
    this.#write(position, position, true, call)
  }

  /** Does nothing if the frame is known to have run to its end. */
  skipQuery(position: number, index: number): void {
    const entry = position * callsPerFrame + index
    if (position > this.completed && !this.#queries.includes(entry)) this.#queries.push(entry)
  }

  /** The indexes of the frame's queries that are skipped. */
  skippedQueries(position: number): readonly number[] {
    if (position <= this.#acquitted) return []
    const own = this.#queries.filter((entry) => Math.floor(entry / callsPerFrame) === position)
    return own.map((entry) => entry % callsPerFrame)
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
    const numbers = new Float64Array(bytes.slice().buffer)
    const checksum = numbers[checksumIndex] ?? 0
    // Either sign is enough, so that damage to one cannot pass for a note of an earlier version.
    const isChecked =
      numbers[checkedVersionIndex] === -checkedVersion || !Number.isInteger(checksum)
    return isChecked && checksum !== this.#checksumOf(numbers) ? [] : [...numbers]
  }

  /** Between -1 and 0, where it is neither a frame nor a query. */
  #checksumOf(numbers: Float64Array): number {
    const covered = numbers.slice().fill(0, checksumIndex, checksumIndex + 1)
    return -(this.#folder.place.crc32c(new Uint8Array(covered.buffer)) + 0.5) / 2 ** 32
  }

  #write(from: number, to: number, isRepeat: boolean, call = -1): void {
    const progress = [from, to, Number(isRepeat), -this.completed, -this.#snapshotNo]
    const entries = [...this.skipped, ...this.#queries.map((entry) => -entry)]
    const numbers = Float64Array.of(
      ...progress,
      -version,
      -call - 1,
      -checkedVersion,
      0,
      ...entries,
    )
    numbers[checksumIndex] = this.#checksumOf(numbers)
    try {
      this.#writer?.write(new Uint8Array(numbers.buffer))
    } catch {
      // See the comment at the top.
    }
  }
}

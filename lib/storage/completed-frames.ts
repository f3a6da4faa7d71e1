/**
 * Finds the frames that a log proves to have run to their end, on this member or on its primary.
 * That a frame is in the log proves nothing, because both members log it before they run it.
 */

import type { MarkEntry, StorageEntry } from '../wire/storage-entries.js'
import type { StorageFolder } from './folder.js'

/** The position up to which all frames have completed. Reads the files as far as they are intact. */
export async function findCompletedFrames(folder: Pick<StorageFolder, 'read'>): Promise<number> {
  const proof = new CompletedFrames()
  try {
    for await (const { entries } of folder.read()) for (const entry of entries) proof.add(entry)
  } catch {
    // The replay reports the damage.
  }
  return proof.frames
}

export class CompletedFrames {
  frames = 0
  #logged = 0
  #stamp = Number.POSITIVE_INFINITY
  #writer: bigint | undefined
  #mark: MarkEntry | undefined

  /** Call with each entry of the snapshot and the logs, in order. */
  add(entry: StorageEntry): void {
    this.frames = Math.max(this.frames, this.#provenBy(entry))
    if (entry.type === 'head') this.#writer = entry.incarnation
    if (entry.type === 'mark') this.#mark = entry
    if (entry.type !== 'input') return
    this.#logged = entry.position
    this.#stamp = entry.stamp
  }

  #provenBy(entry: StorageEntry): number {
    switch (entry.type) {
      // The frames of a primary's turn share a timestamp, and all of them run in that turn.
      case 'input':
        return entry.stamp > this.#stamp ? entry.position - 1 : 0
      // A process writes a log only after it has replayed the earlier ones.
      case 'head':
        return entry.incarnation === this.#writer ? 0 : this.#logged
      case 'epoch':
        return this.#logged
      // Release 0.2.0 does not set `isProcessed`. But a solo member is a primary, which runs the
      // frames of a write before it begins the next write or closes.
      case 'mark':
        if (entry.isProcessed || (entry.isSolo && entry.isClosed && entry.isComplete)) {
          return entry.frames
        }
        return this.#mark?.isSolo ? this.#mark.frames : 0
      default:
        return 0
    }
  }
}

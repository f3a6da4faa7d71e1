/**
 * How many frames of a log with `sync: 'always'` are known to be committed (docs/PROTOCOL.md#the-log). A
 * primary must have those. Later ones may only have been in transit.
 *
 * Each write with frames or an epoch ends with that position. A write without it stems from an earlier
 * release or another sync mode, and makes the position unknown.
 */

import type { UncertainFrame } from '../server/replica/lost-frames.js'
import { decodeCommitted, encodeCommitted } from '../wire/committed-position.js'
import type { StorageEntry } from '../wire/storage-entries.js'
import type { StorageFolder } from './folder.js'
import type { StorageLog } from './log.js'
import type { FileBlock } from './read-blocks.js'

export class CommittedFrames {
  /** A position since `init()`. */
  frames: number | undefined
  /** The frames after it that a recovery has read. */
  uncertain: UncertainFrame[] = []
  /** While reading: frames or an epoch have followed the last position. */
  #isBehind = false
  /** While writing: the position that the log has, and where it ended then. */
  #logged = { committed: -1, epoch: 0, frames: 0 }

  /** Call with each entry that a recovery reads. */
  add(entry: StorageEntry): void {
    const position = entry.type === 'part' ? decodeCommitted(entry.bytes) : undefined
    if (position !== undefined) {
      this.frames = position
      this.uncertain = this.uncertain.filter((frame) => frame.position > position)
      this.#isBehind = false
    } else if (entry.type === 'input' || entry.type === 'epoch') this.#isBehind = true
    else if (entry.type === 'mark' && this.#isBehind) this.reset()
    if (entry.type !== 'input' || this.frames === undefined) return
    // The reader may use its buffer again.
    const data = new Uint8Array(entry.data)
    this.uncertain.push({ position: entry.position, kind: entry.kind, data })
  }

  /** The log begins anew, or has been recovered with this position. */
  reset(frames?: number, uncertain: UncertainFrame[] = []): void {
    this.frames = frames
    this.uncertain = uncertain
    this.repeat()
  }

  /** A snapshot has no position, so the log after it needs one even without a frame. */
  repeat(): void {
    this.#logged = { committed: -1, epoch: 0, frames: 0 }
  }

  advance(frames: number): void {
    this.frames = Math.max(frames, this.frames ?? 0)
  }

  /** Appends the position, unless the log has it after its last frame and epoch. */
  appendTo(log: Pick<StorageLog, 'epoch' | 'frames' | 'append'>): void {
    const [committed, logged] = [this.frames, this.#logged]
    if (committed === undefined) return
    if (
      committed === logged.committed &&
      log.frames === logged.frames &&
      log.epoch === logged.epoch
    )
      return
    this.#logged = { committed, epoch: log.epoch, frames: log.frames }
    log.append({ type: 'part', bytes: encodeCommitted(committed) })
  }
}

/** For files that are not replayed. Damage in the last logs gives a lower position, or none. */
export async function findCommittedFrames(
  folder: StorageFolder,
  blocks: AsyncIterable<FileBlock> = folder.readLastLogs(2),
): Promise<number | undefined> {
  const committed = new CommittedFrames()
  try {
    for await (const { entries } of blocks) for (const entry of entries) committed.add(entry)
  } catch {
    // What was read so far still holds.
  }
  return committed.frames
}

/**
 * Finds where the log ends without replaying it, so that a starting peer need not wait for the replay
 * (docs/PROTOCOL.md#starting-alone). Usually only the last write is read.
 */

import type { AnnouncedEnd } from '../core/state.js'
import { epochOf } from '../util/branded.js'
import type { MarkEntry } from '../wire/storage-entries.js'
import { findCommittedFrames } from './committed-frames.js'
import type { StorageFolder } from './folder.js'
import { readBlocks } from './read-blocks.js'

/** Undefined if no mark can be read. The recovery then reports why. */
export async function findLogEnd(folder: StorageFolder): Promise<AnnouncedEnd | undefined> {
  const mark = await folder.lastMark().catch(() => undefined)
  if (mark === undefined) return undefined
  const { isSolo, isComplete, areAccepted = false } = folder.validFlags(mark)
  const committed = isComplete && !isSolo ? await findCommitted(folder, mark) : undefined
  const frames = committed ?? mark.frames
  return { epoch: epochOf(mark.epoch), frames, isSolo, areAccepted: isSolo || areAccepted }
}

async function findCommitted(folder: StorageFolder, mark: MarkEntry): Promise<number | undefined> {
  const log = folder.chain.at(-1)
  if (log === undefined) return undefined
  const lastWrite = readBlocks(folder.place, { ...log, from: mark.syncedBytes })
  return (await findCommittedFrames(folder, lastWrite)) ?? findCommittedFrames(folder)
}

/** Writes a snapshot file of `storage`: for compaction, a replaced state or a backup. */

import type { StatePages } from '../api/program.js'
import { bodyOf, partsOf } from '../files/log-file.js'
import type { StoragePlace } from '../ports/storage.js'
import type { StoredPages } from '../server/machine/state-machine.js'
import type { HistoryId } from '../util/branded.js'
import type { LogFlags, LogPosition, MarkEntry, StorageEntry } from '../wire/storage-entries.js'
import { entryHeadBytes, rowsEntryIn } from '../wire/storage-entries.js'
import { createStorageFile, headOf } from './folder.js'

/** Each write waits for the disk, so that no large fsync holds up the log's writes. */
const writeBytes = 1_048_576

/** In place of a block: the blocks so far must be written now, because their memory is reused. */
const writeNow = new Uint8Array(0)

/** A replica's contents, in memory that nothing else changes. */
export interface StateSnapshot extends StoredPages {
  readonly history: HistoryId
  readonly frameNo: number
  readonly snapshot: Uint8Array
  /** The frames that a standby has received but not processed. */
  readonly after: readonly StorageEntry[]
}

export function* blocksOf(place: StoragePlace, state: StateSnapshot): Generator<Uint8Array> {
  const { history, frameNo, snapshot } = state
  yield headOf(place)
  for (const entry of state.before) yield bodyOf(entry)
  if (state.pages) yield* rowBlocksOf(state.pages)
  yield bodyOf({ type: 'begin', state: 'image', history, frameNo, snapshotBytes: snapshot.length })
  yield* partsOf(snapshot)
  for (const entry of state.after) yield bodyOf(entry)
}

/** New buffers at the speed of a disk would raise the peak memory, and cause full garbage collections. */
function* rowBlocksOf(pages: StatePages): Generator<Uint8Array> {
  const buffer = Buffer.allocUnsafeSlow(Math.min(writeBytes / 2, pages.bytes + 1_024))
  const room = buffer.subarray(entryHeadBytes)
  let unwritten = 0
  for (let bytes = pages.read(room); bytes; bytes = pages.read(room)) {
    const isInPlace = bytes.buffer === buffer.buffer
    yield isInPlace ? rowsEntryIn(buffer, bytes.length) : bodyOf({ type: 'rows', bytes })
    // The other pages are slow to encode, and only a write lets the event loop run.
    if (isInPlace || ++unwritten % 4 === 0) yield writeNow
  }
}

interface SnapshotFileOptions {
  /** Makes the file usable without a log after it. Called after the last block. */
  readonly mark?: () => LogPosition & LogFlags & Pick<MarkEntry, 'isProcessed'>
  /** May add to the blocks that precede the mark. */
  readonly finish?: (bodies: Uint8Array[]) => readonly Uint8Array[]
  /** Called after each write. It may throw to give up. */
  readonly onProgress?: () => void
}

export async function writeSnapshotFile(
  place: StoragePlace,
  path: string,
  blocks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
  { mark, finish, onProgress }: SnapshotFileOptions = {},
): Promise<void> {
  const file = await createStorageFile(place, path)
  try {
    const bodies: Uint8Array[] = []
    let bytes = 0
    for await (const body of blocks) {
      if (body !== writeNow) bodies.push(body)
      bytes += body.length
      if (bytes < (body === writeNow ? 1 : writeBytes)) continue
      await file.append(bodies.splice(0))
      // Tables are written often and whole. Growing the page cache by that much stalls other work.
      if (body === writeNow) await file.dropCache()
      bytes = 0
      onProgress?.()
    }
    const last = mark && ((at: number) => bodyOf({ ...mark(), type: 'mark', at, syncedBytes: 0 }))
    await file.append(finish?.(bodies) ?? bodies, last)
    await file.append([bodyOf({ type: 'end', reason: '' })])
    onProgress?.()
  } finally {
    await file.close()
  }
}

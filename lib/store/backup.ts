/**
 * Backups of a storage folder. A backup is one snapshot file that also holds the entries of the logs
 * after it. Its mark makes no claim, because the pair has moved on since.
 */

import { dirname } from 'node:path'
import { PairError } from '../api/errors.js'
import type { FileReader, StoragePlace } from '../ports/storage.js'
import type { LogPosition } from '../wire/storage-entries.js'
import { bodyOf } from './log-file.js'
import { type FileBlock, readSnapshotFile } from './read-blocks.js'
import { writeSnapshotFile } from './snapshot-file.js'
import { checkOwner, StorageFolder, sizeOf } from './storage-folder.js'
import { noFlags } from './storage-log.js'

type OnProgress = (bytes: number, totalBytes: number) => void

/** A compaction may remove a file between its listing and its opening. */
const attempts = 3

/**
 * Copies the folder of a member, which may be running, through `temporary` to `path`. Every block is
 * verified. Resolves with the position of the copy.
 */
export async function backUp(
  place: StoragePlace,
  { path, temporary }: { readonly path: string; readonly temporary: string },
  onProgress: OnProgress,
): Promise<LogPosition> {
  const { disk } = place
  const readers = new Map<string, FileReader>()
  // Open files stay readable after a compaction has removed them.
  const open = async (name: string) => {
    const reader = readers.get(name) ?? (await disk.open(name))
    readers.set(name, reader)
    return { ...reader, close: async () => {} }
  }
  try {
    const folder = await openFolder({ ...place, disk: { ...disk, open } }, attempts)
    if (folder.isEmpty) {
      throw new PairError('ERR_HOTPAIR_STORAGE', `${place.folder} holds no state to back up`)
    }
    const totalBytes = sizeOf(folder.chain) + (folder.snapshot?.bytes ?? 0)
    const end = await copy(place, folder.read(), temporary, (bytes) =>
      onProgress(bytes, totalBytes),
    )
    await disk.rename(temporary, path)
    await disk.sync(dirname(path))
    return end
  } finally {
    await disk.remove(temporary).catch(() => {})
    for (const reader of readers.values()) await reader.close()
  }
}

async function openFolder(place: StoragePlace, attemptsLeft: number): Promise<StorageFolder> {
  const folder = new StorageFolder(place)
  try {
    await folder.open()
    return folder
  } catch (error) {
    if (error instanceof PairError || attemptsLeft === 1) throw error
    return openFolder(place, attemptsLeft - 1)
  }
}

/** Makes the backup at `path` the state of the empty folder of `place`, which must be locked. */
export async function restore(
  place: StoragePlace,
  path: string,
  onProgress: OnProgress,
): Promise<LogPosition> {
  const folder = await openFolder(place, 1)
  if (!folder.isEmpty) {
    const text = `${place.folder} already holds a state; move its files away first`
    throw new PairError('ERR_HOTPAIR_STORAGE', text)
  }
  const reader = await place.disk.open(path)
  await reader.close()
  const blocks = readSnapshotFile(place, { path, bytes: reader.size })
  let end: LogPosition = { epoch: 0, frameEpoch: 0, frames: 0 }
  await folder.addSnapshot(folder.reserveNo(), async (temporary) => {
    end = await copy(place, blocks, temporary, (bytes) => onProgress(bytes, reader.size))
  })
  return end
}

/** Writes `blocks` as one snapshot file of the member of `place`. */
async function copy(
  place: StoragePlace,
  blocks: AsyncIterable<FileBlock>,
  path: string,
  onProgress: (bytes: number) => void,
): Promise<LogPosition> {
  const { pair, member } = place.head
  const end = { epoch: 0, frameEpoch: 0, frames: 0 }
  async function* bodies(): AsyncGenerator<Uint8Array> {
    let bytes = 0
    for await (const { entries, body, path: from } of blocks) {
      bytes += body.length
      onProgress(bytes)
      for (const entry of entries) {
        const { epoch, frameEpoch, frames } =
          entry.type === 'link' || entry.type === 'mark' ? entry : end
        Object.assign(end, {
          epoch: entry.type === 'epoch' ? entry.epoch : epoch,
          frameEpoch,
          frames,
        })
        if (entry.type === 'input')
          Object.assign(end, { frameEpoch: epoch, frames: entry.position })
      }
      const [first] = entries
      if (first?.type === 'head') {
        checkOwner(from, first, { pair, member: first.member })
        yield bodyOf({ ...first, member })
      } else if (first?.type !== 'link' && first?.type !== 'mark' && first?.type !== 'end') {
        yield body
      }
    }
  }
  await writeSnapshotFile(place, path, bodies(), { mark: () => ({ ...end, ...noFlags }) })
  return end
}

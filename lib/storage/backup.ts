/**
 * Backups of a storage folder. A backup is one snapshot file that also holds the entries of the logs
 * after it. Its mark makes no claim, because the pair has moved on since.
 */

import { dirname, join } from 'node:path'
import { PairError } from '../api/errors.js'
import { bodyOf } from '../files/log-file.js'
import type { FileReader, StoragePlace } from '../ports/storage.js'
import type { LogPosition } from '../wire/storage-entries.js'
import { type BackupFile, readBackup } from './backup-file.js'
import { DataTime } from './data-time.js'
import { noFlags } from './flags.js'
import { restoredName, StorageFolder, sizeOf } from './folder.js'
import type { FileBlock } from './read-blocks.js'
import { writeSnapshotFile } from './snapshot-file.js'

type OnProgress = (bytes: number, totalBytes: number) => void

/** What a backup holds. */
export interface Contents extends LogPosition {
  /** The time of the data, in Unix milliseconds; see `DataTime`. */
  readonly dataAt: number
}

interface Target {
  readonly path: string
  readonly temporary: string
  /** Called before the copy gets its name. It may throw to discard the copy. */
  readonly check?: (contents: Contents) => void
}

/** A compaction may remove a file between its listing and its opening. */
const attempts = 3

/**
 * Copies the folder of a member, which may be running, through `temporary` to `path`. Every block is
 * verified.
 */
export function backUp(
  place: StoragePlace,
  target: Target,
  onProgress: OnProgress,
): Promise<Contents> {
  return readLiveFolder(place, async (folder) => {
    if (folder.isEmpty) {
      throw new PairError('ERR_HOTPAIR_STORAGE', `${place.folder} holds no state to back up`)
    }
    const totalBytes = sizeOf(folder.chain) + (folder.snapshot?.bytes ?? 0)
    return writeBackup(place, target, {
      blocks: folder.read(),
      onProgress: (bytes) => onProgress(bytes, totalBytes),
    })
  })
}

/** Writes the blocks of a snapshot and its logs through `temporary` to `path`. */
export async function writeBackup(
  place: StoragePlace,
  { path, temporary, check }: Target,
  source: { readonly blocks: AsyncIterable<FileBlock>; onProgress(bytes: number): void },
): Promise<Contents> {
  const { disk } = place
  try {
    const contents = await copy(place, source.blocks, temporary, source.onProgress)
    check?.(contents)
    await disk.rename(temporary, path)
    await disk.sync(dirname(path))
    return contents
  } finally {
    await disk.remove(temporary).catch(() => {})
  }
}

/** Lets `read` see the files as they are now, although their member may be running. Takes no lock. */
export async function readLiveFolder<Result>(
  place: StoragePlace,
  read: (folder: StorageFolder) => Promise<Result>,
): Promise<Result> {
  const { disk } = place
  const readers = new Map<string, FileReader>()
  // Open files stay readable after a compaction has removed them.
  const open = async (name: string) => {
    const reader = readers.get(name) ?? (await disk.open(name))
    readers.set(name, reader)
    return { ...reader, close: async () => {} }
  }
  try {
    return await read(await openFolder({ ...place, disk: { ...disk, open } }, attempts))
  } finally {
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

/**
 * Makes `file` the state of the empty folder of `place`, which must be locked. If it rejects, the
 * folder is as it was.
 */
export async function restore(
  place: StoragePlace,
  file: BackupFile,
  onProgress: OnProgress,
): Promise<Contents & { readonly isSnapshot: boolean }> {
  const { disk } = place
  const folder = await openFolder(place, 1)
  if (!folder.isEmpty) {
    const text = `${place.folder} already holds a state; move its files away first`
    throw new PairError('ERR_HOTPAIR_STORAGE', text)
  }
  const no = folder.reserveNo()
  const marker = join(place.folder, restoredName)
  let contents: Contents = { epoch: 0, frameEpoch: 0, frames: 0, dataAt: 0 }
  let isSnapshot = false
  let created: readonly string[] = []
  async function* blocks(): AsyncGenerator<FileBlock> {
    isSnapshot = (yield* readBackup(place, file)) === 'snapshot'
  }
  try {
    await folder.addSnapshot(no, async (temporary) => {
      contents = await copy(place, blocks(), temporary, (bytes) => onProgress(bytes, file.bytes))
      // No crash may leave the snapshot without the marker: it comes first, and is removed last.
      created = [folder.pathOf(no, 'snapshot'), marker]
      await (await disk.createSynced(marker)).close()
      await disk.sync(marker)
      await disk.sync(place.folder)
    })
  } catch (error) {
    await removeInOrder(place, created).catch(() => {})
    throw error
  }
  return { ...contents, isSnapshot }
}

async function removeInOrder({ disk }: StoragePlace, paths: readonly string[]): Promise<void> {
  for (const path of paths) await disk.remove(path)
}

/** Writes `blocks` as one snapshot file of the member of `place`. */
async function copy(
  place: StoragePlace,
  blocks: AsyncIterable<FileBlock>,
  path: string,
  onProgress: (bytes: number) => void,
): Promise<Contents> {
  const { member } = place.head
  const time = new DataTime()
  const end = { epoch: 0, frameEpoch: 0, frames: 0 }
  async function* bodies(): AsyncGenerator<Uint8Array> {
    let bytes = 0
    for await (const { entries, body } of blocks) {
      bytes += body.length
      onProgress(bytes)
      for (const entry of entries) {
        time.note(entry)
        if (entry.type === 'epoch') end.epoch = entry.epoch
        else if (entry.type === 'input') {
          end.frameEpoch = end.epoch
          end.frames = entry.position
        } else if (entry.type === 'link' || entry.type === 'mark') {
          const { epoch, frameEpoch, frames } = entry
          Object.assign(end, { epoch, frameEpoch, frames })
        }
      }
      const [first] = entries
      if (first?.type === 'head') {
        yield bodyOf({ ...first, member })
      } else if (first?.type !== 'link' && first?.type !== 'mark' && first?.type !== 'end') {
        yield body
      }
    }
  }
  await writeSnapshotFile(place, path, bodies(), { mark: () => ({ ...end, ...noFlags }) })
  return { ...end, dataAt: time.at }
}

/** Recognizes and reads a backup or a storage folder, without settings, a lock or any write. */

import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { ConfigError, isPairError, PairError, reasonOf } from '../api/errors.js'
import { systemDisk } from '../files/disk.js'
import { loadBinding } from '../native/load.js'
import type { StoragePlace } from '../ports/storage.js'
import { readLiveFolder } from '../storage/backup.js'
import { openBackup, readBackup } from '../storage/backup-file.js'
import { damageError, type FileBlock, readBlocks } from '../storage/read-blocks.js'
import { incarnationOf } from '../util/branded.js'
import type { JournalHead } from '../wire/journal.js'
import { codeKey } from '../wire/settings.js'
import { storageStart, storageVersionOf } from '../wire/storage-entries.js'

export interface StoredLog {
  readonly path: string
  readonly kind: 'backup' | 'folder'
}

export interface OpenLog extends StoredLog {
  /** That of the snapshot. */
  readonly head: JournalHead
  /** Whether a service has logged digests of its results in any of the files. */
  readonly hasDigests: boolean
  blocks(): AsyncIterable<FileBlock>
}

const storageName = /^\d{10}\.(snapshot|log)$/
const journalMagic = 'hotpairj'

/** Stands in for a head that cannot be read, so that `openBackup` can say why. */
const noHead: StoragePlace['head'] = {
  pair: '',
  member: 'a',
  incarnation: incarnationOf(1n),
  begunAt: 0,
  settings: {},
}

/**
 * Resolves with undefined if `paths` are to be read as journals. Rejects with `ERR_HOTPAIR_JOURNAL`
 * for a path that is none of the three.
 */
export async function findStoredLog(paths: readonly string[]): Promise<StoredLog | undefined> {
  for (const path of paths) {
    const kind = await kindOf(path).catch((cause: unknown) => {
      if (isPairError(cause)) throw cause
      const text = `${path} cannot be used: ${reasonOf(cause)}`
      throw new PairError('ERR_HOTPAIR_JOURNAL', text, { cause })
    })
    if (kind === 'journal') continue
    if (paths.length === 1) return { path, kind }
    throw new ConfigError('journal', `${path} is no journal; replay a ${kind} on its own`)
  }
  return undefined
}

async function kindOf(path: string): Promise<StoredLog['kind'] | 'journal'> {
  const stats = await stat(path)
  if (stats.isDirectory()) {
    if ((await storageFiles(path)).length > 0) return 'folder'
    const remedy = "pass a member's storage folder, a backup or a journal file"
    throw new Error(`it is a directory without a snapshot or log; ${remedy}`)
  }
  if (stats.isFile()) {
    const reader = await systemDisk.open(path)
    const start = await reader.read(0, storageStart.length).finally(() => reader.close())
    if (Buffer.from(start).toString('latin1').startsWith(journalMagic)) return 'journal'
    if (storageVersionOf(start) !== undefined) return 'backup'
  }
  // This names other formats, and finds a backup whose first bytes are damaged.
  await openBackup(placeOf(path, noHead), path).catch((error: unknown) => {
    if (!isPairError(error) || error.code !== 'ERR_HOTPAIR_NOT_A_BACKUP') throw error
    const text = error.message.replace(' is not a backup:', ' is not a hotpair journal or backup:')
    throw new PairError('ERR_HOTPAIR_JOURNAL', text)
  })
  return 'backup'
}

/**
 * Verifies all blocks, so that damage is reported before any frame runs, and then calls `read`.
 * Rejects with `ERR_HOTPAIR_NOT_A_BACKUP`, or `ERR_HOTPAIR_STORAGE` or one of its variants.
 */
export async function readStoredLog<Result>(
  log: StoredLog,
  read: (log: OpenLog) => Promise<Result>,
): Promise<Result> {
  const { path } = log
  const verified = async (blocks: OpenLog['blocks']) => {
    const heads: JournalHead[] = []
    for await (const { entries } of blocks()) heads.push(...entries.filter(isHead))
    const [head] = heads
    if (head === undefined) throw damageError(path, 0, 'its head is missing')
    const hasDigests = heads.some(({ settings }) => codeKey in settings)
    return read({ ...log, head, hasDigests, blocks })
  }
  try {
    if (log.kind === 'folder') {
      const place = placeOf(path, await ownerOf(path))
      return await readLiveFolder(place, (folder) => verified(() => folder.read()))
    }
    const place = placeOf(path, (await headOf(path)) ?? noHead)
    const file = await openBackup(place, path)
    return await verified(() => readBackup(place, file))
  } catch (cause) {
    if (!(cause instanceof Error && 'syscall' in cause)) throw cause
    const text = `${path} cannot be read: ${cause.message}`
    throw new PairError('ERR_HOTPAIR_STORAGE', text, { cause })
  }
}

/** The newest file is tried first, because a compaction removes the older ones. */
async function ownerOf(folder: string): Promise<StoragePlace['head']> {
  for (const name of (await storageFiles(folder)).reverse()) {
    const head = await headOf(join(folder, name))
    if (head !== undefined) return head
  }
  return noHead
}

/** Undefined if it cannot be read. Reading the whole file reports the reason. */
async function headOf(path: string): Promise<JournalHead | undefined> {
  try {
    const file = { path, bytes: (await stat(path)).size }
    for await (const { entries } of readBlocks(placeOf(path, noHead), file)) {
      return entries.find(isHead)
    }
  } catch {
    // A compaction may have removed the file.
  }
  return undefined
}

async function storageFiles(folder: string): Promise<string[]> {
  return (await systemDisk.list(folder)).filter((name) => storageName.test(name)).sort()
}

function placeOf(folder: string, head: StoragePlace['head']): StoragePlace {
  return { disk: systemDisk, folder, head, crc32c: loadBinding().crc32c }
}

function isHead(entry: FileBlock['entries'][number]): entry is JournalHead {
  return entry.type === 'head'
}

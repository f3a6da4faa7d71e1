/** Reads the file that is given to `hotpair restore`, and says what it is if it is no intact backup. */

import { isUtf8 } from 'node:buffer'
import type { Stats } from 'node:fs'
import { stat } from 'node:fs/promises'
import { basename } from 'node:path'
import { PairError, reasonOf } from '../api/errors.js'
import { bodyOf } from '../files/log-file.js'
import type { StoragePlace } from '../ports/storage.js'
import { blockHeaderBytes } from '../wire/journal.js'
import {
  type MarkEntry,
  storageBlocks,
  storageStart,
  storageVersion,
  storageVersionOf,
} from '../wire/storage-entries.js'
import { checkVersion, damageError, type FileBlock, readBlocks } from './read-blocks.js'

export interface BackupFile {
  readonly path: string
  readonly bytes: number
}

/** Enough for the head of a file and the block after it. */
const startBytes = 16_384
/** Twice the largest `limits.inputBytes`. No block of a backup is that long. */
const maxBlockBytes = 134_217_728
const snapshotName = /^\d{10}\.snapshot(\.replaced)?$/

const useBackup = 'use a file that hotpair backup has written'
const useFolder = 'run hotpair backup on the whole folder, which also works for a stopped member'
const unpack = (tool: string) => `unpack it first with ${tool}`

/** Each signature is in Latin-1, at the start of the file unless it has an offset. */
const otherFormats: readonly (readonly [signature: string, what: string, at?: number])[] = [
  ['\x1f\x8b', `compressed with gzip; ${unpack('gunzip')}`],
  ['\x28\xb5\x2f\xfd', `compressed with zstd; ${unpack('unzstd')}`],
  ['\x50\x2a\x4d\x18', `compressed with zstd; ${unpack('unzstd')}`],
  ['\xfd7zXZ\x00', `compressed with xz; ${unpack('unxz')}`],
  ['BZh', `compressed with bzip2; ${unpack('bunzip2')}`],
  ['\x04\x22\x4d\x18', `compressed with lz4; ${unpack('unlz4')}`],
  ['PK\x03\x04', `a zip archive; ${unpack('unzip')}`],
  ['PK\x05\x06', `an empty zip archive; ${useBackup}`],
  ['7z\xbc\xaf\x27\x1c', `a 7z archive; ${unpack('7z x')}`],
  ['ustar', `a tar archive; ${unpack('tar -xf')}`, 257],
  ['hotpairj', `a journal, which hotpair replay reads; ${useBackup}`],
  ['hotpairm', `the record of a member, which holds no state; ${useBackup}`],
  ['hotpair\n', `the record of a witness, which holds no state; ${useBackup}`],
]

/**
 * Checks the start of the file at `path`. Rejects with `ERR_HOTPAIR_NOT_A_BACKUP`, or with
 * `ERR_HOTPAIR_STORAGE` or its variants `_DAMAGED`, `_FORMAT` and `_FOREIGN`.
 */
export async function openBackup(place: StoragePlace, path: string): Promise<BackupFile> {
  const unreadable = (cause: NodeJS.ErrnoException) => {
    const code = cause.code === 'ENOENT' ? 'ERR_HOTPAIR_NOT_A_BACKUP' : 'ERR_HOTPAIR_STORAGE'
    throw new PairError(code, `${path} cannot be read: ${reasonOf(cause)}`, { cause })
  }
  const stats = await stat(path).catch(unreadable)
  checkType(path, stats)
  const file = { path, bytes: stats.size }
  const start = await readPart(place, path, { at: 0, length: startBytes }).catch(unreadable)
  checkVersion(path, start, place.crc32c)
  const blocks = storageBlocks(place.crc32c)
  blocks.push(start.subarray(storageStart.length))
  const [head, second] = [blocks.next()?.entries[0], blocks.next()?.entries[0]]
  if (storageVersionOf(start) !== storageVersion) throw startError(file, start, head !== undefined)
  if (second?.type === 'link') {
    throw notABackup(path, `a log of a storage folder, with only part of the state; ${useFolder}`)
  }
  if (head?.type === 'head' && head.pair !== place.head.pair) {
    const [found, own] = [head.pair, place.head.pair].map((name) => JSON.stringify(name))
    const text = `${path} belongs to another pair, ${found}, but the settings are those of ${own}; check the file, --config and --partition`
    throw new PairError('ERR_HOTPAIR_STORAGE_FOREIGN', text)
  }
  return file
}

function checkType(path: string, stats: Stats): void {
  if (stats.isDirectory()) {
    throw notABackup(path, `a folder, not a file; if it is a storage folder, ${useFolder}`)
  }
  if (!stats.isFile()) throw notABackup(path, 'a pipe or device, not a file; save it to a file')
  if (stats.size === 0) throw notABackup(path, `empty; ${useBackup}`)
}

/** For a file that lacks the magic or the version. `hasBlock`: an intact block follows them. */
function startError(file: BackupFile, start: Buffer, hasBlock: boolean): PairError {
  const { path } = file
  const text = start.toString('latin1')
  const [, what] = otherFormats.find(([signature, , at]) => text.startsWith(signature, at)) ?? []
  if (what !== undefined) return notABackup(path, what)
  if (start.equals(storageStart.subarray(0, start.length))) return truncatedError(file)
  if (hasBlock) return damaged(path, 0, 'its first bytes are wrong')
  // The last character may be cut off.
  const lines = start.subarray(0, start.lastIndexOf('\n') + 1 || start.length)
  const isText = isUtf8(lines) && !lines.includes(0)
  return notABackup(path, `${isText ? 'a text file' : 'of an unknown format'}; ${useBackup}`)
}

/**
 * Yields the blocks of `file`, and rejects as `openBackup` does unless they make up a whole backup.
 * A snapshot of a storage folder that has a mark is also whole. Only its name or the claims of that
 * mark can tell it from a backup.
 */
export async function* readBackup(
  place: StoragePlace,
  file: BackupFile,
): AsyncGenerator<FileBlock, 'backup' | 'snapshot'> {
  const { path, bytes } = file
  let mark: MarkEntry | undefined
  let end = storageStart.length
  for await (const block of readBlocks(place, file)) {
    const [first] = block.entries
    if (end === storageStart.length && first?.type !== 'head') {
      throw damaged(path, end, 'its head is missing')
    }
    end = block.offset + blockHeaderBytes + block.body.length
    if (first?.type === 'mark') mark = first
    if (first?.type === 'mark' && first.at !== block.offset) {
      throw damaged(path, block.offset, 'blocks before it are missing or repeated')
    }
    yield block
    if (first?.type !== 'end') continue
    if (mark === undefined) {
      const what = 'a snapshot of a storage folder, without the logs that follow it'
      throw notABackup(path, `${what}; ${useFolder}`)
    }
    if (end < bytes) throw trailingError(file, end)
    const hasClaim = mark.isSolo || mark.isComplete || mark.isClosed
    return hasClaim || snapshotName.test(basename(path)) ? 'snapshot' : 'backup'
  }
  if (await isTruncated(place, file, end)) throw truncatedError(file)
  throw damaged(path, end, 'a block has a wrong length or fails its checksum')
}

/** Whether the block at `offset`, which is not intact, is cut off rather than damaged. */
async function isTruncated(place: StoragePlace, file: BackupFile, offset: number) {
  const header = await readPart(place, file.path, { at: offset, length: blockHeaderBytes })
  if (header.length < blockHeaderBytes) return true
  const length = header.readUInt32LE(0)
  if (length > maxBlockBytes || offset + blockHeaderBytes + length <= file.bytes) return false
  // A damaged length may point past the end too, but then the last entry is still there.
  const last = bodyOf({ type: 'end', reason: '' })
  const tail = { at: file.bytes - last.length, length: last.length }
  return !(await readPart(place, file.path, tail)).equals(last)
}

async function readPart(
  { disk }: StoragePlace,
  path: string,
  { at, length }: { readonly at: number; readonly length: number },
): Promise<Buffer> {
  const reader = await disk.open(path)
  return Buffer.from(await reader.read(at, length).finally(() => reader.close()))
}

function notABackup(path: string, what: string): PairError {
  return new PairError('ERR_HOTPAIR_NOT_A_BACKUP', `${path} is not a backup: it is ${what}`)
}

function damaged(path: string, offset: number, what: string): PairError {
  return damageError(path, offset, `${what}; copy it again, or use another backup`)
}

function truncatedError({ path, bytes }: BackupFile): PairError {
  const text = `${path} is truncated: its end is missing after ${bytes} bytes; copy it again, or use another backup`
  return new PairError('ERR_HOTPAIR_STORAGE_DAMAGED', text)
}

function trailingError({ path, bytes }: BackupFile, end: number): PairError {
  const text = `${path} has extra bytes after the end of the backup, which takes ${end} of its ${bytes} bytes; copy it again, or keep only that part with head -c ${end}`
  return new PairError('ERR_HOTPAIR_STORAGE_DAMAGED', text)
}

/** Reads and verifies the blocks of one snapshot, log or backup (docs/PROTOCOL.md#framing). */

import { PairError, reasonOf } from '../api/errors.js'
import type { FileReader, StoragePlace } from '../ports/storage.js'
import type { Block, LongBlock } from '../wire/read-journal.js'
import {
  type StorageEntry,
  storageBlocks,
  storageStart,
  storageVersion,
  storageVersionOf,
} from '../wire/storage-entries.js'

/** Enough for the head and the link at the start of a file, or the mark at its end. */
export const edgeBytes = 16_384
const readBytes = 1_048_576
/** Two pages of tables, with their headers. */
const pageReadBytes = readBytes + 64

/** The first `bytes` of a file. */
interface FilePart {
  readonly path: string
  readonly bytes: number
  /** A page of tables is valid only until the next block is asked for. */
  readonly reusesPages?: boolean
  /** The offset of the first block to read. */
  readonly from?: number
  /** Each mark must be at the offset that it names. Otherwise the file was cut under its writer. */
  readonly checksOffsets?: boolean
}

interface ReadPlace extends Pick<StoragePlace, 'crc32c'> {
  readonly disk: Pick<StoragePlace['disk'], 'open'>
}

export interface FileBlock extends Block<StorageEntry> {
  readonly path: string
}

export function damageError(path: string, offset: number, what: string): PairError {
  return new PairError(
    'ERR_HOTPAIR_STORAGE_DAMAGED',
    `${path} is damaged at offset ${offset}: ${what}`,
  )
}

const readErrors = new WeakSet<object>()

/** It counts as damage, but may pass. */
export function readError(path: string, offset: number, cause: unknown): PairError {
  const error = damageError(path, offset, `it cannot be read (${reasonOf(cause)})`)
  readErrors.add(error)
  return error
}

export function isReadError(error: unknown): boolean {
  return error instanceof PairError && readErrors.has(error)
}

/** Yields the blocks of a snapshot or a backup. Returns whether it has a mark. */
export async function* readSnapshotFile(
  place: ReadPlace,
  file: FilePart,
): AsyncGenerator<FileBlock, boolean> {
  const { end, hasMark, isEnded } = yield* readBlocks(place, file)
  if (isEnded) return hasMark
  throw damageError(file.path, end, 'a block is missing or fails its checksum')
}

/** Yields the blocks up to the first that is not intact, and returns where that begins. */
export async function* readBlocks(
  { disk, crc32c }: ReadPlace,
  { path, bytes, reusesPages, checksOffsets, from = storageStart.length }: FilePart,
): AsyncGenerator<FileBlock, { end: number; hasMark: boolean; isEnded: boolean }> {
  let blocks = storageBlocks(crc32c, from)
  const unreadable = (cause: unknown) => {
    throw readError(path, blocks.offset, cause)
  }
  const reader = await disk.open(path).catch(unreadable)
  const isIntact = async (block: LongBlock) => {
    if (block.end > bytes) return false
    for (const { at, length } of block.pieces()) {
      block.add(await reader.read(at, length).catch(unreadable))
    }
    return block.isIntact
  }
  const read: FileReader['read'] = (at, length, spare) =>
    reader.read(at, Math.min(length, bytes - at), spare).catch(unreadable)
  let [hasMark, isEnded, isInPages] = [false, false, false]
  try {
    const start = await reader.read(0, edgeBytes).catch(unreadable)
    checkVersion(path, start, crc32c)
    if (storageVersionOf(start) !== storageVersion) return { end: 0, hasMark, isEnded }
    for (let at = from; at < bytes && !blocks.isDamaged; at += readBytes) {
      if (isInPages && reusesPages) {
        at = yield* readPages({ path, read, crc32c }, blocks.offset)
        blocks = storageBlocks(crc32c, at)
        isInPages = false
      }
      blocks.push(await read(at, readBytes))
      for (let block = blocks.next(); block; block = blocks.next()) {
        const [first] = block.entries
        if (checksOffsets && first?.type === 'mark' && first.at !== block.offset)
          throw damageError(path, block.offset, `this block was written at offset ${first.at}`)
        hasMark ||= first?.type === 'mark'
        isEnded = first?.type === 'end'
        isInPages = isPage(block)
        yield { path, ...block }
      }
      const long = blocks.takeLongBlock()
      if (long !== undefined && !(await isIntact(long))) break
    }
    return { end: blocks.offset, hasMark, isEnded }
  } finally {
    await reader.close()
  }
}

function isPage({ entries }: Block<StorageEntry>): boolean {
  return entries.every(({ type }) => type === 'rows')
}

/**
 * Yields the pages from `offset` on, and returns where the first other, long or damaged block begins.
 * Two buffers take turns, because new memory would cost as much as loading the pages.
 */
async function* readPages(
  {
    path,
    read,
    crc32c,
  }: Pick<FileReader, 'read'> & Pick<StoragePlace, 'crc32c'> & Pick<FilePart, 'path'>,
  offset: number,
): AsyncGenerator<FileBlock, number> {
  const buffers = [new Uint8Array(pageReadBytes), new Uint8Array(pageReadBytes)]
  let at = offset
  for (let reading = read(at, pageReadBytes, buffers[0]); ;) {
    const blocks = storageBlocks(crc32c, at)
    const pages: FileBlock[] = []
    blocks.push(await reading)
    for (let block = blocks.next(); block && isPage(block); block = blocks.next()) {
      pages.push({ path, ...block })
      at = blocks.offset
    }
    if (pages.length === 0) return at
    reading = read(at, pageReadBytes, buffers.reverse()[0])
    // The consumer may end before this read is awaited.
    reading.catch(() => {})
    yield* pages
  }
}

/**
 * Throws if the file that begins with `start` has a later format. No checksum covers the version, so
 * one that is a single bit off, before an intact head of this format, is left to be found as damage.
 */
export function checkVersion(
  path: string,
  start: Uint8Array,
  crc32c: StoragePlace['crc32c'],
): void {
  const version = storageVersionOf(start) ?? 0
  if (version <= storageVersion) return
  const blocks = storageBlocks(crc32c)
  blocks.push(start.subarray(storageStart.length))
  const isOneBitOff = Number.isInteger(Math.log2((version ^ storageVersion) >>> 0))
  if (isOneBitOff && blocks.next()?.entries[0]?.type === 'head') return
  const text = `${path} has format version ${version}, but this release reads only version ${storageVersion}; upgrade hotpair`
  throw new PairError('ERR_HOTPAIR_STORAGE_FORMAT', text)
}

/**
 * The files of one pair's tail at a witness. Each is named after the number of its first block and the
 * frames before that, and ends where the next begins. So a failed or torn write needs no repair: the next
 * one starts a file. Calls must not overlap.
 */

import { join } from 'node:path'
import { fileStem } from '../../files/file-name.js'
import type { JournalWriter, StorageDisk } from '../../ports/storage.js'
import {
  decodeTailBlocks,
  encodeTailBlock,
  hasTailBlock,
  maxReadBytes,
  type TailBlock,
  type TailCursor,
  tailBlockBytes,
} from '../../wire/tail.js'
import { TailNote } from './tail-note.js'

export interface TailPlace {
  readonly disk: StorageDisk
  readonly folder: string
  readonly crc32c: (data: Uint8Array) => number
  /** Resolves with the free space of the folder's file system. */
  readonly freeBytes?: () => Promise<number>
  /** The size at which a tail continues in a new file. A start of the witness reads one file. */
  readonly fileBytes?: number
}

interface TailFile {
  readonly no: number
  readonly frames: number
  readonly path: string
  bytes: number
}

export type BlockHead = Omit<TailBlock, 'bytes'>

/** A block is missing or fails its checksum. */
export class TailDamage extends Error {}

const defaultFileBytes = 4 * 1_048_576
/** Tails leave this much of the disk to the records. */
const reservedBytes = 32 * 1_048_576

export class TailFiles {
  /** Undefined if there is no tail. */
  last: BlockHead | undefined
  /** The size of the tail's files, less what precedes its first block if this process wrote that. */
  bytes = 0
  readonly #place: TailPlace
  readonly #stem: string
  readonly #note: TailNote
  /** For writes and the scrubber, whose garbage would otherwise add to the witness's memory. */
  readonly #spare = Buffer.allocUnsafeSlow(maxReadBytes)
  #files: TailFile[] = []
  #writer: JournalWriter | undefined
  #nextNo = 1
  /** Where the next `scrub` continues. */
  #scrubbed: TailCursor | undefined
  /** The removal of trimmed files, for which no request waits. Never rejects. */
  #trimming: Promise<unknown> = Promise.resolve()

  constructor(place: TailPlace, pair: string, onDamage: (message: string) => void) {
    this.#place = place
    this.#stem = fileStem(pair)
    this.#note = new TailNote(place, join(place.folder, `${this.#stem}.tail-end`), onDamage)
  }

  /** Finds the last block. Throws `TailDamage`, or as the disk does. */
  async load(): Promise<void> {
    const [noted, last] = [await this.#note.read(), await this.#findLast()]
    if ((last?.no ?? 0) < noted)
      throw new TailDamage(`${this.#note.path} names block ${noted}, which is missing or damaged`)
    await this.#place.disk.sync(this.#place.folder)
    if (last) await this.#continueAfter(last)
  }

  /** Removes the files at the end that have no block. */
  async #findLast(): Promise<TailBlock | undefined> {
    const { disk, crc32c } = this.#place
    this.#files = await this.#list()
    this.#nextNo = (this.#files.at(-1)?.no ?? 0) + 1
    for (let file = this.#files.at(-1), endNo = Infinity; file; file = this.#files.at(-1)) {
      // The former process may have died before its last write was on the disk.
      await disk.sync(file.path)
      const bytes = await this.#readFile(file, 0, Infinity)
      const blocks = [...decodeTailBlocks(bytes, crc32c)].filter(({ no }) => no < endNo)
      const last = blocks.at(-1)
      const rest = bytes.subarray(sizeOf(blocks))
      // Writes do not overlap, so only the last one can be torn.
      const isTorn = endNo === Infinity && !hasTailBlock(rest, last?.no ?? file.no, crc32c)
      if (!isTorn && last?.no !== endNo - 1) throw damageAt(file, sizeOf(blocks))
      if (last) return last
      await disk.remove(file.path)
      endNo = this.#files.pop()?.no ?? endNo
    }
    return undefined
  }

  async #continueAfter({ bytes: _, ...last }: TailBlock): Promise<void> {
    const { disk } = this.#place
    const [first] = this.#files
    if (first && first.no > last.firstNo)
      throw new TailDamage(`a file before ${first.path} is missing`)
    // The primary takes a block that the former process has not acknowledged for stored too.
    await this.#note.write(last.no)
    this.last = last
    this.#nextNo = last.no + 1
    this.#trim(last.firstNo)
    for (const file of this.#files) file.bytes = (await disk.stat(file.path))?.size ?? 0
    this.bytes = this.#files.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  /** Resolves once the disk has the block. Without `firstNo`, it is the first of a new tail. */
  async append(
    fields: Omit<TailBlock, 'no' | 'firstNo'>,
    firstNo: number = this.#nextNo,
  ): Promise<void> {
    const { disk, folder, crc32c, fileBytes = defaultFileBytes } = this.#place
    const block = { ...fields, no: this.#nextNo, firstNo }
    const isFirst = block.no === firstNo
    const { bytes: used = 0 } = this.#files.at(-1) ?? {}
    // A new file costs a second sync, which a failover should not wait for.
    const limit = isFirst && block.bytes.length === 0 ? 0 : fileBytes
    if (used >= limit && block.index === 0) await this.#closeFile()
    const isNew = this.#writer === undefined
    const bytes = encodeTailBlock(block, crc32c, this.#spare)
    try {
      const writer = this.#writer ?? (await this.#createFile(block, fileBytes))
      await writer.append([bytes])
      if (isNew) await disk.sync(folder)
    } catch (error) {
      await this.#closeFile()
      throw error
    }
    await this.#note.write(block.no)
    const { bytes: _, ...last } = block
    const file = this.#files.at(-1)
    if (file) file.bytes += bytes.length
    this.last = last
    this.#nextNo += 1
    this.bytes = (isFirst ? 0 : this.bytes) + bytes.length
    if (isFirst) this.#trim(firstNo)
  }

  async #createFile({ no, from }: BlockHead, fileBytes: number): Promise<JournalWriter> {
    const { disk, folder, freeBytes } = this.#place
    if (freeBytes && (await freeBytes()) < reservedBytes + fileBytes)
      throw new Error(`the disk of ${folder} is nearly full`)
    const failed = this.#files.at(-1)
    if (failed?.no === no) await this.#removeLast(failed)
    const path = join(folder, `${this.#stem}.${no}.${from.frames}.tail`)
    this.#files.push({ no, frames: from.frames, path, bytes: 0 })
    this.#writer = await disk.createSynced(path)
    return this.#writer
  }

  async #removeLast({ path }: TailFile): Promise<void> {
    await this.#place.disk.remove(path)
    await this.#place.disk.sync(this.#place.folder)
    this.#files.pop()
  }

  /** Removes the files before the one that has the block `firstNo`. */
  #trim(firstNo: number): void {
    const count = this.#files.findLastIndex(({ no }) => no <= firstNo)
    for (const { path } of this.#files.splice(0, Math.max(0, count)))
      this.#trimming = this.#trimming.then(() => this.#place.disk.remove(path)).catch(() => {})
  }

  /** A start no later than after `frames` frames, or else that of the tail. */
  cursorBefore(frames: number): TailCursor {
    const { firstNo = 0 } = this.last ?? {}
    const file = this.#files.findLast((each) => each.no > firstNo && each.frames < frames)
    return { file: (file ?? this.#files[0])?.no ?? 0, offset: 0 }
  }

  /** Throws `TailDamage`. A cursor into a file that has been trimmed gives nothing. */
  async read(
    from: TailCursor,
    isScrubbing = false,
  ): Promise<{ blocks: Uint8Array; cursor: TailCursor | undefined }> {
    const index = this.#files.findIndex(({ no }) => no === from.file)
    const [file, next, last] = [this.#files[index], this.#files[index + 1], this.last]
    if (!file || !last || file.no > last.no) return { blocks: new Uint8Array(0), cursor: undefined }
    const endNo = Math.min(next?.no ?? Infinity, last.no + 1)
    const bytes = await this.#readFile(file, from.offset, maxReadBytes, isScrubbing)
    const blocks = [...decodeTailBlocks(bytes, this.#place.crc32c)].filter(({ no }) => no < endNo)
    if (blocks.length === 0) throw damageAt(file, from.offset)
    const skipped = sizeOf(blocks.filter(({ no }) => no < last.firstNo))
    const inFile = { file: file.no, offset: from.offset + sizeOf(blocks) }
    const after = endNo > last.no ? undefined : { file: endNo, offset: 0 }
    const cursor = blocks.at(-1)?.no === endNo - 1 ? after : inFile
    return { blocks: bytes.subarray(skipped, sizeOf(blocks)), cursor }
  }

  /** Checks that no file is missing, and reads the next part of the tail in turn. Throws as `read` does. */
  async scrub(): Promise<void> {
    const { last } = this
    const newest = last && this.#files.findLast(({ no }) => no <= last.no)
    if (!last || !newest) return
    const { size = 0 } = (await this.#place.disk.stat(newest.path)) ?? {}
    if (size < newest.bytes) throw damageAt(newest, size)
    // Someone may have deleted the note.
    await this.#note.close()
    await this.#note.write(last.no)
    // Every paired primary has such a tail, and the folder may have those of many.
    if (last.end.frames === last.base.frames) return
    const found = new Set((await this.#list()).map(({ path }) => path))
    const missing = this.#files.find(({ no, path }) => no <= last.no && !found.has(path))
    if (missing) throw new TailDamage(`${missing.path} is missing`)
    this.#scrubbed = (await this.read(this.#scrubbed ?? this.cursorBefore(0), true)).cursor
  }

  /** Afterwards no start finds a tail, and a crash meanwhile leaves a whole or a damaged one. */
  async clear(): Promise<void> {
    const { disk, folder } = this.#place
    await this.close()
    this.last = undefined
    this.bytes = 0
    this.#files = []
    this.#scrubbed = undefined
    for (const { path } of [...(await this.#list()), this.#note]) {
      await disk.remove(path)
      await disk.sync(folder)
    }
  }

  async close(): Promise<void> {
    await this.#closeFile()
    await this.#note.close()
    await this.#trimming
  }

  async #closeFile(): Promise<void> {
    const writer = this.#writer
    this.#writer = undefined
    await writer?.close().catch(() => {})
  }

  /** Oldest first. */
  async #list(): Promise<TailFile[]> {
    const { disk, folder } = this.#place
    const files = (await disk.list(folder)).flatMap((name) => {
      const [, stem, no, frames] = /^(.+)\.(\d+)\.(\d+)\.tail$/.exec(name) ?? []
      const path = join(folder, name)
      return stem === this.#stem ? [{ no: Number(no), frames: Number(frames), path, bytes: 0 }] : []
    })
    return files.sort((one, other) => one.no - other.no)
  }

  async #readFile(
    file: TailFile,
    at: number,
    length: number,
    isScrubbing = false,
  ): Promise<Uint8Array> {
    const { disk } = this.#place
    if ((await disk.stat(file.path)) === undefined) throw new TailDamage(`${file.path} is missing`)
    const reader = await disk.open(file.path)
    const size = Math.max(0, Math.min(length, reader.size - at))
    if (isScrubbing) await reader.dropCache?.().catch(() => {})
    return await reader
      .read(at, size, isScrubbing ? this.#spare : undefined)
      .finally(() => reader.close())
  }
}

function sizeOf(blocks: readonly TailBlock[]): number {
  return blocks.reduce((sum, block) => sum + tailBlockBytes(block), 0)
}

function damageAt({ path }: TailFile, offset: number): TailDamage {
  return new TailDamage(`${path} is damaged at offset ${offset}`)
}

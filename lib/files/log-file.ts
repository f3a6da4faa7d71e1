/**
 * Writes a log: entries are collected into blocks, and blocks are appended to a file with their
 * checksums (`wire/journal.ts`). Journals and `storage` both use it. They differ in when they write,
 * and in what they do when the disk fails.
 */

import type { JournalWriter, Overwrite } from '../ports/storage.js'
import { blockHeader, maxEntryBytes } from '../wire/journal.js'
import { partBytes } from '../wire/limits.js'
import { PacketWriter, slabBytes } from '../wire/packet.js'
import { type StorageEntry, writeStorageEntry } from '../wire/storage-entries.js'

/** A block is complete at this size: half a slab, so that the next entry usually still fits. */
const blockBytes = 32_768
/** Free slabs to retain: about what a busy pair fills during one disk write. */
const maxFreeSlabs = 64

/** Calls must not overlap. */
export class LogFile {
  /** The file's length up to the end of the last append that succeeded. */
  bytes = 0
  readonly #writer: JournalWriter
  readonly #start: Uint8Array
  readonly #crc32c: (data: Uint8Array) => number

  /** `start` is the magic and version. It is written with the first blocks. */
  constructor(writer: JournalWriter, start: Uint8Array, crc32c: (data: Uint8Array) => number) {
    this.#writer = writer
    this.#start = start
    this.#crc32c = crc32c
  }

  /**
   * Appends one block per body, in a single write. `last` is given the offset of its block, and `note`
   * the length of the file after it.
   */
  async append(
    bodies: readonly Uint8Array[],
    last?: (at: number) => Uint8Array,
    note?: (bytes: number) => Overwrite | undefined,
  ): Promise<void> {
    const parts = this.bytes === 0 ? [this.#start] : []
    const end = () => parts.reduce((sum, part) => sum + part.length, this.bytes)
    const add = (body: Uint8Array) => parts.push(blockHeader(body, this.#crc32c(body)), body)
    for (const body of bodies) add(body)
    if (last) add(last(end()))
    await this.#writer.append(parts, note?.(end()))
    this.bytes = end()
  }

  /** Removes what a failed append has left behind. */
  dropTornTail(): Promise<void> {
    return this.#writer.truncate(this.bytes)
  }

  dropCache(): Promise<void> | undefined {
    return this.#writer.dropCache?.()
  }

  close(): Promise<void> {
    return this.#writer.close()
  }
}

/** The body of a block with one entry. */
export function bodyOf(entry: StorageEntry): Uint8Array {
  writeStorageEntry(singleEntries, entry)
  return singleEntries.take()
}

const singleEntries = new PacketWriter(maxEntryBytes)

/** The blocks of a snapshot, copied one at a time, which spreads the cost over many turns. */
export function* partsOf(snapshot: Uint8Array): Generator<Uint8Array> {
  for (let at = 0; at < snapshot.length; at += partBytes) {
    yield bodyOf({ type: 'part', bytes: snapshot.subarray(at, at + partBytes) })
  }
}

/** Collects the entries of the next block. */
export class EntryBuffer {
  readonly #slabs = new SlabPool()
  readonly writer: PacketWriter = new PacketWriter(maxEntryBytes, () => this.#slabs.next())

  get isFull(): boolean {
    return this.writer.byteLength >= blockBytes
  }

  /** Returns the block's body, which stays valid until `release`. */
  take(): Uint8Array {
    const body = this.writer.take()
    this.#slabs.retain(body)
    return body
  }

  release(body: Uint8Array): void {
    this.#slabs.release(body)
  }
}

/**
 * Recycles write buffers (slabs), because the page faults of fresh memory would cost
 * more than filling it. A slab is free once the writer has moved on and all its blocks are written.
 * Oversized buffers, which a single large entry may need, are not reused.
 */
export class SlabPool {
  readonly #free: Buffer[] = []
  /** The number of unwritten blocks in each slab. */
  readonly #blocks = new WeakMap<ArrayBufferLike, number>()
  /** The slab being filled. */
  #current: Buffer | undefined

  /** Returns the next slab to fill, and retires the current one. */
  next(): Buffer {
    const previous = this.#current
    this.#current = this.#free.pop() ?? Buffer.allocUnsafeSlow(slabBytes)
    if (previous !== undefined && !this.#blocks.has(previous.buffer)) this.#recycle(previous)
    return this.#current
  }

  /** Protects the slab of `block` from reuse until `release`. */
  retain(block: Uint8Array): void {
    this.#blocks.set(block.buffer, (this.#blocks.get(block.buffer) ?? 0) + 1)
  }

  release({ buffer }: Uint8Array): void {
    const remaining = (this.#blocks.get(buffer) ?? 1) - 1
    if (remaining > 0) {
      this.#blocks.set(buffer, remaining)
      return
    }
    this.#blocks.delete(buffer)
    if (buffer !== this.#current?.buffer) this.#recycle(Buffer.from(buffer))
  }

  #recycle(slab: Buffer): void {
    if (slab.length === slabBytes && this.#free.length < maxFreeSlabs) this.#free.push(slab)
  }
}

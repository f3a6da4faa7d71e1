/**
 * Verifies the checksums of one snapshot or log, a piece at a time. It decodes no entry, so that a piece
 * takes little time and leaves little garbage.
 */

import type { FileReader } from '../ports/storage.js'
import { crc32c as continueCrc } from '../wire/crc32c.js'
import { blockHeaderBytes } from '../wire/journal.js'
import { storageStart } from '../wire/storage-entries.js'

/** Even in the smallest blocks, this much takes less than a millisecond. */
const pieceBytes = 65_536
/** Holds any block of a snapshot. Only the slower checksum can verify a longer one in pieces. */
const maxPieceBytes = 524_288 + pieceBytes

/** The memory of a piece, which grows to the longest one. Checks that share it must take turns. */
export class PieceBuffer {
  #bytes = new Uint8Array(0)

  take(length: number): Uint8Array {
    if (length > this.#bytes.length) this.#bytes = new Uint8Array(Math.max(length, pieceBytes))
    return this.#bytes
  }
}

export class FileCheck {
  /** The file is intact up to here, where a block begins. */
  offset = 0
  readonly #end: number
  readonly #crc32c: (data: Uint8Array) => number
  /** The size of the block at `offset` with its header, if the last piece has shown it. */
  #nextBytes = 0
  /** Set inside a block that is longer than a piece. */
  #long: { at: number; crc: number; readonly expected: number } | undefined

  /** A block must end at `end`. */
  constructor(end: number, crc32c: (data: Uint8Array) => number) {
    this.#end = end
    this.#crc32c = crc32c
  }

  get isDone(): boolean {
    return this.offset >= this.#end
  }

  /** The bytes that the next `step` reads. */
  get stepBytes(): number {
    if (this.#long) return Math.min(pieceBytes, this.offset + this.#nextBytes - this.#long.at)
    const wanted = Math.max(pieceBytes, this.#nextBytes + blockHeaderBytes)
    return Math.min(wanted, this.#end - this.offset)
  }

  /** Resolves with false if the block at `offset` is damaged. The next step then reads that again. */
  async step(reader: FileReader, buffer: PieceBuffer): Promise<boolean> {
    const length = this.stepBytes
    const piece = await reader.read(this.#long?.at ?? this.offset, length, buffer.take(length))
    if (piece.length === length && this.#add(piece)) return true
    this.#long = undefined
    this.#nextBytes = 0
    return false
  }

  #add(piece: Uint8Array): boolean {
    const long = this.#long
    if (long === undefined) return this.#addBlocks(piece)
    long.crc = continueCrc(piece, long.crc)
    long.at += piece.length
    if (long.at < this.offset + this.#nextBytes) return true
    if (long.crc !== long.expected) return false
    this.offset = long.at
    this.#long = undefined
    this.#nextBytes = 0
    return true
  }

  #addBlocks(piece: Uint8Array): boolean {
    const view = new DataView(piece.buffer, piece.byteOffset, piece.length)
    const base = this.offset
    if (base === 0) {
      if (Buffer.compare(piece.subarray(0, storageStart.length), storageStart) !== 0) return false
      this.offset = storageStart.length
    }
    this.#nextBytes = 0
    for (let at = this.offset - base; at + blockHeaderBytes <= piece.length;) {
      const bytes = blockHeaderBytes + view.getUint32(at, true)
      const expected = view.getUint32(at + 4, true)
      // Zeros would pass as an empty block.
      if (bytes === blockHeaderBytes || this.offset + bytes > this.#end) return false
      if (at + bytes > piece.length) {
        this.#nextBytes = bytes
        if (bytes > maxPieceBytes)
          this.#long = { at: this.offset + blockHeaderBytes, crc: 0, expected }
        return true
      }
      if (this.#crc32c(piece.subarray(at + blockHeaderBytes, at + bytes)) !== expected) return false
      at += bytes
      this.offset += bytes
    }
    return this.isDone || this.offset + blockHeaderBytes <= this.#end
  }
}

/**
 * The reference implementation of `SnapshotPort`, which splits a snapshot into checksummed chunks
 * and reassembles it.
 *
 * The simulator uses it, and tests check that it and the addon accept each other's chunks. The
 * reader keeps one flag per byte, so it suits only small snapshots.
 */

import { ClosedError, NativeError } from '../api/errors.js'
import type { ChunkReader, ChunkVerdict, ChunkWriter, SnapshotPort } from '../ports/outbox.js'
import { crc32c } from '../wire/crc32c.js'

// Chunk header, little-endian: offset u64, length u32, CRC-32C u32 of all other bytes.
const headerBytes = 16
const checksumAt = 12
const wordSize = 2 ** 32
// A reader accepts chunks in any order, but tracks at most this many disjoint ranges.
const maxRanges = 1024

export const referenceSnapshot: SnapshotPort = { cut, stage }

function checksumOf(chunk: Uint8Array): number {
  return crc32c(chunk.subarray(headerBytes), crc32c(chunk.subarray(0, checksumAt)))
}

function cut(snapshot: Uint8Array, chunkBytes: number): ChunkWriter {
  if (!(chunkBytes >= 1)) {
    throw new RangeError(`a chunk must carry at least 1 byte, not ${chunkBytes}`)
  }
  return cutTo(snapshot, (offset) => offset + chunkBytes)
}

/** Splits `snapshot` into chunks. `endOf` returns the end offset of each. */
export function cutTo(
  snapshot: Uint8Array,
  endOf: (offset: number, index: number) => number,
): ChunkWriter {
  let offset = 0
  let index = 0
  let isClosed = false
  return {
    next(): Uint8Array | undefined {
      if (isClosed) throw new ClosedError('the chunk writer is closed')
      const data = snapshot.subarray(offset, endOf(offset, index))
      index += 1
      if (data.length === 0) return undefined
      const chunk = new Uint8Array(headerBytes + data.length)
      const view = new DataView(chunk.buffer)
      view.setUint32(0, offset, true)
      view.setUint32(4, offset / wordSize, true)
      view.setUint32(8, data.length, true)
      chunk.set(data, headerBytes)
      view.setUint32(checksumAt, checksumOf(chunk), true)
      offset += data.length
      return chunk
    },
    close(): void {
      isClosed = true
    },
  }
}

function stage(snapshotBytes: number): ChunkReader {
  if (!Number.isSafeInteger(snapshotBytes) || snapshotBytes < 1) {
    throw new RangeError(`a snapshot must have at least 1 byte, not ${snapshotBytes}`)
  }
  return new ReferenceReader(snapshotBytes)
}

class ReferenceReader implements ChunkReader {
  #staging: Uint8Array | undefined
  readonly #received: Uint8Array
  #missingBytes: number
  /** The number of disjoint ranges received. */
  #ranges = 0

  constructor(snapshotBytes: number) {
    this.#missingBytes = snapshotBytes
    try {
      this.#staging = new Uint8Array(snapshotBytes)
      this.#received = new Uint8Array(snapshotBytes)
    } catch (cause) {
      const message = `staging of ${snapshotBytes} bytes cannot be allocated`
      throw new NativeError('ERR_HOTPAIR_NO_MEMORY', message, { cause })
    }
  }

  put(chunk: Uint8Array): ChunkVerdict {
    const staging = this.#open()
    if (chunk.length <= headerBytes) return 'corrupt'
    const view = new DataView(chunk.buffer, chunk.byteOffset, chunk.length)
    const begin = view.getUint32(0, true) + view.getUint32(4, true) * wordSize
    const data = chunk.subarray(headerBytes)
    if (view.getUint32(8, true) !== data.length) return 'corrupt'
    if (view.getUint32(checksumAt, true) !== checksumOf(chunk)) return 'corrupt'
    const end = begin + data.length
    if (end > staging.length) return 'outside'
    if (this.#received.subarray(begin, end).includes(1)) return 'overlap'

    const neighbours = (this.#received[begin - 1] ?? 0) + (this.#received[end] ?? 0)
    if (neighbours === 0 && this.#ranges === maxRanges) return 'outside'
    this.#ranges += 1 - neighbours
    this.#missingBytes -= data.length
    this.#received.fill(1, begin, end)
    staging.set(data, begin)
    return this.#missingBytes === 0 ? 'complete' : 'ok'
  }

  take(): Uint8Array {
    const snapshot = this.#open()
    if (this.#missingBytes > 0)
      throw new RangeError('the image cannot be taken before it is complete')
    this.#staging = undefined
    return snapshot
  }

  close(): void {
    this.#staging = undefined
  }

  #open(): Uint8Array {
    if (!this.#staging) throw new ClosedError('the chunk reader is closed')
    return this.#staging
  }
}

/**
 * Implements `OutboxPort` with the addon. This is a hot path.
 *
 * Each batch is encoded into a reused buffer and passed to C++ in one call, so nothing is allocated
 * per output. A batch that alone exceeds the outbox limit is `full` without a call. That bounds the
 * buffer without splitting batches, of which only a part might then be added.
 */

import { NativeError } from '../api/errors.js'
import type { OutboxPort, OutboxRecord, OutboxSent, OutboxStatus } from '../ports/outbox.js'
import type { Binding, OutboxHandle } from './binding.js'
import { callNative } from './failure.js'
import { loadBinding } from './load.js'

// A larger buffer is freed after use. Typical batches have tens of outputs, and a rare large one
// should not pin its memory.
const maxRetainedBufferBytes = 1 << 20
const initialBufferBytes = 1 << 14
const initialDigestCount = 1 << 8
const maxChannel = 0xffff
const u32Range = 2 ** 32

/**
 * Opens an outbox that holds at most `limitBytes`, which must be at least 4 KiB.
 *
 * @throws NativeError `ERR_HOTPAIR_NO_MEMORY` if the memory cannot be reserved.
 */
export function openOutbox(limitBytes: number): OutboxPort {
  const binding = loadBinding()
  return new NativeOutbox(
    binding,
    callNative(() => binding.openOutbox(limitBytes)),
    limitBytes,
  )
}

class NativeOutbox implements OutboxPort {
  readonly limitBytes: number
  readonly #facts: Binding['facts']['outbox']
  readonly #statuses: ReadonlyMap<number, OutboxStatus>
  readonly #handle: OutboxHandle
  #buffer = new Uint8Array(initialBufferBytes)
  #digests = new Uint32Array(initialDigestCount)
  #view = new DataView(this.#buffer.buffer)

  constructor(binding: Binding, handle: OutboxHandle, limitBytes: number) {
    // A plain copy is faster to read than the object that the addon created.
    this.#facts = { ...binding.facts.outbox }
    this.#statuses = new Map([
      [this.#facts.ok, 'ok'],
      [this.#facts.full, 'full'],
      [this.#facts.gap, 'gap'],
      [this.#facts.diverged, 'diverged'],
    ])
    this.#handle = handle
    this.limitBytes = limitBytes
  }

  get bytes(): number {
    return callNative(() => this.#handle.bytes)
  }

  produce(records: readonly OutboxRecord[]): { status: OutboxStatus; digests: Uint32Array } {
    const { length: count } = records
    const { recordHeaderBytes } = this.#facts
    const digests = this.#digestsFor(count)
    let size = 0
    for (const { data } of records) size += recordBytes(recordHeaderBytes, data.length)
    if (size > this.limitBytes) return { status: 'full', digests }
    this.#reserve(size)

    // Read the fields once per batch: the compiler would reload them after every call to `set`.
    const buffer = this.#buffer
    const view = this.#view
    let at = 0
    for (const { channel, number, data } of records) {
      const { length } = data
      const end = at + recordBytes(recordHeaderBytes, length)
      // Zero the last 8 bytes, which contain the padding. The data then overwrites the rest.
      if (length % 8 !== 0) view.setFloat64(end - 8, 0)
      this.#writeHeader(view, at, channel, number, length)
      buffer.set(data, at + recordHeaderBytes)
      at = end
    }
    const batch = buffer.subarray(0, size)
    const status = this.#statusOf(() => this.#handle.produce(batch, count, digests))
    this.#shrink()
    return { status, digests }
  }

  peerSent(records: readonly OutboxSent[]): { status: OutboxStatus } {
    const { sentRecordBytes, digestAt } = this.#facts
    const size = records.length * sentRecordBytes
    if (size > this.limitBytes) return { status: 'full' }
    this.#reserve(size)

    const view = this.#view
    let at = 0
    for (const { channel, number, bytes, digest } of records) {
      this.#writeHeader(view, at, channel, number, bytes)
      view.setUint32(at + digestAt, digest, true)
      view.setUint32(at + digestAt + 4, 0, true)
      at += sentRecordBytes
    }
    const batch = this.#buffer.subarray(0, size)
    const status = this.#statusOf(() => this.#handle.peerSent(batch, records.length))
    this.#shrink()
    return { status }
  }

  sent(channel: number, number: number): void {
    callNative(() => this.#handle.sent(channel, number))
  }

  divergence(): { channel: number; number: number } | undefined {
    return callNative(() => this.#handle.divergence())
  }

  pending(channel: number, from: number, maxBytes: number): OutboxRecord[] {
    const read = (size: number) => {
      this.#reserve(size)
      const into = this.#buffer.subarray(0, size)
      return callNative(() => this.#handle.pending(channel, from, into))
    }
    let written = read(Math.min(maxBytes, this.limitBytes))
    // The first record did not fit: read it alone.
    if (written < 0) written = read(-written)
    const records = this.#readRecords(written)
    this.#shrink()
    return records
  }

  reset(channel: number, produced: number, sent: number): void {
    callNative(() => this.#handle.reset(channel, produced, sent))
  }

  clear(): void {
    callNative(() => this.#handle.clear())
  }

  close(): void {
    this.#handle.close()
  }

  /** Returns a view for `count` digests. The memory is reused by the next call. */
  #digestsFor(count: number): Uint32Array {
    if (count > this.#digests.length) this.#digests = new Uint32Array(2 * count)
    return this.#digests.subarray(0, count)
  }

  #writeHeader(view: DataView, at: number, channel: number, number: number, length: number): void {
    if (!(channel >= 0 && channel <= maxChannel)) {
      throw new RangeError(`a channel must be 0 to ${maxChannel}, not ${channel}`)
    }
    if (!Number.isSafeInteger(number) || number < 1) {
      throw new RangeError(`an output number must be 1 to 2^53 - 1, not ${number}`)
    }
    const { channelAt, lengthAt, numberAt } = this.#facts
    // Writing the channel as a u32 also zeroes the u16 after it.
    view.setUint32(at + channelAt, channel, true)
    view.setUint32(at + lengthAt, length, true)
    view.setUint32(at + numberAt, number, true)
    view.setUint32(at + numberAt + 4, number / u32Range, true)
  }

  // The records share one copy. A buffer per record would dominate their cost in a takeover.
  #readRecords(size: number): OutboxRecord[] {
    const { channelAt, lengthAt, numberAt, recordHeaderBytes } = this.#facts
    const records: OutboxRecord[] = []
    const view = this.#view
    const copy = this.#buffer.slice(0, size)
    for (let at = 0; at < size;) {
      const length = view.getUint32(at + lengthAt, true)
      const begin = at + recordHeaderBytes
      const low = view.getUint32(at + numberAt, true)
      const high = view.getUint32(at + numberAt + 4, true)
      records.push({
        channel: view.getUint32(at + channelAt, true),
        number: high * u32Range + low,
        data: copy.subarray(begin, begin + length),
      })
      at += recordBytes(recordHeaderBytes, length)
    }
    return records
  }

  // This class encoded the batch, so the status `malformed` is a bug in hotpair.
  #statusOf(call: () => number): OutboxStatus {
    const status = this.#statuses.get(callNative(call))
    if (status !== undefined) return status
    throw new NativeError('ERR_HOTPAIR_NATIVE', 'the addon rejected a malformed outbox batch')
  }

  #reserve(size: number): void {
    if (size <= this.#buffer.length) return
    let larger = this.#buffer.length
    while (larger < size) larger *= 2
    this.#resize(larger)
  }

  #shrink(): void {
    if (this.#buffer.length > maxRetainedBufferBytes) this.#resize(initialBufferBytes)
  }

  #resize(size: number): void {
    this.#buffer = new Uint8Array(size)
    this.#view = new DataView(this.#buffer.buffer)
  }
}

// The size of a record with `length` bytes of data, padded to a multiple of 8.
function recordBytes(headerBytes: number, length: number): number {
  return (headerBytes + length + 7) & ~7
}

/**
 * The row store in plain JavaScript, for simulations and as the model of the addon's store.
 *
 * Entries are kept in order, in a list of immutable chunks. A write replaces one chunk, and a
 * snapshot copies only the list.
 */
import { ClosedError } from '../api/errors.js'
import type { ByteString, RowSnapshot, RowStore, ScanRange } from '../ports/rows.js'
import { Hash64 } from '../util/hash64.js'
import { maxKeyBytes, maxValueBytes, parseRecords, recordHeaderBytes, recordOf } from './records.js'

const maxChunkEntries = 256
const scanBytes = 256 * 1024

interface Place {
  readonly space: number
  readonly key: ByteString
}

interface Entry extends Place {
  readonly value: ByteString
}

/** Never empty. */
type Chunk = readonly Entry[]

export class HeapRowStore implements RowStore {
  #chunks: Chunk[] = []
  #counts = new Map<number, number>()
  #bytes = 0
  #digest = 0n
  #isClosed = false

  get bytes(): number {
    return this.#bytes
  }

  /** A lower bound, since only the garbage collector knows the rest. */
  get memoryBytes(): number {
    return this.#bytes
  }

  get(space: number, key: ByteString): ByteString | undefined {
    this.#checkOpen()
    const { chunk, index } = this.#seek({ space, key })
    const entry = this.#chunks[chunk]?.[index]
    return entry?.space === space && entry.key === key ? entry.value : undefined
  }

  set(space: number, key: ByteString, value: ByteString | undefined): void {
    this.#checkOpen()
    if (key.length > maxKeyBytes || (value?.length ?? 0) > maxValueBytes) {
      throw new RangeError('the key or the value is too long')
    }
    const { chunk, index } = this.#seek({ space, key })
    const entries = this.#chunks[chunk]?.slice() ?? []
    const old = entries[index]
    if (old?.space === space && old.key === key) {
      entries.splice(index, 1)
      this.#account(old, -1)
    }
    if (value !== undefined) {
      const entry = { space, key, value }
      entries.splice(index, 0, entry)
      this.#account(entry, 1)
    }
    const upper = entries.length > maxChunkEntries ? entries.splice(maxChunkEntries / 2) : []
    this.#chunks.splice(chunk, 1, ...[entries, upper].filter((part) => part.length > 0))
  }

  count(space: number): number {
    this.#checkOpen()
    return this.#counts.get(space) ?? 0
  }

  countRange(space: number, { from, to }: Pick<ScanRange, 'from' | 'to'>): number {
    this.#checkOpen()
    if (from >= to) return 0
    const [first, end] = [this.#seek({ space, key: from }), this.#seek({ space, key: to })]
    const between = this.#chunks.slice(first.chunk, end.chunk)
    return between.reduce((sum, { length }) => sum + length, end.index - first.index)
  }

  scan(space: number, { from, to, reverse, limit }: ScanRange): ByteString[] {
    this.#checkOpen()
    const found: ByteString[] = []
    let bytes = 0
    const entries = reverse ? this.#before({ space, key: to }) : this.#from({ space, key: from })
    for (const entry of entries) {
      if (entry.space !== space || entry.key < from || entry.key >= to) break
      if (found.length / 2 >= limit || bytes >= scanBytes) break
      found.push(entry.key, entry.value)
      bytes += entry.key.length + entry.value.length
    }
    return found
  }

  apply(changes: Uint8Array): boolean {
    this.#checkOpen()
    const records = parseRecords(changes)
    if (records === undefined) return false
    for (const { space, key, value } of records) this.set(space, key, value)
    return true
  }

  load(page: Uint8Array): boolean {
    this.#checkOpen()
    const records = parseRecords(page)
    if (records === undefined) return false
    let last: Place | undefined = this.#chunks.at(-1)?.at(-1)
    for (const record of records) {
      if (record.value === undefined || !isBefore(last, record)) return false
      last = record
    }
    for (const { space, key, value } of records) this.set(space, key, value)
    return true
  }

  digest(): bigint {
    this.#checkOpen()
    return this.#digest
  }

  snapshot(): RowSnapshot {
    this.#checkOpen()
    return new HeapSnapshot(this.#chunks.toReversed(), 0)
  }

  fork(): RowStore {
    this.#checkOpen()
    const copy = new HeapRowStore()
    copy.#chunks = this.#chunks.slice()
    copy.#counts = new Map(this.#counts)
    copy.#bytes = this.#bytes
    copy.#digest = this.#digest
    return copy
  }

  close(): void {
    this.#isClosed = true
    this.#chunks = []
    this.#bytes = 0
  }

  #checkOpen(): void {
    if (this.#isClosed) throw new ClosedError('the row store is closed')
  }

  #account(entry: Entry, sign: 1 | -1): void {
    this.#bytes += sign * sizeOf(entry)
    this.#counts.set(entry.space, this.count(entry.space) + sign)
    this.#digest = BigInt.asUintN(64, this.#digest + BigInt(sign) * hashOf(entry))
  }

  /** Where the first entry at or after `place` is, or else the end of the last chunk. */
  #seek(place: Place): { chunk: number; index: number } {
    const chunks = this.#chunks
    const chunk = countWhile(chunks.length - 1, (at) => isBefore(chunks[at]?.at(-1), place))
    const entries = chunks[chunk] ?? []
    return { chunk, index: countWhile(entries.length, (at) => isBefore(entries[at], place)) }
  }

  *#from(place: Place): Generator<Entry> {
    const { chunk, index } = this.#seek(place)
    yield* this.#chunks[chunk]?.slice(index) ?? []
    for (let at = chunk + 1; at < this.#chunks.length; at += 1) yield* this.#chunks[at] ?? []
  }

  *#before(place: Place): Generator<Entry> {
    const { chunk, index } = this.#seek(place)
    yield* this.#chunks[chunk]?.slice(0, index).reverse() ?? []
    for (let at = chunk - 1; at >= 0; at -= 1) yield* this.#chunks[at]?.toReversed() ?? []
  }
}

class HeapSnapshot implements RowSnapshot {
  /** The unread chunks, with the current one last. Undefined once closed. */
  #stack: Chunk[] | undefined
  #index: number

  constructor(stack: Chunk[], index: number) {
    this.#stack = stack
    this.#index = index
  }

  read(into: Uint8Array): number {
    const stack = this.#openStack()
    const page = Buffer.from(into.buffer, into.byteOffset, into.length)
    let length = 0
    while (stack.length > 0) {
      const entry = stack.at(-1)?.[this.#index]
      if (entry === undefined) {
        stack.pop()
        this.#index = 0
        continue
      }
      if (length + sizeOf(entry) > page.length) return length > 0 ? length : -sizeOf(entry)
      length += page.write(recordOf(entry.space, entry.key, entry.value), length, 'latin1')
      this.#index += 1
    }
    return length
  }

  clone(): RowSnapshot {
    return new HeapSnapshot(this.#openStack().slice(), this.#index)
  }

  discard(): boolean {
    return false
  }

  close(): void {
    this.#stack = undefined
  }

  #openStack(): Chunk[] {
    if (this.#stack === undefined) throw new ClosedError('the row snapshot is closed')
    return this.#stack
  }
}

/** Undefined comes before every place. */
function isBefore(a: Place | undefined, b: Place): boolean {
  return a === undefined || (a.space === b.space ? a.key < b.key : a.space < b.space)
}

/** Binary search for the first index below `length` at which `holds` is false. */
function countWhile(length: number, holds: (index: number) => boolean): number {
  let low = 0
  for (let high = length; low < high;) {
    const middle = (low + high) >>> 1
    if (holds(middle)) low = middle + 1
    else high = middle
  }
  return low
}

function sizeOf({ key, value }: Entry): number {
  return recordHeaderBytes + key.length + value.length
}

/** Files store the sum of these hashes, so the function must not change. */
function hashOf({ space, key, value }: Entry): bigint {
  const hash = new Hash64()
  hash.word(space)
  hash.bytes(Buffer.from(key, 'latin1'))
  hash.bytes(Buffer.from(value, 'latin1'))
  return hash.digest()
}

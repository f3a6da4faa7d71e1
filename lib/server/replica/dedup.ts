/**
 * Who has sent what: the last number taken of each source. Part of the replicated state.
 *
 * A source is one run of a sender and counts without gaps. The next number is taken (a new source's
 * first as it comes), a known one is answered as accepted, a gap is refused. Both members make
 * the same changes in the same order, so the same source is archived on both when the bound is
 * reached: the one whose last frame is oldest. It is the first in a ring that is kept in the order
 * of last frames, so that a new source costs the same however many there are.
 */

import { PairError } from '../../api/errors.js'
import { Hash64 } from '../../util/hash64.js'
import type { LoggedFrame } from './frame-log.js'

/** What is known of one source. */
export interface SourceEntry {
  readonly source: string
  /** Last number taken. */
  readonly seq: number
  /** The frame that took it. */
  readonly frameNo: number
  /** Checksums of its last and first input, to notice a reused number. 0 or absent: unknown. */
  readonly checksum?: number
  readonly firstSeq?: number
  readonly firstChecksum?: number
}

export type SourceVerdict =
  | { readonly type: 'next' }
  /**
   * Taken before; `frameNo` is the frame of the source's newest input: when that is held, so is
   * this one.
   */
  | { readonly type: 'known'; readonly frameNo: number; readonly isNewest: boolean }
  | { readonly type: 'gap'; readonly expected: number }

/** A source in the ring. One alone is its own neighbour. */
class Entry implements SourceEntry {
  readonly source: string
  seq: number
  frameNo: number
  checksum: number
  readonly firstSeq: number
  firstChecksum: number
  /** The last input, until `seal` has computed its checksum. */
  data: Uint8Array | undefined
  older: Entry = this
  newer: Entry = this

  constructor({
    source,
    seq,
    frameNo,
    checksum = 0,
    firstSeq = 0,
    firstChecksum = 0,
  }: SourceEntry) {
    this.checksum = checksum
    this.firstSeq = firstSeq
    this.firstChecksum = firstChecksum
    this.source = source
    this.seq = seq
    this.frameNo = frameNo
  }
}

export class DedupTable {
  readonly archive: SourceArchive
  readonly #fault: (error: PairError) => void
  readonly #unsealed: Entry[] = []
  readonly #entries = new Map<string, Entry>()
  /** No source: where the ring begins and ends. The oldest is the next newer one. */
  readonly #ends = new Entry({ source: '', seq: 0, frameNo: 0 })
  /** The first number of each source that this member has held and given up. */
  readonly #givenUp = new Map<string, number>()
  readonly #most: number

  /** `most`: how many sources are remembered at once. */
  constructor(most: number, fault: (error: PairError) => void = () => {}) {
    this.#fault = fault
    this.archive = new SourceArchive(most, (count) => {
      const text = `the ${count} oldest sources were forgotten, so a late copy of their inputs would be processed again; use fewer source names, or raise limits.sources`
      fault(new PairError('ERR_HOTPAIR_SOURCES_FORGOTTEN', text))
    })
    this.#most = most
  }

  get size(): number {
    return this.#entries.size
  }

  classify(source: string, seq: number): SourceVerdict {
    const entry = this.#entries.get(source)
    const last = entry ?? this.archive.get(source)
    if (last === undefined || seq === last.seq + 1) return { type: 'next' }
    if (seq > last.seq) return { type: 'gap', expected: last.seq + 1 }
    // An archived source's frame is not kept, but it is no later than that of the newest source.
    const { frameNo } = entry ?? this.#ends.older
    return { type: 'known', frameNo, isNewest: seq === entry?.seq }
  }

  /** Emits a fault if a duplicate differs from the first or last input accepted under its number. */
  checkDuplicate(source: string, seq: number, data: Uint8Array): void {
    this.seal()
    const entry = this.#entries.get(source)
    const last = entry ?? this.archive.get(source)
    const first = seq === entry?.firstSeq ? entry.firstChecksum : 0
    const expected = seq === last?.seq ? last.checksum : first
    if (expected === 0 || expected === checksumOf(data)) return
    const text = `source ${JSON.stringify(source)} sent different data under seq ${seq}; its inputs up to seq ${last?.seq} are dropped as duplicates. A restarted producer needs a new source name`
    this.#fault(new PairError('ERR_HOTPAIR_SEQ_REUSED', text))
  }

  /** Computes the outstanding checksums: one for each source of a batch, not for each input. */
  seal(): void {
    for (let entry = this.#unsealed.pop(); entry; entry = this.#unsealed.pop()) {
      entry.checksum = checksumOf(entry.data)
      entry.data = undefined
    }
  }

  /** The input (source, seq) became frame `frameNo`. `data` must not change before `seal`. */
  take(source: string, seq: number, frameNo: number, data?: Uint8Array): void {
    const entry = this.#entries.get(source)
    if (entry === undefined) {
      if (this.#entries.size >= this.#most) this.#evict(this.#ends.newer)
      const checksum = checksumOf(data)
      this.#add(
        new Entry({ source, seq, frameNo, checksum, firstSeq: seq, firstChecksum: checksum }),
      )
      return
    }
    if (data && entry.data === undefined) this.#unsealed.push(entry)
    entry.data = data
    entry.seq = seq
    entry.frameNo = frameNo
    if (entry === this.#ends.older) return
    leave(entry)
    this.#join(entry)
  }

  /**
   * These frames were held, in order, and will not be processed here. While the pair has them its
   * table stays as it is.
   */
  giveUp(frames: Iterable<LoggedFrame>): void {
    for (const { kind, source, seq } of frames) {
      if (kind !== 'timer' && !this.#givenUp.has(source)) this.#givenUp.set(source, seq)
    }
  }

  /**
   * This member goes on with what it has processed, up to the frame `last`: what was given up is
   * not taken. Its senders are to give it again, or are told of the gap.
   */
  takeBack(last: number): void {
    if (this.#givenUp.size === 0) return
    this.seal()
    for (const [source, seq] of this.#givenUp) {
      const entry = this.#entries.get(source)
      if (entry && entry.seq >= seq)
        Object.assign(entry, { seq: seq - 1, frameNo: last, checksum: 0, firstChecksum: 0 })
      const archived = entry ? undefined : this.archive.get(source)
      if (archived && archived.seq >= seq) this.archive.set(source, { seq: seq - 1, checksum: 0 })
    }
    // Also puts those in order whose last frame is another one now.
    this.reset(this.list())
  }

  /** For a load: in the order of their last frames. */
  list(): SourceEntry[] {
    this.seal()
    const list: SourceEntry[] = []
    for (let entry = this.#ends.newer; entry !== this.#ends; entry = entry.newer) {
      const { source, seq, frameNo, checksum, firstSeq, firstChecksum } = entry
      list.push(
        checksum === 0
          ? { source, seq, frameNo }
          : { source, seq, frameNo, checksum, firstSeq, firstChecksum },
      )
    }
    return list
  }

  /** Of one last frame, as all have when a history begins, those stay in the order given. */
  reset(entries: readonly SourceEntry[]): void {
    this.#entries.clear()
    this.#givenUp.clear()
    this.#ends.older = this.#ends
    this.#ends.newer = this.#ends
    const inOrder = [...entries].sort((one, other) => one.frameNo - other.frameNo)
    for (const entry of inOrder) this.#add(new Entry(entry))
  }

  #add(entry: Entry): void {
    this.#entries.set(entry.source, entry)
    this.#join(entry)
  }

  #evict(entry: Entry): void {
    this.#entries.delete(entry.source)
    leave(entry)
    if (entry.data) this.seal()
    this.archive.set(entry.source, entry)
  }

  /** `entry` has the newest frame. */
  #join(entry: Entry): void {
    const { older } = this.#ends
    entry.older = older
    entry.newer = this.#ends
    older.newer = entry
    this.#ends.older = entry
  }
}

/** Its neighbours in the ring are each other's from here on. */
function leave({ older, newer }: Entry): void {
  older.newer = newer
  newer.older = older
}

/** Bytes at each end of an input that enter its checksum, besides the length. */
const checksumSpan = 2_048

/** FNV-1a, cut to a positive small integer; 0 without data. */
function checksumOf(data: Uint8Array | undefined): number {
  if (data === undefined) return 0
  const { length } = data
  let hash = Math.imul(0x811c_9dc5 ^ length, 0x0100_0193)
  for (let at = 0; at < length; at += 1) {
    if (at === checksumSpan) at = Math.max(at, length - checksumSpan)
    hash = Math.imul(hash ^ (data[at] ?? 0), 0x0100_0193)
  }
  return hash >>> 2 || 1
}

/* MERGED source-archive.ts:
 * The last input of each source that no longer fits `limits.sources`, so that a late copy of it is
 * still recognized. Sources are kept by a 64-bit hash of their name, outside the JavaScript heap.
 *
 * The archive is a queue of fixed-size hash tables. When the newest is full another is added and
 * the oldest dropped, so nothing is ever rehashed.
 */

export interface ArchivedSource {
  readonly seq: number
  /** Of that input; 0: unknown. */
  readonly checksum: number
}

/** A row: upper half of the hash + 1 (0: the row is free), lower half, seq, checksum. */
const rowLength = 4
const maxTables = 9
const minTableSources = 4_096
const maxTableSources = 131_072

export class SourceArchive {
  readonly #tableSources: number
  readonly #onForgotten: (count: number) => void
  /** Newest first. */
  #tables: Float64Array[] = []
  #newestCount = 0

  /** Keeps at least 32 × `activeSources`, within 32,768 and 1,048,576. */
  constructor(activeSources: number, onForgotten: (count: number) => void) {
    this.#tableSources = Math.min(maxTableSources, Math.max(minTableSources, 4 * activeSources))
    this.#onForgotten = onForgotten
  }

  get(source: string): ArchivedSource | undefined {
    if (this.#tables.length === 0) return undefined
    const key = keyOf(source)
    for (const table of this.#tables) {
      const at = rowOf(table, key)
      if (table[at] !== 0) return { seq: table[at + 2] ?? 0, checksum: table[at + 3] ?? 0 }
    }
    return undefined
  }

  set(source: string, { seq, checksum }: ArchivedSource): void {
    this.#put([...keyOf(source), seq, checksum])
  }

  /** For a snapshot: the rows in use, oldest table first. */
  rows(): Float64Array {
    const rows = new Float64Array(this.#tables.length * this.#tableSources * rowLength)
    let length = 0
    for (const table of this.#tables.toReversed()) {
      for (let at = 0; at < table.length; at += 1) {
        if (table[at - (at % rowLength)] !== 0) rows[length++] = table[at] ?? 0
      }
    }
    return rows.subarray(0, length)
  }

  reset(rows: Float64Array = new Float64Array()): void {
    this.#tables = []
    for (let at = 0; at < rows.length; at += rowLength) this.#put(rows.subarray(at, at + rowLength))
  }

  #put(row: ArrayLike<number>): void {
    let table = this.#tables[0]
    if (table === undefined || this.#newestCount === this.#tableSources) {
      table = new Float64Array(1.5 * this.#tableSources * rowLength)
      this.#tables.unshift(table)
      this.#newestCount = 0
    }
    const at = rowOf(table, row)
    if (table[at] === 0) this.#newestCount += 1
    table.set(row, at)
    if (this.#tables.length <= maxTables) return
    this.#tables.pop()
    this.#onForgotten(this.#tableSources)
  }
}

function keyOf(source: string): readonly [number, number] {
  const hash = new Hash64()
  hash.text(source)
  const digest = hash.digest()
  return [Number(digest >> 32n) + 1, Number(BigInt.asUintN(32, digest))]
}

/** The offset of the row with `key`, or of the free row where it belongs. */
function rowOf(table: Float64Array, key: ArrayLike<number>): number {
  let at = (((key[1] ?? 0) >>> 0) * rowLength) % table.length
  while (table[at] !== 0 && (table[at] !== key[0] || table[at + 1] !== key[1])) {
    at = (at + rowLength) % table.length
  }
  return at
}

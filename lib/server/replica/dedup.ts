/**
 * The deduplication table: the last accepted sequence number of each source. It is part of the
 * replicated state.
 *
 * A source numbers its inputs without gaps. The next number is accepted (any number from a new
 * source), an earlier one is a duplicate, and a later one is a gap. When the table is full, the
 * least recently used source moves to the archive. Both members make the same changes in the same
 * order, so they evict the same source. A circular list in frame order makes eviction O(1).
 *
 * The sources of connectors (`broker-input.ts`) have lists of their own, so that they neither evict
 * a sender nor are evicted by one. A stream stays for good, and an old message ID is forgotten.
 */

import { PairError } from '../../api/errors.js'
import { Hash64 } from '../../util/hash64.js'
import {
  brokerTimeOf,
  firstSeqOf,
  previousTimeOf,
  type SourceKind,
  sourceKindOf,
  withoutFlags,
  withoutMetadata,
} from '../../wire/broker-input.js'
import type { LoggedFrame } from './frame-log.js'

/** A checksum covers the input's length and this many bytes at each end. */
const checksumSpan = 2_048

/**
 * An archive row, as serialized in snapshots: the upper half of the hash + 1 (0 marks a free row),
 * the lower half, seq and checksum.
 */
const rowLength = 4
const maxTables = 9
const minTableSources = 4_096
const maxTableSources = 131_072

/** Serialized in snapshots. */
export interface SourceEntry {
  readonly source: string
  /** The last accepted sequence number. */
  readonly seq: number
  /** The frame of that input. */
  readonly frameNo: number
  /** Checksums of the last and first input, to detect a reused number. 0 or absent if unknown. */
  readonly checksum?: number
  readonly firstSeq?: number
  readonly firstChecksum?: number
  /** When the broker stored a stream's last message, in microseconds, if that is known. */
  readonly brokerTime?: number | undefined
}

interface ArchivedSource {
  readonly seq: number
  /** The checksum of that input, or 0 if unknown. */
  readonly checksum: number
}

type SourceVerdict =
  | { readonly type: 'next' }
  /**
   * A duplicate. `frameNo` is the frame of the source's newest input: once that is committed, so is
   * the original.
   */
  | { readonly type: 'known'; readonly frameNo: number; readonly isNewest: boolean }
  | { readonly type: 'gap'; readonly expected: number }

/** A node of the circular list. An unlinked node points to itself. */
class Entry implements SourceEntry {
  readonly source: string
  readonly kind: SourceKind
  seq: number
  frameNo: number
  checksum: number
  readonly firstSeq: number
  firstChecksum: number
  brokerTime: number | undefined
  /** The last input, until its checksum has been computed. */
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
    brokerTime,
  }: SourceEntry) {
    this.checksum = checksum
    this.firstSeq = firstSeq
    this.firstChecksum = firstChecksum
    this.brokerTime = brokerTime
    this.source = source
    this.kind = sourceKindOf(source)
    this.seq = seq
    this.frameNo = frameNo
  }
}

/** The sources of one kind, in the order of their last frames. */
class EntryList {
  size = 0
  /** Its `newer` is the oldest source, and its `older` the newest. */
  readonly #sentinel = new Entry({ source: '', seq: 0, frameNo: 0 })

  get oldest(): Entry {
    return this.#sentinel.newer
  }

  get newest(): Entry {
    return this.#sentinel.older
  }

  push(entry: Entry): void {
    const { older } = this.#sentinel
    entry.older = older
    entry.newer = this.#sentinel
    older.newer = entry
    this.#sentinel.older = entry
    this.size += 1
  }

  remove({ older, newer }: Entry): void {
    older.newer = newer
    newer.older = older
    this.size -= 1
  }

  *[Symbol.iterator](): Generator<Entry> {
    for (let entry = this.oldest; entry !== this.#sentinel; entry = entry.newer) yield entry
  }
}

function createLists(): Readonly<Record<SourceKind, EntryList>> {
  return { sender: new EntryList(), stream: new EntryList(), message: new EntryList() }
}

export class DedupTable {
  readonly archive: SourceArchive
  readonly #onFault: (error: PairError) => void
  readonly #pendingChecksums: Entry[] = []
  readonly #entries = new Map<string, Entry>()
  #lists = createLists()
  /** Per source, the first frame that this member buffered and then discarded. */
  readonly #discarded = new Map<string, { seq: number; previousTime: number | undefined }>()
  #maxSources: number

  constructor(maxSources: number, onFault: (error: PairError) => void = () => {}) {
    this.#onFault = onFault
    this.archive = new SourceArchive(maxSources, (count) => {
      const text = `the ${count} oldest sources were forgotten, so a late copy of their inputs would be processed again; use fewer source names, or raise limits.sources`
      onFault(new PairError('ERR_HOTPAIR_SOURCES_FORGOTTEN', text))
    })
    this.#maxSources = maxSources
  }

  get size(): number {
    return this.#entries.size
  }

  /** Evicts what no longer fits, as both members must do after the same frame. */
  setLimit(maxSources: number): void {
    if (maxSources === this.#maxSources) return
    this.#maxSources = maxSources
    this.archive.resize(maxSources)
    for (const list of [this.#lists.sender, this.#lists.message]) {
      while (list.size > maxSources) this.#evict(list.oldest)
    }
  }

  get hasMessages(): boolean {
    return this.#lists.message.size > 0
  }

  streams(): string[] {
    return Array.from(this.#lists.stream, ({ source }) => source)
  }

  /** The last sequence number of `source`, or undefined if it is unknown. */
  position(source: string): number | undefined {
    return (this.#entries.get(source) ?? this.archive.get(source))?.seq
  }

  /** See `SourceEntry.brokerTime`. */
  brokerTime(source: string): number | undefined {
    this.computeChecksums()
    return this.#entries.get(source)?.brokerTime
  }

  /** With `data`, a stream's message is a gap unless it follows the one that was accepted last. */
  classify(source: string, seq: number, data?: Uint8Array): SourceVerdict {
    const entry = this.#entries.get(source)
    const last = entry ?? this.archive.get(source)
    if (last === undefined) {
      const expected = sourceKindOf(source) === 'stream' ? firstSeqOf(source) : seq
      return seq === expected ? { type: 'next' } : { type: 'gap', expected }
    }
    if (seq === last.seq + 1 && !(entry && data && isForked(entry, data))) return { type: 'next' }
    if (seq > last.seq) return { type: 'gap', expected: last.seq + 1 }
    // An archived source's frame is not kept, but it is no later than that of the newest source.
    const { frameNo } = entry ?? this.#lists.sender.newest
    return { type: 'known', frameNo, isNewest: seq === entry?.seq }
  }

  /** Whether `seq` is the source's first or last input, and is known to have had other data. */
  differs(source: string, seq: number, data: Uint8Array): boolean {
    this.computeChecksums()
    const entry = this.#entries.get(source)
    const last = entry ?? this.archive.get(source)
    const first = seq === entry?.firstSeq ? entry.firstChecksum : 0
    const expected = seq === last?.seq ? last.checksum : first
    return expected !== 0 && expected !== checksumOf(comparedPart(source, data))
  }

  /** Emits a fault if a duplicate `differs` from its original. */
  checkDuplicate(source: string, seq: number, data: Uint8Array): void {
    if (!this.differs(source, seq, data)) return
    const kind = sourceKindOf(source)
    const time = kind === 'stream' ? brokerTimeOf(data) : undefined
    // A lost message that arrives after its replacement hides nothing.
    if (time !== undefined && time < (this.brokerTime(source) ?? 0)) return
    const dropped = `up to seq ${this.position(source)} are dropped as duplicates`
    const text = {
      message:
        'a message has the ID of an earlier one on its topic but other data, and is dropped as a duplicate; messageId must return a different ID for each message',
      stream: `the input stream has reused seq ${seq} after losing its end; its new messages ${dropped}`,
      sender: `source ${JSON.stringify(source)} sent different data under seq ${seq}; its inputs ${dropped}. A restarted producer needs a new source name`,
    }[kind]
    this.#onFault(new PairError('ERR_HOTPAIR_SEQ_REUSED', text))
  }

  /** Computes the deferred checksums: one per source and batch instead of one per input. */
  computeChecksums(): void {
    for (let entry = this.#pendingChecksums.pop(); entry; entry = this.#pendingChecksums.pop()) {
      const { source, kind, data } = entry
      entry.checksum = checksumOf(data && comparedPart(source, data))
      if (kind === 'stream') entry.brokerTime = data && brokerTimeOf(data)
      entry.data = undefined
    }
  }

  /** Records an input as frame `frameNo`. `data` must not change before `computeChecksums`. */
  record(source: string, seq: number, frameNo: number, data?: Uint8Array): void {
    const entry = this.#entries.get(source)
    if (entry === undefined) {
      const kind = sourceKindOf(source)
      const list = this.#lists[kind]
      if (list.size >= this.#maxSources && kind !== 'stream') this.#evict(list.oldest)
      const checksum = checksumOf(data && comparedPart(source, data))
      const brokerTime = kind === 'stream' ? data && brokerTimeOf(data) : undefined
      this.#add(
        new Entry({
          source,
          seq,
          frameNo,
          checksum,
          firstSeq: seq,
          firstChecksum: checksum,
          brokerTime,
        }),
      )
      return
    }
    if (data && entry.data === undefined) this.#pendingChecksums.push(entry)
    entry.data = data
    entry.seq = seq
    entry.frameNo = frameNo
    const list = this.#lists[entry.kind]
    if (entry === list.newest) return
    list.remove(entry)
    list.push(entry)
  }

  /**
   * Notes that these buffered frames, given in order, will not be processed here. Their inputs
   * still count as accepted, because the primary has them.
   */
  markDiscarded(frames: Iterable<LoggedFrame>): void {
    for (const { kind, source, seq, data } of frames) {
      if (kind === 'timer' || this.#discarded.has(source)) continue
      const previousTime = sourceKindOf(source) === 'stream' ? previousTimeOf(data) : undefined
      this.#discarded.set(source, { seq, previousTime })
    }
  }

  /**
   * Un-accepts the discarded inputs, because this member continues from its own state at frame
   * `last`. Their senders must retry, or they will be refused with a gap.
   */
  rollBackDiscarded(last: number): void {
    if (this.#discarded.size === 0) return
    this.computeChecksums()
    for (const [source, { seq, previousTime }] of this.#discarded) {
      const entry = this.#entries.get(source)
      // A connector takes any source that the state knows for begun. It would skip the rolled-back end
      // of a stream's previous source, or not ask for the retained messages.
      const isFirst =
        entry?.kind === 'message' || (entry?.kind === 'stream' && seq === firstSeqOf(source))
      if (isFirst) this.#evict(entry)
      else if (entry && entry.seq >= seq)
        Object.assign(entry, {
          seq: seq - 1,
          frameNo: last,
          checksum: 0,
          firstChecksum: 0,
          brokerTime: previousTime,
        })
      const archived = entry ? undefined : this.archive.get(source)
      if (archived && archived.seq >= seq) this.archive.set(source, { seq: seq - 1, checksum: 0 })
    }
    // Restores the frame order of the list.
    this.reset(this.list())
  }

  /** For a snapshot. The sources of each kind are ordered by their last frame. */
  list(): SourceEntry[] {
    this.computeChecksums()
    const list: SourceEntry[] = []
    for (const entry of Object.values(this.#lists).flatMap((each) => [...each])) {
      const { source, seq, frameNo, checksum, firstSeq, firstChecksum, brokerTime } = entry
      const listed =
        checksum === 0
          ? { source, seq, frameNo }
          : { source, seq, frameNo, checksum, firstSeq, firstChecksum }
      list.push(brokerTime === undefined ? listed : { ...listed, brokerTime })
    }
    return list
  }

  /** Entries with equal frame numbers, as at the start of a history, keep the given order. */
  reset(entries: readonly SourceEntry[]): void {
    this.#entries.clear()
    this.#discarded.clear()
    this.#lists = createLists()
    const inOrder = [...entries].sort((a, b) => a.frameNo - b.frameNo)
    for (const entry of inOrder) this.#add(new Entry(entry))
  }

  #add(entry: Entry): void {
    this.#entries.set(entry.source, entry)
    this.#lists[entry.kind].push(entry)
  }

  #evict(entry: Entry): void {
    this.#entries.delete(entry.source)
    this.#lists[entry.kind].remove(entry)
    if (entry.data) this.computeChecksums()
    if (entry.kind === 'sender') this.archive.set(entry.source, entry)
  }
}

/**
 * A stream that has lost its end gives the same numbers to new messages. Lost ones may still be on
 * their way from either member's consumer, so numbers alone would mix the two.
 */
function isForked(last: Entry, next: Uint8Array): boolean {
  if (last.kind !== 'stream') return false
  const time = last.data ? brokerTimeOf(last.data) : last.brokerTime
  return time !== undefined && time !== (previousTimeOf(next) ?? time)
}

function comparedPart(source: string, data: Uint8Array): Uint8Array {
  return sourceKindOf(source) === 'message' ? withoutFlags(data) : withoutMetadata(source, data)
}

/** FNV-1a, truncated to a positive small integer. Returns 0 without data. */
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

/**
 * The last input of each source that no longer fits `limits.sources`, so that a late duplicate is
 * still recognized. Sources are keyed by a 64-bit hash of their name, outside the JavaScript heap.
 *
 * The archive is a queue of fixed-size hash tables. When the newest is full, another is added and
 * the oldest dropped, so nothing is ever rehashed.
 */
class SourceArchive {
  #tableSources: number
  readonly #onForgotten: (count: number) => void
  /** Newest first. */
  #tables: Float64Array[] = []
  #newestCount = 0

  /** Keeps at least 32 × `activeSources` sources, clamped to between 32,768 and 1,048,576. */
  constructor(activeSources: number, onForgotten: (count: number) => void) {
    this.#tableSources = tableSourcesFor(activeSources)
    this.#onForgotten = onForgotten
  }

  resize(activeSources: number): void {
    const rows = this.rows()
    this.#tableSources = tableSourcesFor(activeSources)
    this.reset(rows)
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

function tableSourcesFor(activeSources: number): number {
  return Math.min(maxTableSources, Math.max(minTableSources, 4 * activeSources))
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

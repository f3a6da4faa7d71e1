/**
 * What a load carries beside the application's state, all as of one frame (docs/PROTOCOL.md#4).
 *
 * The state alone is half of what a successor needs: without the deduplication table every retry
 * would be accepted twice, without timers and pair time nothing would fall due, without the pending
 * outputs they would be lost. What comes from the other member is checked field by field before it
 * is used.
 */

import { DefaultDeserializer, deserialize, serialize } from 'node:v8'
import { PairError } from '../../api/errors.js'
import type { SkippedFrame } from '../../api/events.js'
import { frameNo, type HistoryId, historyId } from '../../util/branded.js'
import type { ChannelEntry } from '../output/channels.js'
import type { Repairs } from './clone-repairs.js'
import type { SourceEntry } from './dedup.js'
import { isBag } from './digest.js'
import type { EpochStart } from './epoch-history.js'
import { requireHeap } from './heap-guard.js'
import type { TimerEntry, TimerTable } from './timers.js'

/**
 * Version 6 may lack the digest, and may carry `backlog` and `repairs.causes`. It is written only
 * when one of these is needed. A reader of version 5 ignores the other optional keys.
 */
export type SnapshotVersion = 5 | 6

/** Pending outputs per batch of a backlog. Only one batch at a time is on the heap. */
const batchLength = 4_096
/** Heap that a pending output takes while a version 5 image is made. */
const pendingHeapBytes = 256

/** An output that the primary had produced and not sent when the load was taken. */
export interface PendingEntry {
  readonly channel: string
  readonly frameNo: number
  readonly data: Uint8Array
}

export interface SnapshotMeta {
  readonly history: HistoryId
  readonly epoch: number
  readonly frameNo: number
  /** Of the histories before this one that have made the state too. */
  readonly formerFrames: number
  /** The newest ones, in their order. */
  readonly reigns: readonly EpochStart[]
  /** Pair time when the image was taken: that of the frame, or later. */
  readonly stamp: number
  readonly sources: readonly SourceEntry[]
  readonly channels: readonly ChannelEntry[]
  /** What their numbers count in. */
  readonly series: HistoryId
  readonly timers: TimerTable
  /** Frames that were left out. */
  readonly skipped: readonly SkippedFrame[]
  /** Of the state and the timers; compared when they have come out of the image. */
  readonly digest: bigint | undefined
  readonly repairs?: Repairs
  /** The rows of the `SourceArchive`. */
  readonly archivedSources?: Float64Array
  /** In order, per channel. */
  readonly pending: Iterable<PendingEntry>
}

/** As it is put into an image. */
export function packMeta(meta: SnapshotMeta, maxVersion: SnapshotVersion = 6): unknown {
  const backlog: Uint8Array[] = []
  const pending: PendingEntry[] = []
  for (const entry of meta.pending) {
    if (pending.push(entry) % batchLength !== 0) continue
    if (maxVersion === 6) backlog.push(serialize(pending.splice(0)))
    else requireHeap(batchLength * pendingHeapBytes, 'the undelivered outputs')
  }
  const isExtended = backlog.length > 0 || meta.digest === undefined || meta.repairs?.causes.length
  return { version: 5, ...meta, pending, ...(isExtended ? { version: 6, backlog } : {}) }
}

/** As it came out of an image. Throws ERR_HOTPAIR_LOAD. */
export function unpackMeta(value: unknown): SnapshotMeta {
  const meta = record(value, 'meta')
  const isExtended = meta['version'] === 6
  if (meta['version'] !== 5 && !isExtended) {
    throw bad(`it is of version ${String(meta['version'])}, this member reads 5 and 6`)
  }
  return {
    history: line(meta['history'], 'history'),
    epoch: count(meta['epoch'], 'epoch'),
    frameNo: count(meta['frameNo'], 'frameNo'),
    formerFrames: count(meta['formerFrames'], 'formerFrames'),
    reigns: list(meta['reigns'], 'reigns').map(unpackReign),
    stamp: count(meta['stamp'], 'stamp'),
    sources: list(meta['sources'], 'sources').map(unpackSource),
    channels: list(meta['channels'], 'channels').map(unpackChannel),
    series: line(meta['series'], 'series'),
    timers: unpackTimers(meta['timers']),
    skipped: list(meta['skipped'], 'skipped frames').map(unpackSkipped),
    digest: isExtended && meta['digest'] === undefined ? undefined : digest(meta['digest']),
    pending: behind(list(meta['backlog'] ?? [], 'backlog'), unpackBatch(meta['pending'])),
    ...('repairs' in meta && { repairs: unpackRepairs(meta['repairs']) }),
    ...('archivedSources' in meta && { archivedSources: unpackRows(meta['archivedSources']) }),
  }
}

/** The outputs of `backlog`, read batch by batch on each iteration, and then `rest`. */
function behind(backlog: readonly unknown[], rest: PendingEntry[]): Iterable<PendingEntry> {
  if (backlog.length === 0) return rest
  const read = (batch: unknown) => unpackBatch(deserialize(bytes(batch, 'backlog')))
  // A damaged batch must fail now, before the state is replaced.
  for (const batch of backlog) read(batch)
  return {
    *[Symbol.iterator]() {
      for (const batch of backlog) yield* read(batch)
      yield* rest
    },
  }
}

function unpackBatch(value: unknown): PendingEntry[] {
  return list(value, 'pending').map(unpackPending)
}

function unpackRepairs(value: unknown): Repairs {
  const { dictionaries, causes, locked } = record(value, 'repairs')
  const { frozen, sealed, closed } = record(locked, 'locked objects')
  const objects = (from: unknown) => list(from, 'repairs').map((each) => record(each, 'repair'))
  return {
    dictionaries: objects(dictionaries),
    locked: { frozen: objects(frozen), sealed: objects(sealed), closed: objects(closed) },
    causes: list(causes, 'causes').map((each) => {
      const [error, cause] = list(each, 'cause')
      return [record(error, 'error'), cause]
    }),
  }
}

function unpackRows(value: unknown): Float64Array {
  if (!(value instanceof Float64Array)) throw bad('its archived sources are no Float64Array')
  return value
}

function unpackReign(value: unknown): EpochStart {
  const entry = record(value, 'reign')
  return { epoch: count(entry['epoch'], 'epoch'), at: count(entry['at'], 'place') }
}

function unpackSource(value: unknown): SourceEntry {
  const entry = record(value, 'source')
  return {
    source: text(entry['source'], 'source name'),
    seq: count(entry['seq'], 'seq'),
    frameNo: count(entry['frameNo'], 'frameNo'),
    ...('checksum' in entry && {
      checksum: count(entry['checksum'], 'checksum'),
      firstSeq: count(entry['firstSeq'], 'seq'),
      firstChecksum: count(entry['firstChecksum'], 'checksum'),
    }),
  }
}

function unpackChannel(value: unknown): ChannelEntry {
  const entry = record(value, 'channel')
  return {
    name: text(entry['name'], 'channel name'),
    produced: count(entry['produced'], 'produced'),
    sent: count(entry['sent'], 'sent'),
    firstOfEpoch: count(entry['firstOfEpoch'], 'firstOfEpoch'),
  }
}

function unpackSkipped(value: unknown): SkippedFrame {
  const entry = record(value, 'skipped frame')
  const kind = entry['kind']
  if (kind !== 'input' && kind !== 'timer') throw bad('a skipped frame is of no kind')
  return {
    frameNo: frameNo(count(entry['frameNo'], 'frameNo')),
    kind,
    source: text(entry['source'], 'source name'),
    seq: count(entry['seq'], 'seq'),
  }
}

function unpackTimers(value: unknown): TimerTable {
  const table = record(value, 'table of timers')
  return {
    settings: count(table['settings'], 'settings'),
    entries: list(table['entries'], 'timers').map(unpackTimer),
  }
}

function unpackTimer(value: unknown): TimerEntry {
  const entry = record(value, 'timer')
  return {
    name: text(entry['name'], 'timer name'),
    due: count(entry['due'], 'due'),
    setting: count(entry['setting'], 'setting'),
    data: bytes(entry['data'], 'timer'),
  }
}

function unpackPending(value: unknown): PendingEntry {
  const entry = record(value, 'pending output')
  return {
    channel: text(entry['channel'], 'channel name'),
    frameNo: count(entry['frameNo'], 'frameNo'),
    data: bytes(entry['data'], 'pending output'),
  }
}

function line(value: unknown, what: string): HistoryId {
  const id = text(value, what)
  if (!/^[0-9a-f]{32}$/.test(id)) throw bad(`its ${what} is no history id`)
  return historyId(id)
}

function record(value: unknown, what: string): Readonly<Record<string, unknown>> {
  if (!isBag(value)) throw bad(`its ${what} is no object`)
  return value
}

function list(value: unknown, what: string): readonly unknown[] {
  if (!Array.isArray(value)) throw bad(`its ${what} is no list`)
  return value
}

function text(value: unknown, what: string): string {
  if (typeof value !== 'string') throw bad(`its ${what} is no text`)
  return value
}

function bytes(value: unknown, what: string): Uint8Array {
  if (!(value instanceof Uint8Array)) throw bad(`a ${what} has no bytes`)
  return value
}

function digest(value: unknown): bigint {
  if (typeof value !== 'bigint') throw bad('its digest is no whole number')
  return value
}

function count(value: unknown, what: string): number {
  if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 0) {
    throw bad(`its ${what} is no whole number`)
  }
  return value
}

function bad(why: string): PairError {
  return new PairError('ERR_HOTPAIR_LOAD', `the load cannot be used: ${why}`)
}

/* MERGED read-image.ts:
 * Reads what `v8.serialize` wrote, with each view over a buffer of its own.
 *
 * Read plainly, every typed array of the state would be a window on the one buffer of the image: a
 * program that looks at `bytes.buffer` would see other things than on the member where it was made,
 * and a single small array would keep the whole image in memory.
 */

/** As Node reads a view: a window on the image. Documented for those who extend the class. */
const readWindow: unknown = Reflect.get(DefaultDeserializer.prototype, '_readHostObject')

class ImageReader extends DefaultDeserializer {
  /** Called by the engine for each view. */
  _readHostObject(): unknown {
    if (typeof readWindow !== 'function')
      throw new Error('this version of Node.js reads no typed arrays')
    return apart(Reflect.apply(readWindow, this, []))
  }
}

/** Throws when `image` is not whole. */
export function deserializeState(image: Uint8Array): unknown {
  const reader = new ImageReader(image)
  reader.readHeader()
  return reader.readValue()
}

function apart(window: unknown): unknown {
  if (!ArrayBuffer.isView(window)) return window
  const bytes = new Uint8Array(window.buffer, window.byteOffset, window.byteLength)
  if (Buffer.isBuffer(window)) return Buffer.from(bytes)
  if (window instanceof DataView) return new DataView(bytes.slice().buffer)
  return Reflect.construct(window.constructor, [bytes.slice().buffer])
}

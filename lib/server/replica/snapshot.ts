/**
 * The snapshot format: the metadata that accompanies the application's state (docs/PROTOCOL.md#state-transfer-and-pairing).
 *
 * A new primary needs more than the state. Without the deduplication table it would accept retries
 * twice, without timers and pair time no timer would fire, and without the pending outputs those
 * would be lost. Metadata comes from the peer, so every field is validated.
 */

import { DefaultDeserializer, deserialize, serialize } from 'node:v8'
import { PairError, reasonOf } from '../../api/errors.js'
import type { SkippedFrame } from '../../api/events.js'
import { frameNo, type HistoryId, historyId } from '../../util/branded.js'
import { inThisRealm } from '../../util/realm.js'
import { isObject } from '../inspect/clone-check.js'
import type { Repairs } from '../inspect/clone-repairs.js'
import { requireHeap } from '../inspect/heap-guard.js'
import type { ChannelEntry } from '../output/channels.js'
import type { Span } from '../output/series-spans.js'
import type { SourceEntry } from './dedup.js'
import type { EpochStart } from './epoch-history.js'
import type { TimerEntry, TimerTable } from './timers.js'

/**
 * Version 6 may lack the digest, and may carry `backlog` and `repairs.causes`. It is written only
 * when one of these is needed. A reader of version 5 ignores the other optional keys.
 */
export type SnapshotVersion = 5 | 6

/** Version 6 with instances of `classes`. Releases before 0.4.0 would take them for plain data. */
export const versionWithInstances = 7

/** Version 7 with `spans` in a channel. Releases before 0.6.0 would send other output numbers. */
const versionWithSpans = 8

/** Pending outputs per batch of a backlog. Only one batch at a time is on the heap. */
const batchLength = 4_096
/** Heap used per pending output while a version 5 snapshot is built. */
const pendingHeapBytes = 256

/** An output that the primary had produced but not sent when it took the snapshot. */
export interface PendingEntry {
  readonly channel: string
  readonly frameNo: number
  readonly data: Uint8Array
}

/** The limits that affect the results of frames, and so are replicated with the state. */
export interface ReplicaLimits {
  readonly outboxBytes: number
  readonly sources: number
  readonly channels: number
  readonly timers: number
  /** No channel has more outputs in doubt than this. */
  readonly inFlight?: number | undefined
}

/** All keys, including nested ones, are serialized and must not change. */
export interface SnapshotMeta {
  readonly history: HistoryId
  readonly epoch: number
  readonly frameNo: number
  /** How many frames were applied to this state in earlier histories. */
  readonly formerFrames: number
  /** The epoch history: where the most recent epochs started, oldest first. */
  readonly reigns: readonly EpochStart[]
  /** Pair time when the snapshot was taken: that of the last frame, or later. */
  readonly stamp: number
  readonly sources: readonly SourceEntry[]
  readonly channels: readonly ChannelEntry[]
  /** The series in which outputs are numbered; see `Channels.series`. */
  readonly series: HistoryId
  readonly timers: TimerTable
  readonly skipped: readonly SkippedFrame[]
  /** The digest of the state and the timers, verified after deserialization. */
  readonly digest: bigint | undefined
  readonly repairs?: Repairs
  /** The history in which `init()` made this state, if that is an earlier one. */
  readonly origin?: HistoryId
  /** Per channel, the outputs that were sent in earlier series. */
  readonly formerOutputs?: readonly (readonly [channel: string, count: number])[]
  /** The rows of the `SourceArchive`. */
  readonly archivedSources?: Float64Array
  /** Release 0.2.0 does not write them. */
  readonly limits?: ReplicaLimits
  /** In order within each channel. */
  readonly pending: Iterable<PendingEntry>
}

/** Converts the metadata to the value that is serialized. */
export function packMeta(meta: SnapshotMeta, maxVersion: SnapshotVersion = 6): { version: number } {
  const backlog: Uint8Array[] = []
  const pending: PendingEntry[] = []
  for (const entry of meta.pending) {
    if (pending.push(entry) % batchLength !== 0) continue
    if (maxVersion === 6) backlog.push(serialize(pending.splice(0)))
    else requireHeap(batchLength * pendingHeapBytes, 'the undelivered outputs')
  }
  const isExtended = backlog.length > 0 || meta.digest === undefined || meta.repairs?.causes.length
  const packed = { version: 5, ...meta, pending, ...(isExtended ? { version: 6, backlog } : {}) }
  return meta.channels.some(({ spans }) => spans)
    ? { ...packed, version: versionWithSpans }
    : packed
}

/** Validates deserialized metadata. Throws `ERR_HOTPAIR_LOAD`. */
export function unpackMeta(value: unknown): SnapshotMeta {
  const meta = asObject(value, 'meta')
  const isExtended = [6, versionWithInstances, versionWithSpans].some(
    (each) => each === meta['version'],
  )
  if (meta['version'] !== 5 && !isExtended) {
    throw snapshotRejected(
      `it has version ${String(meta['version'])}, but this member reads 5 to 8`,
    )
  }
  return {
    history: asHistoryId(meta['history'], 'history'),
    epoch: asCount(meta['epoch'], 'epoch'),
    frameNo: asCount(meta['frameNo'], 'frameNo'),
    formerFrames: asCount(meta['formerFrames'], 'formerFrames'),
    reigns: asArray(meta['reigns'], 'epoch history').map(unpackEpochStart),
    stamp: asCount(meta['stamp'], 'stamp'),
    sources: asArray(meta['sources'], 'sources').map(unpackSource),
    channels: asArray(meta['channels'], 'channels').map(unpackChannel),
    series: asHistoryId(meta['series'], 'series'),
    timers: unpackTimers(meta['timers']),
    skipped: asArray(meta['skipped'], 'skipped frames').map(unpackSkipped),
    digest: isExtended && meta['digest'] === undefined ? undefined : asDigest(meta['digest']),
    pending: withBacklog(asArray(meta['backlog'] ?? [], 'backlog'), unpackBatch(meta['pending'])),
    ...('repairs' in meta && { repairs: unpackRepairs(meta['repairs']) }),
    ...('origin' in meta && { origin: asHistoryId(meta['origin'], 'origin') }),
    ...('formerOutputs' in meta && { formerOutputs: unpackCounts(meta['formerOutputs']) }),
    ...('archivedSources' in meta && { archivedSources: unpackRows(meta['archivedSources']) }),
    ...('limits' in meta && { limits: unpackLimits(meta['limits']) }),
  }
}

/** The outputs of `backlog`, deserialized batch by batch on each iteration, followed by `rest`. */
function withBacklog(backlog: readonly unknown[], rest: PendingEntry[]): Iterable<PendingEntry> {
  if (backlog.length === 0) return rest
  const read = (batch: unknown) => unpackBatch(inThisRealm(deserialize(asBytes(batch, 'backlog'))))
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
  return asArray(value, 'pending').map(unpackPending)
}

function unpackRepairs(value: unknown): Repairs {
  const { dictionaries, causes, locked } = asObject(value, 'repairs')
  const { frozen, sealed, closed } = asObject(locked, 'locked objects')
  const objects = (from: unknown) =>
    asArray(from, 'repairs').map((each) => asObject(each, 'repair'))
  return {
    dictionaries: objects(dictionaries),
    locked: { frozen: objects(frozen), sealed: objects(sealed), closed: objects(closed) },
    causes: asArray(causes, 'causes').map((each) => {
      const [error, cause] = asArray(each, 'cause')
      return [asObject(error, 'error'), cause]
    }),
  }
}

function unpackLimits(value: unknown): ReplicaLimits {
  const { outboxBytes, sources, channels, timers, inFlight } = asObject(value, 'limits')
  return {
    outboxBytes: asCount(outboxBytes, 'limits.outboxBytes'),
    sources: Math.max(1, asCount(sources, 'limits.sources')),
    channels: asCount(channels, 'limits.channels'),
    timers: asCount(timers, 'limits.timers'),
    inFlight: inFlight === undefined ? undefined : asCount(inFlight, 'inFlight'),
  }
}

function unpackCounts(value: unknown): (readonly [string, number])[] {
  return asArray(value, 'former outputs').map((each) => {
    const [channel, count] = asArray(each, 'former outputs')
    return [asString(channel, 'channel name'), asCount(count, 'former outputs')]
  })
}

function unpackRows(value: unknown): Float64Array {
  if (!(value instanceof Float64Array))
    throw snapshotRejected('invalid archived sources: expected a Float64Array')
  return value
}

function unpackEpochStart(value: unknown): EpochStart {
  const entry = asObject(value, 'epoch start')
  const start = {
    epoch: asCount(entry['epoch'], 'epoch'),
    at: asCount(entry['at'], 'epoch position'),
  }
  const { cause, isUncompared } = entry
  if (cause === 'override' && isUncompared === true) return { ...start, cause, isUncompared }
  return cause === 'failover' || cause === 'override' ? { ...start, cause } : start
}

function unpackSource(value: unknown): SourceEntry {
  const entry = asObject(value, 'source')
  return {
    source: asString(entry['source'], 'source name'),
    seq: asCount(entry['seq'], 'seq'),
    frameNo: asCount(entry['frameNo'], 'frameNo'),
    ...('checksum' in entry && {
      checksum: asCount(entry['checksum'], 'checksum'),
      firstSeq: asCount(entry['firstSeq'], 'seq'),
      firstChecksum: asCount(entry['firstChecksum'], 'checksum'),
    }),
    ...(typeof entry['brokerTime'] === 'number' && { brokerTime: entry['brokerTime'] }),
  }
}

function unpackChannel(value: unknown): ChannelEntry {
  const entry = asObject(value, 'channel')
  return {
    name: asString(entry['name'], 'channel name'),
    produced: asCount(entry['produced'], 'produced'),
    sent: asCount(entry['sent'], 'sent'),
    firstOfEpoch: asCount(entry['firstOfEpoch'], 'firstOfEpoch'),
    ...('spans' in entry && { spans: asArray(entry['spans'], 'spans').map(unpackSpan) }),
  }
}

function unpackSpan(value: unknown): Span {
  const { series, base } = asObject(value, 'span')
  return { series: asHistoryId(series, 'series'), base: asCount(base, 'base') }
}

function unpackSkipped(value: unknown): SkippedFrame {
  const entry = asObject(value, 'skipped frame')
  const kind = entry['kind']
  if (kind !== 'input' && kind !== 'timer') throw snapshotRejected('invalid kind of skipped frame')
  return {
    frameNo: frameNo(asCount(entry['frameNo'], 'frameNo')),
    kind,
    source: asString(entry['source'], 'source name'),
    seq: asCount(entry['seq'], 'seq'),
  }
}

function unpackTimers(value: unknown): TimerTable {
  const table = asObject(value, 'timer table')
  return {
    settings: asCount(table['settings'], 'settings'),
    entries: asArray(table['entries'], 'timers').map(unpackTimer),
  }
}

function unpackTimer(value: unknown): TimerEntry {
  const entry = asObject(value, 'timer')
  return {
    name: asString(entry['name'], 'timer name'),
    due: asCount(entry['due'], 'due'),
    setting: asCount(entry['setting'], 'setting'),
    data: asBytes(entry['data'], 'timer'),
  }
}

function unpackPending(value: unknown): PendingEntry {
  const entry = asObject(value, 'pending output')
  return {
    channel: asString(entry['channel'], 'channel name'),
    frameNo: asCount(entry['frameNo'], 'frameNo'),
    data: asBytes(entry['data'], 'pending output'),
  }
}

function asHistoryId(value: unknown, field: string): HistoryId {
  const id = asString(value, field)
  if (!/^[0-9a-f]{32}$/.test(id)) throw snapshotRejected(`invalid ${field}: expected a history ID`)
  return historyId(id)
}

function asObject(value: unknown, field: string): Readonly<Record<string, unknown>> {
  if (!isObject(value)) throw snapshotRejected(`invalid ${field}: expected an object`)
  return value
}

function asArray(value: unknown, field: string): readonly unknown[] {
  if (!Array.isArray(value)) throw snapshotRejected(`invalid ${field}: expected an array`)
  return value
}

function asString(value: unknown, field: string): string {
  if (typeof value !== 'string') throw snapshotRejected(`invalid ${field}: expected a string`)
  return value
}

function asBytes(value: unknown, field: string): Uint8Array {
  if (!(value instanceof Uint8Array)) throw snapshotRejected(`invalid ${field}: expected bytes`)
  return value
}

function asDigest(value: unknown): bigint {
  if (typeof value !== 'bigint') throw snapshotRejected('invalid digest: expected a bigint')
  return value
}

function asCount(value: unknown, field: string): number {
  if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 0) {
    throw snapshotRejected(`invalid ${field}: expected a whole number`)
  }
  return value
}

export function snapshotRejected(reason: string): PairError {
  return new PairError('ERR_HOTPAIR_LOAD', `snapshot rejected: ${reason}`)
}

/** Node.js documents this method for subclasses. It returns a view into the input buffer. */
const readView: unknown = Reflect.get(DefaultDeserializer.prototype, '_readHostObject')

/**
 * Copies each view out of the snapshot. Otherwise an application that reads `view.buffer` would see
 * different bytes on the two members, and one small array would keep the whole snapshot in memory.
 */
class SnapshotReader extends DefaultDeserializer {
  /** V8 calls this for each typed array or DataView. */
  _readHostObject(): unknown {
    if (typeof readView !== 'function')
      throw new Error('this version of Node.js cannot deserialize typed arrays')
    return copyView(Reflect.apply(readView, this, []))
  }
}

/** Like `v8.deserialize`, but copies each view out of `snapshot`. Throws if that is truncated. */
export function deserializeState(snapshot: Uint8Array): unknown {
  const reader = new SnapshotReader(snapshot)
  reader.readHeader()
  return inThisRealm(reader.readValue())
}

function copyView(view: unknown): unknown {
  if (!ArrayBuffer.isView(view)) return view
  const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength)
  if (Buffer.isBuffer(view)) return Buffer.from(bytes)
  if (view instanceof DataView) return new DataView(bytes.slice().buffer)
  return Reflect.construct(view.constructor, [bytes.slice().buffer])
}

/** A snapshot is an array of two values. The caller validates them. */
// biome-ignore lint/suspicious/noExplicitAny: a state has the type that its application gives it.
export function partsOf(snapshot: Uint8Array): any[] {
  const parts = deserializeSnapshot(snapshot)
  if (!Array.isArray(parts) || parts.length !== 2) throw formatError()
  return parts
}

export function deserializeSnapshot(snapshot: Uint8Array): unknown {
  try {
    return deserializeState(snapshot)
  } catch (cause) {
    const text = `the snapshot cannot be deserialized: ${reasonOf(cause)}`
    throw new PairError('ERR_HOTPAIR_STATE', text, { cause })
  }
}

export function formatError(): PairError {
  return new PairError('ERR_HOTPAIR_STATE', 'the snapshot has an unexpected format')
}

export function digestMismatch({ frameNo }: SnapshotMeta): PairError {
  return snapshotRejected(`state digest mismatch at frame ${frameNo}`)
}

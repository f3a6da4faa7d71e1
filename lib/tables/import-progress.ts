/**
 * How far each running import has got (docs/PROTOCOL.md#imports). The entries are in the store, and
 * change in the frame that has the rows. Keep the field names.
 *
 * A function that changes them returns the changes, and must not run within a handler. No limit of the
 * tables applies.
 */

import type { ImportCounts } from '../api/rows.js'
import type { ByteString } from '../ports/rows.js'
import { importSpace } from './catalog.js'
import type { Database } from './database.js'
import { afterAll, encodeKey, successorOf } from './keys.js'
import { decodeRow, encodeRow } from './rows.js'

const entryVersion = 1
/** An import that has ended removes its entry, so nearly all of these belong to interrupted ones. */
const maxOpenImports = 64
/** The command of release 0.5.0 sends a batch again for a minute, and waits 30 s for an answer. */
export const resendMs = 120_000
/** Digests are random, so sweeping this many neighbours of each new batch leaves few that are outdated. */
const sweptBatches = 16
/** The keys sort as: the IDs of open imports, `[0, table]`, `[1, digest]`. */
const [firstRecording, firstBatch] = [encodeKey([0]), encodeKey([1])]

export const noCounts: ImportCounts = { added: 0, replaced: 0, unchanged: 0 }

/** The ID of an open import, or one batch from the command of release 0.5.0. */
export type ProgressId = string | { readonly digest: string }

export interface ImportProgress extends ImportCounts {
  /** The pair time of its last frame. */
  readonly at: number
  /** A command has since checked an equal batch. If none has written it, the counts are 0. */
  readonly isChecked?: boolean
}

/** Every primary from the pair time `since` up to `epoch` has recorded the batches of one table. */
export interface Recording {
  readonly since: number
  readonly epoch: number
}

export function progressOf(database: Database, id: ProgressId): ImportProgress | undefined {
  return read(database, keyOf(id))
}

/** The number of records that are written. */
export function positionOf({ added, replaced, unchanged }: ImportCounts): number {
  return added + replaced + unchanged
}

export function recordingOf(database: Database, table: string): Recording | undefined {
  return read(database, encodeKey([0, table]))
}

export function setProgress(
  database: Database,
  id: ProgressId,
  progress: ImportProgress | undefined,
): ByteString {
  const key = keyOf(id)
  if (progress === undefined || read(database, key)) return write(database, [[key, progress]])
  const evicted =
    typeof id === 'string' ? idlestImports(database) : outdatedBatches(database, key, progress.at)
  return write(database, [...evicted.map((each): Change => [each.key, undefined]), [key, progress]])
}

export function setRecording(database: Database, table: string, recording: Recording): ByteString {
  return write(database, [[encodeKey([0, table]), recording]])
}

/** For the first frame of an epoch. A primary of release 0.5.0 leaves the recordings behind. */
export function continueRecordings(
  database: Database,
  { from, to }: { readonly from: number | undefined; readonly to: number },
): ByteString {
  const limit = database.store.count(importSpace)
  const found = scan<Recording>(database, { from: firstRecording, to: firstBatch, limit })
  return write(
    database,
    found.map(({ key, since, epoch }) => [key, epoch === from ? { since, epoch: to } : undefined]),
  )
}

type Change = readonly [key: ByteString, entry: object | undefined]
type Found<Entry = ImportProgress> = Entry & { readonly key: ByteString }

function keyOf(id: ProgressId): ByteString {
  return encodeKey(typeof id === 'string' ? id : [1, id.digest])
}

function read<Entry>({ store }: Database, key: ByteString): Entry | undefined {
  const value = store.get(importSpace, key)
  return value === undefined ? undefined : Object(decodeRow(value))
}

function write(database: Database, changes: readonly Change[]): ByteString {
  const writes = changes.flatMap(([key, entry]) => {
    const before = database.store.get(importSpace, key)
    const after = entry && encodeRow(entry, entryVersion)
    return before === after ? [] : { space: importSpace, key, before, after }
  })
  if (writes.length === 0) return ''
  database.begin('maintenance')
  database.write(writes)
  return database.end(true)
}

/** Empty while there is room. */
function idlestImports(database: Database): Found[] {
  const open = scan(database, { from: '', to: firstRecording, limit: maxOpenImports })
  return open.length < maxOpenImports ? [] : open.sort((a, b) => a.at - b.at).slice(0, 1)
}

function outdatedBatches(database: Database, key: ByteString, now: number): Found[] {
  const next = scan(database, { from: successorOf(key), to: afterAll, limit: sweptBatches })
  const limit = sweptBatches - next.length
  next.push(...scan(database, { from: firstBatch, to: key, limit }))
  return next.filter(({ at }) => now > at + resendMs)
}

function scan<Entry = ImportProgress>(
  { store }: Database,
  range: { readonly from: ByteString; readonly to: ByteString; readonly limit: number },
): Found<Entry>[] {
  if (range.limit === 0) return []
  const found = store.scan(importSpace, { ...range, reverse: false })
  return found.flatMap((key, index) =>
    index % 2 === 0 ? { key, ...Object(decodeRow(found[index + 1] ?? '')) } : [],
  )
}

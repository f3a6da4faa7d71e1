/** Iterates over a range of a table or an index, while the handler may change it. */

import type { RangeOptions } from '../api/tables.js'
import type { ByteString, ScanRange } from '../ports/rows.js'
import type { StoredIndex } from './catalog.js'
import type { Database } from './database.js'
import { afterAll, encodeField, encodeKey, keyError, successorOf } from './keys.js'
import type { ReadRange } from './read-set.js'
import { decodeScan } from './rows.js'

const firstBatch = 8
const maxBatch = 256
const optionNames = ['from', 'to', 'prefix', 'reverse', 'limit']

export interface BoundCodec {
  bound(value: unknown): ByteString
  prefix(value: string | readonly unknown[]): ByteString
  /** May throw to refuse `prefix: undefined`. */
  onUndefinedPrefix(): void
}

/** Throws `ERR_HOTPAIR_TABLE_KEY`. A mistake must not silently select every row. */
export function parseRange(options: RangeOptions<unknown>, codec: BoundCodec): ScanRange {
  const isObject = Object.prototype.toString.call(options) === '[object Object]'
  if (!isObject || Object.keys(options).some((name) => !optionNames.includes(name))) {
    throw keyError(`a range must be an object with only ${optionNames.join(', ')}`)
  }
  const { prefix, reverse = false, limit = Infinity } = options
  if (typeof reverse !== 'boolean') throw keyError('reverse must be a boolean')
  if (limit !== Infinity && !(Number.isInteger(limit) && limit >= 0)) {
    throw keyError('the limit of a range must be a whole number')
  }
  if (prefix !== undefined && typeof prefix !== 'string' && !Array.isArray(prefix)) {
    throw keyError('a prefix must be an array or a string')
  }
  if (prefix === undefined && 'prefix' in options) codec.onUndefinedPrefix()
  const first = prefix === undefined ? '' : codec.prefix(prefix)
  const last = first + afterAll
  const from = options.from === undefined ? first : codec.bound(options.from)
  const to = options.to === undefined ? last : codec.bound(options.to)
  // biome-ignore lint/complexity/useMathMinMax: these are strings
  return { from: from > first ? from : first, to: to < last ? to : last, reverse, limit }
}

export interface Selection extends ScanRange {
  readonly space: number | undefined
  /** Leaves out the entries for which it is false. */
  readonly admits?: ((key: ByteString) => boolean) | undefined
  /** The rows of this version may be decoded ahead, for `itemOf`. */
  readonly version?: number | undefined
}

/** Reads ahead in growing batches, and drops a batch when the store changes. */
export function* iterate<Item>(
  database: Database,
  { space, admits, version, ...range }: Selection,
  itemOf: (key: ByteString, value: ByteString, row: unknown) => Item,
): Generator<Item, undefined> {
  const { reverse } = range
  let { from, to, limit: remaining } = range
  // What lies beyond the last entry that the query has taken cannot change its result.
  let read: ReadRange | undefined
  for (let size = firstBatch; space !== undefined && remaining > 0 && from < to;) {
    const { revision } = database
    const batch = database.store.scan(space, {
      from,
      to,
      reverse,
      limit: Math.min(size, remaining),
    })
    if (database.reads && read === undefined) {
      read = { from, to }
      database.reads.addRange(space, read, from.length + to.length + (batch[0]?.length ?? 0))
    }
    if (batch.length === 0) {
      if (read) Object.assign(read, { from: range.from, to: range.to })
      return
    }
    const isLarge = version !== undefined && batch.length > 2 * firstBatch
    const rows = isLarge ? decodeScan(batch, version) : undefined
    let key = ''
    for (let at = 0; at < batch.length && revision === database.revision; at += 2) {
      key = batch[at] ?? ''
      if (read && reverse) read.from = key
      else if (read) read.to = successorOf(key)
      if (admits && !admits(key)) continue
      remaining -= 1
      yield itemOf(key, batch[at + 1] ?? '', rows?.[at / 2])
    }
    if (reverse) to = key
    else from = successorOf(key)
    size = revision === database.revision ? Math.min(maxBatch, 4 * size) : 1
  }
}

export function countOf(database: Database, selection: Selection): number {
  const { space, admits, from, to, limit } = selection
  if (space === undefined || from >= to) return 0
  if (admits === undefined) {
    database.reads?.addRange(space, { from, to }, from.length + to.length)
    return Math.min(limit, database.store.countRange(space, selection))
  }
  let count = 0
  for (const _ of iterate(database, selection, String)) count += 1
  return count
}

/** In an index, the row's key may follow the fields, so that a range can begin among equal values. */
export function encodeBound(
  value: unknown,
  index: Pick<StoredIndex, 'name' | 'fields'> | undefined,
): ByteString {
  if (index === undefined) return encodeKey(value)
  const values = Array.isArray(value) ? value : [value]
  if (values.length <= index.fields.length + 1) return Array.from(values, encodeField).join('')
  throw keyError(
    `the index ${JSON.stringify(index.name)} has fewer fields than the range has values`,
  )
}

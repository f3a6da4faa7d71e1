/** Finds the rows of one table whose time has passed, and deletes them (docs/PROTOCOL.md#expiry). */

import type { ByteString, ScanRange } from '../ports/rows.js'
import { isThenable } from '../util/thenable.js'
import { fieldOf } from './checks.js'
import type { Database } from './database.js'
import { secondsRange, timeOf } from './expiry-time.js'
import { decodeKey, encodeKey, endOfValue, successorOf, tagsOfType } from './keys.js'
import { type DeclaredExpiry, type DeclaredTable, hasFields } from './schema.js'
import { isCurrent, TableRows } from './table-rows.js'

const lastTime = 8.64e15

/** A part of the index whose entries are in the order of their times. */
interface TimeRange {
  readonly from: ByteString
  /** Its end, or the start of that time if it is earlier. */
  before(time: number): ByteString
  /** From the first row whose expiry has failed to behind the last. */
  failed?: { readonly from: ByteString; readonly to: ByteString } | undefined
  /** Where the running retry continues. */
  retryFrom?: ByteString | undefined
}

export interface DueRow {
  /** Its entry in the index. */
  readonly entry: ByteString
  readonly key: ByteString
  readonly time: number
  readonly range: TimeRange
}

interface ExpiryCall {
  readonly tables: unknown
  readonly ctx: { readonly now: number }
  /** Pair time can be hours ahead of the clock by which callers have chosen their times. */
  readonly wall: number
}

/** An index has all numbers before all dates. Times in seconds are left out, so those rows stay. */
function timeRanges(): TimeRange[] {
  const types = [
    { tag: tagsOfType('number')[0], encode: encodeKey },
    { tag: tagsOfType('date')[0], encode: (time: number) => encodeKey(new Date(time)) },
  ]
  return types.flatMap(({ tag, encode }) => [
    { from: tag, before: (time: number) => encode(Math.min(time, secondsRange.from)) },
    { from: encode(secondsRange.to), before: encode },
  ])
}

export class Expiry {
  readonly rows: TableRows
  readonly #declared: DeclaredExpiry
  readonly #ranges = timeRanges()

  constructor(database: Database, table: DeclaredTable, declared: DeclaredExpiry) {
    this.rows = new TableRows(database, table)
    this.#declared = declared
  }

  /** False while the index is pending. No row is found then. */
  get isReady(): boolean {
    return this.#space !== undefined
  }

  /** The rows with the earliest times, without those between the first and the last failure. */
  next(limit: number, before: number = lastTime): DueRow[] {
    const found = this.#ranges.flatMap((range) => {
      const { from, failed } = range
      const to = range.before(before)
      if (failed === undefined) return this.#scan(range, { from, to, limit })
      return [
        // biome-ignore lint/complexity/useMathMinMax: these are strings
        ...this.#scan(range, { from, to: failed.from < to ? failed.from : to, limit }),
        ...this.#scan(range, { from: failed.to, to, limit }),
      ]
    })
    return found.sort((one, other) => one.time - other.time || 0).slice(0, limit)
  }

  countBefore(time: number): number {
    const space = this.#space
    if (space === undefined) return 0
    const { store } = this.rows.database
    return this.#ranges.reduce((sum, { from, before }) => {
      const to = before(time)
      return sum + (from < to ? store.countRange(space, { from, to }) : 0)
    }, 0)
  }

  /** `next` leaves out this row, until `forgetFailures`. */
  onFailed({ entry, range }: DueRow): void {
    const { from = entry, to = '' } = range.failed ?? {}
    range.failed = { from: entry < from ? entry : from, to: entry < to ? to : successorOf(entry) }
  }

  forgetFailures(): void {
    for (const range of this.#ranges) range.failed = undefined
  }

  beginRetry(): void {
    for (const range of this.#ranges) range.retryFrom = range.failed?.from
  }

  /** The next of the rows that `next` leaves out. */
  nextRetries(limit: number): DueRow[] {
    for (const range of this.#ranges) {
      const { retryFrom: from, failed } = range
      const found = from && failed ? this.#scan(range, { from, to: failed.to, limit }) : []
      if (found.length > 0) return found
    }
    return []
  }

  onRetried({ entry, range }: DueRow): void {
    range.retryFrom = successorOf(entry)
  }

  /** Runs as a handler. A command may have changed the row since it was found. */
  expire({ key }: DueRow, { tables, ctx, wall }: ExpiryCall): unknown {
    const { rows } = this
    const { field, onExpire } = this.#declared
    const row = rows.get(key)
    const time = timeOf(fieldOf(row, field))
    if (time > Math.min(ctx.now, wall)) return undefined
    rows.put(key, undefined)
    if (onExpire === undefined) return undefined
    rows.database.handler = onExpire
    Object.assign(rows.database.keysOf(rows.declared), { isListed: true, lastKey: key })
    const returned = onExpire(tables, [decodeKey(key), row], ctx)
    // A promise fails the handler.
    if (isThenable(returned)) return returned
    if (timeOf(fieldOf(rows.get(key), field)) > time) return undefined
    throw new Error('onExpire has stored the row again without a later time')
  }

  #scan(range: TimeRange, bounds: Omit<ScanRange, 'reverse'>): DueRow[] {
    const space = this.#space
    if (space === undefined || bounds.from >= bounds.to) return []
    const found = this.rows.database.store.scan(space, { ...bounds, reverse: false })
    return found.flatMap((entry, at) => (at % 2 === 0 ? dueRowOf(entry, range) : []))
  }

  get #space(): number | undefined {
    const { database, declared } = this.rows
    const table = database.bindings.get(declared.name)
    const index = table?.indexes.find((each) => hasFields(each, this.#declared.index))
    if (!table || !index || table.version > declared.version) return undefined
    return isCurrent(database, { table, declared }, index) ? index.space : undefined
  }
}

function dueRowOf(entry: ByteString, range: TimeRange): DueRow {
  const end = endOfValue(entry, 0)
  return { entry, range, key: entry.slice(end), time: Number(decodeKey(entry.slice(0, end))) }
}

/** Finds the rows of one table whose time has passed, and deletes them (docs/PROTOCOL.md#expiry). */

import { types } from 'node:util'
import type { ByteString } from '../ports/rows.js'
import { isThenable } from '../util/thenable.js'
import { fieldOf } from './checks.js'
import type { Database } from './database.js'
import { decodeKey, encodeKey, endOfValue, successorOf, tagsOfType } from './keys.js'
import { type DeclaredExpiry, type DeclaredTable, hasFields } from './schema.js'
import { isCurrent, TableRows } from './table-rows.js'

/** An index has all numbers before all dates, so each type is a range of its own. */
const timeTypes = [
  { tag: tagsOfType('number')[0], encode: encodeKey },
  { tag: tagsOfType('date')[0], encode: (time: number) => encodeKey(new Date(time)) },
]
const lastTime = 8.64e15

export interface DueRow {
  /** Its entry in the index. */
  readonly entry: ByteString
  readonly key: ByteString
  readonly time: number
}

export class Expiry {
  readonly rows: TableRows
  readonly #declared: DeclaredExpiry
  /** By tag, where the search begins, behind the rows that have failed. */
  readonly #starts = new Map<ByteString, ByteString>()

  constructor(database: Database, table: DeclaredTable, declared: DeclaredExpiry) {
    this.rows = new TableRows(database, table)
    this.#declared = declared
  }

  /** The rows with the earliest times. There are none while the index is pending. */
  next(limit: number, before: number = lastTime): DueRow[] {
    const space = this.#space
    if (space === undefined) return []
    const found = timeTypes.flatMap(({ tag, encode }) => {
      const range = {
        from: this.#starts.get(tag) ?? tag,
        to: encode(before),
        reverse: false,
        limit,
      }
      return this.rows.database.store.scan(space, range).filter((_, at) => at % 2 === 0)
    })
    return found
      .map(dueRowOf)
      .sort((one, other) => one.time - other.time || 0)
      .slice(0, limit)
  }

  countBefore(time: number): number {
    const space = this.#space
    if (space === undefined) return 0
    const { store } = this.rows.database
    return timeTypes.reduce(
      (sum, { tag, encode }) => sum + store.countRange(space, { from: tag, to: encode(time) }),
      0,
    )
  }

  /** `next` leaves out this row and the earlier ones of its type, until `rewind`. */
  skip({ entry }: DueRow): void {
    this.#starts.set(entry.charAt(0), successorOf(entry))
  }

  rewind(): void {
    this.#starts.clear()
  }

  /** Runs as a handler. A command may have changed the row since it was found. */
  expire({ key }: DueRow, tables: unknown, ctx: { readonly now: number }): unknown {
    const { rows } = this
    const { field, onExpire } = this.#declared
    const row = rows.get(key)
    const time = timeOf(fieldOf(row, field))
    if (time > ctx.now) return undefined
    rows.put(key, undefined)
    if (onExpire === undefined) return undefined
    rows.database.handler = onExpire
    rows.database.onKeys(rows.declared, { isListed: true, lastKey: key })
    const returned = onExpire(tables, [decodeKey(key), row], ctx)
    // A promise fails the handler.
    if (isThenable(returned)) return returned
    if (timeOf(fieldOf(rows.get(key), field)) > time) return undefined
    throw new Error('onExpire has stored the row again without a later time')
  }

  get #space(): number | undefined {
    const { database, declared } = this.rows
    const table = database.bindings.get(declared.name)
    const index = table?.indexes.find((each) => hasFields(each, this.#declared.index))
    if (!table || !index || table.version > declared.version) return undefined
    return isCurrent(database, { table, declared }, index) ? index.space : undefined
  }
}

function dueRowOf(entry: ByteString): DueRow {
  const end = endOfValue(entry, 0)
  return { entry, key: entry.slice(end), time: Number(decodeKey(entry.slice(0, end))) }
}

function timeOf(value: unknown): number {
  const time = typeof value === 'number' || types.isDate(value) ? Number(value) : Number.NaN
  return Number.isNaN(time) ? Infinity : time
}

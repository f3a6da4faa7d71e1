/** The tables and indexes that handlers get. `api/tables.ts` documents them. */

import type * as Api from '../api/tables.js'
import type { ByteString } from '../ports/rows.js'
import { isThenable } from '../util/thenable.js'
import type { Database } from './database.js'
import { endOfValues } from './index-entries.js'
import { decodeKey, encodeField, encodeKey, keyError } from './keys.js'
import { type BoundCodec, iterate, parseRange } from './ranges.js'
import type { DeclaredIndex } from './schema.js'
import { TableError } from './table-error.js'
import { TableRows } from './table-rows.js'

type Options = Api.RangeOptions<unknown>
type Entry = [Api.TableKey, unknown]
/** Calls `itemOf` with the key of each row, and with its value if that is at hand. */
type Scan = <Item>(
  options: Options,
  itemOf: (key: ByteString, value?: ByteString) => Item,
) => IterableIterator<Item>

/** Without its last byte, a string or an array is the start of all that continue it. */
const keyBounds: BoundCodec = { bound: encodeKey, prefix: (value) => encodeKey(value).slice(0, -1) }

export function tablesOf(database: Database): Readonly<Record<string, Api.Table>> {
  const entries = Array.from(database.schema, ([name, declared]) => [
    name,
    // Otherwise `orders[id] = row` would seem to work.
    Object.freeze(new Table(new TableRows(database, declared))),
  ])
  return Object.freeze(Object.fromEntries(entries))
}

class OrderedRows {
  readonly #rows: TableRows
  readonly #scan: Scan

  constructor(rows: TableRows, scan: Scan) {
    this.#rows = rows
    this.#scan = scan
  }

  range(options: Options = {}): IterableIterator<Entry> {
    return this.#scan(options, (key, value): Entry => [decodeKey(key), this.#rowOf(key, value)])
  }

  keys(options: Options = {}): IterableIterator<Api.TableKey> {
    return this.#scan(options, decodeKey)
  }

  values(options: Options = {}): IterableIterator<unknown> {
    return this.#scan(options, (key, value) => this.#rowOf(key, value))
  }

  [Symbol.iterator](): IterableIterator<Entry> {
    return this.range()
  }

  #rowOf(key: ByteString, value: ByteString | undefined): unknown {
    return value === undefined ? this.#rows.get(key) : this.#rows.decode(key, value)
  }
}

class Table extends OrderedRows implements Api.Table {
  readonly #rows: TableRows

  constructor(rows: TableRows) {
    super(rows, (options, itemOf) =>
      iterate(rows.database, { ...parseRange(options, keyBounds), space: rows.space }, itemOf),
    )
    this.#rows = rows
  }

  get size(): number {
    return this.#rows.size
  }

  get(key: unknown): unknown {
    return this.#rows.get(this.#rows.encodeKey(key))
  }

  has(key: unknown): boolean {
    return this.#rows.find(this.#rows.encodeKey(key)) !== undefined
  }

  set(key: unknown, row: unknown): void {
    this.#rows.put(this.#rows.encodeKey(key), this.#rows.encode(row))
  }

  update(key: unknown, change: (row: unknown) => unknown, initial?: unknown): unknown {
    const rows = this.#rows
    // Any other error would end the process if this is a late callback.
    rows.database.checkWritable()
    const encoded = rows.encodeKey(key)
    if (typeof change !== 'function') {
      throw new TypeError('update() takes a function, such as (row) => ({ ...row, isPaid: true })')
    }
    const found = rows.get(encoded)
    if (found === undefined && initial === undefined) {
      throw new TableError('ERR_HOTPAIR_NO_ROW', `${rows.label} has no row with this key`)
    }
    const row = change(found === undefined ? initial : found)
    // An unhandled rejection would end the process.
    if (isThenable(row)) row.then(undefined, () => {})
    rows.put(encoded, rows.encode(row))
    return row
  }

  delete(key: unknown): boolean {
    return this.#rows.put(this.#rows.encodeKey(key), undefined)
  }

  by(name: string): Api.TableIndex {
    const rows = this.#rows
    const index = rows.declared.indexes.get(name)
    if (index) return new TableIndex(rows, index)
    throw new TypeError(`${rows.label} declares no index ${JSON.stringify(name)}`)
  }
}

class TableIndex extends OrderedRows implements Api.TableIndex {
  constructor(rows: TableRows, index: DeclaredIndex) {
    const bound = (value: unknown) => boundOf(index, Array.isArray(value) ? value : [value])
    const prefix = (value: unknown) =>
      Array.isArray(value) ? bound(value) : bound(value).slice(0, -1)
    super(rows, (options, itemOf) => {
      const range = { ...parseRange(options, { bound, prefix }), space: rows.spaceOf(index) }
      return iterate(rows.database, range, (entry) =>
        itemOf(entry.slice(endOfValues(index, entry))),
      )
    })
  }

  get(value: unknown): unknown {
    const prefix = Array.isArray(value) ? value : [value]
    // A caller's empty array would otherwise find somebody else's row.
    if (prefix.length === 0) throw keyError('get() of an index needs a value')
    return this.values({ prefix, limit: 1 }).next().value
  }
}

/** The row's key may follow the fields, so that a page can begin among rows with equal values. */
function boundOf({ name, fields }: DeclaredIndex, values: readonly unknown[]): ByteString {
  if (values.length <= fields.length + 1) return Array.from(values, encodeField).join('')
  throw keyError(`the index ${JSON.stringify(name)} has fewer fields than the range has values`)
}

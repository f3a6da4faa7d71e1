/** The tables and indexes that handlers get. `api/tables.ts` documents them. */

import type * as Api from '../api/tables.js'
import type { ByteString } from '../ports/rows.js'
import { attempt } from '../util/attempt.js'
import { isThenable } from '../util/thenable.js'
import { fieldOf } from './checks.js'
import { afterCursor, cursorAt } from './cursors.js'
import type { Database } from './database.js'
import { endOfValues } from './index-entries.js'
import { copyOfRow, InitialRows } from './initial-row.js'
import { KeyRules } from './key-rules.js'
import { decodeKey, keyError } from './keys.js'
import { RangeRules } from './range-rules.js'
import { countOf, encodeBound, iterate, type Selection } from './ranges.js'
import { freeze } from './rows.js'
import { type DeclaredIndex, hasFields } from './schema.js'
import { TableError } from './table-error.js'
import { TableRows } from './table-rows.js'

type Options = Api.RangeOptions<unknown>
type Entry = [Api.TableKey, unknown]

const defaultPageRows = 100
/** A caller's null must not make `get` read a whole table. These take about 20 ms. */
const maxSkippedRows = 10_000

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
  readonly #rules: RangeRules
  readonly #index: DeclaredIndex | undefined

  constructor(rows: TableRows, rules: RangeRules, index?: DeclaredIndex) {
    this.#rows = rows
    this.#rules = rules
    this.#index = index
  }

  range(options: Options = {}): IterableIterator<Entry> {
    this.#onListed()
    return this.#scan(
      options,
      (key, value, row): Entry => [decodeKey(key), this.#rowOf(key, value, row)],
    )
  }

  keys(options: Options = {}): IterableIterator<Api.TableKey> {
    this.#onListed()
    return this.#scan(options, decodeKey, false)
  }

  values(options: Options = {}): IterableIterator<unknown> {
    return this.#scan(options, (key, value, row) => this.#rowOf(key, value, row))
  }

  [Symbol.iterator](): IterableIterator<Entry> {
    return this.range()
  }

  count(options: Options = {}): number {
    return countOf(this.#rows.database, this.#select(options, 'entries'))
  }

  page(options: Options & Api.PageStart = {}): Api.Page<Api.TableKey, unknown> {
    this.#onListed()
    const { cursor, ...others } = Object(options)
    const range = this.#select('cursor' in Object(options) ? others : options)
    const { limit = defaultPageRows } = options
    if (limit === 0) throw keyError('the limit of a page must be at least 1')
    const { database, stored } = this.#rows
    const index = this.#index
    const changedIn = index && stored?.indexes.find((each) => hasFields(each, index))?.changedIn
    const order = { space: stored?.space, fields: index?.fields, reverse: range.reverse, changedIn }
    const rest = { ...afterCursor(range, cursor, order), limit: limit + 1 }
    const rows: Entry[] = []
    let last = ''
    for (const [entry, value] of iterate(database, rest, (...found) => found)) {
      if (rows.length === limit) return { rows, cursor: cursorAt(last, order) }
      const key = index ? entry.slice(endOfValues(index, entry)) : entry
      rows.push([decodeKey(key), this.#rowOf(key, index ? undefined : value)])
      last = entry
    }
    return { rows }
  }

  #onListed(): void {
    const { declared, database } = this.#rows
    if (declared.key) database.keysOf(declared).isListed = true
  }

  #select(options: Options, use?: 'entries' | 'decoded rows'): Selection {
    const rows = this.#rows
    const index = this.#index && rows.indexOf(this.#index)
    const space = this.#index ? index?.space : rows.space
    const admits = index && rows.verifierOf(index, use !== 'entries')
    return {
      ...this.#rules.parse(options, space),
      space,
      admits,
      version: use === 'decoded rows' ? rows.declared.version : undefined,
    }
  }

  /** Calls `itemOf` with the key of each row, and with its value if that is at hand. */
  #scan<Item>(
    options: Options,
    itemOf: (key: ByteString, value?: ByteString, row?: unknown) => Item,
    needsRows = true,
  ): IterableIterator<Item> {
    const index = this.#index
    const ofEntry = index && ((entry: ByteString) => itemOf(entry.slice(endOfValues(index, entry))))
    return iterate(
      this.#rows.database,
      this.#select(options, needsRows && !index ? 'decoded rows' : undefined),
      ofEntry ?? itemOf,
    )
  }

  #rowOf(key: ByteString, value: ByteString | undefined, row?: unknown): unknown {
    this.#rows.missedRows?.onKnown(key)
    if (row && value !== undefined) this.#rows.onSeen(key, value)
    if (row) return freeze(row)
    return value === undefined ? this.#rows.get(key) : this.#rows.decode(key, value)
  }
}

class Table extends OrderedRows implements Api.Table {
  readonly #rows: TableRows
  readonly #rules: RangeRules
  readonly #keys: KeyRules
  readonly #initialRows: InitialRows
  readonly #indexRules = new Map<DeclaredIndex, RangeRules>()

  constructor(rows: TableRows) {
    const rules = new RangeRules(rows, undefined, new Set())
    super(rows, rules)
    this.#rows = rows
    this.#rules = rules
    this.#keys = new KeyRules(rows)
    this.#initialRows = new InitialRows(rows)
  }

  get size(): number {
    return this.#rows.size
  }

  get(key: unknown): unknown {
    return this.#rows.get(this.#keys.forLookup(key, 'get'))
  }

  has(key: unknown): boolean {
    return this.#rows.find(this.#keys.forLookup(key, 'has')) !== undefined
  }

  set(key: unknown, row: unknown): void {
    this.#rows.set(this.#keys.forWrite(key, 'set'), row)
  }

  update(key: unknown, change: (row: unknown) => unknown, initial?: unknown): unknown {
    const rows = this.#rows
    // Any other error would end the process if this is a late callback.
    rows.database.checkWritable()
    const encoded = this.#keys.forWrite(key, 'update')
    if (typeof change !== 'function') {
      throw new TypeError('update() takes a function, such as (row) => ({ ...row, isPaid: true })')
    }
    const found = rows.get(encoded)
    if (found === undefined && initial === undefined) {
      throw new TableError('ERR_HOTPAIR_NO_ROW', `${rows.label} has no row with this key`)
    }
    const row = found === undefined ? this.#changeInitial(initial, change) : change(found)
    // An unhandled rejection would end the process.
    if (isThenable(row)) row.then(undefined, () => {})
    return rows.set(encoded, row, change)
  }

  #changeInitial(initial: unknown, change: (row: unknown) => unknown): unknown {
    const { declared } = this.#rows
    if (declared.behavesAs04) return change(initial)
    if (!declared.row) return this.#initialRows.change(initial, change)
    const copy = copyOfRow(initial)
    return change(copy === initial ? copy : freeze(copy))
  }

  delete(key: unknown): boolean {
    return this.#rows.put(this.#keys.forLookup(key, 'delete'), undefined)
  }

  by(name: string): Api.TableIndex {
    const rows = this.#rows
    const index = rows.declared.indexes.get(name)
    if (!index) throw new TypeError(`${rows.label} declares no index ${JSON.stringify(name)}`)
    const rules = this.#indexRules.get(index) ?? this.#rules.forIndex(index)
    this.#indexRules.set(index, rules)
    return new TableIndex(rows, index, rules)
  }
}

class TableIndex extends OrderedRows implements Api.TableIndex {
  readonly #rules: RangeRules
  readonly #declared: DeclaredIndex

  constructor(rows: TableRows, declared: DeclaredIndex, rules: RangeRules) {
    super(rows, rules, declared)
    this.#declared = declared
    this.#rules = rules
  }

  get(value: unknown): unknown {
    const prefix = Array.isArray(value) ? value : [value]
    // A caller's empty array would otherwise find somebody else's row.
    if (prefix.length === 0) throw keyError('get() of an index needs a value')
    if (prefix.includes(null) && !this.#rules.findsMissingField()) return this.#withNulls(prefix)
    return this.values({ prefix, limit: 1 }).next().value
  }

  /** The first row that stores the nulls of `prefix`. The index has it among those that lack the field. */
  #withNulls(prefix: readonly unknown[]): unknown {
    if (attempt(() => encodeBound(prefix, this.#declared)) === undefined) return undefined
    const fields = this.#declared.fields.filter((_, at) => prefix[at] === null)
    let count = 0
    for (const row of this.values({ prefix, limit: maxSkippedRows })) {
      if (fields.every((field) => fieldOf(row, field) === null)) return row
      count += 1
    }
    if (count === maxSkippedRows) this.#rules.onEndlessNull(count)
    return undefined
  }
}

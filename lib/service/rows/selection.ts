/**
 * The rows that an operator has asked for. It follows the catalog, so it also reads a backup without code,
 * and tables that the running code lacks or is too old for.
 */

import { ConfigError, reasonOf } from '../../api/errors.js'
import type { RowQuery } from '../../api/rows.js'
import type { ByteString, ScanRange } from '../../ports/rows.js'
import type { StoredIndex, StoredTable } from '../../tables/catalog.js'
import { afterCursor, cursorAt, type Order } from '../../tables/cursors.js'
import type { Database } from '../../tables/database.js'
import { endOfValues, hasNull, keysWith, valuesOf } from '../../tables/index-entries.js'
import { iterate } from '../../tables/ranges.js'
import { decodeRow, versionOfRow } from '../../tables/rows.js'
import { hasFields, labelOfIndex, labelOfTable } from '../../tables/schema.js'
import { TableError } from '../../tables/table-error.js'
import { isCurrent, TableRows } from '../../tables/table-rows.js'
import { rangeOf } from './bounds.js'

export interface SelectedRow {
  /** In the table or the index. */
  readonly entry: ByteString
  readonly key: ByteString
  readonly value: ByteString
  /** Why `value` could not be converted. */
  readonly error: string | undefined
}

export function unknownName(
  kind: 'table' | 'index',
  name: string,
  known: Iterable<string>,
): ConfigError {
  const names = [...new Set(known)].map((each) => JSON.stringify(each)).join(', ')
  return new ConfigError(
    kind,
    `there is no ${kind} ${JSON.stringify(name)}${names && `; use ${names}`}`,
  )
}

export class RowSelection {
  readonly #database: Database
  readonly #query: RowQuery
  /** Undefined for a declared table that has never had a row. */
  readonly #table: StoredTable | undefined
  /** Undefined unless the running code can convert the rows. */
  readonly #rows: TableRows | undefined
  readonly #index: StoredIndex | undefined
  readonly #order: Order
  readonly #range: ScanRange | undefined

  /** Throws ConfigError, `ERR_HOTPAIR_TABLE_KEY` or `ERR_HOTPAIR_INDEX_PENDING`. */
  constructor(database: Database, query: RowQuery) {
    const { schema, bindings, catalog } = database
    const { table: name, by = query.duplicates, reverse = false } = query
    const table = bindings.get(name) ?? catalog.tables.get(name)
    const declared = schema.get(name)
    if (!table && !declared)
      throw unknownName('table', name, [...schema.keys(), ...catalog.tables.keys()])
    if (query.key !== undefined && query.prefix !== undefined)
      throw new ConfigError('key', 'give a key or a prefix, but not both')
    if (by !== (query.duplicates ?? by))
      throw new ConfigError('by', 'duplicates are in the order of their own index')
    this.#database = database
    this.#query = query
    this.#table = table
    if (table && declared && declared.version >= table.version)
      this.#rows = new TableRows(database, declared)
    const index = table && by !== undefined ? this.#findIndex(table, by) : undefined
    this.#index = index
    this.#order = {
      space: table?.space,
      fields: index?.fields,
      reverse,
      changedIn: index?.changedIn,
    }
    const range = table && rangeOf(query, { database, index, space: (index ?? table).space })
    this.#range = range && afterCursor(range, query.cursor, this.#order)
  }

  /** Yields undefined for each entry that is left out, so that the reader can pause. */
  rows(): Iterable<SelectedRow | undefined> {
    const [table, index, range] = [this.#table, this.#index, this.#range]
    if (!table || !range) return []
    return iterate(this.#database, { ...range, space: (index ?? table).space }, (entry, stored) => {
      const key = index ? entry.slice(endOfValues(index, entry)) : entry
      const value = index ? this.#valueAt(table, index, entry) : stored
      if (value === undefined) return undefined
      const row = this.#convert(table, { entry, key, value, error: undefined })
      return this.#query.failed && row.error === undefined ? undefined : row
    })
  }

  cursorAfter({ entry }: SelectedRow): string {
    return cursorAt(entry, this.#order)
  }

  #findIndex(table: StoredTable, name: string): StoredIndex | undefined {
    const declared = this.#rows?.declared
    const own = declared?.indexes.get(name)
    const index = table.indexes.find((each) => (own ? hasFields(each, own) : each.name === name))
    if (!index && !own)
      throw unknownName(
        'index',
        name,
        table.indexes.map((each) => each.name),
      )
    const isBuilt = index !== undefined && index.buildFrom === undefined
    const isUsable = isBuilt && (!declared || isCurrent(this.#database, { table, declared }, index))
    if (isUsable || this.#database.store.count(table.space) === 0) return index
    const text = `the ${labelOfIndex(table, { name })} is not ready; read the rows by their keys, or try later`
    throw new TableError('ERR_HOTPAIR_INDEX_PENDING', text)
  }

  #valueAt(table: StoredTable, index: StoredIndex, entry: ByteString): ByteString | undefined {
    const { store } = this.#database
    const values = entry.slice(0, endOfValues(index, entry))
    const isSingle = () => hasNull(values) || keysWith(store, index, values).length < 2
    if (this.#query.duplicates !== undefined && isSingle()) return undefined
    const value = store.get(table.space, entry.slice(values.length))
    if (value === undefined || !hasNull(values)) return value
    // A primary of release 0.4.0 may have left such an entry behind.
    const row = decodeRow(value)
    return valuesOf(index, row, 2) === values || valuesOf(index, row, 1) === values
      ? value
      : undefined
  }

  #convert(table: StoredTable, row: SelectedRow): SelectedRow {
    const rows = this.#rows
    const { key, value } = row
    if (versionOfRow(value) >= (rows?.declared ?? table).version) return row
    if (rows === undefined) {
      const { from } = table.rewrite ?? {}
      const isAhead = from !== undefined && key >= from
      return isAhead ? row : { ...row, error: `migrate() of ${labelOfTable(table)} has failed` }
    }
    try {
      return {
        ...row,
        value: this.#database.runGuarded(rows.migration, () => rows.upgrade(key, value)),
      }
    } catch (error) {
      return { ...row, error: reasonOf(error) }
    }
  }
}

/** Reads and writes the rows of one declared table by their encoded keys, and keeps its indexes. */

import { reasonOf } from '../api/errors.js'
import type { HandlerRun } from '../api/program.js'
import type { ByteString } from '../ports/rows.js'
import { isThenable } from '../util/thenable.js'
import { type Catalog, isReady, type StoredIndex, type StoredTable } from './catalog.js'
import type { Database } from './database.js'
import { checkedValuesOf, hasNull, keysWith, valuesOf } from './index-entries.js'
import { decodeKey, encodeKey } from './keys.js'
import { decodeRow, encodeRow, freeze, versionOfRow } from './rows.js'
import { type DeclaredIndex, type DeclaredTable, hasFields } from './schema.js'
import { TableError } from './table-error.js'
import type { Change } from './transaction.js'

export class TableRows {
  readonly database: Database
  readonly declared: DeclaredTable
  /** Names the table in a message. Keys and rows may be confidential. */
  readonly label: string
  /** The same for all rows, because a `migrate` that is fatal for one is likely to be for many. */
  readonly migration: HandlerRun
  /** The last lookup, since a write usually follows a read of its row. */
  #lastKey = ''
  #lastValue: ByteString | undefined
  #lastRevision = -1
  #givenKey: unknown = 0
  #encodedKey = encodeKey(0)
  /** This table's entry in `#catalog`. */
  #stored: StoredTable | undefined
  #catalog: Catalog | undefined

  constructor(database: Database, declared: DeclaredTable) {
    this.database = database
    this.declared = declared
    this.label = `table ${JSON.stringify(declared.name)}`
    this.migration = { kind: 'migrate', name: declared.name, input: String(declared.version) }
  }

  /** Undefined until a primary has declared the table. Throws if this code is too old for it. */
  get stored(): StoredTable | undefined {
    const { name, version } = this.declared
    const { catalog } = this.database
    if (catalog !== this.#catalog) {
      this.#stored = catalog.tables.get(name)
      this.#catalog = catalog
    }
    const stored = this.#stored
    if (stored === undefined || stored.version <= version) return stored
    const text = `${this.label} has version ${stored.version}, but this code knows only version ${version}; deploy the newer code`
    throw new TableError('ERR_HOTPAIR_TABLE_VERSION', text)
  }

  /** For a read that depends on every row. */
  get space(): number | undefined {
    this.database.monitor?.onRead?.(this.declared)
    return this.stored?.space
  }

  get size(): number {
    const { space } = this
    return space === undefined ? 0 : this.database.store.count(space)
  }

  /** Undefined if there is nothing to index yet. Throws unless the index is ready. */
  spaceOf(declared: DeclaredIndex): number | undefined {
    const { stored, size } = this
    const index = stored?.indexes.find((each) => hasFields(each, declared))
    const isCurrent = stored?.version === this.declared.version
    if (size === 0 || (index && isCurrent && isReady(index))) return index?.space
    throw this.database.awaitIndex()
  }

  /** Remembers the last key, unless that is an array or a date, which may change. */
  encodeKey(key: unknown): ByteString {
    if (typeof key === 'object') return encodeKey(key)
    if (key !== this.#givenKey) {
      this.#encodedKey = encodeKey(key)
      this.#givenKey = key
    }
    return this.#encodedKey
  }

  find(key: ByteString): ByteString | undefined {
    const { store, revision, monitor } = this.database
    monitor?.onRead?.(this.declared, key)
    if (revision === this.#lastRevision && key === this.#lastKey) return this.#lastValue
    const { stored } = this
    this.#lastValue = stored && store.get(stored.space, key)
    this.#lastKey = key
    this.#lastRevision = revision
    return this.#lastValue
  }

  get(key: ByteString): unknown {
    const value = this.find(key)
    return value === undefined ? undefined : this.decode(key, value)
  }

  decode(key: ByteString, value: ByteString): unknown {
    return freeze(decodeRow(this.upgrade(key, value)))
  }

  /** The row in the declared version. Throws `ERR_HOTPAIR_MIGRATE`. */
  upgrade(key: ByteString, value: ByteString): ByteString {
    const { version, migrate } = this.declared
    const from = versionOfRow(value)
    if (from === version) return value
    const refusal = this.database.guard?.refusalOf(this.migration)
    if (refusal) throw new TableError('ERR_HOTPAIR_MIGRATE', refusal)
    try {
      const row = migrate?.(decodeRow(value), from, decodeKey(key))
      // An unhandled rejection would end the process.
      if (isThenable(row)) row.then(undefined, () => {})
      return this.encode(row)
    } catch (cause) {
      const text = `migrate() of ${this.label} failed for a row of version ${from}: ${reasonOf(cause)}`
      throw new TableError('ERR_HOTPAIR_MIGRATE', text, { cause })
    }
  }

  encode(row: unknown): ByteString {
    const { rowBytes } = this.database.limits
    const value = encodeRow(row, this.declared.version)
    if (value.length <= rowBytes) return value
    const text = `a row of ${value.length} bytes in ${this.label} exceeds limits.rowBytes (${rowBytes})`
    throw new TableError('ERR_HOTPAIR_ROW_TOO_LARGE', text)
  }

  /** Stores or deletes a row. Returns whether there was one. */
  put(key: ByteString, after: ByteString | undefined): boolean {
    const { database, stored } = this
    database.checkWritable()
    if (!stored) throw new TableError('ERR_HOTPAIR_INVARIANT', `the catalog lacks ${this.label}`)
    const before = this.find(key)
    if (before !== after) {
      database.monitor?.onWrite?.(this.declared, key)
      database.write(this.withIndexes(stored, { space: stored.space, key, before, after }, true))
    }
    return before !== undefined
  }

  /** The change of a row, and then those of its index entries. */
  withIndexes({ indexes }: StoredTable, change: Change, isChecked: boolean): Change[] {
    const { key, before, after } = change
    const changes = [change]
    if (indexes.length === 0) return changes
    // Not the handler's own object, whose getters and hidden fields a later deletion would not see.
    const [oldRow, newRow] = [before && decodeRow(before), after && decodeRow(after)]
    for (const index of indexes) {
      const { space } = index
      const isOwn = isChecked && index.isAdopted && this.declared.indexes.get(index.name)
      const removed = before && valuesOf(index, oldRow)
      const added = after && (isOwn ? checkedValuesOf : valuesOf)(index, newRow)
      if (removed === added) continue
      if (added && isChecked && index.isUnique) this.#checkUnique(index, added)
      if (removed) {
        const entry = removed + key
        const held = index.buildFrom === undefined ? '' : this.database.store.get(space, entry)
        changes.push({ space, key: entry, before: held, after: undefined })
      }
      if (added) changes.push({ space, key: added + key, before: undefined, after: '' })
    }
    return changes
  }

  #checkUnique(index: StoredIndex, values: ByteString): void {
    if (hasNull(values)) return
    if (!isReady(index)) throw this.database.awaitIndex()
    if (keysWith(this.database.store, index, values).length === 0) return
    const text = `another row of ${this.label} has the same values in the unique index ${JSON.stringify(index.name)}`
    throw new TableError('ERR_HOTPAIR_DUPLICATE', text)
  }
}

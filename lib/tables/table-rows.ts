/** Reads and writes the rows of one declared table by their encoded keys, and keeps its indexes. */

import { isDeepStrictEqual } from 'node:util'
import type { HandlerRun } from '../api/program.js'
import type { ByteString } from '../ports/rows.js'
import { attempt } from '../util/attempt.js'
import {
  awaitsRewrite,
  type Bindings,
  hasMixedRows,
  isReady,
  type StoredIndex,
  type StoredTable,
} from './catalog.js'
import { fieldOf } from './checks.js'
import { RowConversion } from './conversion.js'
import type { Database } from './database.js'
import { HandlerOrigin } from './handler-origin.js'
import {
  checkedValuesOf,
  endOfValues,
  fitValuesOf,
  hasNull,
  keysWith,
  unfitFieldsOf,
  valuesOf,
} from './index-entries.js'
import { encodeKey } from './keys.js'
import type { MissedRows } from './missed-rows.js'
import { decodeRow, freeze, versionOfRow } from './rows.js'
import {
  type DeclaredIndex,
  type DeclaredTable,
  hasFields,
  labelOfTable,
  migrationOf,
} from './schema.js'
import type { AnyFunction } from './source-scan.js'
import type { Origin } from './stored-values.js'
import { TableError } from './table-error.js'
import type { Change } from './undo-log.js'

/** Whether the entries of `index` have the values of the rows that this code's handlers see. */
export function isCurrent(
  database: Database,
  { table, declared }: { readonly table: StoredTable; readonly declared: DeclaredTable },
  index: StoredIndex,
): boolean {
  if (!isReady(index)) return false
  const isUnknown = awaitsRewrite(table, declared, database.code)
  return !isUnknown || database.leavesAlone(declared, index)
}

export class TableRows {
  readonly database: Database
  readonly declared: DeclaredTable
  readonly conversion: RowConversion
  /** Names the table in a message. */
  readonly label: string
  readonly migration: HandlerRun
  /** Until a schema has been seen to change its own output. */
  #isWatched = true
  /** The last lookup, since a write usually follows a read of its row. */
  #lastKey = ''
  #lastValue: ByteString | undefined
  #lastRevision = -1
  #givenKey: unknown = 0
  #encodedKey = encodeKey(0)
  /** This table's entry in `#bindings`. */
  #stored: StoredTable | undefined
  #bindings: Bindings | undefined

  constructor(database: Database, declared: DeclaredTable) {
    this.database = database
    this.declared = declared
    this.conversion = new RowConversion(declared, database)
    this.label = labelOfTable(declared)
    this.migration = migrationOf(declared)
  }

  /** Undefined until a primary has declared the table. Throws if this code is too old for its rows. */
  get stored(): StoredTable | undefined {
    const { name, version } = this.declared
    const { bindings } = this.database
    if (bindings !== this.#bindings) {
      this.#stored = bindings.get(name)
      this.#bindings = bindings
    }
    const stored = this.#stored
    if (stored === undefined || stored.version <= version || this.#isEmpty(stored.space))
      return stored
    const text = `${this.label} has version ${stored.version}, but this code knows only version ${version}; deploy the newer code`
    throw this.database.obstruct(new TableError('ERR_HOTPAIR_TABLE_VERSION', text))
  }

  /** Set in a command, if a lookup in this table can miss a row by mistake. */
  get missedRows(): MissedRows | undefined {
    const { declared, database } = this
    const canMiss = declared.key !== undefined && declared.convertLookups === undefined
    return canMiss ? database.missedRowsOf(declared) : undefined
  }

  /** For a read that depends on every row. */
  get space(): number | undefined {
    this.database.monitor?.onRead?.(this.declared)
    return this.stored?.space
  }

  get size(): number {
    const { space } = this
    if (space === undefined) return 0
    this.database.reads?.addSize(space)
    return this.database.store.count(space)
  }

  /** A read of an empty table skips checks that its first row may fail. */
  #isEmpty(space: number): boolean {
    const isEmpty = this.database.store.count(space) === 0
    if (isEmpty) this.database.reads?.addSize(space)
    return isEmpty
  }

  /** Undefined if there is nothing to index yet. Throws unless the index is ready. */
  indexOf(declared: DeclaredIndex): StoredIndex | undefined {
    const { stored, space } = this
    const index = stored?.indexes.find((each) => hasFields(each, declared))
    if (stored === undefined || space === undefined || this.#isEmpty(space)) return index
    if (index && this.#isCurrent(stored, index)) return index
    throw this.database.awaitIndex(stored, index)
  }

  #isCurrent(table: StoredTable, index: StoredIndex): boolean {
    return isCurrent(this.database, { table, declared: this.declared }, index)
  }

  /**
   * Undefined if all entries of `index` can be trusted. Otherwise the function is false for an entry
   * without a row, and throws for a row whose place in the index is not known. Without `checksOldRows`,
   * it relies on the rehearsal, which has found that `migrate` leaves the index alone.
   */
  verifierOf(
    index: StoredIndex,
    checksOldRows: boolean,
  ): ((entry: ByteString) => boolean) | undefined {
    const { stored, declared, database } = this
    const hasOldRows =
      checksOldRows && (stored?.rewrite !== undefined || stored?.version !== declared.version)
    const mayBeLeft =
      index.fields.length > 1 && (database.format < 2 || index.repairFrom !== undefined)
    if (!hasOldRows && !mayBeLeft) return undefined
    return (entry) => {
      const values = entry.slice(0, endOfValues(index, entry))
      if (!hasOldRows && !hasNull(values)) return true
      const key = entry.slice(values.length)
      const value = this.find(key)
      const hasValues = (row: unknown) =>
        valuesOf(index, row, 2) === values || valuesOf(index, row, 1) === values
      if (value === undefined || !hasValues(decodeRow(value))) return false
      const converted = checksOldRows ? this.upgrade(key, value) : value
      if (converted === value || hasValues(decodeRow(converted))) return true
      const text = `migrate() of ${this.label} gives another result than before, so the index ${JSON.stringify(index.name)} cannot place a row`
      throw database.obstruct(new TableError('ERR_HOTPAIR_MIGRATE', text))
    }
  }

  /** Remembers the last key, unless that is an array or a date, which may change. */
  encodeKey(key: unknown): ByteString {
    if (typeof key === 'object') return this.#encodeNewKey(key)
    if (key !== this.#givenKey) {
      this.#encodedKey = this.#encodeNewKey(key)
      this.#givenKey = key
    }
    return this.#encodedKey
  }

  #encodeNewKey(key: unknown): ByteString {
    try {
      return encodeKey(key)
    } catch (error) {
      throw error instanceof TableError
        ? new TableError(error.code, `${this.label}: ${error.message}`)
        : error
    }
  }

  find(key: ByteString): ByteString | undefined {
    const { store, revision, monitor, reads } = this.database
    monitor?.onRead?.(this.declared, key)
    if (reads && this.stored) reads.addKey(this.stored.space, key)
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
    const current = this.upgrade(key, value)
    this.onSeen(key, current)
    return freeze(decodeRow(current))
  }

  /** The row in the declared version. Throws `ERR_HOTPAIR_MIGRATE`. */
  upgrade(key: ByteString, value: ByteString): ByteString {
    if (versionOfRow(value) === this.declared.version) return value
    const { database } = this
    try {
      const refusal = database.guard?.refusalOf(this.migration) ?? this.#ambiguityOf(value)
      if (refusal) throw new TableError('ERR_HOTPAIR_MIGRATE', refusal)
      return this.conversion.migrate(key, value)
    } catch (error) {
      throw error instanceof TableError ? database.obstruct(error) : error
    }
  }

  /** Among rows of two earlier versions, one function is wrong for some, unless an operator accepts it. */
  #ambiguityOf(value: ByteString): string | undefined {
    const ambiguity = this.conversion.ambiguityOf(value)
    const { declared, database } = this
    const stored = ambiguity === undefined || declared.behavesAs04 ? undefined : this.stored
    const isDue = stored !== undefined && awaitsRewrite(stored, declared, database.code)
    return isDue && hasMixedRows(stored, declared) ? ambiguity : undefined
  }

  /** Stores a row, and returns it as the schema has given it. */
  set(key: ByteString, given: unknown, change?: AnyFunction): unknown {
    const { conversion, declared } = this
    // Code that is too old must say so before its schema refuses the row, since that call can be repeated.
    if (declared.row) void this.stored
    const { conversions } = conversion
    const row = declared.row
      ? conversion.checkRow(given, { key, origin: this.originOf(key, change) })
      : given
    if (declared.expires) conversion.checkExpiry(row, { key, before: this.find(key), input: given })
    const value = conversion.encode(row)
    this.put(key, value)
    if (change) this.onSeen(key, value)
    // In production, a row that the schema takes as it is costs no second run.
    const isSuspect = conversion.conversions > conversions || this.database.isDevelopment
    if (isSuspect && this.#isWatched) this.#watchSchemas(key, value)
    return row
  }

  /** Where the values of a row may come from that the running handler, or its `change`, writes. */
  originOf(key: ByteString, change?: AnyFunction): Origin {
    return new HandlerOrigin(this, key, change)
  }

  /** The running handler has got this row. */
  onSeen(key: ByteString, value: ByteString): void {
    const { declared: table, database } = this
    if (table.row && database.transaction)
      database.seen.add({ table, schema: table.row, key, value })
  }

  #watchSchemas(key: ByteString, value: ByteString): void {
    const { conversion, database } = this
    const find = () =>
      (database.isDevelopment ? conversion.repeatedChangeOf('key', key) : undefined) ??
      conversion.repeatedChangeOf('row', value)
    const change = database.guard ? database.guard.runExempt(find) : find()
    if (change === undefined) return
    this.#isWatched = false
    database.warn(new TableError('ERR_HOTPAIR_ROW_INVALID', change))
  }

  /** Stores or deletes a row. Returns whether there was one. */
  put(key: ByteString, after: ByteString | undefined): boolean {
    const { database, declared, stored } = this
    database.checkWritable()
    if (!stored) throw new TableError('ERR_HOTPAIR_INVARIANT', `the catalog lacks ${this.label}`)
    if (after !== undefined && stored.version !== declared.version)
      throw database.awaitStep(database.rehearsal.requestVersion(declared))
    const before = this.find(key)
    if (before !== after) {
      database.monitor?.onWrite?.(declared, key)
      database.write(this.withIndexes(stored, { space: stored.space, key, before, after }, true))
      database.rehearsal.onWritten(declared, key)
    }
    return before !== undefined
  }

  /** The change of a row, and then those of its index entries. */
  withIndexes(table: StoredTable, change: Change, isChecked: boolean): Change[] {
    const { key, before, after } = change
    const changes = [change]
    if (table.indexes.length === 0) return changes
    const { store, format } = this.database
    // Not the handler's own object, whose getters and hidden fields a later deletion would not see.
    const [oldRow, newRow] = [before && decodeRow(before), after && decodeRow(after)]
    for (const index of table.indexes) {
      const { space } = index
      const removed = before && (fitValuesOf(index, oldRow) ?? this.#unfitEntry(index, key, oldRow))
      let added = after && fitValuesOf(index, newRow)
      if (after && added === undefined) {
        if (isChecked && index.isAdopted && this.declared.indexes.get(index.name))
          this.checkFields(index, change, newRow)
        added = valuesOf(index, newRow, format)
      }
      const isNew = removed !== added || (isChecked && this.#mayHaveMoved(table, index, change))
      if (added && isNew && isChecked && index.isUnique) this.#checkUnique(table, index, added)
      if (removed === added) continue
      if (removed) {
        const entry = removed + key
        const held = index.buildFrom === undefined ? '' : store.get(space, entry)
        changes.push({ space, key: entry, before: held, after: undefined })
      }
      if (added) changes.push({ space, key: added + key, before: undefined, after: '' })
    }
    return changes
  }

  /** Whether handlers may have seen other values in a unique index than the row's entry has. */
  #mayHaveMoved(table: StoredTable, index: StoredIndex, { key, before }: Change): boolean {
    if (!index.isUnique || !before || versionOfRow(before) === this.declared.version) return false
    if (this.#isCurrent(table, index)) return false
    const seen = attempt(() => this.upgrade(key, before))
    return !seen || valuesOf(index, decodeRow(seen), 2) !== valuesOf(index, decodeRow(before), 2)
  }

  /** The values under which a row with an unfit field is in the index, in either format. */
  #unfitEntry(index: StoredIndex, key: ByteString, row: unknown): ByteString {
    const values = valuesOf(index, row, 2)
    return this.database.store.get(index.space, values + key) === ''
      ? values
      : valuesOf(index, row, 1)
  }

  /** Throws for a field that is unfit for the index, unless the row leaves it as it was. */
  checkFields(
    index: StoredIndex | DeclaredIndex,
    { key, before }: Pick<Change, 'key' | 'before'>,
    row: unknown,
  ): void {
    const found = before && decodeRow(this.upgrade(key, before))
    const wereUnfit = unfitFieldsOf(index, found)
    const isLeft = (field: string) =>
      wereUnfit.includes(field) && isDeepStrictEqual(fieldOf(found, field), fieldOf(row, field))
    if (!unfitFieldsOf(index, row).every(isLeft)) checkedValuesOf(index, row)
  }

  #checkUnique(table: StoredTable, index: StoredIndex, values: ByteString): void {
    if (hasNull(values)) return
    if (!this.#isCurrent(table, index)) throw this.database.awaitIndex(table, index)
    if (keysWith(this.database.store, index, values).length === 0) return
    const text = `another row of ${this.label} has the same values in the unique index ${JSON.stringify(index.name)}`
    throw new TableError('ERR_HOTPAIR_DUPLICATE', text)
  }
}

/** The steps of the maintenance. Each takes a batch of entries, and returns the new catalog entry. */

import { reasonOf } from '../api/errors.js'
import type { ByteString } from '../ports/rows.js'
import type { Rewrite, StoredIndex, StoredTable } from './catalog.js'
import { describeKey } from './checks.js'
import type { Database } from './database.js'
import { endOfValues, hasNull, valuesOf } from './index-entries.js'
import { afterAll, decodeKey, successorOf } from './keys.js'
import { decodeRow } from './rows.js'
import type { DeclaredTable } from './schema.js'
import { TableRows } from './table-rows.js'
import { growthOf } from './transaction.js'

/** A step takes about a millisecond. */
const batchRows = 256
const batchBytes = 262_144
const maxErrorLength = 500

export class Jobs {
  readonly #database: Database

  constructor(database: Database) {
    this.#database = database
  }

  build(table: StoredTable, index: StoredIndex): StoredTable {
    const { format } = this.#database
    const buildFrom = this.#batch(table.space, index.buildFrom, (key, value) =>
      this.put(index.space, valuesOf(index, decodeRow(value), format) + key, ''),
    )
    return withIndex(table, { ...index, buildFrom })
  }

  /** Moves the entries of rows with an unfit field to the present format. Only those with a null differ. */
  repair(table: StoredTable, index: StoredIndex): StoredTable {
    const { store, format } = this.#database
    const repairFrom = this.#batch(index.space, index.repairFrom, (entry) => {
      const end = endOfValues(index, entry)
      if (!hasNull(entry.slice(0, end))) return
      const key = entry.slice(end)
      const value = store.get(table.space, key)
      const right = value && valuesOf(index, decodeRow(value), format) + key
      if (right === entry) return
      this.put(index.space, entry, undefined)
      if (right) this.put(index.space, right, '')
    })
    return withIndex(table, { ...index, repairFrom })
  }

  drop(table: StoredTable, space: number): StoredTable {
    const next = this.#batch(space, '', (key) => this.put(space, key, undefined))
    return next ? table : { ...table, dropped: table.dropped.filter((each) => each !== space) }
  }

  /** Stops at the first duplicate, until that is gone. */
  check(table: StoredTable, index: StoredIndex): StoredTable {
    let previous = ''
    let duplicate: ByteString | undefined
    const next = this.#batch(index.space, index.checkFrom, (entry) => {
      const values = entry.slice(0, endOfValues(index, entry))
      if (values === previous && !hasNull(values)) duplicate ??= values
      previous = values
    })
    // The next batch repeats the last entry, which its successor may equal.
    const checkFrom = duplicate ?? (next && !hasNull(previous) ? previous : next)
    return withIndex(table, { ...index, checkFrom, hasDuplicate: duplicate !== undefined })
  }

  /** A row for which `migrate` fails stays as it is. */
  rewrite(table: StoredTable, declared: DeclaredTable, progress: Rewrite): StoredTable {
    const database = this.#database
    const rows = new TableRows(database, declared)
    const { space } = table
    const touched = new Set<number>()
    let { failures, error, code } = progress
    const isSpent = database.guard?.beginSlice?.()
    let count = 0
    const from = this.#batch(space, progress.from, (key, before) => {
      if (count++ > 0 && isSpent?.()) return 'stop'
      let after = before
      try {
        after = database.runGuarded(rows.migration, () => rows.upgrade(key, before))
      } catch (cause) {
        failures += 1
        error ??= `key ${describeKey(decodeKey(key))}: ${reasonOf(cause)}`.slice(0, maxErrorLength)
        code = database.code
      }
      if (after === before) return undefined
      const changes = rows.withIndexes(table, { space, key, before, after }, false)
      if (!database.headroom.admitsRewrite(table, growthOf(changes))) return 'stop'
      for (const change of changes) touched.add(change.space)
      return void database.write(changes)
    })
    const isRunning = from !== undefined
    const indexes = table.indexes.map((index) => {
      if (!index.isStale && !touched.has(index.space)) return index
      const checkFrom = index.isUnique ? '' : undefined
      return {
        ...index,
        isStale: isRunning,
        checkFrom,
        hasDuplicate: false,
        changedIn: table.version,
      }
    })
    const rewrite = { ...progress, from, failures, error, code }
    return { ...table, indexes, rewrite: isRunning || failures > 0 ? rewrite : undefined }
  }

  put(space: number, key: ByteString, after: ByteString | undefined): void {
    const before = this.#database.store.get(space, key)
    if (before !== after) this.#database.write([{ space, key, before, after }])
  }

  /** Visits the next entries of a space. Returns where to continue, or undefined at its end. */
  #batch(
    space: number,
    from: ByteString | undefined,
    visit: (key: ByteString, value: ByteString) => unknown,
  ): ByteString | undefined {
    const { store } = this.#database
    const transaction = this.#database.checkWritable()
    const maxBytes = transaction.records.length + batchBytes
    const range = { from: from ?? '', to: afterAll, reverse: false }
    const batch = store.scan(space, { ...range, limit: batchRows })
    for (let at = 0; at < batch.length && transaction.records.length < maxBytes; at += 2) {
      const key = batch[at] ?? ''
      if (visit(key, batch[at + 1] ?? '') === 'stop') break
      range.from = successorOf(key)
    }
    return store.scan(space, { ...range, limit: 1 }).length > 0 ? range.from : undefined
  }
}

function withIndex(table: StoredTable, index: StoredIndex): StoredTable {
  const indexes = table.indexes.map((each) => (each.space === index.space ? index : each))
  return { ...table, indexes }
}

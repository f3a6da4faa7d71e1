/** Describes the tables for `status()`. It reads only the catalog and counters, and shows no key or row. */

import type { DatabaseStatus, IndexStatus, TableStatus } from '../api/service-status.js'
import { isReady, type StoredIndex } from './catalog.js'
import type { Database } from './database.js'
import { type DeclaredIndex, hasFields, indexesOf } from './schema.js'

export function statusOfDatabase(database: Database): DatabaseStatus {
  const { store, catalog, schema, limits } = database
  const names = new Set([...schema.keys(), ...catalog.tables.keys()])
  return {
    bytes: { used: store.bytes, limit: limits.tableBytes },
    memoryBytes: store.memoryBytes,
    tables: Array.from(names, (name) => statusOfTable(database, name)),
  }
}

function statusOfTable({ store, catalog, schema }: Database, name: string): TableStatus {
  const [stored, declared] = [catalog.tables.get(name), schema.get(name)]
  const { indexes = [], rewrite } = stored ?? {}
  const rows = stored ? store.count(stored.space) : 0
  // The catalog gets an empty table's indexes only with the next call.
  const planned = indexesOf(declared).filter((own) => !indexes.some((each) => hasFields(each, own)))
  return {
    name,
    rows,
    version: stored?.version ?? declared?.version ?? 1,
    declaredVersion: declared?.version,
    isRewriting: rewrite?.from !== undefined,
    failedRows: rewrite?.failures ?? 0,
    indexes: [
      ...indexes.map((index) => statusOfIndex(index, isReady(index))),
      ...planned.map((index) => statusOfIndex(index, rows === 0)),
    ],
  }
}

function statusOfIndex(index: StoredIndex | DeclaredIndex, isReady: boolean): IndexStatus {
  const { name, fields, isUnique } = index
  const hasDuplicates = 'hasDuplicate' in index && index.hasDuplicate === true
  return { name, fields: [...fields], isUnique, isReady, hasDuplicates }
}

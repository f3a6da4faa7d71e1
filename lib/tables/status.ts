/** Describes the tables for `status()`. It shows no row, and only the keys that a rehearsal has found. */

import type { ProblemMessages } from '../api/problems.js'
import type { DatabaseStatus, IndexStatus, TableStatus } from '../api/service-status.js'
import { isReady, type StoredIndex, type StoredTable } from './catalog.js'
import type { Database } from './database.js'
import {
  type DeclaredIndex,
  type DeclaredTable,
  hasFields,
  indexesOf,
  labelOfIndex,
  labelOfTable,
} from './schema.js'

export function statusOfDatabase(database: Database): DatabaseStatus {
  const { store, catalog, schema, bindings, limits } = database
  const rehearsal = database.rehearsal.status
  const undeclared = [...catalog.tables.values()].filter((each) => !database.declarationOf(each))
  return {
    bytes: { used: store.bytes, limit: limits.tableBytes },
    memoryBytes: store.memoryBytes,
    tables: [
      ...Array.from(schema.values(), (each) =>
        statusOfTable(database, bindings.get(each.name), each),
      ),
      ...undeclared.map((each) => statusOfTable(database, each, undefined)),
    ],
    ...(rehearsal && { rehearsal }),
  }
}

function statusOfTable(
  { store }: Database,
  stored: StoredTable | undefined,
  declared: DeclaredTable | undefined,
): TableStatus {
  const { name = '' } = declared ?? stored ?? {}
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

/** What stays in force, or takes room, although this code does not show it. */
export function undeclaredProblems(database: Database): ProblemMessages {
  const problems: Partial<Record<'table-undeclared' | 'index-undeclared', string>> = {}
  for (const table of database.catalog.tables.values()) {
    const declared = database.declarationOf(table)
    const rows = database.store.count(table.space)
    if (declared === undefined && rows > 0) {
      const successor = [...database.schema.values()].find(({ formerNames }) =>
        formerNames.includes(table.name),
      )
      const advice = successor
        ? `renamed does not apply, because ${labelOfTable(successor)} exists already and has had rows or has the name of a handler, so`
        : `if it has a new name, add renamed: { ${JSON.stringify(table.name)}: NAME }, and otherwise`
      problems['table-undeclared'] ??=
        `${labelOfTable(table)} has rows (${rows}), but this code does not declare it; ${advice} declare it and delete or move its rows`
    }
    const isKnown = (index: StoredIndex) =>
      declared?.indexes.has(index.name) || indexesOf(declared).some((own) => hasFields(own, index))
    const index = declared && table.indexes.find((each) => each.isUnique && !isKnown(each))
    if (index === undefined) continue
    problems['index-undeclared'] ??=
      `the unique ${labelOfIndex(table, index)} refuses duplicates, but this code does not declare it; to remove it, declare indexes: { ${JSON.stringify(index.name)}: null }`
  }
  return problems
}

/**
 * What the store holds: its tables and indexes, and the progress of their maintenance. The catalog is
 * in space 0, so it is replicated and stored like any row, as JSON: keep the field names. Release 0.4.0
 * reads it too, and ignores the fields that it does not know.
 *
 * It keeps what the running code does not declare, so that a rollback loses nothing.
 */

import type { ServiceLimits } from '../api/service.js'
import type { ByteString, RowStore } from '../ports/rows.js'
import { afterAll, encodeKey, successorOf } from './keys.js'
import { decodeRow } from './rows.js'
import type { DeclaredTable, Schema } from './schema.js'

export const catalogSpace = 0
/** See `kept.ts`. It is above all that tables and indexes can take. */
export const keptSpace = 8_191
/** See `import-progress.ts`. */
export const importSpace = 8_190
export const catalogVersion = 1
export const limitsKey: ByteString = encodeKey(0)

export interface StoredIndex {
  readonly name: string
  readonly space: number
  readonly fields: readonly string[]
  readonly isUnique: boolean
  /** A primary has declared it, and not only a standby. */
  readonly isAdopted: boolean
  /** The rows from this key on may lack their entries. */
  readonly buildFrom?: ByteString | undefined
  /** The unfinished rewrite changes its entries. */
  readonly isStale?: boolean | undefined
  /** The entries from here on may be older than the constraint. */
  readonly checkFrom?: ByteString | undefined
  /** Several rows had the values in `checkFrom`. */
  readonly hasDuplicate?: boolean | undefined
  /** The entries from here on may have another `Writer.format`. */
  readonly repairFrom?: ByteString | undefined
  /** Release 0.4.0 has begun the build, which may therefore use the reserve. */
  readonly isInherited?: boolean | undefined
  /** The version of the rows that has last given it other entries. Earlier cursors are refused. */
  readonly changedIn?: number | undefined
}

export interface Rewrite {
  /** The next key. Undefined once only the rows are left for which `migrate` has failed. */
  readonly from: ByteString | undefined
  readonly failures: number
  /** The first failure. */
  readonly error?: string | undefined
  /** The fingerprint of the code that has failed. */
  readonly code?: string | undefined
  /**
   * The fingerprint of the code that may run it, and for which `isStale` holds. Other code rehearses
   * first. Empty if no code may yet, and absent if release 0.4.0 has run it.
   */
  readonly by?: string | undefined
  /**
   * An earlier rewrite has left rows behind, so the table has rows of several earlier versions. Absent
   * if release 0.4.0 has raised the version.
   */
  readonly isMixed?: boolean | undefined
}

export interface StoredTable {
  readonly name: string
  /** Code that has one of these and not `name` uses this table, as after a rollback. */
  readonly formerNames?: readonly string[] | undefined
  /** It has had rows beside a table of its former name, and never takes that one's. */
  readonly isSeparate?: boolean | undefined
  readonly space: number
  /** No row has a later one. */
  readonly version: number
  readonly rewrite?: Rewrite | undefined
  readonly indexes: readonly StoredIndex[]
  /** The spaces of removed indexes that still have entries. */
  readonly dropped: readonly number[]
}

/** Describes the last primary. It is stored among the limits, where a primary of 0.4.0 erases it. */
export interface Writer {
  /** 1 is what release 0.4.0 can maintain (docs/PROTOCOL.md#table-formats). */
  readonly format: 1 | 2
  /** The fingerprint of the code. */
  readonly code: string
  /** The service's `version`, and the digest of its `migrate`. */
  readonly version?: string | undefined
  readonly migrate?: string | undefined
  /** The `expires` field of each table that has one. Absent before release 0.6.0. */
  readonly expires?: Readonly<Record<string, string>> | undefined
}

export interface Catalog {
  /** Those of the last primary, by which every member keeps the bookkeeping. */
  readonly limits: ServiceLimits | undefined
  readonly writer: Writer | undefined
  readonly tables: ReadonlyMap<string, StoredTable>
}

export function keyOfTable({ space }: StoredTable): ByteString {
  return encodeKey(space)
}

export function readCatalog(store: RowStore): Catalog {
  const tables = new Map<string, StoredTable>()
  let head: Omit<Catalog, 'tables'> = { limits: undefined, writer: undefined }
  for (let from = ''; ;) {
    const [key, value] = store.scan(catalogSpace, { from, to: afterAll, reverse: false, limit: 1 })
    if (key === undefined || value === undefined) return { ...head, tables }
    const { writer, ...entry } = Object(decodeRow(value))
    if (key === limitsKey) head = { limits: entry, writer }
    else tables.set(entry.name, entry)
    from = successorOf(key)
  }
}

export function isReady({ buildFrom, isStale }: StoredIndex): boolean {
  return buildFrom === undefined && !isStale
}

/** Whether the table may have rows that this code converts, and no rewrite by this code has begun. */
export function awaitsRewrite(
  { version, rewrite }: StoredTable,
  declared: DeclaredTable,
  code: string,
): boolean {
  if (version !== declared.version) return version < declared.version
  return rewrite !== undefined && rewrite.by !== code
}

/** Whether `declared` may find rows of several earlier versions, because a rewrite has left some behind. */
export function hasMixedRows({ version, rewrite }: StoredTable, declared: DeclaredTable): boolean {
  return rewrite !== undefined && (version < declared.version || rewrite.isMixed === true)
}

/** Release 0.4.0 has begun the rewrite to the stored version, so it may use the reserve, as it could there. */
export function hasInheritedRewrite({ rewrite }: StoredTable): boolean {
  return rewrite !== undefined && rewrite.isMixed === undefined
}

/** The stored table of each declared name. */
export type Bindings = ReadonlyMap<string, StoredTable>

/** A renamed table takes the rows of its former name, unless it has had rows of its own. */
export function bindTables(store: RowStore, { tables }: Catalog, schema: Schema): Bindings {
  const bound = new Map<string, StoredTable>()
  for (const { name, formerNames, sharesName } of schema.values()) {
    const own = tables.get(name)
    const names = own && (own.isSeparate || sharesName) ? [name] : [name, ...formerNames]
    const known = names.flatMap((each) => tables.get(each) ?? [])
    const filled = known.length > 1 ? known.find(({ space }) => store.count(space) > 0) : undefined
    const table = filled ?? known[0]
    if (table) bound.set(name, table)
  }
  const bindRest = (nameOf: (former: string) => string | undefined) => {
    for (const table of tables.values()) {
      const name = table.formerNames?.map(nameOf).findLast((each) => each && !bound.has(each))
      if (name !== undefined && ![...bound.values()].includes(table)) bound.set(name, table)
    }
  }
  bindRest((former) => schema.get(former)?.name)
  // Code that was rolled back has given the table yet another name.
  bindRest((former) => [...schema.values()].find((each) => each.formerNames.includes(former))?.name)
  return bound
}

/**
 * What the store holds: its tables and indexes, and the progress of their maintenance. The catalog is
 * in space 0, so it is replicated and stored like any row, as JSON: keep the field names.
 *
 * It keeps what the running code does not declare, so that a rollback loses nothing.
 */

import type { ServiceLimits } from '../api/service.js'
import type { ByteString, RowStore } from '../ports/rows.js'
import { afterAll, encodeKey, successorOf } from './keys.js'
import { decodeRow } from './rows.js'
import {
  type DeclaredIndex,
  type DeclaredTable,
  hasFields,
  indexesOf,
  type Schema,
} from './schema.js'

export const catalogSpace = 0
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
  /** The running rewrite changes its entries. */
  readonly isStale?: boolean | undefined
  /** The entries from here on may be older than the constraint. */
  readonly checkFrom?: ByteString | undefined
  /** Several rows had the values in `checkFrom`. */
  readonly hasDuplicate?: boolean | undefined
}

export interface Rewrite {
  /** The next key. Undefined once only the rows are left for which `migrate` has failed. */
  readonly from: ByteString | undefined
  readonly failures: number
  /** The first failure. */
  readonly error?: string | undefined
  /** The fingerprint of the code that has failed. Other code tries again. */
  readonly code?: string | undefined
}

export interface StoredTable {
  readonly name: string
  readonly space: number
  /** No row has a later one. */
  readonly version: number
  readonly rewrite?: Rewrite | undefined
  readonly indexes: readonly StoredIndex[]
  /** The spaces of removed indexes that still have entries. */
  readonly dropped: readonly number[]
}

export interface Catalog {
  /** Those of the last primary, by which every member keeps the bookkeeping. */
  readonly limits: ServiceLimits | undefined
  readonly tables: ReadonlyMap<string, StoredTable>
}

export function keyOfTable({ space }: StoredTable): ByteString {
  return encodeKey(space)
}

export function readCatalog(store: RowStore): Catalog {
  const tables = new Map<string, StoredTable>()
  let limits: ServiceLimits | undefined
  for (let from = ''; ; ) {
    const [key, value] = store.scan(catalogSpace, { from, to: afterAll, reverse: false, limit: 1 })
    if (key === undefined || value === undefined) return { limits, tables }
    const entry = Object(decodeRow(value))
    if (key === limitsKey) limits = entry
    else tables.set(entry.name, entry)
    from = successorOf(key)
  }
}

export function isReady({ buildFrom, isStale }: StoredIndex): boolean {
  return buildFrom === undefined && !isStale
}

interface Wanted {
  readonly schema: Schema
  readonly code: string
  /** Undefined unless the peer's code is known. */
  readonly peerIndexes: readonly DeclaredIndex[] | undefined
}

/** The entries that must be added or changed before the primary's code can run. */
export function planTables(store: RowStore, catalog: Catalog, wanted: Wanted): StoredTable[] {
  const spaces = freeSpaces(catalog)
  const allocate = () => spaces.next().value
  return [...new Set([...catalog.tables.keys(), ...wanted.schema.keys()])].flatMap((name) => {
    const known = catalog.tables.get(name)
    const stored = known ?? { name, space: allocate(), version: 1, indexes: [], dropped: [] }
    const own = wanted.schema.get(name)
    const parts = {
      // Older code has no say over a newer format.
      declared: own && own.version >= stored.version ? own : undefined,
      ofPeer: wanted.peerIndexes?.filter(({ table }) => table === name),
      start: store.count(stored.space) > 0 ? '' : undefined,
      code: wanted.code,
      allocate,
    }
    const planned = planIndexes(planVersion(stored, parts), parts)
    return JSON.stringify(planned) === JSON.stringify(known) ? [] : planned
  })
}

interface TableParts {
  readonly declared: DeclaredTable | undefined
  readonly ofPeer: readonly DeclaredIndex[] | undefined
  /** Where a pass over the rows begins. Undefined if there are none. */
  readonly start: ByteString | undefined
  readonly code: string
  allocate(): number
}

function planVersion(table: StoredTable, { declared, start, code }: TableParts): StoredTable {
  const hasOtherFailed = (table.rewrite?.code ?? code) !== code
  if (!declared || (declared.version === table.version && !hasOtherFailed)) return table
  const rewrite = start === undefined && !table.rewrite ? undefined : { from: '', failures: 0 }
  return { ...table, version: declared.version, rewrite }
}

function planIndexes(table: StoredTable, parts: TableParts): StoredTable {
  const { declared, ofPeer, start, allocate } = parts
  const own = indexesOf(declared)
  const wanted = [...own, ...(ofPeer ?? [])]
  const isKept = (index: StoredIndex) =>
    wanted.some((each) => hasFields(each, index)) ||
    (index.isAdopted ? !declared?.indexes.has(index.name) : ofPeer === undefined)
  const indexes = table.indexes.filter(isKept)
  for (const { name, fields } of wanted) {
    if (indexes.some((each) => hasFields(each, { fields }))) continue
    const flags = { isUnique: false, isAdopted: false }
    indexes.push({ name, space: allocate(), fields, ...flags, buildFrom: start })
  }
  const adopt = (index: StoredIndex): StoredIndex => {
    const given = own.find((each) => hasFields(each, index))
    // An index that is kept only for the peer must not refuse what this code allows.
    const isUnique = given?.isUnique ?? (index.isUnique && !declared?.indexes.has(index.name))
    const check = { isUnique, checkFrom: isUnique ? start : undefined, hasDuplicate: undefined }
    return {
      ...index,
      ...(given && { name: given.name, isAdopted: true }),
      ...(given && !index.isAdopted && table.rewrite?.from !== undefined && { isStale: true }),
      ...(isUnique !== index.isUnique && check),
    }
  }
  const dropped = table.indexes.filter((index) => !isKept(index)).map(({ space }) => space)
  return { ...table, indexes: indexes.map(adopt), dropped: [...table.dropped, ...dropped] }
}

function* freeSpaces({ tables }: Catalog): Generator<number, never> {
  const used = new Set(
    [...tables.values()].flatMap(({ space, indexes, dropped }) => [
      space,
      ...dropped,
      ...indexes.map((index) => index.space),
    ]),
  )
  for (let space = catalogSpace + 1; ; space += 1) if (!used.has(space)) yield space
}

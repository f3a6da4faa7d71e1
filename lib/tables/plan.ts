/** Works out how the catalog must change before the primary's code can run. It writes nothing. */

import type { ByteString } from '../ports/rows.js'
import {
  awaitsRewrite,
  type Catalog,
  catalogSpace,
  importSpace,
  keptSpace,
  type StoredIndex,
  type StoredTable,
  type Writer,
} from './catalog.js'
import type { Database } from './database.js'
import type { Permit } from './rehearsal.js'
import { type DeclaredIndex, type DeclaredTable, hasFields, indexesOf } from './schema.js'

interface Wanted {
  readonly writer: Writer
  readonly permit: Permit
  /** Undefined unless the peer's code is known. */
  readonly peerIndexes: readonly DeclaredIndex[] | undefined
}

export interface CatalogChanges {
  readonly changed: readonly StoredTable[]
  /** Empty tables whose name a renamed one takes. */
  readonly removed: readonly StoredTable[]
}

interface TableParts extends Pick<Wanted, 'writer' | 'permit'> {
  readonly database: Database
  readonly declared: DeclaredTable | undefined
  readonly ofPeer: readonly DeclaredIndex[] | undefined
  /** Where a pass over the rows begins. Undefined if there are none. */
  readonly start: ByteString | undefined
  allocate(): number
}

export function planTables(database: Database, wanted: Wanted): CatalogChanges {
  const { store, catalog, schema, bindings } = database
  const spaces = freeSpaces(catalog)
  const allocate = () => spaces.next().value
  const added = [...schema.values()]
    .filter(({ name }) => !bindings.has(name))
    .map(({ name, version }) => ({ name, space: allocate(), version, indexes: [], dropped: [] }))
  const [changed, removed]: [StoredTable[], StoredTable[]] = [[], []]
  const all: readonly StoredTable[] = [...catalog.tables.values(), ...added]
  for (const stored of all) {
    const isKnown = catalog.tables.get(stored.name) === stored
    const own = isKnown ? database.declarationOf(stored) : schema.get(stored.name)
    const names = [stored.name, ...(stored.formerNames ?? [])]
    const start = store.count(stored.space) > 0 ? '' : undefined
    const parts = {
      ...{ ...wanted, database, start, allocate },
      // Older code has no say over a newer format.
      declared: own && (own.version >= stored.version || start === undefined) ? own : undefined,
      ofPeer: wanted.peerIndexes?.filter(({ table }) => names.includes(table)),
    }
    const planned = planIndexes(planVersion(planName(stored, parts), parts), parts)
    const displaced = planned.name === stored.name ? undefined : catalog.tables.get(planned.name)
    if (displaced) removed.push(displaced)
    const dropped = [...planned.dropped, ...(displaced?.dropped ?? [])]
    if (!isKnown || JSON.stringify(planned) !== JSON.stringify(stored))
      changed.push({ ...planned, dropped })
  }
  const isRemoved = ({ space }: StoredTable) => removed.some((each) => each.space === space)
  return { changed: changed.filter((each) => !isRemoved(each)), removed }
}

/** Release 0.4.0 finds a table only by its stored name. */
function planName(table: StoredTable, parts: TableParts): StoredTable {
  const { database, declared, start, writer } = parts
  if (declared?.name === table.name) {
    const hasFormer = declared.formerNames.some((name) => database.catalog.tables.has(name))
    return hasFormer && start !== undefined ? { ...table, isSeparate: true } : table
  }
  if (declared === undefined || writer.format < 2) return table
  const isRolledBack = table.formerNames?.includes(declared.name)
  if (isRolledBack && !declared.formerNames.includes(table.name)) return table
  const earlier = (table.formerNames ?? []).filter((name) => name !== declared.name)
  return { ...table, name: declared.name, formerNames: [...earlier, table.name] }
}

/** The version rises only together with the first converted row, so that older code works until then. */
function planVersion(table: StoredTable, parts: TableParts): StoredTable {
  const { database, declared, start, writer, permit } = parts
  if (declared === undefined) return table
  const { version } = declared
  const { rewrite } = table
  const empty = () => ({ ...withStale(table, () => false), version, rewrite: undefined })
  if (version < table.version) return empty()
  if (!awaitsRewrite(table, declared, writer.code)) return table
  // Release 0.4.0 marks an index only once it has changed an entry.
  if (version === table.version && rewrite?.from !== undefined && rewrite.by === undefined)
    return { ...withStale(table, () => true), rewrite: { ...rewrite, by: writer.code } }
  const isWritten = version > table.version && database.rehearsal.isAwaited(declared)
  if (permit === 'nothing' || (permit === 'writes' && !isWritten)) return table
  if (start === undefined) return empty()
  const isMixed = version > table.version ? rewrite !== undefined : rewrite?.isMixed
  const begun = { from: '', failures: 0, isMixed }
  if (permit === 'writes') return { ...table, version, rewrite: { ...begun, by: '' } }
  const isStale = (index: StoredIndex) =>
    index.isStale || !database.rehearsal.leavesAlone(declared, index)
  return { ...withStale({ ...table, version }, isStale), rewrite: { ...begun, by: writer.code } }
}

function withStale(table: StoredTable, isStale: (index: StoredIndex) => boolean): StoredTable {
  const indexes = table.indexes.map((each) =>
    isStale(each)
      ? { ...each, isStale: true, changedIn: table.version }
      : { ...each, isStale: undefined },
  )
  return { ...table, indexes }
}

function planIndexes(table: StoredTable, parts: TableParts): StoredTable {
  const { database, declared, ofPeer, start, writer, allocate } = parts
  const own = indexesOf(declared)
  const wanted = [...own, ...(ofPeer ?? [])]
  const isKept = (index: StoredIndex) =>
    wanted.some((each) => hasFields(each, index)) ||
    (index.isAdopted ? !declared?.indexes.has(index.name) : ofPeer === undefined)
  const hasOtherFormat = (database.catalog.writer?.format ?? 1) !== writer.format
  const isInherited = ({ isAdopted, buildFrom }: StoredIndex) =>
    database.catalog.writer === undefined && isAdopted && buildFrom !== undefined
  const indexes = table.indexes
    .filter(isKept)
    .map((each) => (isInherited(each) ? { ...each, isInherited: true } : each))
    .map((each) =>
      hasOtherFormat && each.fields.length > 1 ? { ...each, repairFrom: start } : each,
    )
  const isRewriting = table.rewrite?.from !== undefined && table.rewrite.by !== ''
  for (const { name, fields } of wanted) {
    if (indexes.some((each) => hasFields(each, { fields }))) continue
    const flags = { isUnique: false, isAdopted: false, ...(isRewriting && { isStale: true }) }
    // An index on these fields may have been removed, with entries of an earlier version.
    const changedIn = table.version > 1 && start !== undefined ? table.version : undefined
    indexes.push({ name, space: allocate(), fields, ...flags, buildFrom: start, changedIn })
  }
  const adopt = (index: StoredIndex): StoredIndex => {
    const given = own.find((each) => hasFields(each, index))
    // An index that is kept only for the peer must not refuse what this code allows.
    const isUnique = given?.isUnique ?? (index.isUnique && !declared?.indexes.has(index.name))
    const check = { isUnique, checkFrom: isUnique ? start : undefined, hasDuplicate: undefined }
    return {
      ...index,
      ...(given && { name: given.name, isAdopted: true }),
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
    .add(keptSpace)
    .add(importSpace)
  for (let space = catalogSpace + 1; ; space += 1) if (!used.has(space)) yield space
}

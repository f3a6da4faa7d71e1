/** What a member tells its peer about its tables, and which tables a member's code cannot read. */

import type { Catalog, StoredTable } from './catalog.js'
import type { Database } from './database.js'
import { type DeclaredTable, indexesOf, nameOfIndex, type Schema } from './schema.js'

/** Release 0.4.0 lacks this name. */
const formatName = 'tables format 2'
/** Releases before 0.6.0 lack this one. */
const queueName = 'kept work 2'
const renamePrefix = 'renamed '
/** What the peer accepts as one of `Program.names`. */
const maxNameBytes = 800

/**
 * For `Program.names`, from which a primary learns which indexes its standby will need, and when it
 * leaves that one's code behind. The peer may know a table only by a former name.
 */
export function namesOfSchema(schema: Schema): readonly string[] {
  const namesOf = (table: DeclaredTable, name: string) => [
    ...indexesOf(table).map((index) => nameOfIndex({ ...index, table: name })),
    nameOfTable({ name, version: table.version }),
  ]
  const names = [...schema.values()].flatMap((table) =>
    [table.name, ...table.formerNames].flatMap((name) => namesOf(table, name)),
  )
  const renames = [...schema.values()].flatMap(({ name, formerNames, sharesName }) =>
    formerNames.map((former) => nameOfRename({ former, name, sharesName })),
  )
  const fitting = [...names, ...renames].filter((name) => Buffer.byteLength(name) <= maxNameBytes)
  return [...fitting, formatName, queueName]
}

function nameOfRename(rename: { former: string; name: string; sharesName: boolean }): string {
  return renamePrefix + JSON.stringify([rename.former, rename.name, rename.sharesName])
}

/** Whether the peer has the name of `table` only as a former one, and keeps to a table of the present one. */
export function isLeftBy(
  names: ReadonlySet<string>,
  table: StoredTable,
  { tables }: Catalog,
): boolean {
  const renames = (name: string, sharesName: boolean) =>
    names.has(nameOfRename({ former: table.name, name, sharesName }))
  return [...tables.values()].some(
    ({ name, isSeparate }) => renames(name, true) || (isSeparate && renames(name, false)),
  )
}

export function readsMessageQueue(names: ReadonlySet<string>): boolean {
  return names.has(queueName)
}

export function isOlderRelease(names: ReadonlySet<string>): boolean {
  return !names.has(formatName)
}

function nameOfTable({ name, version }: Pick<DeclaredTable, 'name' | 'version'>): string {
  return `table ${version} ${JSON.stringify(name)}`
}

/** The first table with rows of which `names` has an earlier version. Code that lacks a table never reads it. */
export function findNewerTable(
  { catalog, store }: Database,
  names: ReadonlySet<string>,
): StoredTable | undefined {
  for (const table of catalog.tables.values()) {
    if (table.version === 1 || isLeftBy(names, table, catalog)) continue
    if (store.count(table.space) === 0 && !isOlderRelease(names)) continue
    const formerNames = table.formerNames?.filter((name) => !catalog.tables.has(name)) ?? []
    for (let version = 1; version < table.version; version += 1) {
      if ([table.name, ...formerNames].some((name) => names.has(nameOfTable({ name, version }))))
        return table
    }
  }
  return undefined
}

/** The same for this member's code. */
export function findOutdatedTable({ bindings, schema, store }: Database): StoredTable | undefined {
  for (const [name, table] of bindings) {
    const isNewer = table.version > (schema.get(name)?.version ?? table.version)
    if (isNewer && store.count(table.space) > 0) return table
  }
  return undefined
}

/** Whether the code with `names` can read the table that this member's cannot, and is outdated for no other. */
export function needsCodeOf(database: Database, names: ReadonlySet<string>): boolean {
  const table = findOutdatedTable(database)
  if (table === undefined || findNewerTable(database, names) !== undefined) return false
  const suffix = ` ${JSON.stringify(table.name)}`
  return [...names].some((name) => /^table \d+( .*)$/s.exec(name)?.[1] === suffix)
}

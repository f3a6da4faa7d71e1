/** Finds the tables whose rows a member's code cannot read. */

import type { Catalog, StoredTable } from './catalog.js'
import type { DeclaredTable } from './schema.js'

/** As one of `Program.names`, so that a primary knows at once when it leaves its standby's code behind. */
export function nameOfTable({ name, version }: Pick<DeclaredTable, 'name' | 'version'>): string {
  return `table ${version} ${JSON.stringify(name)}`
}

/** The first table of which `names` has an earlier version. Code that lacks a table never reads it. */
export function findNewerTable(
  { tables }: Catalog,
  names: ReadonlySet<string>,
): StoredTable | undefined {
  for (const table of tables.values()) {
    for (let version = 1; version < table.version; version += 1) {
      if (names.has(nameOfTable({ name: table.name, version }))) return table
    }
  }
  return undefined
}

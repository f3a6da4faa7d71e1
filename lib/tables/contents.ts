import type { HandlerGuard } from '../api/program.js'
import type { TableLimits } from '../api/tables.js'
import type { RowStore } from '../ports/rows.js'
import type { Bindings, Catalog, StoredTable, Writer } from './catalog.js'
import type { Room } from './room.js'
import type { DeclaredTable, Schema } from './schema.js'

/** What the parts of a `Database` that never write need of it. */
export interface Contents {
  readonly store: RowStore
  readonly schema: Schema
  readonly limits: TableLimits
  /** The fingerprint of the code. */
  readonly code: string
  readonly room: Room
  /** Both are other objects after each change of the catalog. */
  readonly catalog: Catalog
  readonly bindings: Bindings
  readonly format: Writer['format']
  readonly guard: HandlerGuard | undefined
  /** Another object after each handler for which the tables had no room. Not replicated. */
  readonly lastRefusal: { readonly storeBytes: number } | undefined
  /** For data that is too large for the heap, and is needed only for a while. */
  readonly openStore: () => RowStore
  /** See `HandlerGuard.run`. */
  readonly runGuarded: HandlerGuard['run']
  declarationOf(table: StoredTable): DeclaredTable | undefined
}

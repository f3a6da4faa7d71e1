/** The tables as of one frame, to be read while the member goes on. */

import type { StoredIndex, StoredTable } from './catalog.js'
import { Database } from './database.js'
import type { DeclaredTable } from './schema.js'
import type { TableError } from './table-error.js'
import { isCurrent } from './table-rows.js'

/** A snapshot gives way before builds and writes would. */
const maxMemoryShare = 0.9
/** Full tables must stay readable, so the store may always grow by this share. */
const minGrowthShare = 0.02

export class TableSnapshot extends Database {
  readonly source: Database
  /** The indexes that the source could not use, by space, each with its stall. */
  readonly #unusable = new Map<number, TableError | undefined>()
  readonly #maxMemoryBytes: number

  constructor(source: Database) {
    const { store, schema, limits, code, room } = source
    // Each snapshot would repeat the same warnings.
    super(store.fork(), schema, { ...limits, code, warn: () => {} })
    this.source = source
    this.#maxMemoryBytes = Math.max(
      maxMemoryShare * room.memoryBytes,
      store.memoryBytes + minGrowthShare * room.memoryBytes,
    )
    for (const [name, table] of source.bindings) {
      const declared = schema.get(name)
      for (const index of table.indexes) {
        if (declared && !isCurrent(source, { table, declared }, index))
          this.#unusable.set(index.space, source.stallOf(table, index))
      }
    }
  }

  /** The rows that have been replaced since take memory which the source needs. */
  get isTooLarge(): boolean {
    return this.source.store.memoryBytes > this.#maxMemoryBytes
  }

  override leavesAlone(_declared: DeclaredTable, { space }: StoredIndex): boolean {
    return !this.#unusable.has(space)
  }

  override stallOf(_table: StoredTable, index: StoredIndex | undefined): TableError | undefined {
    return index && this.#unusable.get(index.space)
  }
}

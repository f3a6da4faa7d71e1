/** One copy of a service's tables: the store, its catalog, and the running handler's transaction. */

import type { HandlerGuard, HandlerRun } from '../api/program.js'
import type { TableLimits } from '../api/tables.js'
import type { ByteString, RowStore } from '../ports/rows.js'
import { tolerate } from '../runtime/late-errors.js'
import { type Catalog, readCatalog } from './catalog.js'
import { parseRecords } from './records.js'
import { resetRowEncoder } from './rows.js'
import type { Schema } from './schema.js'
import { TableError } from './table-error.js'
import { type Change, RowTransaction, tablesFull } from './transaction.js'

/** Only a command can be repeated by its caller, so other work may use this multiple of `tableBytes`. */
const reserveFactor = 1.25

/** Learns which rows a frame changes, and which a query reads. Without a key, all are meant. */
export interface RowMonitor {
  onRead?(table: object, key?: ByteString): void
  onWrite?(table: object, key?: ByteString): void
}

export class Database {
  readonly store: RowStore
  readonly schema: Schema
  readonly limits: TableLimits
  /** Changes with the store, so that what was read ahead can be dropped. */
  revision = 0
  /** The running handler has needed an index that is not ready. */
  lacksIndex = false
  monitor: RowMonitor | undefined
  guard: HandlerGuard | undefined
  transaction: RowTransaction | undefined
  /** Another object after each handler for which the tables had no room. Not replicated. */
  lastRefusal: { readonly storeBytes: number } | undefined
  #wasRefused = false
  #catalog: Catalog | undefined

  constructor(store: RowStore, schema: Schema, limits: TableLimits) {
    this.store = store
    this.schema = schema
    this.limits = limits
  }

  /** Another object after each change. */
  get catalog(): Catalog {
    this.#catalog ??= readCatalog(this.store)
    return this.#catalog
  }

  get isFull(): boolean {
    return this.store.bytes >= this.limits.tableBytes
  }

  get isReserveFull(): boolean {
    return this.store.bytes >= reserveFactor * this.limits.tableBytes
  }

  onCatalogChange(): void {
    this.#catalog = undefined
  }

  /** A query was ended at any point, perhaps while it converted a row. */
  onInterrupt(): void {
    this.revision += 1
    resetRowEncoder()
  }

  /** See `HandlerGuard.run`. */
  runGuarded<Result>(handler: HandlerRun, run: () => Result): Result {
    return this.guard ? this.guard.run(handler, run) : run()
  }

  /** Maintenance bounds its own steps, and a migration fills a store that is discarded if it fails. */
  begin(kind: 'command' | 'hook' | 'maintenance' | 'migration'): void {
    let { transactionBytes, tableBytes } = this.limits
    if (kind === 'hook') tableBytes *= reserveFactor
    if (kind === 'maintenance') [transactionBytes, tableBytes] = [Infinity, Infinity]
    this.lacksIndex = false
    const limits = { transactionBytes, tableBytes }
    this.transaction = new RowTransaction(this.store, limits, kind !== 'migration')
  }

  checkWritable(): RowTransaction {
    if (this.transaction) return this.transaction
    const text = 'a table can be changed only inside a command, and not by a query or a callback'
    throw tolerate(new TableError('ERR_HOTPAIR_STATE', text))
  }

  write(changes: readonly Change[]): void {
    this.revision += 1
    try {
      this.checkWritable().write(changes)
    } catch (error) {
      this.#wasRefused ||= error instanceof TableError && error.code === 'ERR_HOTPAIR_TABLES_FULL'
      throw error
    }
  }

  /** Returns the changes that remain. */
  end(hasSucceeded: boolean): ByteString {
    const { transaction } = this
    this.transaction = undefined
    if (!hasSucceeded) transaction?.rollBack()
    this.revision += 1
    if (this.#wasRefused) this.lastRefusal = { storeBytes: this.store.bytes }
    this.#wasRefused = false
    return transaction?.records ?? ''
  }

  /** Takes the primary's changes. Returns false if they are malformed. */
  apply(records: Uint8Array): boolean {
    this.revision += 1
    return this.store.apply(records)
  }

  /** Tells the monitor of the rows that `apply` has changed. A read of an index depends on all rows. */
  reportApplied(applied: Uint8Array): void {
    const { monitor } = this
    if (monitor === undefined) return
    const records = parseRecords(applied) ?? []
    for (const [name, declared] of this.schema) {
      const own = this.catalog.tables.get(name)?.space
      for (const { space, key } of records) if (space === own) monitor.onWrite?.(declared, key)
    }
  }

  /** Returns the error that ends a handler which must wait for an index. */
  awaitIndex(): TableError {
    if (this.isReserveFull) return tablesFull()
    this.lacksIndex = true
    return new TableError('ERR_HOTPAIR_INDEX_PENDING', 'an index is still being built')
  }
}

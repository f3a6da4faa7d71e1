/** One copy of a service's tables: the store, its catalog, and the running handler's transaction. */

import type { HandlerGuard, HandlerRun } from '../api/program.js'
import type { TableLimits } from '../api/tables.js'
import { tolerate } from '../globals/late-errors.js'
import type { ByteString, RowStore } from '../ports/rows.js'
import { CallValues } from './call-values.js'
import {
  type Bindings,
  bindTables,
  type Catalog,
  readCatalog,
  type StoredIndex,
  type StoredTable,
  type Writer,
} from './catalog.js'
import type { Contents } from './contents.js'
import { Dependents } from './dependents.js'
import { Headroom } from './headroom.js'
import { HeapRowStore } from './heap-store.js'
import { MissedRows } from './missed-rows.js'
import type { ReadSet } from './read-set.js'
import { parseRecords } from './records.js'
import { Rehearsal } from './rehearsal.js'
import { Room, type RoomLimits, reserveShare } from './room.js'
import { resetRowEncoder } from './rows.js'
import type { DeclaredTable, Schema } from './schema.js'
import { SeenRows } from './seen-rows.js'
import type { AnyFunction } from './source-scan.js'
import { TableError } from './table-error.js'
import { RowTransaction } from './transaction.js'
import { type Change, UndoLog } from './undo-log.js'

/** Learns which rows a frame changes, and which a query reads. Without a key, all are meant. */
export interface RowMonitor {
  onRead?(table: object, key?: ByteString): void
  onWrite?(table: object, key?: ByteString): void
}

export interface KnownKeys {
  /** It has got some from a range, or as the key of an expired row. */
  isListed: boolean
  /** The last one that it has found without a conversion. */
  lastKey: ByteString | undefined
  missedRows: MissedRows | undefined
}

export interface DatabaseOptions extends TableLimits, RoomLimits {
  /** The fingerprint of the code. */
  readonly code?: string
  readonly openStore?: () => RowStore
  /** Reports a call that only a checked table refuses. */
  readonly warn?: (error: TableError) => void
  /** Each write is followed by checks that only give warnings. */
  readonly isDevelopment?: boolean | undefined
}

/** Maintenance bounds its own steps, and a migration fills a store that is discarded if it fails. */
const maxShares = { command: 1, hook: reserveShare, maintenance: Infinity, migration: 1 }

export class Database implements Contents {
  readonly store: RowStore
  readonly schema: Schema
  readonly limits: TableLimits
  readonly code: string
  readonly room: Room
  readonly headroom: Headroom
  readonly rehearsal: Rehearsal
  readonly dependents: Dependents
  readonly openStore: () => RowStore
  readonly warn: (error: TableError) => void
  readonly isDevelopment: boolean
  /** Changes with the store, so that what was read ahead can be dropped. */
  revision = 0
  /** How often the store has taken another member's changes. */
  appliedCount = 0
  /** The running handler has needed an index that is not ready, or another step of the maintenance. */
  lacksIndex = false
  /** The last error that the running handler has got through no fault of its own. */
  obstacle: TableError | undefined
  /** The running handler has had a write refused for lack of room. */
  wasRefused = false
  monitor: RowMonitor | undefined
  /** Set while a live query runs. */
  reads: ReadSet | undefined
  guard: HandlerGuard | undefined
  /** The user's function that is writing. `update` reads its source. */
  handler: AnyFunction | undefined
  /** Its arguments. */
  args: unknown
  /** For the tables with a `key` schema, what the running handler or query knows of their stored keys. */
  knownKeys: Map<DeclaredTable, KnownKeys> | undefined
  transaction: RowTransaction | undefined
  lastRefusal: { readonly storeBytes: number } | undefined
  /** Their bindings depend on which of their names has rows. */
  readonly #hasRenamedTables: boolean
  #isCommand = false
  #catalog: Catalog | undefined
  #bindings: Bindings | undefined
  #seen: SeenRows | undefined
  #callValues: CallValues | undefined

  constructor(store: RowStore, schema: Schema, options: DatabaseOptions) {
    this.store = store
    this.schema = schema
    this.limits = options
    this.code = options.code ?? ''
    this.openStore = options.openStore ?? (() => new HeapRowStore())
    this.warn = options.warn ?? (() => {})
    this.isDevelopment = options.isDevelopment ?? false
    this.room = new Room(store, options)
    this.headroom = new Headroom(this)
    this.dependents = new Dependents(store)
    this.rehearsal = new Rehearsal(this)
    this.#hasRenamedTables = [...schema.values()].some(({ formerNames }) => formerNames.length > 0)
  }

  get catalog(): Catalog {
    this.#catalog ??= readCatalog(this.store)
    return this.#catalog
  }

  get bindings(): Bindings {
    this.#bindings ??= bindTables(this.store, this.catalog, this.schema)
    return this.#bindings
  }

  /** What the running handler has read, and what its call brings along. */
  get seen(): SeenRows {
    this.#seen ??= new SeenRows()
    return this.#seen
  }

  get callValues(): CallValues {
    this.#callValues ??= new CallValues(this.args)
    return this.#callValues
  }

  keysOf(table: DeclaredTable): KnownKeys {
    this.knownKeys ??= new Map()
    let known = this.knownKeys.get(table)
    if (known === undefined) {
      known = { isListed: false, lastKey: undefined, missedRows: undefined }
      this.knownKeys.set(table, known)
    }
    return known
  }

  /** Only a command is refused for a missed row. Any other handler has no caller, so its input would be lost. */
  missedRowsOf(table: DeclaredTable): MissedRows | undefined {
    if (!this.#isCommand) return undefined
    const known = this.keysOf(table)
    known.missedRows ??= new MissedRows()
    return known.missedRows
  }

  get format(): Writer['format'] {
    return this.catalog.writer?.format ?? 1
  }

  declarationOf({ space }: StoredTable): DeclaredTable | undefined {
    for (const [name, table] of this.bindings)
      if (table.space === space) return this.schema.get(name)
    return undefined
  }

  onCatalogChange(): void {
    this.#catalog = undefined
    this.#bindings = undefined
  }

  /** A query was ended at any point, perhaps while it converted a row. */
  onInterrupt(): void {
    this.revision += 1
    resetRowEncoder()
  }

  runGuarded<Result>(handler: HandlerRun, run: () => Result): Result {
    return this.guard ? this.guard.run(handler, run) : run()
  }

  /** See `TransactionLimits.isNet`. */
  begin(kind: 'command' | 'hook' | 'maintenance' | 'migration', isNet = false): void {
    const transactionBytes = kind === 'maintenance' ? Infinity : this.limits.transactionBytes
    const limits = { transactionBytes, room: this.room, maxShare: maxShares[kind], isNet }
    const undo = kind === 'migration' ? undefined : new UndoLog(this.openStore)
    this.#isCommand = kind === 'command'
    this.knownKeys = undefined
    this.lacksIndex = false
    this.obstacle = undefined
    this.transaction = new RowTransaction(this.store, limits, undo)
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
      throw this.#noteIfFull(error)
    }
  }

  /** Throws unless the handler's changes can be kept, with `moreBytes` of results. */
  checkCommit(moreBytes: number): void {
    // The handler has caught the error, and gone on without the index.
    if (this.lacksIndex) throw this.awaitStep()
    for (const { missedRows } of this.knownKeys?.values() ?? []) missedRows?.checkCommit()
    try {
      this.transaction?.checkCommit(moreBytes)
    } catch (error) {
      throw this.#noteIfFull(error)
    }
  }

  #noteIfFull(error: unknown): unknown {
    const isFull = error instanceof TableError && error.code === 'ERR_HOTPAIR_TABLES_FULL'
    if (isFull) this.wasRefused = true
    return isFull ? this.obstruct(error) : error
  }

  /** Returns the changes that remain. */
  end(hasSucceeded: boolean): ByteString {
    const { transaction } = this
    this.transaction = undefined
    transaction?.end(hasSucceeded)
    this.#isCommand = false
    this.knownKeys = undefined
    this.handler = undefined
    this.args = undefined
    this.#seen = undefined
    this.#callValues = undefined
    this.revision += 1
    if (this.wasRefused) this.lastRefusal = { storeBytes: this.store.bytes }
    this.wasRefused = false
    const records = transaction?.records ?? ''
    this.dependents.onChanges(records)
    return records
  }

  /** Takes the primary's changes. Returns false if they are malformed. */
  apply(records: Uint8Array): boolean {
    this.revision += 1
    this.appliedCount += 1
    if (this.#hasRenamedTables) this.#bindings = undefined
    if (!this.store.apply(records)) return false
    this.rehearsal.onApplied(records)
    this.dependents.onChanges(records)
    return true
  }

  /** Tells the monitor of the rows that `apply` has changed. A read of an index depends on all rows. */
  reportApplied(applied: Uint8Array): void {
    const { monitor } = this
    if (monitor === undefined) return
    const records = parseRecords(applied) ?? []
    for (const [name, declared] of this.schema) {
      const own = this.bindings.get(name)?.space
      for (const { space, key } of records) if (space === own) monitor.onWrite?.(declared, key)
    }
  }

  /** Frees the store, and what a rehearsal holds. */
  close(): void {
    this.rehearsal.close()
    this.store.close()
  }

  /** Returns `error`, which ends a handler that may succeed later. */
  obstruct(error: TableError): TableError {
    this.obstacle = error
    return error
  }

  /** See `Rehearsal.leavesAlone`. */
  leavesAlone(declared: DeclaredTable, index: StoredIndex): boolean {
    return this.rehearsal.leavesAlone(declared, index)
  }

  /** Why an index that is not ready will stay so. Undefined while the maintenance is on its way. */
  stallOf(table: StoredTable, index: StoredIndex | undefined): TableError | undefined {
    if (index === undefined) return undefined
    if (index.buildFrom !== undefined) return this.headroom.stallOfBuild(table, index)
    return this.rehearsal.stallOf(table) ?? this.headroom.stallOfRewrite(table)
  }

  /** Returns the error that ends a handler which needs an index that is not ready. */
  awaitIndex(table: StoredTable, index: StoredIndex | undefined): TableError {
    return this.awaitStep(this.stallOf(table, index))
  }

  /** Returns the error that ends a handler which needs the maintenance. It waits, unless that has a `stall`. */
  awaitStep(stall?: TableError): TableError {
    if (stall) return this.obstruct(stall)
    const text = 'an index is still being built, or a change of the table is being rehearsed'
    this.lacksIndex = true
    return this.obstruct(new TableError('ERR_HOTPAIR_INDEX_PENDING', text))
  }
}

/** Decides whether a build or a rewrite fits into the tables without harming the application's writes. */

import { hasInheritedRewrite, type StoredIndex, type StoredTable } from './catalog.js'
import type { Contents } from './contents.js'
import { valuesOf } from './index-entries.js'
import { afterAll } from './keys.js'
import { recordHeaderBytes } from './records.js'
import { fullShare, maintenanceShare, reserveShare } from './room.js'
import { decodeRow } from './rows.js'
import { labelOfIndex, labelOfTable } from './schema.js'
import { TableError } from './table-error.js'

const sampleRows = 256
/** Below `maintenanceShare`, so that an index which barely fits is not built and removed in turn. */
const retryShare = 0.9
const remedy = 'delete rows by their keys, or raise limits.tableBytes'

export class Headroom {
  readonly #database: Contents
  /** The mean size of an index's next entries, by its entry in the catalog. */
  readonly #entryBytes = new WeakMap<StoredIndex, number>()
  /** By how much the next row of a stopped rewrite grows, by the space of its table. */
  readonly #stoppedRewrites = new Map<number, number>()

  constructor(database: Contents) {
    this.#database = database
  }

  /** Whether an index that this code does not need leaves room for its writes. */
  fitsSpare(table: StoredTable, index: StoredIndex): boolean {
    const { store, room } = this.#database
    const isEmpty = store.count(table.space) === 0
    return isEmpty || room.share(this.#missingBytes(table, index)) <= maintenanceShare
  }

  /** Returns a test of whether an index that was given up has room again. */
  retryTestOf(table: StoredTable, index: StoredIndex): () => boolean {
    const { store, room } = this.#database
    const entryBytes = this.#sample(table, index)
    return () => room.share(entryBytes * store.count(table.space)) <= retryShare
  }

  /** A build begins only if it can end. */
  stallOfBuild(table: StoredTable, index: StoredIndex): TableError | undefined {
    const share = this.#database.room.share(this.#missingBytes(table, index))
    const mayUseReserve = index.isInherited || (index.isAdopted && this.#behavesAs04(table))
    if (share <= (mayUseReserve || this.#isFull ? reserveShare : 1)) return undefined
    const text = `${labelOfIndex(table, index)} does not fit into the tables; ${remedy}`
    return new TableError('ERR_HOTPAIR_TABLES_FULL', text)
  }

  /** Whether the rewrite may store a row that grows by `growth`. If not, it has stopped. */
  admitsRewrite(table: StoredTable, growth: number): boolean {
    const fits = growth <= 0 || this.#fitsRewrite(table, growth)
    if (fits) this.#stoppedRewrites.delete(table.space)
    else this.#stoppedRewrites.set(table.space, growth)
    return fits
  }

  stallOfRewrite(table: StoredTable): TableError | undefined {
    const growth = this.#stoppedRewrites.get(table.space)
    if (growth === undefined || table.rewrite?.from === undefined) return undefined
    if (this.#fitsRewrite(table, growth)) return undefined
    const text = `the rewrite of ${labelOfTable(table)} has stopped, because its rows do not fit into the tables; ${remedy}`
    return new TableError('ERR_HOTPAIR_TABLES_FULL', text)
  }

  /** Full tables have no writes left to protect, and the command that empties them may need an index. */
  #fitsRewrite(table: StoredTable, growth: number): boolean {
    const { indexes } = table
    const isNeeded = this.#isFull && indexes.some(({ isStale, isAdopted }) => isStale && isAdopted)
    const mayUseReserve = isNeeded || hasInheritedRewrite(table) || this.#behavesAs04(table)
    return this.#database.room.share(growth) <= (mayUseReserve ? reserveShare : maintenanceShare)
  }

  #behavesAs04(table: StoredTable): boolean {
    return this.#database.declarationOf(table)?.behavesAs04 === true
  }

  get #isFull(): boolean {
    const { room, store, lastRefusal } = this.#database
    const share = room.share()
    const isRefusing = lastRefusal !== undefined && store.bytes >= lastRefusal.storeBytes
    return share >= fullShare || (isRefusing && share >= retryShare)
  }

  #missingBytes(table: StoredTable, index: StoredIndex): number {
    const { store } = this.#database
    if (index.buildFrom === undefined) return 0
    return this.#sample(table, index) * (store.count(table.space) - store.count(index.space))
  }

  #sample(table: StoredTable, index: StoredIndex): number {
    const known = this.#entryBytes.get(index)
    if (known !== undefined) return known
    const { store, format } = this.#database
    const range = { from: index.buildFrom ?? '', to: afterAll, reverse: false, limit: sampleRows }
    const rows = store.scan(table.space, range)
    let bytes = 0
    for (let at = 0; at < rows.length; at += 2) {
      const values = valuesOf(index, decodeRow(rows[at + 1] ?? ''), format)
      bytes += recordHeaderBytes + values.length + (rows[at]?.length ?? 0)
    }
    const mean = (2 * bytes) / Math.max(1, rows.length)
    this.#entryBytes.set(index, mean)
    return mean
  }
}

/**
 * Brings the store to what the primary's code declares (docs/PROTOCOL.md#32): it updates the catalog, rewrites
 * rows, and builds, checks and removes indexes. Each step is a frame of its own, with a batch of rows
 * and the new position in the catalog, so calls run in between and any primary can continue.
 */

import { reasonOf } from '../api/errors.js'
import type { ServiceLimits } from '../api/service.js'
import type { ByteString } from '../ports/rows.js'
import {
  type Catalog,
  catalogSpace,
  catalogVersion,
  isReady,
  keyOfTable,
  limitsKey,
  planTables,
  type Rewrite,
  type StoredIndex,
  type StoredTable,
} from './catalog.js'
import type { Database } from './database.js'
import { endOfValues, hasNull, keysWith, valuesOf } from './index-entries.js'
import { afterAll, successorOf } from './keys.js'
import { decodeRow, encodeRow } from './rows.js'
import { type DeclaredTable, indexesInNames } from './schema.js'
import { TableRows } from './table-rows.js'

/** A step takes about a millisecond. */
const batchRows = 256
const batchBytes = 262_144
const maxErrorLength = 500

export interface MaintenanceOptions {
  /** The fingerprint of the code. */
  readonly code: string
  readonly limits: ServiceLimits
  /** The peer's `Program.names`, if they are known. */
  peerNames(): ReadonlySet<string> | undefined
}

interface Job {
  readonly isBuild?: boolean
  isBlocked?(): boolean
  /** Returns the table's new entry in the catalog. */
  step(): StoredTable
}

/** What follows from one catalog and one peer. */
interface Plan {
  readonly catalog: Catalog
  readonly peerNames: ReadonlySet<string> | undefined
  readonly changed: readonly StoredTable[]
  readonly hasOtherLimits: boolean
  readonly jobs: readonly Job[]
  readonly hasPendingIndex: boolean
  readonly isOutdated: boolean
}

export class Maintenance {
  readonly #database: Database
  readonly #options: MaintenanceOptions
  #lastPlan: Plan | undefined

  constructor(database: Database, options: MaintenanceOptions) {
    this.#database = database
    this.#options = options
  }

  /** No handler may run before the next step. */
  get isUrgent(): boolean {
    const { changed, hasOtherLimits } = this.#plan
    return changed.length > 0 || hasOtherLimits
  }

  /** A step is due even without calls. */
  get hasWork(): boolean {
    const { changed, jobs } = this.#plan
    if (changed.length === 0 && jobs.length === 0) return false
    return changed.some(({ space }) => this.#database.store.count(space) > 0) || jobs.some(canRun)
  }

  /** An index is being built, perhaps only for the peer. */
  get isBuilding(): boolean {
    return this.#plan.jobs.some((job) => job.isBuild && canRun(job))
  }

  /** A handler may have to wait for an index. */
  get hasPendingIndex(): boolean {
    return this.#plan.hasPendingIndex && !this.#database.isReserveFull
  }

  /** A table has a later version than this code declares. */
  get isOutdated(): boolean {
    return this.#plan.isOutdated
  }

  /** Returns its changes. */
  step(): ByteString {
    const database = this.#database
    database.begin('maintenance')
    try {
      // Tables may have gained their first rows since the plan was made.
      if (this.isUrgent) this.#lastPlan = undefined
      const { changed, hasOtherLimits } = this.#plan
      if (hasOtherLimits) this.#store(limitsKey, this.#options.limits)
      for (const table of changed) this.#store(keyOfTable(table), table)
      const table = this.#plan.jobs.find(canRun)?.step()
      if (table) this.#store(keyOfTable(table), table)
      return database.end(true)
    } catch (error) {
      database.end(false)
      database.onCatalogChange()
      throw error
    }
  }

  get #plan(): Plan {
    const { store, catalog, schema } = this.#database
    const peerNames = this.#options.peerNames()
    const last = this.#lastPlan
    if (last?.catalog === catalog && last.peerNames === peerNames) return last
    const { code, limits } = this.#options
    const peerIndexes = peerNames && indexesInNames(peerNames)
    const tables = [...catalog.tables.values()]
    const usable = tables.filter(({ name, version }) => version === schema.get(name)?.version)
    this.#lastPlan = {
      catalog,
      peerNames,
      changed: planTables(store, catalog, { schema, code, peerIndexes }),
      hasOtherLimits: JSON.stringify(catalog.limits) !== JSON.stringify(limits),
      // Calls may be waiting for an index.
      jobs: [
        ...tables.flatMap((each) => this.#builds(each)),
        ...tables.flatMap((each) => this.#otherJobs(each)),
      ],
      hasPendingIndex: usable.some(({ indexes }) =>
        indexes.some((each) => each.isAdopted && !isReady(each)),
      ),
      isOutdated: tables.some(
        ({ name, version }) => version > (schema.get(name)?.version ?? version),
      ),
    }
    return this.#lastPlan
  }

  #builds(table: StoredTable): Job[] {
    const database = this.#database
    return table.indexes
      .filter(({ buildFrom }) => buildFrom !== undefined)
      .map((index) => ({
        isBuild: true,
        isBlocked: () => (index.isAdopted ? database.isReserveFull : database.isFull),
        step: () => withIndex(table, this.#build(table, index)),
      }))
  }

  #otherJobs(table: StoredTable): Job[] {
    const database = this.#database
    const { name, version, rewrite, indexes, dropped } = table
    const declared = database.schema.get(name)
    const jobs: Job[] = []
    if (rewrite?.from !== undefined && declared?.version === version) {
      const step = () => this.#rewrite(table, declared, rewrite)
      jobs.push({ isBlocked: () => database.isReserveFull, step })
    }
    for (const space of dropped) jobs.push({ step: () => this.#drop(table, space) })
    for (const index of indexes) {
      const { checkFrom, hasDuplicate = false } = index
      if (checkFrom === undefined || !isReady(index)) continue
      jobs.push({
        isBlocked: () => hasDuplicate && keysWith(database.store, index, checkFrom).length > 1,
        step: () => withIndex(table, this.#check(index, checkFrom)),
      })
    }
    return jobs
  }

  #build(table: StoredTable, index: StoredIndex): StoredIndex {
    const { space } = index
    const buildFrom = this.#batch(table.space, index.buildFrom, (key, value) =>
      this.#put(space, valuesOf(index, decodeRow(value)) + key, ''),
    )
    return { ...index, buildFrom }
  }

  #drop(table: StoredTable, space: number): StoredTable {
    const next = this.#batch(space, '', (key) => this.#put(space, key, undefined))
    return next ? table : { ...table, dropped: table.dropped.filter((each) => each !== space) }
  }

  /** Stops at the first duplicate, until that is gone. */
  #check(index: StoredIndex, from: ByteString): StoredIndex {
    let previous = ''
    let duplicate: ByteString | undefined
    const next = this.#batch(index.space, from, (entry) => {
      const values = entry.slice(0, endOfValues(index, entry))
      if (values === previous && !hasNull(values)) duplicate ??= values
      previous = values
    })
    // The next batch repeats the last entry, which its successor may equal.
    const checkFrom = duplicate ?? (next && !hasNull(previous) ? previous : next)
    return { ...index, checkFrom, hasDuplicate: duplicate !== undefined }
  }

  /** A row for which `migrate` fails stays as it is. */
  #rewrite(table: StoredTable, declared: DeclaredTable, progress: Rewrite): StoredTable {
    const rows = new TableRows(this.#database, declared)
    const { space } = table
    const touched = new Set<number>()
    let { failures, error, code } = progress
    const from = this.#batch(space, progress.from, (key, before) => {
      let after = before
      try {
        after = this.#database.runGuarded(rows.migration, () => rows.upgrade(key, before))
      } catch (cause) {
        failures += 1
        error ??= reasonOf(cause).slice(0, maxErrorLength)
        code = this.#options.code
      }
      if (after === before) return
      const changes = rows.withIndexes(table, { space, key, before, after }, false)
      for (const change of changes) touched.add(change.space)
      this.#database.write(changes)
    })
    const isRunning = from !== undefined
    const indexes = table.indexes.map((index) => {
      if (!index.isStale && !touched.has(index.space)) return index
      const checkFrom = index.isUnique ? '' : undefined
      return { ...index, isStale: isRunning, checkFrom, hasDuplicate: false }
    })
    const rewrite = isRunning || failures > 0 ? { from, failures, error, code } : undefined
    return { ...table, indexes, rewrite }
  }

  /** Visits the next entries of a space. Returns where to continue, or undefined at its end. */
  #batch(
    space: number,
    from: ByteString | undefined,
    visit: (key: ByteString, value: ByteString) => void,
  ): ByteString | undefined {
    const { store } = this.#database
    const transaction = this.#database.checkWritable()
    const maxBytes = transaction.records.length + batchBytes
    const range = { from: from ?? '', to: afterAll, reverse: false }
    const batch = store.scan(space, { ...range, limit: batchRows })
    for (let at = 0; at < batch.length && transaction.records.length < maxBytes; at += 2) {
      const key = batch[at] ?? ''
      visit(key, batch[at + 1] ?? '')
      range.from = successorOf(key)
    }
    return store.scan(space, { ...range, limit: 1 }).length > 0 ? range.from : undefined
  }

  #put(space: number, key: ByteString, after: ByteString | undefined): void {
    const before = this.#database.store.get(space, key)
    if (before !== after) this.#database.write([{ space, key, before, after }])
  }

  #store(key: ByteString, entry: StoredTable | ServiceLimits): void {
    this.#put(catalogSpace, key, encodeRow(entry, catalogVersion))
    this.#database.onCatalogChange()
  }
}

function canRun(job: Job): boolean {
  return !job.isBlocked?.()
}

function withIndex(table: StoredTable, index: StoredIndex): StoredTable {
  const indexes = table.indexes.map((each) => (each.space === index.space ? index : each))
  return { ...table, indexes }
}

/**
 * Brings the store to what the primary's code declares (docs/PROTOCOL.md#tables): it updates the catalog, rewrites
 * rows, and builds, checks and removes indexes. Each step is a frame of its own, with a batch of rows
 * and the new position in the catalog, so calls run in between and any primary can continue.
 */

import type { ServiceLimits } from '../api/service.js'
import type { ByteString } from '../ports/rows.js'
import {
  awaitsRewrite,
  type Catalog,
  catalogSpace,
  catalogVersion,
  isReady,
  keyOfTable,
  limitsKey,
  type StoredIndex,
  type StoredTable,
  type Writer,
} from './catalog.js'
import type { Database } from './database.js'
import { keysWith } from './index-entries.js'
import { Jobs } from './jobs.js'
import { type CatalogChanges, planTables } from './plan.js'
import type { Permit } from './rehearsal.js'
import { encodeRow } from './rows.js'
import { type DeclaredTable, hasFields, indexesInNames, indexesOf } from './schema.js'
import type { TableError } from './table-error.js'
import { isCurrent } from './table-rows.js'
import { findOutdatedTable, isLeftBy, needsCodeOf } from './versions.js'

export interface MaintenanceOptions extends Pick<Writer, 'version' | 'migrate'> {
  readonly limits: ServiceLimits
  /** The peer's `Program.names`, if they are known. */
  peerNames(): ReadonlySet<string> | undefined
  /** The last known peer runs release 0.4.0. */
  hasOlderPeer?(): boolean
}

interface Job {
  /** A planned handover waits for it. */
  readonly isBuild?: boolean
  isBlocked?(): boolean
  /** Returns the table's new entry in the catalog. */
  step(): StoredTable
}

export interface TableIndex {
  readonly table: StoredTable
  readonly declared: DeclaredTable
  readonly index: StoredIndex
}

/** What follows from one catalog, one peer and one verdict of the rehearsal. */
interface Plan extends CatalogChanges {
  readonly catalog: Catalog
  readonly appliedCount: number
  readonly peerNames: ReadonlySet<string> | undefined
  readonly permit: Permit
  readonly awaitedCount: number
  readonly writer: Writer
  readonly hasOtherHead: boolean
  readonly jobs: readonly Job[]
  /** The indexes that handlers need, and that may not be usable. */
  readonly doubtful: readonly TableIndex[]
  readonly isOutdated: boolean
  readonly needsPeersCode: boolean
}

/** An index that this code does not need, and that had no room. */
interface Declined extends Pick<StoredIndex, 'fields'> {
  readonly names: readonly string[]
  fitsAgain(): boolean
}

export class Maintenance {
  /** Set while the jobs give way to calls. They do not while a handler may have to wait for them. */
  isResting = false
  /** The jobs that wait for room in the witness's log tail: those that no handler needs, or all. */
  paused: 'unneeded' | 'all' | undefined
  readonly #database: Database
  readonly #options: MaintenanceOptions
  readonly #jobs: Jobs
  #lastPlan: Plan | undefined
  #declined: readonly Declined[] = []

  constructor(database: Database, options: MaintenanceOptions) {
    this.#database = database
    this.#options = options
    this.#jobs = new Jobs(database)
  }

  /** No handler may run before the next step. */
  get isUrgent(): boolean {
    const { changed, hasOtherHead } = this.#plan
    return changed.length > 0 || hasOtherHead
  }

  /** A step is due even without calls. */
  get hasWork(): boolean {
    const { store, rehearsal } = this.#database
    const { changed, jobs } = this.#plan
    if (rehearsal.hasWork) return true
    if (changed.length === 0 && jobs.length === 0) return false
    if (changed.some(({ space }) => store.count(space) > 0)) return true
    const isWanted = (!this.isResting && !this.paused) || this.hasPendingIndex
    return isWanted && this.paused !== 'all' && jobs.some(canRun)
  }

  /** An index is being built, perhaps only for the peer. */
  get isBuilding(): boolean {
    return this.#plan.jobs.some((job) => job.isBuild && canRun(job))
  }

  /** The peer runs release 0.4.0, and some index still has entries that it could not remove. */
  get isRepairingForPeer(): boolean {
    const { writer, changed, catalog } = this.#plan
    const hasRepair = ({ indexes }: StoredTable) =>
      indexes.some(({ repairFrom }) => repairFrom !== undefined)
    return writer.format === 1 && [...changed, ...catalog.tables.values()].some(hasRepair)
  }

  /** The first index for which a handler may have to wait. */
  get pendingIndex(): TableIndex | undefined {
    const database = this.#database
    const { doubtful } = this.#plan
    if (doubtful.length === 0) return undefined
    return doubtful.find(
      (each) => !isCurrent(database, each, each.index) && !database.stallOf(each.table, each.index),
    )
  }

  get hasPendingIndex(): boolean {
    return this.pendingIndex !== undefined
  }

  /** Why a rewrite, or the build of an index that this code needs, has stopped for lack of room. */
  get stall(): TableError | undefined {
    const { headroom, catalog } = this.#database
    const unbuilt = this.#plan.doubtful.filter(({ index }) => index.buildFrom !== undefined)
    return [
      ...unbuilt.map(({ table, index }) => headroom.stallOfBuild(table, index)),
      ...Array.from(catalog.tables.values(), (table) => headroom.stallOfRewrite(table)),
    ].find(Boolean)
  }

  /** A table has rows of a later version than this code declares. */
  get isOutdated(): boolean {
    return this.#plan.isOutdated
  }

  /** This code is outdated, and the peer's can read all tables. */
  get needsPeersCode(): boolean {
    return this.#plan.needsPeersCode
  }

  /** Returns its changes. */
  step(): ByteString {
    const database = this.#database
    database.begin('maintenance')
    try {
      database.rehearsal.advance()
      // Tables may have gained their first rows since the plan was made.
      if (this.isUrgent) this.#lastPlan = undefined
      const { changed, removed, hasOtherHead, writer } = this.#plan
      if (hasOtherHead) this.#store(limitsKey, { ...this.#options.limits, writer })
      for (const table of removed) this.#store(keyOfTable(table), undefined)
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
    const { catalog, rehearsal, appliedCount } = this.#database
    const { permit, awaitedCount } = rehearsal
    const peerNames = this.#options.peerNames()
    if (this.#declined.length > 0) this.#reviewDeclined()
    const last = this.#lastPlan
    const isValid =
      last?.catalog === catalog &&
      last.appliedCount === appliedCount &&
      last.peerNames === peerNames &&
      last.permit === permit &&
      last.awaitedCount === awaitedCount
    if (isValid) return last
    this.#lastPlan = this.#makePlan({ catalog, appliedCount, peerNames, permit, awaitedCount })
    return this.#lastPlan
  }

  #reviewDeclined(): void {
    if (!this.#declined.some((each) => each.fitsAgain())) return
    this.#declined = this.#declined.filter((each) => !each.fitsAgain())
    this.#lastPlan = undefined
  }

  #makePlan(
    given: Pick<Plan, 'catalog' | 'appliedCount' | 'peerNames' | 'permit' | 'awaitedCount'>,
  ): Plan {
    const database = this.#database
    const { catalog, peerNames, permit } = given
    const { limits, version, migrate } = this.#options
    const format = this.#options.hasOlderPeer?.() ? 1 : 2
    const expires = Object.fromEntries(
      [...database.schema].flatMap(([name, table]) =>
        table.expires ? [[name, table.expires.field]] : [],
      ),
    )
    const writer: Writer = { format, code: database.code, version, migrate, expires }
    const tables = [...catalog.tables.values()]
    const left = tables.filter((each) => peerNames && isLeftBy(peerNames, each, catalog))
    const peerIndexes = (peerNames && indexesInNames(peerNames))?.filter(
      (index) =>
        !left.some(({ name }) => name === index.table) &&
        !this.#declined.some((each) => each.names.includes(index.table) && hasFields(each, index)),
    )
    return {
      ...{ ...given, writer },
      ...planTables(database, { writer, permit, peerIndexes }),
      hasOtherHead:
        JSON.stringify([catalog.limits, catalog.writer]) !== JSON.stringify([limits, writer]),
      // Removals make room, and calls may be waiting for an index.
      jobs: [
        ...tables.flatMap((each) => this.#removals(each)),
        ...tables.flatMap((each) => this.#builds(each)),
        ...tables.flatMap((each) => this.#otherJobs(each)),
      ],
      doubtful: tables.flatMap((each) => this.#doubtfulIndexes(each)),
      isOutdated: findOutdatedTable(database) !== undefined,
      needsPeersCode: peerNames !== undefined && needsCodeOf(database, peerNames),
    }
  }

  #doubtfulIndexes(table: StoredTable): TableIndex[] {
    const declared = this.#database.declarationOf(table)
    if (declared === undefined || declared.version < table.version) return []
    const isUnknown = awaitsRewrite(table, declared, this.#database.code)
    return table.indexes
      .filter((index) => index.isUnique || this.#isDeclared(table, index))
      .filter((index) => isUnknown || !isReady(index))
      .map((index) => ({ table, declared, index }))
  }

  #isDeclared(table: StoredTable, index: StoredIndex): boolean {
    const declared = this.#database.declarationOf(table)
    // Older code has no say over a newer format.
    if (declared === undefined || declared.version < table.version) return false
    return indexesOf(declared).some((own) => hasFields(own, index))
  }

  /** An index that this code does not need gives way to its writes, unless a primary has used it. */
  #removals(table: StoredTable): Job[] {
    const { headroom } = this.#database
    const spare = table.indexes.filter(
      (index) =>
        !this.#isDeclared(table, index) && (!index.isAdopted || index.buildFrom !== undefined),
    )
    const giveUp = (index: StoredIndex): StoredTable => {
      const names = [table.name, ...(table.formerNames ?? [])]
      const fitsAgain = headroom.retryTestOf(table, index)
      this.#declined = [...this.#declined, { names, fields: index.fields, fitsAgain }]
      const indexes = table.indexes.filter((each) => each !== index)
      return { ...table, indexes, dropped: [...table.dropped, index.space] }
    }
    return [
      ...table.dropped.map((space) => ({ step: () => this.#jobs.drop(table, space) })),
      ...spare.map((index) => ({
        isBlocked: () => headroom.fitsSpare(table, index),
        step: () => giveUp(index),
      })),
    ]
  }

  #builds(table: StoredTable): Job[] {
    return table.indexes
      .filter(({ buildFrom }) => buildFrom !== undefined)
      .map((index) => ({
        isBuild: true,
        isBlocked: () => this.#database.headroom.stallOfBuild(table, index) !== undefined,
        step: () => this.#jobs.build(table, index),
      }))
  }

  #otherJobs(table: StoredTable): Job[] {
    const { store, headroom, code } = this.#database
    const { version, rewrite, indexes } = table
    const declared = this.#database.declarationOf(table)
    const jobs: Job[] = []
    if (rewrite?.from !== undefined && rewrite.by === code && declared?.version === version) {
      const step = () => this.#jobs.rewrite(table, declared, rewrite)
      jobs.push({ isBlocked: () => headroom.stallOfRewrite(table) !== undefined, step })
    }
    for (const index of indexes) {
      const { checkFrom, hasDuplicate = false, repairFrom } = index
      if (repairFrom !== undefined)
        jobs.push({ isBuild: true, step: () => this.#jobs.repair(table, index) })
      if (checkFrom === undefined || !isReady(index)) continue
      jobs.push({
        isBlocked: () => hasDuplicate && keysWith(store, index, checkFrom).length > 1,
        step: () => this.#jobs.check(table, index),
      })
    }
    return jobs
  }

  #store(key: ByteString, entry: object | undefined): void {
    this.#jobs.put(catalogSpace, key, entry && encodeRow(entry, catalogVersion))
    this.#database.onCatalogChange()
  }
}

function canRun(job: Job): boolean {
  return !job.isBlocked?.()
}

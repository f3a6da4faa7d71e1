/** Finds the problems of a service's tables (docs/MONITORING.md#problems). */

import type { ProblemMessages } from '../../api/problems.js'
import type { ClockPort } from '../../ports/clock.js'
import { isReady, type StoredIndex, type StoredTable } from '../../tables/catalog.js'
import { findNewerTable } from '../../tables/versions.js'
import type { TableState } from '../replicated/table-state.js'
import type { ServiceMember } from './submissions.js'

type Database = TableState['database']

const highShare = 0.8
/** The tables seldom reach their limit exactly, because the write that would cross it is refused. */
const fullShare = 0.99
/** A refusal shows for this long, or until the tables have shrunk to `relievedShare` of their size. */
const refusalShownMs = 60_000
const relievedShare = 0.9

export class TableProblems {
  readonly #member: ServiceMember
  readonly #clock: Pick<ClockPort, 'now'>
  #refusal: Database['lastRefusal']
  /** When `#refusal` was first seen. A member looks several times a second. */
  #refusedAt = 0

  constructor(member: ServiceMember, clock: Pick<ClockPort, 'now'>) {
    this.#member = member
    this.#clock = clock
  }

  get problems(): ProblemMessages {
    const { role, current } = this.#member
    const rows = current?.state.rows
    if (rows === undefined || (role !== 'primary' && role !== 'standby')) return {}
    return {
      ...this.#sizeProblems(rows.database),
      ...versionProblems(rows.database, this.#member),
      ...(role === 'primary' ? maintenanceProblems(rows) : preparationProblems(rows.database)),
    }
  }

  #sizeProblems({ store, limits, lastRefusal }: Database): ProblemMessages {
    const now = this.#clock.now()
    if (lastRefusal !== this.#refusal) [this.#refusal, this.#refusedAt] = [lastRefusal, now]
    const isRefusing =
      lastRefusal !== undefined &&
      this.#member.role === 'primary' &&
      now - this.#refusedAt < refusalShownMs &&
      store.bytes >= relievedShare * lastRefusal.storeBytes
    const share = store.bytes / limits.tableBytes
    const usage = `the tables use ${Math.floor(100 * share)} % of limits.tableBytes (${limits.tableBytes})`
    const remedy = 'delete rows, or raise it and the memory limit'
    if (isRefusing || share >= fullShare)
      return { 'tables-full': `${usage}, and writes that do not fit are refused; ${remedy}` }
    return share > highShare ? { 'tables-high': `${usage}; ${remedy}` } : {}
  }
}

/** If both members are outdated, a change of roles makes nothing worse, and must stay possible. */
function versionProblems({ catalog, schema }: Database, member: ServiceMember): ProblemMessages {
  const { role, peerNames } = member
  const own = [...catalog.tables.values()].find(
    ({ name, version }) => version > (schema.get(name)?.version ?? version),
  )
  const ofPeer = peerNames && findNewerTable(catalog, peerNames)
  const [ofPrimary, ofStandby] = role === 'primary' ? [own, ofPeer] : [ofPeer, own]
  const tooOld = (table: StoredTable) =>
    `code is older than version ${table.version} of ${labelOf(table)}`
  if (ofStandby && !ofPrimary) {
    return {
      'standby-unusable': `the standby's ${tooOld(ofStandby)}, so it could not serve that table; restart it with the newer code`,
    }
  }
  if (own === undefined) return {}
  const effect =
    role === 'primary' ? ', so calls on it fail, and timers, messages and effects wait' : ''
  return { 'code-outdated': `the ${role}'s ${tooOld(own)}${effect}; deploy the newer code` }
}

/** An index that no primary has declared is being built for the standby's code. */
function preparationProblems({ catalog }: Database): ProblemMessages {
  const pending = findIndex(
    [...catalog.tables.values()],
    (each) => !each.isAdopted && !isReady(each),
  )
  if (pending === undefined) return {}
  return {
    'index-pending': `the primary is building ${pending}, unless its tables are full; after a failover now, the calls that need it would wait`,
  }
}

function maintenanceProblems({ database, maintenance }: TableState): ProblemMessages {
  const tables = [...database.catalog.tables.values()]
  const pending =
    maintenance.hasPendingIndex && findIndex(tables, (each) => each.isAdopted && !isReady(each))
  const violated = findIndex(tables, (each) => each.hasDuplicate === true)
  const failed = tables.find(({ rewrite }) => rewrite?.failures)
  return {
    ...(pending && {
      'index-pending': `${pending} is being built; timers, messages, effects and the calls that need it wait until it is ready`,
    }),
    ...(violated && {
      'index-duplicates': `older rows have the same values in the unique ${violated}; change or delete them`,
    }),
    ...(failed?.rewrite && {
      'migrate-failed': `${labelOf(failed)} has rows that cannot be read (${failed.rewrite.failures}); deploy a corrected migrate. First error: ${failed.rewrite.error}`,
    }),
  }
}

/** Names the first index that matches. */
function findIndex(
  tables: readonly StoredTable[],
  matches: (index: StoredIndex) => boolean,
): string | undefined {
  for (const table of tables) {
    const index = table.indexes.find(matches)
    if (index) return `index ${JSON.stringify(index.name)} of ${labelOf(table)}`
  }
  return undefined
}

function labelOf({ name }: StoredTable): string {
  return `table ${JSON.stringify(name)}`
}

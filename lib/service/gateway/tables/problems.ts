/** Finds the problems of a service's tables (docs/MONITORING.md#problems). */

import type { ProblemMessages } from '../../../api/problems.js'
import type { RehearsalFinding } from '../../../api/service-status.js'
import type { ClockPort } from '../../../ports/clock.js'
import { isReady, type StoredIndex, type StoredTable } from '../../../tables/catalog.js'
import { fullShare } from '../../../tables/room.js'
import { labelOfTable as labelOf, labelOfIndex } from '../../../tables/schema.js'
import { undeclaredProblems } from '../../../tables/status.js'
import { findNewerTable, findOutdatedTable } from '../../../tables/versions.js'
import type { TableState } from '../../replicated/table-state.js'
import type { ServiceMember } from '../submissions.js'

type Database = TableState['database']

const highShare = 0.8
/** A refusal shows for this long, or until the tables have shrunk to `relievedShare` of their size. */
const refusalShownMs = 60_000
const relievedShare = 0.9
const warningShownMs = 86_400_000

export class TableProblems {
  readonly #member: ServiceMember
  readonly #clock: Pick<ClockPort, 'now'>
  #refusal: Database['lastRefusal']
  /** When `#refusal` was first seen. A member looks several times a second. */
  #refusedAt = 0
  /** When a warning of the rehearsal was first seen after the handover. */
  #warnedAt: number | undefined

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
      ...undeclaredProblems(rows.database),
      ...this.#lastingProblems(rows.database),
      ...rehearsalProblems(rows.database, role),
      ...versionProblems(rows.database, this.#member),
      ...(role === 'primary' ? maintenanceProblems(rows) : preparationProblems(rows.database)),
    }
  }

  #lastingProblems({ rehearsal }: Database): ProblemMessages {
    const finding = rehearsal.isDue ? undefined : rehearsal.lastingFinding
    const now = this.#clock.now()
    this.#warnedAt = finding && (this.#warnedAt ?? now)
    if (finding === undefined || now - (this.#warnedAt ?? now) >= warningShownMs) return {}
    return { 'rehearsal-warning': `the rehearsal has found: ${describeFinding(finding)}` }
  }

  #sizeProblems({ store, limits, room, lastRefusal }: Database): ProblemMessages {
    const now = this.#clock.now()
    if (lastRefusal !== this.#refusal) [this.#refusal, this.#refusedAt] = [lastRefusal, now]
    const isRefusing =
      lastRefusal !== undefined &&
      this.#member.role === 'primary' &&
      now - this.#refusedAt < refusalShownMs &&
      store.bytes >= relievedShare * lastRefusal.storeBytes
    const share = room.share()
    const limit = room.isBoundByMemory
      ? `their share of the memory limit (${Math.floor(room.memoryBytes)})`
      : `limits.tableBytes (${limits.tableBytes})`
    const usage = `the tables use ${Math.floor(100 * share)} % of ${limit}`
    const remedy = 'delete rows, or raise it and the memory limit'
    if (isRefusing || share >= fullShare)
      return { 'tables-full': `${usage}, and writes that do not fit are refused; ${remedy}` }
    return share > highShare ? { 'tables-high': `${usage}; ${remedy}` } : {}
  }
}

/** If both members are outdated, a change of roles makes nothing worse, and must stay possible. */
function versionProblems(database: Database, member: ServiceMember): ProblemMessages {
  const { role, peerNames } = member
  const own = findOutdatedTable(database)
  const ofPeer = peerNames && findNewerTable(database, peerNames)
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
    'index-pending': `the primary is building ${pending}; after a failover now, the calls that need it would wait`,
  }
}

function maintenanceProblems({ database, maintenance }: TableState): ProblemMessages {
  const tables = [...database.catalog.tables.values()]
  const { pendingIndex, stall } = maintenance
  const pending = pendingIndex && labelOfIndex(pendingIndex.table, pendingIndex.index)
  const violated = findIndex(tables, (each) => each.hasDuplicate === true)
  const failed = tables.find(({ rewrite }) => rewrite?.failures)
  return {
    ...(stall && { 'tables-full': stall.message }),
    ...(maintenance.isRepairingForPeer && {
      'index-pending':
        'the indexes are returning to the format of release 0.4.0; the peer joins afterwards',
    }),
    ...(pending && {
      'index-pending': `${pending} is being built; timers, messages and the calls that need it wait until it is ready`,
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
    if (index) return labelOfIndex(table, index)
  }
  return undefined
}

/** The peer gets only the start of a message, so the keys precede the cause. */
function rehearsalProblems({ rehearsal }: Database, role: string): ProblemMessages {
  const { isDue, status } = rehearsal
  if (status === undefined) return {}
  const { state, findings, isComplete } = status
  const [first] = findings
  const rest = findings.length > 1 ? `all ${findings.length} findings` : 'more'
  const found = first && `${describeFinding(first)} ('hotpair rehearsal' shows ${rest})`
  if (isDue && state === 'failed') {
    const effect = role === 'primary' ? 'no rewrite begins' : 'it is not ready'
    return { 'rehearsal-failed': `the rehearsal has failed, so ${effect}: ${found}` }
  }
  if (isDue && !isComplete && role === 'standby')
    return { 'rehearsal-running': 'the changed tables are being rehearsed on its rows' }
  // The other findings show as problems of their own once the change serves.
  const isShown = isDue || (first?.isFailure && first.kind === 'schema')
  return found && isShown ? { 'rehearsal-warning': `the rehearsal has found: ${found}` } : {}
}

export function describeFinding({ table, rows, keys, message }: RehearsalFinding): string {
  const first = keys.length > 0 ? `, first ${keys.slice(0, 3).join(', ')}` : ''
  const place = table === undefined ? '' : `${rows} rows of ${labelOf({ name: table })}${first}: `
  return `${rows === 1 ? place.replace(' rows ', ' row ') : place}${message}`
}

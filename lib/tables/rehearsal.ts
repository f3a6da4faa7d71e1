/**
 * Tries changed declarations on this member's own rows before they serve (docs/TABLES.md#the-rehearsal),
 * and decides what a primary may do with them. Nothing here is replicated.
 *
 * The verdict is one for all tables, because a converted row in any of them stops the former code.
 */

import type { RehearsalFinding, RehearsalStatus } from '../api/service-status.js'
import type { ByteString } from '../ports/rows.js'
import {
  awaitsRewrite,
  type Bindings,
  hasInheritedRewrite,
  type StoredIndex,
  type StoredTable,
} from './catalog.js'
import type { Contents } from './contents.js'
import { parseRecords } from './records.js'
import { maintenanceShare } from './room.js'
import { type DeclaredTable, labelOfTable } from './schema.js'
import { TableError } from './table-error.js'
import { hasNewExpiry, newIndexesOf, TableTrial } from './table-trial.js'

/** A slice takes about a millisecond. */
const sliceRows = 256
const remedy = "deploy other code, or see 'hotpair rehearsal'"

/** What may raise the version of a table: nothing, a handler's write to it, or also the rewrite. */
export type Permit = 'nothing' | 'writes' | 'rewrite'

interface Change {
  readonly declared: DeclaredTable
  readonly stored: StoredTable
  readonly isRewritten: boolean
}

export class Rehearsal {
  readonly #database: Contents
  /** They outlast `#changes` on a primary, whose status keeps the report. */
  readonly #trials = new Map<DeclaredTable, TableTrial>()
  /** The tables whose declaration differs from what the last primary has stored. */
  #changes: readonly Change[] = []
  #bindings: Bindings | undefined
  #rewritesAny = false
  /** The tables whose version a write waits for. */
  readonly #awaited = new Set<DeclaredTable>()
  #acceptance: 'failures' | 'everything' | undefined
  #turn = 0

  constructor(database: Contents) {
    this.#database = database
  }

  /** The declarations differ from those of the last primary. */
  get isDue(): boolean {
    this.#refresh()
    return this.#changes.length > 0
  }

  get hasWork(): boolean {
    this.#refresh()
    return this.#trials.size > 0 && this.#some((trial) => trial.hasWork)
  }

  /** A standby begins no rehearsal of its primary's code: an endless `migrate` would stop both. */
  get isLeftToPrimary(): boolean {
    const { catalog, code } = this.#database
    return catalog.writer?.code === code && !this.#some((trial) => trial.rows > 0)
  }

  /** Undefined if there has been nothing to try. */
  get status(): RehearsalStatus | undefined {
    this.#refresh()
    if (this.#trials.size === 0 || this.isLeftToPrimary) return undefined
    const trials = [...this.#trials.values()]
    const { store, limits } = this.#database
    const findings = [...trials.flatMap((trial) => trial.findings), ...this.#sizeFindings()]
    findings.sort((one, other) => Number(other.isFailure) - Number(one.isFailure))
    const isComplete = trials.every((trial) => trial.isComplete)
    const failed = this.#acceptance ? 'accepted' : 'failed'
    return {
      state: findings[0]?.isFailure ? failed : isComplete ? 'passed' : 'running',
      isComplete,
      rows: trials.reduce((sum, trial) => sum + trial.rows, 0),
      bytes: { used: store.bytes + this.#growth, limit: limits.tableBytes },
      findings,
    }
  }

  /** The first warning that still holds after the handover. */
  get lastingFinding(): RehearsalFinding | undefined {
    return [...this.#trials.values()].flatMap((trial) => trial.lastingFindings)[0]
  }

  /** Call on a primary before it deletes expired rows of the table. */
  onExpiryBegun(declared: DeclaredTable, countOverdue: () => number): void {
    this.#trials.get(declared)?.onExpiryBegun(countOverdue)
  }

  get permit(): Permit {
    this.#refresh()
    if (!this.#rewritesAny) return 'nothing'
    if (this.#isSettled && this.#hasPassed) return 'rewrite'
    return this.#awaited.size > 0 && this.#allowsWrites ? 'writes' : 'nothing'
  }

  /** With `everything`, the rewrite begins even if it can convert no row. */
  accept(acceptance: 'failures' | 'everything'): void {
    this.#acceptance = acceptance
  }

  /** Tries every table that this code can read, whether or not its declaration has changed. */
  includeAll(): void {
    this.#refresh()
    const database = this.#database
    for (const declared of database.schema.values()) {
      const stored = database.bindings.get(declared.name)
      if (stored === undefined || stored.version > declared.version || this.#trials.has(declared))
        continue
      this.#trials.set(declared, new TableTrial(database, declared, stored))
    }
  }

  /** Tries the next rows of one table. */
  advance(): void {
    this.#refresh()
    const due = [...this.#trials.values()].filter((trial) => trial.hasWork)
    this.#turn += 1
    // Each table begins at once, so that a mistake shows early and small tables need one step.
    for (const [at, trial] of due.entries())
      if (at === this.#turn % due.length || trial.rows === 0) trial.advance(sliceRows)
  }

  /** Begins again where failed rows have changed. Returns the number of rows to try. */
  repeatIfDue(): number {
    const repeated = [...this.#trials.values()].filter((trial) => trial.repeatIfDue())
    return repeated.reduce((sum, { space }) => sum + this.#database.store.count(space), 0)
  }

  /** Whether the conversion is known to change no entry of `index`. */
  leavesAlone(declared: DeclaredTable, index: StoredIndex): boolean {
    this.#refresh()
    return this.#trials.get(declared)?.leavesAlone(index) === true
  }

  isAwaited(declared: DeclaredTable): boolean {
    return this.#awaited.has(declared)
  }

  /** Changes whenever `isAwaited` does. */
  get awaitedCount(): number {
    return this.#awaited.size
  }

  /** For a handler that writes the first row of a new version. Returns the error if that is refused. */
  requestVersion(declared: DeclaredTable): TableError | undefined {
    this.#refresh()
    if (this.#allowsWrites === false && !this.hasWork) {
      const text = `${labelOfTable(declared)} takes no rows, because migrate fails for most rows of a table, and the former code must stay usable; ${remedy}`
      return new TableError('ERR_HOTPAIR_MIGRATE', text)
    }
    this.#awaited.add(declared)
    return undefined
  }

  /** Set if the rewrite of `table` does not begin, because the rehearsal has failed. */
  stallOf(table: StoredTable): TableError | undefined {
    this.#refresh()
    const isDue = this.#changes.some(
      (each) => each.isRewritten && each.stored.space === table.space,
    )
    if (!isDue || !this.#isSettled || this.#hasPassed) return undefined
    const text = `an index of ${labelOfTable(table)} needs a rewrite, whose rehearsal has failed; ${remedy}`
    return new TableError('ERR_HOTPAIR_MIGRATE', text)
  }

  onWritten(declared: DeclaredTable, key: ByteString): void {
    if (this.#trials.size > 0) this.#trials.get(declared)?.onChange(key, true)
  }

  onApplied(records: Uint8Array): void {
    if (this.#trials.size === 0) return
    // Only a primary's handlers wait.
    this.#awaited.clear()
    if (this.#changes.length === 0) return this.close()
    for (const { space, key } of parseRecords(records) ?? []) {
      for (const trial of this.#trials.values())
        if (trial.space === space) trial.onChange(key, false)
    }
  }

  close(): void {
    for (const trial of this.#trials.values()) trial.close()
    this.#trials.clear()
  }

  #refresh(): void {
    const database = this.#database
    const { bindings, catalog, code, schema } = database
    if (bindings === this.#bindings) return
    const changes = [...schema.values()].flatMap((declared) => {
      const stored = bindings.get(declared.name)
      if (stored === undefined || stored.version > declared.version) return []
      const isRewritten =
        awaitsRewrite(stored, declared, code) && !continuesUnrehearsed(stored, declared)
      const hasOtherSchema = Boolean(declared.row ?? declared.key) && catalog.writer?.code !== code
      const hasNewParts =
        newIndexesOf(declared, stored).length > 0 || hasNewExpiry(catalog, declared, stored)
      const isChanged = isRewritten || hasOtherSchema || hasNewParts
      return isChanged ? { declared, stored, isRewritten } : []
    })
    if (this.#changes.length === 0 && changes.length > 0) this.close()
    for (const { declared, stored } of changes) {
      const known = this.#trials.get(declared)
      if (known?.space === stored.space) continue
      known?.close()
      this.#trials.set(declared, new TableTrial(database, declared, stored))
    }
    this.#bindings = bindings
    this.#changes = changes
    this.#rewritesAny = changes.some(({ isRewritten }) => isRewritten)
  }

  #some(holds: (trial: TableTrial) => boolean): boolean {
    for (const trial of this.#trials.values()) if (holds(trial)) return true
    return false
  }

  get #isSettled(): boolean {
    return !this.#some((trial) => !trial.isSettled)
  }

  get #hasPassed(): boolean {
    if (this.#acceptance === 'everything') return true
    const hasFailed = this.#some((trial) => trial.hasFailed)
    if (this.#acceptance) return !hasFailed || this.#some((trial) => trial.hasConvertedRow)
    return !hasFailed && !this.#sizeFindings().some(({ isFailure }) => isFailure)
  }

  /** The first written row stops the former code, which is the better code if most rows fail. */
  get #allowsWrites(): boolean | undefined {
    if (this.#acceptance) return true
    if (this.#some((trial) => trial.convertsMostRows === false)) return false
    return this.#some((trial) => trial.convertsMostRows === undefined) ? undefined : true
  }

  get #growth(): number {
    const growthOf = ({ declared, stored, isRewritten }: Change) =>
      this.#trials.get(declared)?.growthOf(stored, isRewritten) ?? 0
    return this.#changes.reduce((sum, change) => sum + growthOf(change), 0)
  }

  #sizeFindings(): readonly RehearsalFinding[] {
    const growth = this.#some((trial) => !trial.isComplete) ? 0 : this.#growth
    const share = growth > 0 ? this.#database.room.share(growth) : 0
    if (share <= maintenanceShare) return []
    const message = `the change would fill ${Math.floor(100 * share)} % of the tables, and may fill ${100 * maintenanceShare} %; delete rows, or raise limits.tableBytes and the memory limit`
    const isFailure = !this.#changes.every(mayUseReserve)
    return [{ kind: 'size', isFailure, rows: 0, keys: [], message }]
  }
}

function mayUseReserve({ declared, stored }: Change): boolean {
  return (
    declared.behavesAs04 || (stored.version === declared.version && hasInheritedRewrite(stored))
  )
}

/** A rewrite that release 0.4.0 has begun. */
function continuesUnrehearsed({ version, rewrite }: StoredTable, declared: DeclaredTable): boolean {
  return version === declared.version && rewrite?.from !== undefined && rewrite.by === undefined
}

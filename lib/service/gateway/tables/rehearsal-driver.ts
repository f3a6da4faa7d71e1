/**
 * Runs the rehearsal of changed tables on a standby, in slices between which its event loop works, and
 * reports the result on either member. A primary's own slices are steps of its maintenance.
 */

import { PairError } from '../../../api/errors.js'
import type { RehearsalControl } from '../../../api/rehearsal.js'
import type { ClockPort, Timer } from '../../../ports/clock.js'
import { outsideRequests } from '../../../runtime/async-context.js'
import { millis } from '../../../util/branded.js'
import type { TableState } from '../../replicated/table-state.js'
import type { ServiceMember, Submissions } from '../submissions.js'
import type { TableProblems } from './problems.js'

/** The member has just joined, and first catches up. */
const startDelayMs = millis(10)
const restMs = millis(1)
const turnMs = 2
/** Bounds a turn in virtual time. */
const maxSlicesPerTurn = 8
/** Once all rows are tried, those that the primary changes are collected for this long. */
const followMs = millis(50)
/** Before a pass is repeated, one more interval goes by for each so many rows. */
const rowsPerInterval = 20_000

const ignoredText =
  "the service's migrate will not run, because it only moves a state from init into tables; to change rows, give their table a version and a migrate"

interface DriverOptions {
  readonly member: ServiceMember
  readonly clock: ClockPort
  readonly submissions: Submissions
  readonly problems: TableProblems
}

export class RehearsalDriver implements RehearsalControl {
  /** Called when the verdict may have changed. */
  onChange: (() => void) | undefined
  readonly #options: DriverOptions
  #timer: Timer | undefined
  #restingIntervals = 0
  /** The state of the rehearsal that the peer and the listeners know. */
  #reported: string | undefined
  #hasReportedMigrate = false
  #hasBegun = false
  #isClosed = false

  constructor(options: DriverOptions) {
    this.#options = options
  }

  /** Call after each change of the role. */
  update(): void {
    const rows = this.#rows
    if (rows === undefined) return
    this.#report(rows)
    const { member, clock } = this.#options
    const { isDue, isLeftToPrimary } = rows.database.rehearsal
    if (this.#timer || member.role !== 'standby' || !isDue || isLeftToPrimary) return
    this.#timer = clock.setTimer(startDelayMs, this.#turn)
  }

  onInterval(): void {
    const rehearsal = this.#rows?.database.rehearsal
    if (rehearsal === undefined) return
    // The primary has adopted the change, and nothing would end a pass that is still running.
    if (this.#options.member.role === 'standby' && !rehearsal.isDue) rehearsal.close()
    this.#restingIntervals -= 1
    if (this.#restingIntervals <= 0) {
      const rows = rehearsal.repeatIfDue()
      this.#restingIntervals = rows / rowsPerInterval
      if (rehearsal.hasWork) this.#wakePrimary()
    }
    this.update()
  }

  accept(): boolean {
    const rehearsal = this.#rows?.database.rehearsal
    const { state, isComplete } = rehearsal?.status ?? {}
    if (!rehearsal?.isDue || state !== 'failed' || !isComplete) return false
    rehearsal.accept('failures')
    this.#wakePrimary()
    this.update()
    return true
  }

  /** Accepts whatever a rehearsal that has not begun will find. */
  skip(): void {
    if (!this.#hasBegun) this.#rows?.database.rehearsal.accept('everything')
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.clear()
  }

  get #rows(): TableState | undefined {
    const { role, current } = this.#options.member
    return !this.#isClosed && (role === 'primary' || role === 'standby')
      ? current?.state.rows
      : undefined
  }

  #wakePrimary(): void {
    const { member, submissions } = this.#options
    if (member.role === 'primary') submissions.barrier({ onAnswer() {}, onLost() {} })
  }

  readonly #turn = outsideRequests((): void => {
    const { member, clock } = this.#options
    const rows = this.#rows
    this.#timer = undefined
    if (rows === undefined || member.role !== 'standby') return
    const { database } = rows
    const { rehearsal } = database
    if (rehearsal.isLeftToPrimary) return
    const endsAt = clock.now() + turnMs
    this.#hasBegun = true
    database.guard = member.server.suspects?.handlers
    for (let count = 0; count < maxSlicesPerTurn && rehearsal.hasWork; count += 1) {
      rehearsal.advance()
      if (clock.now() >= endsAt) break
    }
    this.#report(rows)
    if (rehearsal.isDue)
      this.#timer = clock.setTimer(rehearsal.hasWork ? restMs : followMs, this.#turn)
  })

  #report({ database: { rehearsal }, ignoresMigrate }: TableState): void {
    const { member, clock, problems } = this.#options
    const report = (text: string) =>
      clock.defer(() => member.report(new PairError('ERR_HOTPAIR_MIGRATE', text)))
    if (!this.#hasReportedMigrate && ignoresMigrate()) {
      this.#hasReportedMigrate = true
      report(ignoredText)
    }
    const state = rehearsal.isDue ? rehearsal.status?.state : undefined
    if (state === this.#reported) return
    this.#reported = state
    this.onChange?.()
    const failure = state === 'failed' && problems.problems['rehearsal-failed']
    if (failure) report(failure)
  }
}

/**
 * Deletes expired rows on the primary, each in a command of its own (docs/PROTOCOL.md#expiry). The rows
 * themselves say what is left to do, so nothing here is replicated.
 */

import { PairError } from '../../../api/errors.js'
import type { ProblemMessages } from '../../../api/problems.js'
import type { CommandContext, ServiceLimits } from '../../../api/service.js'
import { callKinds, isFailure, readFailure } from '../../../calls/messages.js'
import type { ClockPort, Timer } from '../../../ports/clock.js'
import { outsideRequests } from '../../../runtime/async-context.js'
import { describeKey } from '../../../tables/checks.js'
import type { Database } from '../../../tables/database.js'
import { type DueRow, Expiry } from '../../../tables/expiry.js'
import { decodeKey } from '../../../tables/keys.js'
import { millis } from '../../../util/branded.js'
import { RepeatFilter } from '../../../util/repeat-filter.js'
import { bookkeepingOf } from '../../replicated/bookkeeping.js'
import type { OwnCall } from '../../replicated/runners/runner.js'
import type { Background } from '../load/background.js'
import { type OwnResults, OwnSession, type SessionParts } from '../own-session.js'
import type { ServiceMember } from '../submissions.js'

/** The rows that become due within this time share a batch. */
const gatherMs = 10
/** A batch grows until it takes about this long. */
const batchMs = 2
const maxBatchRows = 1_024
/** After a batch that has deleted nothing. */
const restMs = 100
const firstRetryMs = 1_000
const maxRetryMs = 60_000
/** `update` is called more often than this. */
const maxWaitMs = 1_000
const overdueMs = 60_000

interface DriverParts extends SessionParts {
  readonly member: ServiceMember
  readonly clock: ClockPort
  readonly background: Background
  readonly limits: ServiceLimits
}

interface ExpiringTable {
  readonly expiry: Expiry
  batchRows: number
  restsUntil: number
  startsEffects: boolean
  /** The table's size when more rows became due than fit a batch, until none is left. */
  sizeAtBacklog?: number | undefined
  /** Until a retry has found no failure. `retryAt` is infinite during that retry. */
  failure?:
    | { readonly text: string; readonly delayMs: number; readonly retryAt: number }
    | undefined
}

export class ExpiryDriver {
  readonly #parts: DriverParts
  readonly #session: OwnSession
  readonly #reported = new RepeatFilter()
  #database: Database | undefined
  /** The one that has waited longest for a batch is first. */
  #known: readonly ExpiringTable[] = []
  #timer: Timer | undefined
  /** A batch is running, or the tables will be searched soon. */
  #isBusy = false
  #isClosed = false
  #searchAt = 0

  constructor(parts: DriverParts) {
    this.#parts = parts
    this.#session = new OwnSession(parts)
  }

  get problems(): ProblemMessages {
    const { role, peerNames } = this.#parts.member
    if (role !== 'primary' && (role !== 'standby' || peerNames === undefined)) return {}
    for (const { expiry, failure } of this.#tables) {
      if (failure && role === 'primary') return { 'expiry-overdue': failure.text }
      const count = expiry.countBefore(this.#pairTime - overdueMs)
      if (count === 0) continue
      const rows = `rows of ${expiry.rows.label} (${count} of ${expiry.rows.size})`
      const text =
        role === 'primary'
          ? `${rows} have expired over a minute ago, and wait to be deleted`
          : `as primary, the standby's code would delete ${rows} at once, because their time has passed`
      return { 'expiry-overdue': text }
    }
    return {}
  }

  /** When the next row expires or is tried again. A simulation must not skip that time. */
  get dueAt(): number {
    const retries = this.#known.map(({ failure }) => failure?.retryAt ?? Infinity)
    return this.#isActive ? Math.min(this.#searchAt, ...retries) : Infinity
  }

  /** Call after each change of the role or the rows, and periodically. It may be called in a frame. */
  update(): void {
    if (!this.#isBusy && this.#isActive) this.#schedule(gatherMs)
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.clear()
  }

  get #isActive(): boolean {
    return !this.#isClosed && this.#parts.member.role === 'primary'
  }

  get #pairTime(): number {
    const { member, clock } = this.#parts
    return member.server.reads?.pairTime(clock.now()) ?? clock.wall()
  }

  get #tables(): readonly ExpiringTable[] {
    const database = this.#parts.member.current?.state.rows?.database
    if (database === undefined) return []
    if (database === this.#database) return this.#known
    this.#database = database
    this.#known = [...database.schema.values()].flatMap((table) => {
      const expiry = table.expires && new Expiry(database, table, table.expires)
      return expiry ? { expiry, batchRows: 1, restsUntil: 0, startsEffects: false } : []
    })
    return this.#known
  }

  /** The other half of the table of effects is left to commands. */
  get #hasRoomForEffects(): boolean {
    const { member, limits } = this.#parts
    const { pending, bytes = 0 } = bookkeepingOf(member.current?.state)?.effects ?? {}
    return (pending?.size ?? 0) < limits.effects / 2 && bytes < limits.effectBytes / 2
  }

  #schedule(ms: number): void {
    this.#timer?.clear()
    this.#isBusy = ms <= gatherMs
    if (ms <= maxWaitMs && !this.#isClosed)
      this.#timer = this.#parts.clock.setTimer(millis(Math.max(gatherMs, ms)), this.#search)
  }

  readonly #search = outsideRequests((): void => {
    this.#isBusy = false
    if (!this.#isActive) return
    const [now, time] = [this.#parts.clock.now(), this.#pairTime]
    let waitMs = Infinity
    for (const table of this.#tables) {
      const { expiry, batchRows, restsUntil, startsEffects } = table
      if (now < restsUntil || (startsEffects && !this.#hasRoomForEffects)) {
        waitMs = Math.min(waitMs, restMs)
        continue
      }
      const due = expiry.next(batchRows, time)
      if (due.length < batchRows && rewindIfDue(table, now)) return this.#search()
      if (due.length > 0) return this.#submit(table, due)
      if (table.failure?.retryAt === Infinity) table.failure = undefined
      waitMs = Math.min(waitMs, (expiry.next(1)[0]?.time ?? Infinity) + 1 - time)
    }
    this.#searchAt = now + waitMs
    this.#schedule(waitMs)
  })

  #submit(table: ExpiringTable, due: readonly DueRow[]): void {
    const { size } = table.expiry.rows
    const hasMore = due.length === table.batchRows
    const hasGrown = size > (table.sizeAtBacklog ?? size)
    table.sizeAtBacklog = hasMore ? (table.sizeAtBacklog ?? size) : undefined
    this.#isBusy = true
    this.#known = [...this.#known.filter((each) => each !== table), table]
    this.#session.submit(callsFor(table, due), (results) => {
      const { clock, limits } = this.#parts
      const { replies, tookMs } = results
      const fitting = replies.length < due.length ? due.length / 2 : (due.length * batchMs) / tookMs
      const most = table.startsEffects ? Math.min(maxBatchRows, limits.effects / 8) : maxBatchRows
      table.batchRows = Math.ceil(Math.min(2 * table.batchRows, fitting, most))
      if (replies.every(isFailure)) table.restsUntil = clock.now() + restMs
      if (this.#isActive && replies.some(isFailure)) this.#onFailures(table, due, results)
      if (!hasMore) this.#schedule(gatherMs)
      // Calls that add rows faster than a resting expiry deletes them would fill the tables.
      else if (hasGrown) clock.nextTurn(this.#search)
      else this.#parts.background.after(tookMs, this.#search)
    })
  }

  /** The rows stay, and the later ones go on expiring. */
  #onFailures(table: ExpiringTable, due: readonly DueRow[], { replies, faults }: OwnResults): void {
    const { member, clock, codec } = this.#parts
    const { expiry, failure } = table
    const failed = due.filter((_, at) => isFailure(replies[at] ?? ''))
    const { code, message } = readFailure(codec, replies.find(isFailure) ?? '')
    // Another primary has got the batch.
    if (code === 'ERR_HOTPAIR_UNKNOWN_COMMAND') return
    for (const row of failed) expiry.skip(row)
    if (failure && failure.retryAt !== Infinity) return
    const key = describeKey(decodeKey(failed[0]?.key ?? ''))
    const text = `the row ${key} of ${expiry.rows.label} stays, because its expiry has failed: ${message}`
    const delayMs = failure ? Math.min(maxRetryMs, 2 * failure.delayMs) : firstRetryMs
    table.failure = { text, delayMs, retryAt: clock.now() + delayMs }
    if (this.#reported.admits(`${code} ${expiry.rows.label}`, clock.now()))
      member.report(new PairError(code, text, { cause: faults[0]?.cause }))
  }
}

function rewindIfDue(table: ExpiringTable, now: number): boolean {
  if (table.failure === undefined || now < table.failure.retryAt) return false
  table.failure = { ...table.failure, retryAt: Infinity }
  table.expiry.rewind()
  return true
}

function callsFor(table: ExpiringTable, due: readonly DueRow[]): OwnCall[] {
  const { expiry } = table
  const { name, expires } = expiry.rows.declared
  const identity = { kind: 'onExpire', name, input: '' } as const
  const watched = (ctx: CommandContext): CommandContext => ({
    ...ctx,
    start(...args) {
      table.startsEffects = true
      return ctx.start(...args)
    },
  })
  return due.map((row) => ({
    kind: callKinds.command,
    name: '(expiry)',
    args: '',
    key: '',
    own: {
      identity,
      database: expiry.rows.database,
      run: (tables, _args, ctx) =>
        expiry.expire(row, tables, expires?.onExpire ? watched(ctx) : ctx),
    },
  }))
}

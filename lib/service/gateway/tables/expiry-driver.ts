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
/** After a batch that has not run, or a batch of retries that have all failed. */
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
  /** Until a retry has found no failure. */
  failure?: Failure | undefined
}

interface Failure {
  text: string
  delayMs: number
  /** When the next retry begins, or the running one may continue. */
  retryAt: number
  /** Set during a retry. */
  retry: { hasFailed: boolean; wasLast: boolean } | undefined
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
      const count = expiry.countBefore(this.#time - overdueMs)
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
    return this.#isActive ? this.#searchAt : Infinity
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

  /** A row is due once both pair time and the wall clock have passed its time. */
  get #time(): number {
    const { member, clock } = this.#parts
    return Math.min(
      member.server.reads?.pairTime(clock.now()) ?? Infinity,
      Math.floor(clock.wall()),
    )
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
    const [now, time] = [this.#parts.clock.now(), this.#time]
    const hasRoom = !this.#parts.member.server.secondCopy?.isHigh
    let waitMs = Infinity
    for (const table of this.#tables) {
      const { expiry, batchRows, restsUntil, startsEffects } = table
      if (now < restsUntil || !hasRoom || (startsEffects && !this.#hasRoomForEffects)) {
        waitMs = Math.min(waitMs, restMs)
        continue
      }
      if (expiry.isReady) this.#reportNewExpiry(table, time)
      const due = expiry.next(batchRows, time)
      const retries = retriesOf(table, now)
      const retry = table.failure?.retry
      // They take turns, so that neither holds up the other.
      const isRetry = retries.length > 0 && (due.length === 0 || !retry?.wasLast)
      if (retry) retry.wasLast = isRetry
      if (isRetry || due.length > 0) return this.#submit(table, isRetry ? retries : due, isRetry)
      const nextTime = expiry.next(1)[0]?.time ?? Infinity
      waitMs = Math.min(waitMs, nextTime + 1 - time, (table.failure?.retryAt ?? Infinity) - now)
    }
    this.#searchAt = now + waitMs
    this.#schedule(waitMs)
  })

  /** The standby's warning would otherwise go with the rows. */
  #reportNewExpiry({ expiry }: ExpiringTable, time: number): void {
    const { database, declared } = expiry.rows
    database.rehearsal.onExpiryBegun(declared, () => expiry.countBefore(time - overdueMs))
  }

  #submit(table: ExpiringTable, due: readonly DueRow[], isRetry: boolean): void {
    const { clock, limits, background } = this.#parts
    const { size } = table.expiry.rows
    const hasMore = due.length === table.batchRows
    const hasGrown = size > (table.sizeAtBacklog ?? size)
    if (!isRetry) table.sizeAtBacklog = hasMore ? (table.sizeAtBacklog ?? size) : undefined
    this.#isBusy = true
    this.#known = [...this.#known.filter((each) => each !== table), table]
    this.#session.submit(callsFor(table, due, clock), (results) => {
      const { replies, tookMs } = results
      const fitting = replies.length < due.length ? due.length / 2 : (due.length * batchMs) / tookMs
      const most = table.startsEffects ? Math.min(maxBatchRows, limits.effects / 8) : maxBatchRows
      table.batchRows = Math.ceil(Math.min(2 * table.batchRows, fitting, most))
      if (this.#hasRun(results)) this.#onResults(table, { due, isRetry }, results)
      else table.restsUntil = clock.now() + restMs
      if (!hasMore) this.#schedule(gatherMs)
      // Calls that add rows faster than a resting expiry deletes them would fill the tables.
      else if (hasGrown && !isRetry) clock.nextTurn(this.#search)
      else background.after(tookMs, this.#search)
    })
  }

  /** Another primary does not know the batch's command. */
  #hasRun({ replies }: OwnResults): boolean {
    const [first] = replies
    if (first === undefined || !this.#isActive) return false
    return (
      !isFailure(first) ||
      readFailure(this.#parts.codec, first).code !== 'ERR_HOTPAIR_UNKNOWN_COMMAND'
    )
  }

  /** The failed rows stay, and the others go on expiring. */
  #onResults(
    table: ExpiringTable,
    { due, isRetry }: { readonly due: readonly DueRow[]; readonly isRetry: boolean },
    { replies, faults }: OwnResults,
  ): void {
    const { member, clock, codec } = this.#parts
    const { expiry, failure } = table
    const last = due[replies.length - 1]
    if (isRetry && last) expiry.onRetried(last)
    const failed = due.filter((_, at) => isFailure(replies[at] ?? ''))
    if (failed[0] === undefined) return
    for (const row of failed) expiry.onFailed(row)
    if (failure && isRetry && failed.length === replies.length)
      failure.retryAt = clock.now() + restMs
    if (failure && (failure.retry?.hasFailed ?? true)) return
    const { code, message } = readFailure(codec, replies.find(isFailure) ?? '')
    const key = describeKey(decodeKey(failed[0].key))
    const text = `the row ${key} of ${expiry.rows.label} stays, because its expiry has failed: ${message}`
    table.failure ??= {
      text,
      delayMs: firstRetryMs,
      retryAt: clock.now() + firstRetryMs,
      retry: undefined,
    }
    table.failure.text = text
    if (table.failure.retry) table.failure.retry.hasFailed = true
    if (this.#reported.admits(`${code} ${expiry.rows.label}`, clock.now()))
      member.report(new PairError(code, text, { cause: faults[0]?.cause }))
  }
}

/** The next failed rows that may be tried again now. It also begins and ends each retry. */
function retriesOf(table: ExpiringTable, now: number): readonly DueRow[] {
  const { expiry, failure, batchRows } = table
  if (failure === undefined || now < failure.retryAt) return []
  if (failure.retry === undefined) expiry.beginRetry()
  failure.retry ??= { hasFailed: false, wasLast: false }
  const rows = expiry.nextRetries(batchRows)
  if (rows.length > 0) return rows
  if (failure.retry.hasFailed) {
    const delayMs = Math.min(maxRetryMs, 2 * failure.delayMs)
    table.failure = { ...failure, delayMs, retryAt: now + delayMs, retry: undefined }
  } else {
    table.failure = undefined
    expiry.forgetFailures()
  }
  return []
}

function callsFor(table: ExpiringTable, due: readonly DueRow[], clock: ClockPort): OwnCall[] {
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
        expiry.expire(row, {
          tables,
          ctx: expires?.onExpire ? watched(ctx) : ctx,
          wall: clock.wall(),
        }),
    },
  }))
}

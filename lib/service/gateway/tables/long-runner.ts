/** Runs a long query on a snapshot, and keeps it from stopping both members (docs/PROTOCOL.md#long-queries). */

import { PairError } from '../../../api/errors.js'
import { type Following, type LongGuard, labelOf, type NamedCall } from '../../../api/program.js'
import { type EncodedCall, retryReply } from '../../../calls/messages.js'
import type { ClockPort, Timer } from '../../../ports/clock.js'
import { streamedTablesOf } from '../../../tables/streamed.js'
import { tablesOf } from '../../../tables/table.js'
import { type Millis, millis } from '../../../util/branded.js'
import { longReply } from '../../replicated/long-runs.js'
import { runQuery } from '../../replicated/queries.js'
import type { ReplyParts } from '../../replicated/replies.js'
import { namedCall, suspectReply } from '../../replicated/suspect-calls.js'
import type { SupervisorOptions } from '../effects/supervisor.js'
import type { ServiceMember } from '../submissions.js'
import { lostSnapshotError, type Readers, type Reading } from './readers.js'
import { TwinRun } from './twin-run.js'

export const maxRunMs: Millis = millis(600_000)
/** A client repeats a lost query within this time. */
export const repeatMs: Millis = millis(5_000)
/** While it needs an index, or is postponed as a suspect. */
const retryMs = millis(200)
/** A standby with other code waits so long, because a client that knows the primary is about to move. */
const otherCodeMs = millis(500)
const shutdownMs = millis(60_000)
/** For the promises and callbacks that a query has left behind. */
const guardAfterMs = millis(1_000)

export interface RunnerParts
  extends ReplyParts<unknown>,
    Pick<SupervisorOptions, 'guardRejections'> {
  readonly member: ServiceMember
  readonly clock: ClockPort
  readonly readers: Readers
}

export interface LongCall {
  readonly call: EncodedCall
  readonly controller: AbortController
  /** It repeats a run of this member, so that the peer need not. */
  readonly isTakenBack: boolean
  hasPlace(): boolean
  isForPeer(): boolean
  /** It waits for the peer, and takes no place among the running ones. */
  isPostponed?: boolean
  /** The application's code has begun to run. */
  hasStarted?: boolean
  /** This member's code can no longer run it. */
  isOutdated?: boolean
}

interface Attempt {
  readonly named: NamedCall
  readonly faults: PairError[]
  /** For the caller to close. */
  readonly followed: TwinRun[]
  readonly unsettled: Set<Promise<unknown>>
}

export class LongRunner {
  readonly #parts: RunnerParts
  readonly #onPostponed: () => void
  /** Each stops waiting for the code of an ended query. */
  readonly #lingering = new Set<() => void>()
  #isClosed = false

  constructor(parts: RunnerParts, onPostponed: () => void) {
    this.#parts = parts
    this.#onPostponed = onPostponed
  }

  close(): void {
    this.#isClosed = true
    for (const end of this.#lingering) end()
  }

  async replyTo(query: LongCall): Promise<string> {
    const { call, controller } = query
    const { member, clock, readers, guardRejections } = this.#parts
    const named = namedCall(call)
    const { longQueries } = member.server
    const afterSlice = () => longQueries?.afterSlice()
    const options = { signal: controller.signal, call: named, afterSlice }
    const [followed, unsettled]: [TwinRun[], Attempt['unsettled']] = [[], new Set()]
    const guard = guardRejections?.((cause) => {
      if (controller.signal.aborted) return
      const text = `${labelOf(named)} has left a rejected promise: ${cause.message}`
      controller.abort(new PairError('ERR_HOTPAIR_HANDLER', text, { cause }))
      member.report(controller.signal.reason)
    })
    const sleep = (ms: Millis) => new Promise<void>((resolve) => clock.setTimer(ms, resolve))
    try {
      const mayMove = member.role !== 'primary' && !query.isTakenBack
      if (mayMove && member.peerNames !== undefined) await sleep(otherCodeMs)
      for (;;) {
        const faults: PairError[] = []
        const reply = await readers.read(options, (reading) => {
          const attempt = () =>
            this.#attempt(query, reading, { named, faults, followed, unsettled })
          return guard ? guard.run(attempt) : attempt()
        })
        for (const fault of faults) member.report(fault)
        if (reply !== retryReply) return reply
        await sleep(retryMs)
        for (const each of followed.splice(0)) {
          each.onEnd(false)
          each.close()
        }
      }
    } finally {
      // The member may be shutting down for that exception, while the client repeats the query.
      if (controller.signal.aborted && longQueries?.hasSeenException(named))
        unsettled.add(new Promise(() => {}))
      // An answer for the peer may be lost before this member knows that it has lost contact.
      const isCutShort = controller.signal.aborted || unsettled.size > 0 || query.isForPeer()
      for (const each of followed) {
        each.onEnd(isCutShort)
        if (isCutShort)
          unsettled.add(Promise.allSettled(unsettled).then(() => each.untilRepeatable()))
      }
      controller.abort()
      this.#afterRuns(named, unsettled, () => {
        const closing = guard ? [guard, ...followed] : followed
        if (closing.length > 0)
          clock.setTimer(guardAfterMs, () => {
            for (const each of closing) each.close()
          })
      })
    }
  }

  /** The code of an ended query goes on until it next reads a table, and may still hang or crash. */
  #afterRuns(call: NamedCall, unsettled: Attempt['unsettled'], onEnd: () => void): void {
    const { clock, member } = this.#parts
    const { longQueries } = member.server
    const timers: Timer[] = []
    const end = () => {
      if (!this.#lingering.delete(end)) return
      for (const timer of timers) timer.clear()
      // The peer must still have it on its list when the link ends.
      if (!(this.#isClosed && longQueries?.hasSeenException(call))) longQueries?.end(call)
      onEnd()
    }
    this.#lingering.add(end)
    if (unsettled.size === 0 || this.#isClosed) return end()
    const limitMs = longQueries?.hasSeenException(call) ? shutdownMs : maxRunMs
    timers.push(
      clock.setTimer(limitMs, end),
      clock.setTimer(repeatMs, () => longQueries?.onForgotten(call)),
    )
    void Promise.allSettled(unsettled).then(end)
  }

  /** In the code of a standby, it may be an ordinary query. */
  async #attempt(
    query: LongCall,
    { database, now, pace }: Reading,
    { named, faults, followed, unsettled }: Attempt,
  ): Promise<string> {
    const { member } = this.#parts
    const { suspects, longQueries } = member.server
    const runs: ((tables: unknown) => Promise<string>)[] = []
    const first = runQuery(this.#parts, query.call, {
      ...{ state: tablesOf(database), rows: { database }, now, faults, isNeeded: true },
      guard: suspects,
      onLong: (run) => runs.push(run),
    })
    const [run] = runs
    if (run === undefined || first !== longReply) return first
    const { isPostponed } = query
    // It has given up its place, and so waits for one like a new query.
    const verdict = isPostponed && !query.hasPlace() ? 'postponed' : longQueries?.begin(named)
    query.isPostponed = verdict === 'postponed'
    if (query.isPostponed && !isPostponed) this.#onPostponed()
    if (verdict) return verdict === 'postponed' ? retryReply : bystanderReply(named)
    pace.check()
    query.hasStarted = true
    const start = () => run(streamedTablesOf(database, pace))
    const following = longQueries?.follow(pace)
    if (longQueries && following)
      followed.push(this.#twinRunOf(query, following, { call: named, guard: longQueries }))
    const running = following ? following.run(start) : start()
    unsettled.add(running)
    const reply = await running.finally(() => unsettled.delete(running))
    // The peer's code may have changed the table for good.
    query.isOutdated = Boolean(
      database.obstacle && query.isTakenBack && longQueries?.peer?.hasOtherCode,
    )
    if (query.isOutdated) throw lostSnapshotError()
    return database.lacksIndex ? retryReply : reply
  }

  #twinRunOf(
    { controller }: LongCall,
    following: Following,
    { call, guard }: { readonly call: NamedCall; readonly guard: LongGuard },
  ): TwinRun {
    const { member, clock } = this.#parts
    return new TwinRun(following, {
      ...{ call, clock, guard, isClosed: () => this.#isClosed },
      isPrimary: () => member.role === 'primary',
      report: (error) => member.report(error),
      onBlamed: () => controller.abort(blamedError(call)),
    })
  }
}

function blamedError(call: NamedCall): PairError {
  const text = `${labelOf(call)} was stopped, because the same call has hung or crashed a member`
  return new PairError('ERR_HOTPAIR_SUSPECT', text)
}

function bystanderReply(call: NamedCall): string {
  const cause =
    'was running on a member that hung, or was lost with a nearly full heap or after an uncaught exception'
  return suspectReply(`${labelOf(call)} ${cause}; the same call is refused for up to a minute`)
}

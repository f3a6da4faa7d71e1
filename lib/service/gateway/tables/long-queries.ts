/**
 * Runs a member's long queries (docs/PROTOCOL.md#long-queries). Each caller gets a ticket at once, as for
 * an effect, so that its other calls go on. Only this member knows the ticket.
 */

import { asPairError, PairError } from '../../../api/errors.js'
import { type Following, type LongGuard, labelOf, type NamedCall } from '../../../api/program.js'
import {
  type CallsRequest,
  callKinds,
  type EncodedCall,
  failureReply,
  longTicketPrefix,
  pendingReply,
  type Request,
  retryReply,
} from '../../../calls/messages.js'
import type { ClockPort, Timer } from '../../../ports/clock.js'
import { outsideRequests } from '../../../runtime/async-context.js'
import { streamedTablesOf } from '../../../tables/streamed.js'
import { tablesOf } from '../../../tables/table.js'
import { type Millis, millis } from '../../../util/branded.js'
import { longReply, notRepeatedError } from '../../replicated/long-runs.js'
import { runQuery } from '../../replicated/queries.js'
import type { ReplyParts } from '../../replicated/replies.js'
import { namedCall, suspectReply } from '../../replicated/suspect-calls.js'
import type { Waiter } from '../effects/answer-waits.js'
import type { SupervisorOptions } from '../effects/supervisor.js'
import { Slots } from '../slots.js'
import type { ServiceMember } from '../submissions.js'
import { lostSnapshotError, type Readers, type Reading } from './readers.js'
import { TwinRun } from './twin-run.js'

/** Also the number of callers whose queries may run, however many one of them has started. */
const maxRunning = 4
/** Including those that wait for their turn. */
const maxQueries = 256
const maxRunMs = millis(600_000)
/** While it needs an index, or is postponed as a suspect. */
const retryMs = millis(200)
/** A standby with other code waits so long, because a client that knows the primary is about to move. */
const otherCodeMs = millis(500)
/** A client repeats a lost query within this time. */
const repeatMs = millis(5_000)
const shutdownMs = millis(60_000)
/** For the promises and callbacks that a query has left behind. */
const guardAfterMs = millis(1_000)

export interface LongParts extends ReplyParts<unknown>, Pick<SupervisorOptions, 'guardRejections'> {
  readonly member: ServiceMember
  readonly clock: ClockPort
  readonly readers: Readers
  readonly createId: () => string
}

interface LongQuery {
  readonly ticket: string
  readonly call: EncodedCall
  readonly waiter: Waiter
  /** When it has arrived, on the wall clock. */
  readonly at: number
  readonly controller: AbortController
  /** Its client has not confirmed the ticket yet, and would send the call to another member as a new one. */
  awaitsClient: boolean
  /** It waits for the peer, and takes no place among the running ones. */
  isPostponed?: boolean
}

interface Attempt {
  readonly named: NamedCall
  readonly faults: PairError[]
  /** For the caller to close. */
  readonly followed: TwinRun[]
  readonly unsettled: Set<Promise<unknown>>
}

export class LongQueries {
  readonly #parts: LongParts
  /** By ticket, in order of arrival. */
  readonly #all = new Map<string, LongQuery>()
  readonly #slots = new Slots<LongQuery>(maxQueries, (each) =>
    this.#remove(each, overloadedError()),
  )
  readonly #running = new Set<LongQuery>()
  /** Each stops waiting for the code of an ended query. */
  readonly #lingering = new Set<() => void>()
  #isClosed = false

  constructor(parts: LongParts) {
    this.#parts = parts
  }

  /** Starts the long queries of an answered request, and returns the replies with their tickets. */
  start(waiter: Waiter, { calls }: CallsRequest, replies: readonly string[]): readonly string[] {
    return replies.map((reply, at) => {
      const call = calls[at]
      // A watch needs the result and the position from one frame.
      const isWatch = calls[at + 1]?.kind === callKinds.position
      return reply === longReply && call && !isWatch ? this.#add(waiter, call) : reply
    })
  }

  /** Returns false if `ticket` is that of an effect. */
  wait(waiter: Waiter, ticket: string): boolean {
    if (!ticket.startsWith(longTicketPrefix)) return false
    const query = this.#all.get(ticket)
    if (query?.waiter !== waiter)
      waiter.onTicketAnswer(ticket, this.#failure(lostSnapshotError()), undefined)
    else if (query.awaitsClient) {
      query.awaitsClient = false
      this.#parts.clock.defer(this.update)
    }
    return true
  }

  /** Ends the queries that a client gives up with `request`. */
  onRequest(waiter: Waiter, request: Request): void {
    if (this.#all.size === 0) return
    if (request.type === 'leave') this.removeAll(waiter)
    for (const { kind, args } of request.type === 'calls' ? request.calls : []) {
      const query = kind === callKinds.cancel ? this.#all.get(args) : undefined
      if (query?.waiter === waiter) this.#remove(query)
    }
  }

  close(): void {
    this.#isClosed = true
    for (const end of this.#lingering) end()
  }

  removeAll(waiter: Waiter): void {
    for (const query of this.#all.values()) if (query.waiter === waiter) this.#remove(query)
  }

  /** Call periodically, because a client that reads no answers gets no turn. */
  readonly update: () => void = outsideRequests(() => {
    while (this.#all.size > 0) {
      const callers = this.#callers
      const countOf = ({ call }: LongQuery) => callers.filter((each) => each === call.caller).length
      const [next] = [...this.#all.values()]
        .filter(
          (each) => !this.#running.has(each) && !each.awaitsClient && !each.waiter.isCongested,
        )
        .sort((one, other) => countOf(one) - countOf(other))
      if (next === undefined || !this.#hasPlace(next)) return
      void this.#run(next)
    }
  })

  /** One for each query that takes a place. */
  get #callers(): readonly (string | undefined)[] {
    return [...this.#running].filter((each) => !each.isPostponed).map(({ call }) => call.caller)
  }

  #hasPlace({ call }: LongQuery): boolean {
    const callers = this.#callers
    if (callers.length < maxRunning) return true
    return new Set(callers).size < maxRunning && !callers.includes(call.caller)
  }

  #add(waiter: Waiter, call: EncodedCall): string {
    const { clock, createId, service } = this.#parts
    const ticket = longTicketPrefix + createId()
    const query = {
      ...{ ticket, call, waiter, at: clock.wall(), controller: new AbortController() },
      awaitsClient: !service.repeatLongQueries,
    }
    if (!this.#slots.take(query, call.caller)) return this.#failure(overloadedError())
    this.#all.set(ticket, query)
    clock.defer(this.update)
    return pendingReply(ticket)
  }

  /** The answer lets the connection forget the ticket. */
  #remove(query: LongQuery, error = lostSnapshotError()): void {
    this.#forget(query)
    query.controller.abort(error)
    query.waiter.onTicketAnswer(query.ticket, this.#failure(error), undefined)
  }

  #forget(query: LongQuery): boolean {
    this.#slots.delete(query)
    return this.#all.delete(query.ticket)
  }

  /** Never rejects. */
  async #run(query: LongQuery): Promise<void> {
    const { ticket, call, waiter, at, controller } = query
    const text = `${labelOf(namedCall(call))} has taken longer than 10 minutes`
    const timer = this.#parts.clock.setTimer(maxRunMs, () =>
      controller.abort(new PairError('ERR_HOTPAIR_LONG_QUERY', text)),
    )
    this.#running.add(query)
    const reply = await this.#replyTo(query).catch((error: unknown) => this.#failure(error))
    timer.clear()
    this.#running.delete(query)
    if (this.#forget(query))
      waiter.onTicketAnswer(ticket, reply, { kind: 'query', name: call.name, at })
    this.update()
  }

  async #replyTo(query: LongQuery): Promise<string> {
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
      if (member.role !== 'primary' && member.peerNames !== undefined) await sleep(otherCodeMs)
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
      const isCutShort = controller.signal.aborted || unsettled.size > 0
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
    query: LongQuery,
    { database, now, pace }: Reading,
    { named, faults, followed, unsettled }: Attempt,
  ): Promise<string> {
    const { member, clock } = this.#parts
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
    const verdict = isPostponed && !this.#hasPlace(query) ? 'postponed' : longQueries?.begin(named)
    query.isPostponed = verdict === 'postponed'
    if (query.isPostponed && !isPostponed) clock.defer(this.update)
    if (verdict) return verdict === 'postponed' ? retryReply : bystanderReply(named)
    pace.check()
    const start = () => run(streamedTablesOf(database, pace))
    const following = longQueries?.follow(pace)
    if (longQueries && following)
      followed.push(this.#twinRunOf(query, following, { call: named, guard: longQueries }))
    const running = following ? following.run(start) : start()
    unsettled.add(running)
    const reply = await running.finally(() => unsettled.delete(running))
    return database.lacksIndex ? retryReply : reply
  }

  #twinRunOf(
    { controller }: LongQuery,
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

  #failure(error: unknown): string {
    const cause = asPairError(error, 'ERR_HOTPAIR_HANDLER')
    const isFinal = cause.code === 'ERR_HOTPAIR_EVICTED' && !this.#parts.service.repeatLongQueries
    const { code, message } = isFinal ? notRepeatedError() : cause
    const mayRetry = code === 'ERR_HOTPAIR_EVICTED' || code === 'ERR_HOTPAIR_OVERLOADED'
    const outcome = mayRetry ? 'not-executed' : 'executed'
    return failureReply(this.#parts.codec, { code, outcome, message })
  }
}

function overloadedError(): PairError {
  const text = `${maxQueries} long queries are running or waiting; try again later`
  return new PairError('ERR_HOTPAIR_OVERLOADED', text)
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

/**
 * Runs a member's long queries (docs/PROTOCOL.md#long-queries). Each caller gets a ticket at once, as for
 * an effect, so that its other calls go on. Only this member knows the ticket.
 */

import { asPairError, PairError } from '../../../api/errors.js'
import { labelOf } from '../../../api/program.js'
import {
  type CallsRequest,
  callKinds,
  type EncodedCall,
  failureReply,
  pendingReply,
  type Request,
  retryReply,
} from '../../../calls/messages.js'
import type { ClockPort } from '../../../ports/clock.js'
import { outsideRequests } from '../../../runtime/async-context.js'
import { streamedTablesOf } from '../../../tables/streamed.js'
import { tablesOf } from '../../../tables/table.js'
import { type Millis, millis } from '../../../util/branded.js'
import { longReply } from '../../replicated/long-runs.js'
import { runQuery } from '../../replicated/queries.js'
import type { ReplyParts } from '../../replicated/replies.js'
import { namedCall } from '../../replicated/suspect-calls.js'
import type { Waiter } from '../effects/answer-waits.js'
import type { SupervisorOptions } from '../effects/supervisor.js'
import type { ServiceMember } from '../submissions.js'
import { lostSnapshotError, type Readers, type Reading } from './readers.js'

const maxRunning = 4
/** Including those that wait for their turn. */
const maxQueries = 256
const maxRunMs = millis(600_000)
const indexRetryMs = millis(200)
/** A standby with other code waits so long, because a client that knows the primary is about to move. */
const otherCodeMs = millis(500)
/** For the promises that a query has left behind. */
const guardAfterMs = millis(1_000)
/** The ticket of an effect is hexadecimal. */
const ticketPrefix = 'query '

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
}

export class LongQueries {
  readonly #parts: LongParts
  /** By ticket, in order of arrival. */
  readonly #all = new Map<string, LongQuery>()
  readonly #running = new Set<LongQuery>()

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
    if (!ticket.startsWith(ticketPrefix)) return false
    if (this.#all.get(ticket)?.waiter !== waiter)
      waiter.onTicketAnswer(ticket, this.#failure(lostSnapshotError()), undefined)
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

  removeAll(waiter: Waiter): void {
    for (const query of this.#all.values()) if (query.waiter === waiter) this.#remove(query)
  }

  /** Call periodically, because a client that reads no answers gets no turn. */
  readonly update: () => void = outsideRequests(() => {
    while (this.#running.size < maxRunning) {
      const running = [...this.#running]
      const countOf = ({ call }: LongQuery) =>
        running.filter((each) => each.call.caller === call.caller).length
      const [next] = [...this.#all.values()]
        .filter((each) => !this.#running.has(each) && !each.waiter.isCongested)
        .sort((one, other) => countOf(one) - countOf(other))
      if (next === undefined) return
      void this.#run(next)
    }
  })

  #add(waiter: Waiter, call: EncodedCall): string {
    const { codec, clock, createId } = this.#parts
    if (this.#all.size >= maxQueries) {
      const message = `${maxQueries} long queries are running or waiting; try again later`
      return failureReply(codec, {
        code: 'ERR_HOTPAIR_OVERLOADED',
        outcome: 'not-executed',
        message,
      })
    }
    const ticket = ticketPrefix + createId()
    this.#all.set(ticket, {
      ticket,
      call,
      waiter,
      at: clock.wall(),
      controller: new AbortController(),
    })
    clock.defer(this.update)
    return pendingReply(ticket)
  }

  /** The answer lets the connection forget the ticket. */
  #remove({ ticket, waiter, controller }: LongQuery): void {
    const error = lostSnapshotError()
    this.#all.delete(ticket)
    controller.abort(error)
    waiter.onTicketAnswer(ticket, this.#failure(error), undefined)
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
    if (this.#all.delete(ticket))
      waiter.onTicketAnswer(ticket, reply, { kind: 'query', name: call.name, at })
    this.update()
  }

  async #replyTo({ call, controller }: LongQuery): Promise<string> {
    const { member, clock, readers, guardRejections } = this.#parts
    const options = { signal: controller.signal, call: namedCall(call) }
    const guard = guardRejections?.((cause) => {
      if (controller.signal.aborted) return
      const text = `${labelOf(options.call)} has left a rejected promise: ${cause.message}`
      controller.abort(new PairError('ERR_HOTPAIR_HANDLER', text, { cause }))
      member.report(controller.signal.reason)
    })
    const sleep = (ms: Millis) => new Promise<void>((resolve) => clock.setTimer(ms, resolve))
    try {
      if (member.role !== 'primary' && member.peerNames !== undefined) await sleep(otherCodeMs)
      for (;;) {
        const faults: PairError[] = []
        const reply = await readers.read(options, (reading) => {
          const attempt = () => this.#attempt(call, reading, faults)
          return guard ? guard.run(attempt) : attempt()
        })
        for (const fault of faults) member.report(fault)
        if (reply !== retryReply) return reply
        await sleep(indexRetryMs)
      }
    } finally {
      controller.abort()
      if (guard) clock.setTimer(guardAfterMs, () => guard.close())
    }
  }

  /** In the code of a standby, it may be an ordinary query. */
  async #attempt(
    call: EncodedCall,
    { database, now, pace }: Reading,
    faults: PairError[],
  ): Promise<string> {
    const runs: ((tables: unknown) => Promise<string>)[] = []
    const first = runQuery(this.#parts, call, {
      ...{ state: tablesOf(database), rows: { database }, now, faults, isNeeded: true },
      guard: this.#parts.member.server.suspects,
      onLong: (run) => runs.push(run),
    })
    const [run] = runs
    if (run === undefined || first !== longReply) return first
    pace.check()
    const reply = await run(streamedTablesOf(database, pace))
    return database.lacksIndex ? retryReply : reply
  }

  #failure(error: unknown): string {
    const { code, message } = asPairError(error, 'ERR_HOTPAIR_HANDLER')
    const outcome = code === 'ERR_HOTPAIR_EVICTED' ? 'not-executed' : 'executed'
    return failureReply(this.#parts.codec, { code, outcome, message })
  }
}

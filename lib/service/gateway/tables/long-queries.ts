/**
 * Queues a member's long queries (docs/PROTOCOL.md#long-queries). Each caller gets a ticket at once, as for
 * an effect, so that its other calls go on. A repetition goes to the member that has run the query.
 */

import { asPairError, PairError } from '../../../api/errors.js'
import { labelOf } from '../../../api/program.js'
import {
  type CallsRequest,
  callKinds,
  type EncodedCall,
  failureReply,
  longTicketPrefix,
  pendingReply,
  type Request,
} from '../../../calls/messages.js'
import type { Timer } from '../../../ports/clock.js'
import { outsideRequests } from '../../../runtime/async-context.js'
import { longReply, notRepeatedError } from '../../replicated/long-runs.js'
import { namedCall } from '../../replicated/suspect-calls.js'
import { Slots } from '../slots.js'
import { type Claim, Claims, type Recipient, type Wanted } from './claims.js'
import { type LongCall, LongRunner, maxRunMs, type RunnerParts, repeatMs } from './long-runner.js'
import { keyOf, PastRuns } from './past-runs.js'
import { lostSnapshotError } from './readers.js'

/** Also the number of callers whose queries may run, however many one of them has started. */
const maxRunning = 4
/** Including those that wait for their turn. */
const maxQueries = 256
/** A member that is not in sync holds up a repetition for this long. */
const syncMs = 2_000

export interface LongParts extends RunnerParts {
  readonly createId: () => string
}

interface LongQuery extends LongCall {
  readonly ticket: string
  readonly key: string
  /** When it has arrived, on the wall clock. */
  readonly at: number
  readonly syncsUntil: number
  /** Undefined while it runs on for a client that has moved. */
  waiter: Recipient | undefined
  endTimer?: Timer
  /** A client that has not confirmed the ticket yet would send the call to another member as a new one. */
  awaits: 'client' | 'peer' | undefined
  /** Its caller has said that an equal call may have run. */
  isRepeated?: boolean
}

export class LongQueries {
  readonly #parts: LongParts
  /** By ticket, in order of arrival. */
  readonly #all = new Map<string, LongQuery>()
  readonly #slots = new Slots<LongQuery>(maxQueries, (each) =>
    this.#remove(each, overloadedError()),
  )
  readonly #running = new Set<LongQuery>()
  readonly #runner: LongRunner
  readonly #past: PastRuns
  readonly #claims: Claims

  constructor(parts: LongParts) {
    this.#parts = parts
    this.#runner = new LongRunner(parts, () => parts.clock.defer(this.#startNext))
    this.#past = new PastRuns(parts.clock)
    this.#claims = new Claims({
      member: parts.member,
      onClaim: (wanted, recipient) => this.#takeBack(wanted, recipient),
      onRelease: (recipient) => this.removeAll(recipient),
    })
  }

  /** Queues the long queries of an answered request, and returns the replies with their tickets. */
  start(waiter: Recipient, { calls }: CallsRequest, replies: readonly string[]): readonly string[] {
    return replies.map((reply, at) => {
      const call = calls[at]
      // A watch needs the result and the position from one frame.
      const isWatch = calls[at + 1]?.kind === callKinds.position
      if (reply !== longReply || call === undefined || isWatch) return reply
      const ticket = longTicketPrefix + this.#parts.createId()
      const isAdded = this.#add({ ticket, call, waiter, isTakenBack: false })
      return isAdded ? pendingReply(ticket) : this.#failure(overloadedError())
    })
  }

  /** Call before `wait`, if the caller has sent the same call before. */
  markRepeated(ticket: string): void {
    const query = this.#all.get(ticket)
    if (query) query.isRepeated = true
  }

  /** Returns false if `ticket` is that of an effect. */
  wait(waiter: Recipient, ticket: string): boolean {
    if (!ticket.startsWith(longTicketPrefix)) return false
    const query = this.#all.get(ticket)
    const wanted = { ticket, key: '', isRepeated: false }
    if (query?.waiter === waiter) this.#confirm(query)
    else if (!this.#takeBack(wanted, waiter)) this.#claimTicket(wanted, waiter)
    return true
  }

  /** Ends the queries that a client gives up with `request`. */
  onRequest(waiter: Recipient, request: Request): void {
    if (request.type === 'leave') return this.removeAll(waiter)
    if (request.type !== 'calls' || (this.#all.size === 0 && this.#claims.isEmpty)) return
    for (const { kind, args } of request.calls) {
      if (kind !== callKinds.cancel) continue
      const query = this.#all.get(args)
      if (query?.waiter === waiter) this.#remove(query)
      for (const ticket of this.#claims.release(waiter, args)) this.#answerLost(waiter, ticket)
    }
  }

  close(): void {
    this.#runner.close()
  }

  removeAll(waiter: Recipient): void {
    for (const ticket of this.#claims.release(waiter)) this.#answerLost(waiter, ticket)
    for (const query of this.#all.values()) {
      if (query.waiter !== waiter) continue
      if (query.hasStarted && this.#mayBecomeOutdated) this.#runOn(query)
      else this.#remove(query)
    }
  }

  /** Call periodically, because a client that reads no answers gets no turn. */
  update(): void {
    const { clock, member } = this.#parts
    const isInSync = ['primary', 'standby'].includes(member.role) && !member.server.hasDiverged
    for (const query of isInSync ? [] : this.#all.values())
      if (query.isTakenBack && clock.now() > query.syncsUntil) this.#remove(query)
    this.#past.forgetOld()
    this.#startNext()
  }

  readonly #startNext: () => void = outsideRequests(() => {
    while (this.#all.size > 0) {
      const callers = this.#callers
      const countOf = ({ call }: LongQuery) => callers.filter((each) => each === call.caller).length
      const [next] = [...this.#all.values()]
        .filter((each) => !this.#running.has(each) && !each.awaits && !each.waiter?.isCongested)
        .sort((one, other) => countOf(one) - countOf(other))
      if (next === undefined || !next.hasPlace()) return
      void this.#run(next)
    }
  })

  /** One for each query that takes a place. */
  get #callers(): readonly (string | undefined)[] {
    return [...this.#running].filter((each) => !each.isPostponed).map(({ call }) => call.caller)
  }

  #hasPlace({ caller }: EncodedCall): boolean {
    const callers = this.#callers
    if (callers.length < maxRunning) return true
    return new Set(callers).size < maxRunning && !callers.includes(caller)
  }

  /** As the primary, the peer could give a table a version that this code cannot read. */
  get #mayBecomeOutdated(): boolean {
    const { member, service } = this.#parts
    return service.repeatLongQueries && member.server.longQueries?.peer?.hasOtherCode === true
  }

  #add(given: Pick<LongQuery, 'ticket' | 'call' | 'waiter' | 'isTakenBack'>): boolean {
    const { clock } = this.#parts
    const query: LongQuery = {
      ...given,
      key: keyOf(given.call),
      at: clock.wall(),
      syncsUntil: clock.now() + syncMs,
      controller: new AbortController(),
      hasPlace: () => this.#hasPlace(given.call),
      isForPeer: () => query.waiter?.onMoved !== undefined,
      awaits: given.isTakenBack ? undefined : 'client',
    }
    if (!this.#slots.take(query, query.call.caller)) return false
    this.#all.set(query.ticket, query)
    this.#claims.listen()
    if (given.isTakenBack) clock.defer(this.#startNext)
    return true
  }

  /** A web client or a proxy repeats a call without its ticket, so the peer is asked for an equal one. */
  #confirm(query: LongQuery): void {
    if (query.awaits !== 'client') return
    const { clock, member, service } = this.#parts
    const { ticket, key, call, isRepeated = false } = query
    const onEnd: Claim['onEnd'] = (answer) => {
      if (answer === 'moved') return this.#remove(query)
      if (answer !== 'refuse') return this.#answer(query, answer.reply)
      query.awaits = undefined
      clock.defer(this.#startNext)
    }
    const past = this.#past.find(key)
    const mayAsk =
      service.repeatLongQueries &&
      !past?.isUnanswered &&
      member.server.longQueries?.hasPeerRun(namedCall(call))
    if (past) past.isUnanswered = false
    query.awaits = 'peer'
    if (!mayAsk || !this.#claims.add({ ticket, key, isRepeated, owner: query, onEnd }))
      onEnd('refuse')
  }

  #claimTicket(wanted: Wanted, waiter: Recipient): void {
    const { ticket } = wanted
    const at = this.#parts.clock.wall()
    const onEnd: Claim['onEnd'] = (answer) => {
      if (typeof answer === 'string') return this.#answerLost(waiter, ticket)
      waiter.onTicketAnswer(ticket, answer.reply, { kind: 'query', name: answer.name, at })
    }
    this.#claims.release(waiter, ticket)
    const mayAsk = this.#parts.service.repeatLongQueries
    if (!mayAsk || !this.#claims.add({ ...wanted, owner: waiter, onEnd })) onEnd('refuse')
  }

  /** Returns false unless this member has the query or its earlier run, and will answer `waiter`. */
  #takeBack({ ticket, key, isRepeated }: Wanted, waiter: Recipient): boolean {
    const { clock, service } = this.#parts
    if (!service.repeatLongQueries) return false
    const query = this.#all.get(ticket)
    if (query) {
      query.waiter?.onMoved?.()
      this.#answerLost(query.waiter, ticket)
      query.endTimer?.clear()
      query.waiter = waiter
      this.#confirm(query)
      return true
    }
    const past = key === '' ? this.#past.get(ticket) : this.#past.find(key)
    const isEqualRunning = (each: LongQuery) => each.key === key && each.hasStarted
    const { call } = past ?? [...this.#all.values()].find(isEqualRunning) ?? {}
    // A new call that merely equals an earlier one is for the member that was called.
    const isRepetition = key === '' || isRepeated || past?.isUnanswered
    if (call === undefined || !isRepetition) return false
    if (past) past.isUnanswered = false
    if (key !== '' || past?.reply === undefined)
      return this.#add({ ticket, call, waiter, isTakenBack: true })
    waiter.onTicketAnswer(ticket, past.reply, { kind: 'query', name: call.name, at: clock.wall() })
    return true
  }

  /** Keeps the snapshot for a client that may come back through the peer. */
  #runOn(query: LongQuery): void {
    this.#answerLost(query.waiter, query.ticket)
    query.waiter = undefined
    query.endTimer = this.#parts.clock.setTimer(repeatMs, () => this.#remove(query))
  }

  #remove(query: LongQuery, error = lostSnapshotError()): void {
    if (!this.#forget(query)) return
    this.#claims.release(query)
    this.#remember(query, undefined)
    query.controller.abort(error)
    query.waiter?.onTicketAnswer(query.ticket, this.#failure(error), undefined)
  }

  /** The answer lets a connection forget the ticket. */
  #answerLost(waiter: Recipient | undefined, ticket: string): void {
    waiter?.onTicketAnswer(ticket, this.#failure(lostSnapshotError()), undefined)
  }

  #answer(query: LongQuery, reply: string): void {
    const { ticket, call, at, waiter } = query
    if (!this.#forget(query)) return
    this.#remember(query, reply)
    waiter?.onTicketAnswer(ticket, reply, { kind: 'query', name: call.name, at })
  }

  #forget(query: LongQuery): boolean {
    this.#slots.delete(query)
    return this.#all.get(query.ticket) === query && this.#all.delete(query.ticket)
  }

  #remember(query: LongQuery, reply: string | undefined): void {
    const { ticket, call, key, hasStarted, isTakenBack } = query
    if (!this.#parts.service.repeatLongQueries || !(hasStarted || isTakenBack)) return
    if (query.isOutdated) return this.#past.forget(key)
    const kept = this.#mayBecomeOutdated ? reply : undefined
    this.#past.add({ ticket, call, key, reply: kept, isUnanswered: reply === undefined })
  }

  /** Never rejects. */
  async #run(query: LongQuery): Promise<void> {
    const text = `${labelOf(namedCall(query.call))} has taken longer than 10 minutes`
    const timer = this.#parts.clock.setTimer(maxRunMs, () =>
      query.controller.abort(new PairError('ERR_HOTPAIR_LONG_QUERY', text)),
    )
    this.#running.add(query)
    try {
      this.#answer(query, await this.#runner.replyTo(query))
    } catch (error) {
      if (isLost(error)) this.#remove(query)
      else this.#answer(query, this.#failure(error))
    }
    timer.clear()
    this.#running.delete(query)
    this.#startNext()
  }

  #failure(error: unknown): string {
    const isFinal = isLost(error) && !this.#parts.service.repeatLongQueries
    const { code, message } = isFinal
      ? notRepeatedError()
      : asPairError(error, 'ERR_HOTPAIR_HANDLER')
    const mayRetry = code === 'ERR_HOTPAIR_EVICTED' || code === 'ERR_HOTPAIR_OVERLOADED'
    const outcome = mayRetry ? 'not-executed' : 'executed'
    return failureReply(this.#parts.codec, { code, outcome, message })
  }
}

function isLost(error: unknown): boolean {
  return error instanceof PairError && error.code === 'ERR_HOTPAIR_EVICTED'
}

function overloadedError(): PairError {
  const text = `${maxQueries} long queries are running or waiting; try again later`
  return new PairError('ERR_HOTPAIR_OVERLOADED', text)
}

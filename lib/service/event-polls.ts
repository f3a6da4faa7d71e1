/**
 * Answers the polls of subscribers from the replicated event log.
 *
 * The primary processes a frame before the standby has it, so the end of its log may still be lost.
 * An empty request, the *barrier*, shows how far the log is safe: up to where it ended when the
 * barrier was processed. One barrier serves all subscribers of this member.
 */

import type { ServiceLimits } from '../api/service.js'
import { type PollRequest, packTexts, responseTypes } from '../calls/messages.js'
import type { ClockPort } from '../ports/clock.js'
import type { ServiceMember, Submissions } from './submissions.js'
import type { EventLog, Tables } from './tables.js'

const maxPollsPerClient = 1_024
const maxEventsPerResponse = 4_096
const maxResponseBytes = 262_144
/**
 * A quiet topic's subscriber is told its position whenever other topics have used this share of the
 * log, so that it can still resume after a failover.
 */
const progressShare = 1 / 8

export interface Subscriber {
  readonly isCongested: boolean
  send(response: readonly unknown[]): void
  /** Closes the connection, which makes the client poll again. */
  drop(): void
}

interface Poll {
  readonly request: PollRequest
  /** Barriers up to this number were submitted before the poll arrived. */
  readonly barrierNo: number
  /** No event of the topic lies between `request.from` and this position. */
  scanned: number
  /** The size of those events. */
  scannedBytes: number
}

interface EventPollsOptions {
  readonly member: ServiceMember
  readonly submissions: Submissions
  readonly clock: ClockPort
  readonly limits: ServiceLimits
}

export class EventPolls {
  readonly #options: EventPollsOptions
  readonly #polls = new Map<Subscriber, Map<number, Poll>>()
  #safe: { tables: Tables; history: string; end: number; barrierNo: number } | undefined
  #barrierNo = 0
  #isBarrierPending = false
  /** The log may have changed since the last barrier was submitted. */
  #isStale = true

  constructor(options: EventPollsOptions) {
    this.#options = options
  }

  add(subscriber: Subscriber, request: PollRequest): void {
    const polls = this.#polls.get(subscriber) ?? new Map<number, Poll>()
    if (polls.size >= maxPollsPerClient && !polls.has(request.id)) {
      const text = `was refused, because a client may have ${maxPollsPerClient} at most`
      return subscriber.send([responseTypes.eventsLost, request.id, text])
    }
    const poll = { request, barrierNo: this.#barrierNo, scanned: request.from, scannedBytes: 0 }
    if (this.#serve(subscriber, poll)) polls.delete(request.id)
    else this.#polls.set(subscriber, polls.set(request.id, poll))
    this.#submitBarrier()
  }

  remove(subscriber: Subscriber, id?: number): void {
    const polls = this.#polls.get(subscriber)
    if (id !== undefined) polls?.delete(id)
    if (id === undefined || polls?.size === 0) this.#polls.delete(subscriber)
  }

  /** Call when events were published or the state may have been replaced. */
  onChange(): void {
    if (!this.#isStale && this.#polls.size > 0)
      this.#options.clock.defer(() => this.#submitBarrier())
    this.#isStale = true
  }

  /** Answers what can be answered of the polls of `subscriber`. */
  serve(subscriber: Subscriber): void {
    for (const [id, poll] of this.#polls.get(subscriber) ?? []) {
      if (this.#serve(subscriber, poll)) this.remove(subscriber, id)
    }
    this.#submitBarrier()
  }

  #submitBarrier(): void {
    if (this.#isBarrierPending || !this.#isStale || this.#polls.size === 0) return
    const { member, submissions } = this.#options
    const barrierNo = ++this.#barrierNo
    this.#isBarrierPending = true
    this.#isStale = false
    submissions.barrier({
      onAnswer: (answer) => {
        const tables = member.current?.state.tables
        if (tables && answer.type === 'done') {
          this.#safe = { tables, history: tables.history, end: answer.eventsEnd, barrierNo }
        }
        for (const subscriber of [...this.#polls.keys()]) this.serve(subscriber)
        this.#isBarrierPending = false
        this.#submitBarrier()
      },
      onLost: () => {
        for (const subscriber of [...this.#polls.keys()]) subscriber.drop()
        this.#isBarrierPending = false
        this.#isStale = true
      },
    })
  }

  /** Returns true if the poll is answered. */
  #serve(subscriber: Subscriber, poll: Poll): boolean {
    if (subscriber.isCongested) return false
    const safe = this.#safe
    const { id, from, history } = poll.request
    const tables = this.#options.member.current?.state.tables
    const isCurrent =
      safe !== undefined && safe.tables === tables && safe.history === tables.history
    const isKnown = isCurrent && history === safe.history && from <= safe.end
    // Without a barrier after the poll, this member may simply be behind the client.
    if (!isCurrent || (!isKnown && safe.barrierNo <= poll.barrierNo)) {
      this.#isStale = true
      return false
    }
    const lost = (text: string) => subscriber.send([responseTypes.eventsLost, id, text])
    if (!isKnown) lost('has ended, because the pair continues from another state')
    else if (poll.scanned < tables.events.first) {
      lost('fell behind the event log; read faster, or raise limits.events and limits.eventBytes')
    } else {
      const values = scan(poll, tables.events, safe.end)
      const { events, eventBytes } = this.#options.limits
      const isFar =
        poll.scanned - from > events * progressShare ||
        poll.scannedBytes > eventBytes * progressShare
      if (values.length === 0 && !isFar) return false
      subscriber.send([responseTypes.events, id, from, poll.scanned, ...packTexts(values)])
    }
    return true
  }
}

/** Advances `poll` towards `end`, and returns the values of its topic on the way. */
function scan(poll: Poll, log: EventLog, end: number): string[] {
  const values: string[] = []
  let bytes = 0
  while (poll.scanned < end && values.length < maxEventsPerResponse && bytes < maxResponseBytes) {
    const index = poll.scanned++ - log.first
    const value = log.values[index] ?? ''
    poll.scannedBytes += value.length
    if (log.topics[index] !== poll.request.topic) continue
    values.push(value)
    bytes += value.length
  }
  return values
}

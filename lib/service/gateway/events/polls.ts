/**
 * Answers the polls of subscribers from the replicated event log.
 *
 * The primary processes a frame before the standby has it, so the end of its log may still be lost.
 * An empty request, the *barrier*, shows how far the log is safe: up to where it ended when the
 * barrier was processed. One barrier serves all subscribers of this member.
 *
 * A poll is in one queue at a time, and is looked at only when the reason for its wait has ended. An
 * event therefore costs nothing for the subscribers of other topics.
 */

import type { ServiceLimits } from '../../../api/service.js'
import { type PollRequest, packTexts, responseTypes } from '../../../calls/messages.js'
import type { ClockPort } from '../../../ports/clock.js'
import type { Bookkeeping } from '../../replicated/bookkeeping.js'
import { bookkeepingOf } from '../../replicated/bookkeeping.js'
import type { ServiceMember, Submissions } from '../submissions.js'
import { messageCost, smallBytes, type TurnBudget } from '../turn-budget.js'
import type { Backlog, Reader } from './backlog.js'
import { type Batch, lookupCost, TopicIndex } from './topic-index.js'

const maxResponseBytes = 262_144
/** A poll stays open for this much, with `messageCost` for each answer. It saves most round trips. */
const pollCredit = maxResponseBytes
/**
 * A quiet topic's subscriber is told its position whenever other topics have used this share of the
 * log, so that it can still resume after a failover.
 */
const progressShare = 1 / 8

/** `drop` closes the connection, which makes the client poll again. */
export interface Subscriber extends Reader {
  readonly isCongested: boolean
  send(response: readonly unknown[]): void
}

interface Poll {
  readonly client: ClientPolls
  readonly request: PollRequest
  /** Barriers up to this number were submitted before the poll arrived. */
  readonly barrierNo: number
  /** The subscriber's position. */
  from: number
  credit: number
  sentCount: number
  /** No event of the topic lies between `from` and this position. */
  scanned: number
  queue: Set<Poll> | undefined
}

interface ClientPolls {
  readonly subscriber: Subscriber
  /** By the ID of the subscription. */
  readonly polls: Map<number, Poll>
  readonly congested: Set<Poll>
  /** Subscriptions that are between two polls, with the time of the answer. Only for counting. */
  readonly answered: Map<number, number>
}

/** The part of one state's log that may be sent. */
interface SafeLog {
  readonly bookkeeping: Bookkeeping
  readonly history: string
  readonly index: TopicIndex
  end: number
  barrierNo: number
  /** A poll from before this position is answered even without events. */
  mark: number
  bytesSinceMark: number
}

interface EventPollsOptions {
  readonly member: ServiceMember
  readonly submissions: Submissions
  readonly clock: ClockPort
  readonly budget: TurnBudget
  readonly backlog: Backlog
  readonly limits: ServiceLimits
}

/** A subscription that has not polled again for this long no longer counts. */
const idleMs = 2_000

export class EventPolls {
  deliveredCount = 0
  readonly #options: EventPollsOptions
  readonly #clients = new Map<Subscriber, ClientPolls>()
  #pollCount = 0
  /** These wait for the turn's budget, for a barrier, and for room in the backlog. */
  readonly #due = new Set<Poll>()
  readonly #unconfirmed = new Set<Poll>()
  readonly #large = new Set<Poll>()
  /** By topic. These have scanned the whole safe log, whatever their `scanned` says. */
  readonly #quiet = new Map<string, Set<Poll>>()
  #safe: SafeLog | undefined
  /** The subscribers of a topic mostly ask for the same events, one after the other. */
  #last: { topic: string; from: number; batch: Batch; packed: [number[], Uint8Array] } | undefined
  #barrierNo = 0
  #isBarrierPending = false
  /** The log may have changed since the last barrier was submitted. */
  #isStale = true

  constructor(options: EventPollsOptions) {
    this.#options = options
  }

  get subscriptionCount(): number {
    let count = this.#pollCount
    for (const { answered } of this.#clients.values()) count += answered.size
    return count
  }

  /** The unanswered polls of `subscriber`, apart from that of the subscription `id`. */
  countOthers(subscriber: Subscriber, id: number): number {
    const polls = this.#clients.get(subscriber)?.polls
    return polls ? polls.size - Number(polls.has(id)) : 0
  }

  add(subscriber: Subscriber, request: PollRequest): void {
    this.remove(subscriber, request.id)
    const client = this.#clients.get(subscriber) ?? this.#addClient(subscriber)
    const poll = {
      client,
      request,
      barrierNo: this.#barrierNo,
      from: request.from,
      credit: request.pollNo === 0 ? 0 : pollCredit,
      sentCount: 0,
      scanned: request.from,
      queue: undefined,
    }
    client.polls.set(request.id, poll)
    this.#pollCount += 1
    enqueue(poll, this.#due)
    this.#serveDue()
  }

  remove(subscriber: Subscriber, id: number): void {
    const client = this.#clients.get(subscriber)
    const poll = client?.polls.get(id)
    client?.answered.delete(id)
    if (poll === undefined) return
    client?.polls.delete(id)
    poll.queue?.delete(poll)
    this.#pollCount -= 1
    if (this.#quiet.get(poll.request.topic)?.size === 0) this.#quiet.delete(poll.request.topic)
  }

  removeAll(subscriber: Subscriber): void {
    for (const id of this.#clients.get(subscriber)?.polls.keys() ?? []) this.remove(subscriber, id)
    this.#clients.delete(subscriber)
  }

  /** Call now and then. A client of release 0.2.0 does not always unsubscribe. */
  forgetIdle(subscriber: Subscriber): void {
    const answered = this.#clients.get(subscriber)?.answered
    for (const [id, at] of answered ?? []) {
      if (this.#options.clock.now() - at < idleMs) break
      answered?.delete(id)
    }
  }

  /** Call when events were published or the state may have been replaced. */
  onChange(): void {
    if (!this.#isStale && this.#pollCount > 0)
      this.#options.clock.defer(() => this.#submitBarrier())
    this.#isStale = true
  }

  onDrain(subscriber: Subscriber): void {
    this.#resume(this.#clients.get(subscriber)?.congested ?? [])
  }

  #addClient(subscriber: Subscriber): ClientPolls {
    const client = { subscriber, polls: new Map(), congested: new Set<Poll>(), answered: new Map() }
    this.#clients.set(subscriber, client)
    return client
  }

  #submitBarrier(): void {
    if (this.#isBarrierPending || !this.#isStale || this.#pollCount === 0) return
    const { member, submissions } = this.#options
    const barrierNo = ++this.#barrierNo
    this.#isBarrierPending = true
    this.#isStale = false
    submissions.barrier({
      onAnswer: (answer) => {
        const bookkeeping = bookkeepingOf(member.current?.state)
        if (bookkeeping && answer.type === 'done')
          this.#advance(bookkeeping, answer.eventsEnd).barrierNo = barrierNo
        this.#isBarrierPending = false
        this.#resume(this.#unconfirmed)
      },
      onLost: () => {
        for (const { subscriber, polls } of this.#clients.values())
          if (polls.size > 0) subscriber.drop()
        this.#isBarrierPending = false
        this.#isStale = true
      },
    })
  }

  /** Extends the safe log to `end`, and wakes the quiet polls that this concerns. */
  #advance(bookkeeping: Bookkeeping, end: number): SafeLog {
    const { budget, limits } = this.#options
    const { history, events: log } = bookkeeping
    const safe = this.#safe
    this.#last = undefined
    if (safe?.bookkeeping !== bookkeeping || safe.history !== history) {
      this.#wakeAll(safe?.end ?? 0)
      const index = new TopicIndex(log, budget)
      this.#safe = { bookkeeping, history, index, end, barrierNo: 0, mark: end, bytesSinceMark: 0 }
      return this.#safe
    }
    const isFar = () =>
      safe.end < log.first ||
      end - safe.mark > limits.events * progressShare ||
      safe.bytesSinceMark > limits.eventBytes * progressShare
    for (; safe.end < end && !isFar(); safe.end += 1) {
      const topic = log.topics[safe.end - log.first] ?? ''
      safe.bytesSinceMark += topic.length + (log.values[safe.end - log.first]?.length ?? 0)
      this.#wake(topic, safe.end)
    }
    if (!isFar()) return safe
    this.#wakeAll(safe.end)
    return Object.assign(safe, { end, mark: end, bytesSinceMark: 0 })
  }

  #wakeAll(scanned: number): void {
    for (const topic of this.#quiet.keys()) this.#wake(topic, scanned)
  }

  #wake(topic: string, scanned: number): void {
    const polls = this.#quiet.get(topic)
    if (polls === undefined) return
    this.#quiet.delete(topic)
    for (const poll of polls) {
      poll.scanned = scanned
      poll.queue = this.#due.add(poll)
    }
  }

  #resume(polls: Iterable<Poll>): void {
    for (const poll of polls) enqueue(poll, this.#due)
    this.#serveDue()
  }

  readonly #resumeLarge = (): void => this.#resume(this.#large)

  readonly #serveDue = (): void => {
    const { budget, backlog } = this.#options
    for (const poll of budget.isSpent ? [] : this.#due) {
      const queue = this.#serve(poll)
      if (queue) enqueue(poll, queue)
      budget.spend(lookupCost)
      if (budget.isSpent) break
    }
    if (this.#due.size > 0) budget.run(this.#serveDue)
    if (this.#large.size > 0 && backlog.isFull) backlog.run(this.#resumeLarge)
    this.#submitBarrier()
  }

  /** Sends what is due, and returns the queue in which the poll waits if it stays open. */
  #serve(poll: Poll): Set<Poll> | undefined {
    if (poll.client.subscriber.isCongested) return poll.client.congested
    const safe = this.#safe
    const { id, history } = poll.request
    const bookkeeping = bookkeepingOf(this.#options.member.current?.state)
    const isCurrent =
      safe !== undefined && safe.bookkeeping === bookkeeping && safe.history === bookkeeping.history
    const isKnown = isCurrent && history === safe.history && poll.scanned <= safe.end
    // Without a barrier after the poll, this member may simply be behind the client.
    if (!isCurrent || (!isKnown && safe.barrierNo <= poll.barrierNo)) {
      this.#isStale = true
      return this.#unconfirmed
    }
    if (isKnown && poll.scanned >= bookkeeping.events.first) return this.#deliver(poll, safe)
    const text = isKnown
      ? 'fell behind the event log; read faster, or raise limits.events and limits.eventBytes'
      : 'has ended, because the pair continues from another state'
    this.remove(poll.client.subscriber, id)
    poll.client.subscriber.send([responseTypes.eventsLost, id, text])
    this.#options.budget.spend(messageCost)
    return undefined
  }

  #deliver(poll: Poll, { index, end, mark }: SafeLog): Set<Poll> | undefined {
    const { budget, backlog, clock, limits } = this.#options
    const { client, scanned: from, request } = poll
    const { topic, id, pollNo } = request
    const isSame = this.#last?.topic === topic && this.#last.from === from && !backlog.isFull
    const last = isSame ? this.#last : undefined
    const maxBytes = backlog.isFull ? smallBytes : maxResponseBytes
    const batch = last?.batch ?? index.read(topic, { from, end, maxBytes })
    const { values, bytes, next } = batch
    if (backlog.isFull && bytes > smallBytes) return this.#large
    poll.scanned = next
    if (values.length === 0 && next < end) return this.#due
    if (values.length === 0 && poll.from >= mark) return this.#quietPolls(topic)
    this.#last = last ?? { topic, from, batch, packed: packToKeep(values) }
    const [lengths, texts] = this.#last.packed
    const cost = messageCost + bytes + lookupCost * values.length
    poll.credit -= cost
    poll.sentCount += values.length
    // The log, and not the client's buffer, decides how far a reader may fall behind.
    const goesOn = poll.credit > 0 && poll.sentCount < limits.events * progressShare
    client.subscriber.send([
      responseTypes.events,
      id,
      poll.from,
      next,
      lengths,
      texts,
      pollNo,
      Number(goesOn),
    ])
    poll.from = next
    this.deliveredCount += values.length
    budget.spend(cost)
    backlog.add(client.subscriber, bytes)
    if (goesOn) return next < end ? this.#due : this.#quietPolls(topic)
    this.remove(client.subscriber, id)
    client.answered.set(id, clock.now())
    return undefined
  }

  #quietPolls(topic: string): Set<Poll> {
    const polls = this.#quiet.get(topic) ?? new Set()
    if (polls.size === 0) this.#quiet.set(topic, polls)
    return polls
  }
}

function enqueue(poll: Poll, queue: Set<Poll>): void {
  poll.queue?.delete(poll)
  poll.queue = queue.add(poll)
}

function packToKeep(values: readonly string[]): [number[], Uint8Array] {
  const [lengths, bytes] = packTexts(values)
  return [lengths, Buffer.from(bytes)]
}

/** How far a gateway is behind with the calls of all its connections, and what it has shed. */

import type { ProblemMessages } from '../../../api/problems.js'
import { OverloadDetector, QueueClock, type ShedReason } from '../../../calls/queueing.js'
import type { ClockPort } from '../../../ports/clock.js'
import { TurnBudget } from '../turn-budget.js'
import { ResentQueries } from './resent-queries.js'

/** The default of `maxQueueMs` in a strict service. */
const strictQueueMs = 1_000
/** An overload is over after this time without a shed call. */
const quietMs = 5_000
/** A few callers may give up for reasons of their own. */
const minDropped = 10
/** One signal may abort a whole batch, which the client and the member both note within this time. */
const minAbandoningMs = 1_000
/** An answer this recent shows that the member reaches the pair. */
const progressMs = 250

interface LoadOptions {
  readonly clock: ClockPort
  readonly maxQueueMs?: number | undefined
  readonly service: object
  readonly member: {
    readonly server: { readonly secondCopy?: { readonly isFull: boolean } | undefined }
  }
}

export class Load {
  readonly maxQueueMs: number
  readonly queueClock: QueueClock = new QueueClock()
  /** Ignores the answers to cheap calls while `CallCosts` is full, which let no slow call advance. */
  readonly pacedClock: QueueClock = new QueueClock()
  readonly detector: OverloadDetector = new OverloadDetector()
  /** The requests in all inboxes. */
  backlog = 0
  /** When a request that had to wait has last left an inbox. */
  dequeuedAt: number = Number.NEGATIVE_INFINITY
  readonly resent: ResentQueries
  readonly shed: Record<ShedReason, number> = { refused: 0, dropped: 0 }
  /** The budget of `CallCosts`. */
  readonly slowCalls: TurnBudget
  /** See `SecondCopy.isFull`. */
  readonly isTailFull: () => boolean
  readonly #sockets = new WeakSet<object>()
  readonly #clock: ClockPort
  /** In the current overload. */
  #recent = { refused: 0, dropped: 0 }
  #endsAt = 0
  /** The calls that were aborted after a long wait, with less than `quietMs` between them. */
  #abandoned = { count: 0, firstAt: 0, lastAt: Number.NEGATIVE_INFINITY }

  constructor({ clock, maxQueueMs, service, member }: LoadOptions) {
    this.isTailFull = () => member.server.secondCopy?.isFull === true
    const isStrict = 'isStrict' in service && service.isStrict
    this.maxQueueMs = maxQueueMs ?? (isStrict ? strictQueueMs : Number.POSITIVE_INFINITY)
    this.resent = new ResentQueries(clock)
    this.slowCalls = new TurnBudget(clock)
    this.#clock = clock
  }

  get isProgressing(): boolean {
    return this.#clock.now() - this.queueClock.answeredAt < progressMs
  }

  /** How far `pacedClock` is behind `queueClock`. It grows while slow calls are stalled, as in a switchover. */
  get stalledMs(): number {
    return this.queueClock.since(0) - this.pacedClock.since(0)
  }

  /** Calls are queueing. Those of a client that reads no replies do not move, and so do not count. */
  get isBehind(): boolean {
    return this.backlog > 0 && this.#clock.now() - this.dequeuedAt < progressMs
  }

  get problems(): ProblemMessages {
    const { refused, dropped } = this.#recent
    const { count, firstAt, lastAt } = this.#abandoned
    const now = this.#clock.now()
    const isShedding = now < this.#endsAt && (refused > 0 || dropped >= minDropped)
    const isAbandoned =
      now < lastAt + quietMs && count >= minDropped && lastAt - firstAt >= minAbandoningMs
    if (!isShedding && !isAbandoned) return {}
    const isRefusing = isShedding && refused > 0
    const fate = isRefusing ? 'are refused (maxQueueMs)' : 'are given up before they start'
    return { overloaded: `calls arrive faster than they are answered, and some ${fate}` }
  }

  /**
   * Node.js accepts one connection per turn. With a slow call in each turn, requests would queue in the
   * kernel, where they can be neither timed nor refused. So a new socket earns a turn without such calls.
   */
  onSocket(socket: object): void {
    if (this.#sockets.has(socket)) return
    this.#sockets.add(socket)
    this.slowCalls.postpone()
  }

  count(reason: ShedReason, calls: number): void {
    if (calls === 0) return
    const now = this.#clock.now()
    if (now >= this.#endsAt) this.#recent = { refused: 0, dropped: 0 }
    this.#endsAt = now + quietMs
    this.#recent[reason] += calls
    this.shed[reason] += calls
  }

  /** A call has not run because its caller has aborted it. That alone is no sign of overload. */
  countAborted(): void {
    this.shed.dropped += 1
  }

  /** Callers have aborted `calls` after `maxPromptWaitMs` behind others. */
  onAbandoned(calls: number): void {
    if (calls === 0) return
    const now = this.#clock.now()
    const { count, firstAt, lastAt } = this.#abandoned
    this.#abandoned =
      now < lastAt + quietMs
        ? { count: count + calls, firstAt, lastAt: now }
        : { count: calls, firstAt: now, lastAt: now }
  }
}

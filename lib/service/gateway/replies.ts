/**
 * Sends the pair's answers to one client, in order and within the turn's budget. A call that is answered
 * later, after an effect or as a long query, has a ticket for which the client waits here.
 */

import { encodeReplies } from '../../calls/call-writer.js'
import type { Codec } from '../../calls/codec.js'
import {
  type CallsRequest,
  callKinds,
  isPending,
  packTexts,
  type Request,
  responseTypes,
  retryReply,
  ticketOf,
} from '../../calls/messages.js'
import type { ClockPort, Timer } from '../../ports/clock.js'
import { millis } from '../../util/branded.js'
import type { Answer, Replied } from '../replicated/machine.js'
import type { CallCosts } from './call-costs.js'
import type { Exposed } from './callers.js'
import type { CommandNames } from './command-names.js'
import type { AnsweredCall, AnswerWaits, Waiter } from './effects/answer-waits.js'
import { correctRefusals } from './known-keys.js'
import type { Waited } from './load/inbox.js'
import { PacedQueue } from './paced-queue.js'
import type { Statistics } from './statistics.js'
import type { ServiceMember, Submissions } from './submissions.js'
import type { LongQueries } from './tables/long-queries.js'
import type { CallTracer } from './tracing.js'
import { smallBytes, type TurnBudget } from './turn-budget.js'

/** Replies beyond this go into a further message. */
const maxRepliesBytes = 1_048_576
/**
 * Calls are cheap below these averages. Those of one turn then take about 10 ms. Unoptimized code must
 * qualify, because a frame for each call would multiply its work just when it has a backlog.
 */
const cheapMs = 0.08
const cheapBytes = 4_096

/** Short, because the client's window does not move meanwhile. */
const postponeMs = millis(50)
/** A client that cannot park a blocked command sends it again this often, over a new connection. */
const indexRetryMs = millis(200)

/** More than the calls that a client can have pending. */
const maxWaitsPerClient = 500_000

/** What the `Replies` of all connections share. */
export interface RepliesShared {
  readonly clock: ClockPort
  readonly member: ServiceMember
  readonly codec: Codec
  readonly submissions: Submissions
  readonly names: CommandNames
  readonly waits: AnswerWaits
  readonly longQueries: LongQueries | undefined
  readonly costs: CallCosts
  readonly sendBudget: TurnBudget
  readonly statistics: Statistics
}

/** The client's connection. */
export interface RepliesOwner {
  readonly isLocal: boolean
  readonly isClosed: boolean
  readonly isCongested: boolean
  /** The requests for which `onSettled` has yet to be called. */
  readonly submittedCount: number
  send(response: readonly unknown[]): void
  sendEncoded(message: Uint8Array, atOnce: boolean): void
  /** Called once per submitted request, when it is answered or lost. */
  onSettled(): void
  drop(): void
}

interface RepliesOptions {
  readonly tracer: CallTracer | undefined
  readonly exposed: Exposed
}

type CallPlace = Pick<CallsRequest, 'session' | 'first'>

export class Replies implements Waiter {
  readonly isLocal: boolean
  /** The client has `waitsFeature`, which release 0.2.0 lacks. Set before its first request. */
  canWait = false
  /** The client is local and has `parksFeature`. Set before its first request. */
  canPark = false
  /** Set when the client is admitted. */
  caller: string | undefined
  readonly #shared: RepliesShared
  readonly #owner: RepliesOwner
  readonly #tracer: CallTracer | undefined
  readonly #exposed: Exposed
  readonly #queue: PacedQueue
  /** The awaited tickets. For a client that cannot wait by itself, each with the calls to answer. */
  readonly #tickets = new Map<string, CallPlace[]>()
  /** The last command that this client was told to park. Only set if it `canPark`. */
  #blocked: { readonly session: number; readonly seq: number } | undefined
  /** Drops the connection. Once it is set, no reply to a request is sent. */
  #resendTimer: Timer | undefined

  constructor(shared: RepliesShared, owner: RepliesOwner, { tracer, exposed }: RepliesOptions) {
    this.#shared = shared
    this.#owner = owner
    this.isLocal = owner.isLocal
    this.#tracer = tracer
    this.#exposed = exposed
    this.#queue = new PacedQueue(shared.sendBudget)
  }

  /** No reply waits for the budget. */
  get isEmpty(): boolean {
    return this.#queue.isEmpty
  }

  get isCongested(): boolean {
    return this.#owner.isCongested
  }

  onAnswer(answer: Answer, request: Request, measured: Waited): void {
    const isPostponed = answer.type === 'replies' && answer.isPostponed && !this.#parksQueries
    if (!isPostponed && measured.answerBytes <= smallBytes && this.#queue.isEmpty)
      return this.#sendAnswer(answer, request, measured)
    const send = () => this.#sendAnswer(answer, request, measured)
    const isDivided = this.isLocal && measured.answerBytes > maxRepliesBytes
    if (isDivided && !isPostponed && request.type === 'calls' && answer.type === 'replies')
      this.#queueEach(request, answer, measured)
    else if (isPostponed) this.#shared.clock.setTimer(postponeMs, send)
    else this.#queueReply(measured.answerBytes, send)
  }

  /** A member's own client decodes its replies at once, and a whole answer may take it seconds. */
  #queueEach(request: CallsRequest, { replies, ...rest }: Replied, measured: Waited): void {
    for (const [at, reply] of replies.entries()) {
      const part = { ...rest, replies: [reply], faults: at === 0 ? rest.faults : [] }
      this.#queueReply(reply.length, () => this.#reply(callAt(request, at), part, measured))
    }
    this.#queueReply(0, () => this.#owner.onSettled())
  }

  /**
   * A postponed query must not come again at once. With tables, it may await an index for long, so a
   * client that can park it gets the other replies now. Without them, only a query that is suspected of
   * a hang is postponed, for a few seconds, and delaying the whole answer by `postponeMs` is enough.
   */
  get #parksQueries(): boolean {
    return this.canPark && this.#shared.member.current?.state.rows !== undefined
  }

  #queueReply(bytes: number, send: () => void): void {
    const { submissions } = this.#shared
    submissions.answerBytes += bytes
    this.#queue.add(bytes > smallBytes ? bytes : 0, () => {
      submissions.answerBytes -= bytes
      send()
    })
  }

  #sendAnswer(answer: Answer, request: Request, measured: Waited): void {
    if (request.type === 'calls' && answer.type === 'gap') {
      // The session may have evicted these by the time the client asks again.
      if (answer.before && this.canPark) this.#reply(request, answer.before, measured)
      this.#onGap(request, answer)
    } else if (request.type === 'open' && answer.type === 'opened') {
      this.#owner.send([responseTypes.opened, request.client, answer.session])
    } else if (request.type === 'calls' && answer.type === 'evicted') {
      this.#owner.send([responseTypes.evicted, request.session, request.first])
    } else if (request.type === 'calls' && answer.type === 'replies') {
      this.#reply(request, answer, measured)
    }
    this.#owner.onSettled()
  }

  #reply(request: CallsRequest, answer: Replied, measured: Waited): void {
    const { statistics, clock, member } = this.#shared
    const replies = measured.hasFailure ? this.#explain(request, answer.replies) : answer.replies
    if (answer.isPostponed && this.#parksQueries) {
      for (const [at, reply] of replies.entries())
        if (reply === retryReply) this.#sendBlocked(request, at)
    }
    if (!this.#owner.isClosed && !this.#resendTimer) this.#sendReplies(request, replies, measured)
    statistics.add(request.calls, replies, clock.now() - measured.submittedAt)
    this.#tracer?.onReplies(request, replies)
    for (const fault of answer.faults) member.report(fault)
  }

  #explain(request: CallsRequest, replies: readonly string[]): readonly string[] {
    const explained = this.#shared.names.explain(request, replies, this.#exposed)
    const corrected = correctRefusals(request, explained, this.#shared)
    if (this.#owner.isClosed) return corrected
    return this.#shared.longQueries?.start(this, request, corrected) ?? corrected
  }

  onTicketAnswer(ticket: string, reply: string, call: AnsweredCall | undefined): void {
    const { statistics, clock } = this.#shared
    const calls = this.#tickets.get(ticket) ?? []
    this.#tickets.delete(ticket)
    this.#queueReply(reply.length, () => {
      if (this.canWait) this.#owner.send([responseTypes.answer, ticket, ...packTexts([reply])])
      for (const { session, first } of calls) {
        this.#owner.send([responseTypes.replies, session, first, 0, ...packTexts([reply])])
      }
    })
    if (call === undefined) return
    statistics.add(
      [{ kind: callKinds[call.kind ?? 'command'], name: call.name }],
      [reply],
      Math.max(0, clock.wall() - call.at),
    )
    this.#tracer?.onAnswer({ ...call, caller: this.caller }, { ticket, reply })
  }

  #onGap(request: CallsRequest, { seq, cause }: Extract<Answer, { type: 'gap' }>): void {
    const { session, first } = request
    if (this.#owner.isClosed || this.#resendTimer) return
    // This request was on its way when the command before it was blocked, and will come again.
    if (cause === 'missing' && this.#blocked?.session === session && this.#blocked.seq === seq)
      return
    if (cause !== 'missing' && this.canPark) {
      this.#blocked = { session, seq }
      return this.#sendBlocked(request, seq - first, cause === 'full')
    }
    if (cause !== 'index') return this.drop()
    // Meanwhile, no reply may leave: a later query of this client has not seen the waiting command.
    this.#resendTimer = this.#shared.clock.setTimer(indexRetryMs, () => this.drop())
  }

  #sendBlocked({ session, first, calls }: CallsRequest, at: number, isFull = false): void {
    if (!isFull) this.#shared.costs.onParked(calls[at]?.name ?? '')
    this.#owner.send([responseTypes.blocked, session, first + at, Number(isFull)])
  }

  onLost(): void {
    this.drop()
    this.#owner.onSettled()
  }

  wait(ticket: string, call?: CallPlace): void {
    if (this.#owner.isClosed || this.#tickets.size >= maxWaitsPerClient) return this.drop()
    const calls = this.#tickets.get(ticket) ?? []
    if (
      call &&
      !calls.some(({ session, first }) => session === call.session && first === call.first)
    )
      calls.push(call)
    this.#tickets.set(ticket, calls)
    if (!this.#shared.longQueries?.wait(this, ticket)) this.#shared.waits.add(this, ticket)
  }

  #sendReplies(
    { session, first }: CallsRequest,
    replies: readonly string[],
    { tookMs, answerBytes: total, waitedMs: waited }: Waited,
  ): void {
    // A frame has a fixed cost of about one cheap call.
    const isCheap = tookMs <= cheapMs * (replies.length + 1) && total <= cheapBytes * replies.length
    const withholds = !this.canWait && replies.some(isPending)
    const whole = { session, first, isCheap, replies, waitedMs: Math.floor(waited) }
    const { codec } = this.#shared
    if (total <= maxRepliesBytes && !withholds)
      return this.#owner.sendEncoded(encodeReplies(codec, whole), this.#owner.submittedCount === 1)
    for (const [index, reply] of replies.entries()) {
      const place = { session, first: first + index }
      if (withholds && isPending(reply)) this.wait(ticketOf(reply), place)
      else
        this.#owner.sendEncoded(
          encodeReplies(codec, { ...whole, ...place, replies: [reply] }),
          false,
        )
    }
  }

  onDrain(): void {
    this.#shared.waits.check(this.#tickets.keys())
  }

  drop(): void {
    this.#owner.drop()
  }

  /** Call when the connection has closed. */
  close(): void {
    this.#resendTimer?.clear()
    for (const ticket of this.#tickets.keys()) this.#shared.waits.remove(this, ticket)
    this.#tickets.clear()
    this.#shared.longQueries?.removeAll(this)
  }
}

function callAt(request: CallsRequest, at: number): CallsRequest {
  return { ...request, first: request.first + at, calls: request.calls.slice(at, at + 1) }
}

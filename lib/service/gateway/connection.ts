/**
 * One client's connection to a gateway: it admits the client, passes its requests to the pair and
 * sends the answers back. Whenever it is unsure about a request it closes, and the client sends the
 * request again.
 */

import { Buffer } from 'node:buffer'
import type { ErrorCode } from '../../api/errors.js'
import type { RefusalReason } from '../../api/service-status.js'
import { throttledText, uncertainText } from '../../calls/access.js'
import { encodeCalls, encodeReplies } from '../../calls/call-writer.js'
import type { Codec } from '../../calls/codec.js'
import type { Link, LinkHandler } from '../../calls/link.js'
import {
  type CallsRequest,
  callerBytes,
  callKinds,
  clientProtocol,
  isPending,
  liveFeature,
  packTexts,
  parksFeature,
  type Request,
  ranks,
  readRequest,
  readsFeature,
  responseTypes,
  retryReply,
  shedsFeature,
  ticketOf,
  waitsFeature,
} from '../../calls/messages.js'
import type { ClockPort, Timer } from '../../ports/clock.js'
import { millis } from '../../util/branded.js'
import type { Answer, Replied } from '../replicated/machine.js'
import type { CallCosts } from './call-costs.js'
import {
  type Admission,
  type Credentials,
  type Denial,
  type Exposed,
  hasCaller,
  identify,
  undecidedText,
  withCallers,
  withOwner,
} from './callers.js'
import type { CommandNames } from './command-names.js'
import type { AnsweredCall, AnswerWaits, Waiter } from './effects/answer-waits.js'
import { PollFilter } from './events/poll-filter.js'
import type { EventPolls, Subscriber } from './events/polls.js'
import type { TopicRules } from './events/topic-access.js'
import { hookDeadlineMs } from './hook-runs.js'
import { correctRefusals } from './known-keys.js'
import { LiveRequests, type LiveShared } from './live/live-requests.js'
import { type Entry, Inbox, type Waited } from './load/inbox.js'
import type { Load } from './load/load.js'
import { PacedQueue } from './paced-queue.js'
import type { QueryReads } from './reads/query-reads.js'
import { isRead, RequestOrder } from './request-order.js'
import type { Slots } from './slots.js'
import type { Statistics } from './statistics.js'
import type { ServiceMember, Submissions, Submitter } from './submissions.js'
import type { LongQueries } from './tables/long-queries.js'
import type { CallTracer } from './tracing.js'
import { smallBytes, type TurnBudget } from './turn-budget.js'

/** Bounds the replies that one client can make this member buffer, and its share of a turn. */
const maxSubmittedPerClient = 32
/**
 * A member processes what it is given without yielding, so this bounds the stall if cheap calls
 * suddenly become slow. It equals the member's own bound on the frames of a batch.
 */
const maxCallsPerTurn = 128
/** Status intervals within which a client must send `hello`. */
const maxHelloIntervals = 10
/** A connection with this many messages per interval gets its status only once in `busyIntervals`. */
const busyMessages = 4
const busyIntervals = 8
/** Replies beyond this go into a further message. */
const maxRepliesBytes = 1_048_576
/** Calls are cheap below these averages. A window of them then takes about 20 ms. */
const cheapMs = 0.02
const cheapBytes = 4_096

/** Short, because the client's window does not move meanwhile. */
const postponeMs = millis(50)
/** A client that cannot park a blocked command sends it again this often, over a new connection. */
const indexRetryMs = millis(200)

/** What decoding a message costs of a turn's budget. */
const readCost = 512

/** More than the calls that a client can have pending. */
const maxWaitsPerClient = 500_000

const wrongToken = 'the token is missing or wrong'
const denials: Readonly<Record<Denial, readonly [ErrorCode, string, RefusalReason]>> = {
  unauthorized: ['ERR_HOTPAIR_UNAUTHORIZED', wrongToken, 'unauthorized'],
  repeated: ['ERR_HOTPAIR_UNAUTHORIZED', wrongToken, 'throttled'],
  throttled: ['ERR_HOTPAIR_UNAUTHORIZED', throttledText, 'throttled'],
  // The only code after which a released client goes on connecting.
  undecided: ['ERR_HOTPAIR_UNREACHABLE', undecidedText, 'overloaded'],
}

export interface ConnectionOptions extends TopicRules {
  readonly random: () => number
  readonly clock: ClockPort
  /** The member's `limits.inputBytes` and `limits.queueBytes`. */
  readonly inputBytes: number
  readonly queueBytes: number
  /** Lets a client check that it has reached the right pair. */
  readonly pair?: string
  readonly credentials: Credentials
  readonly tracer?: CallTracer
  readonly maxClients: number
  readonly maxQueueMs?: number | undefined
}

/** What the connections of a gateway share. */
export interface Shared extends ConnectionOptions, LiveShared {
  readonly member: ServiceMember
  readonly codec: Codec
  readonly submissions: Submissions
  /** Undefined if queries are logged. */
  readonly reads: QueryReads | undefined
  readonly names: CommandNames
  readonly polls: EventPolls
  readonly waits: AnswerWaits
  readonly longQueries: LongQueries | undefined
  readonly costs: CallCosts
  readonly load: Load
  readonly readBudget: TurnBudget
  readonly sendBudget: TurnBudget
  readonly statistics: Statistics
  readonly connections: Set<Connection>
  /** The authenticated connections that count against `maxClients`. */
  readonly clients: Slots<Connection>
  /** The connections that wait for the next turn or for room in the member's queue, in order. */
  readonly waiting: Set<Connection>
  /** The calls submitted since the gateway last yielded to the event loop. */
  callCount: number
  /** When a client was last refused or evicted because of `maxClients`. */
  surplusAt: number
  /** As of the last status interval, calls have waited for longer than a failover takes. */
  isOverdue: boolean
  isClosing: boolean
}

export class Connection implements LinkHandler, Subscriber, Waiter {
  readonly isLocal: boolean
  readonly #shared: Shared
  readonly #link: Link
  /** A member's own calls are traced where they are made. */
  readonly #tracer: CallTracer | undefined
  readonly #inbox: Inbox
  /** The awaited tickets. For a client that cannot wait by itself, each with the calls to answer. */
  readonly #tickets = new Map<string, Pick<CallsRequest, 'session' | 'first'>[]>()
  readonly #order = new RequestOrder(() => this.#shared.clock.defer(this.#submit))
  readonly #exposed: Exposed
  readonly #replies: PacedQueue
  /** Messages that are not decoded yet. After a failover, all subscriptions poll at once. */
  readonly #unread: PacedQueue
  /** Undefined for a local connection. */
  #pollFilter: PollFilter | undefined
  /** Undefined until the first live query. */
  #live: LiveRequests | undefined
  #caller: string | undefined
  /** False for a client of release 0.2.0. */
  #canWait = false
  /** The client has `parksFeature`. */
  #canPark = false
  /** The last command that this client was told to park. */
  #blocked: { readonly session: number; readonly seq: number } | undefined
  #hasHello = false
  #submittedCount = 0
  #intervals = 0
  /** In this status interval. */
  #sentCount = 0
  #isAccepted = false
  #isPaused = false
  #isClosed = false
  #resendTimer: Timer | undefined

  constructor(shared: Shared, link: Link, isLocal: boolean) {
    this.#shared = shared
    this.#link = link
    this.isLocal = isLocal
    this.#tracer = isLocal ? undefined : shared.tracer
    this.#exposed = isLocal ? undefined : shared.exposed
    this.#inbox = new Inbox(shared, this)
    this.#replies = new PacedQueue(shared.sendBudget)
    this.#unread = new PacedQueue(shared.readBudget)
  }

  get unsentBytes(): number {
    return this.#isClosed ? 0 : (this.#link.unsentBytes ?? 0)
  }

  get isCongested(): boolean {
    return this.#link.isCongested
  }

  onMessage(message: Uint8Array): void {
    const data = copyOf(message)
    const cost = readCost + (data.length >> 3)
    if (this.#unread.admits(cost)) return this.#read(data)
    this.#unread.add(cost, () => this.#read(data))
    this.#updatePause()
  }

  #read(data: Uint8Array): void {
    const { codec, polls } = this.#shared
    if (this.#isClosed) return
    let request: Request
    try {
      request = readRequest(codec, data)
    } catch {
      return this.#refuse('ERR_HOTPAIR_CLIENT_PROTOCOL', 'a message is malformed')
    }
    if (request.type === 'hello' ? this.#hasHello : !this.#isAccepted) {
      this.#refuse('ERR_HOTPAIR_CLIENT_PROTOCOL', 'the first message, and only that, must be hello')
    } else if (request.type === 'result' || (!this.isLocal && hasCaller(request))) {
      this.#refuse(
        'ERR_HOTPAIR_CLIENT_PROTOCOL',
        'only a member may send a result or name a caller',
      )
    } else if (request.type === 'hello') this.#onHello(request)
    else if (request.type === 'unsubscribe') {
      this.#pollFilter?.remove(request.id)
      polls.remove(this, request.id)
      this.#live?.remove(request.id)
    } else if (request.type === 'live') {
      const access = { caller: this.#caller, exposed: this.#exposed, isLocal: this.isLocal }
      this.#live ??= new LiveRequests(this.#shared, this, access)
      this.#live.add(request)
    } else if (request.type === 'poll' && this.#pollFilter) this.#pollFilter.add(request)
    else if (request.type === 'poll') polls.add(this, request)
    else if (request.type === 'liveNext') this.#live?.ask(request.id)
    else if (request.type === 'wait') this.#wait(request.ticket)
    else this.#inbox.add(request, data)
    this.#shared.longQueries?.onRequest(this, request)
    this.#submit()
  }

  onInvalid(): void {
    this.#refuse('ERR_HOTPAIR_CLIENT_PROTOCOL', 'a message is empty or too long, or uses TLS')
  }

  onDrain(): void {
    this.#inbox.onDrain()
    this.#live?.onDrain()
    this.#shared.polls.onDrain(this)
    this.#shared.waits.check(this.#tickets.keys())
    this.#submit()
  }

  onClose(): void {
    this.drop()
  }

  onInterval(): void {
    this.#intervals += 1
    // Any message shows the client that the connection works.
    const isBusy = this.#sentCount >= busyMessages && this.#intervals % busyIntervals !== 0
    this.#sentCount = 0
    this.#shared.polls.forgetIdle(this)
    if (!this.#isAccepted && this.#intervals > maxHelloIntervals) this.drop()
    else if (!this.isCongested && !isBusy) this.sendStatus()
  }

  onAnswer(answer: Answer, request: Request, measured: Waited): void {
    const isPostponed = answer.type === 'replies' && answer.isPostponed && !this.#parksQueries
    if (!isPostponed && measured.answerBytes <= smallBytes && this.#replies.isEmpty)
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
    this.#queueReply(0, () => this.#onSettled())
  }

  /** Without tables, a query is postponed only as a suspect. */
  get #parksQueries(): boolean {
    return this.#canPark && this.#shared.member.current?.state.rows !== undefined
  }

  #queueReply(bytes: number, send: () => void): void {
    const { submissions } = this.#shared
    submissions.answerBytes += bytes
    this.#replies.add(bytes > smallBytes ? bytes : 0, () => {
      submissions.answerBytes -= bytes
      send()
    })
  }

  #sendAnswer(answer: Answer, request: Request, measured: Waited): void {
    if (request.type === 'calls' && answer.type === 'gap') {
      // The session may have evicted these by the time the client asks again.
      if (answer.before && this.#canPark) this.#reply(request, answer.before, measured)
      this.#onGap(request, answer)
    } else if (request.type === 'open' && answer.type === 'opened') {
      this.send([responseTypes.opened, request.client, answer.session])
    } else if (request.type === 'calls' && answer.type === 'evicted') {
      this.send([responseTypes.evicted, request.session, request.first])
    } else if (request.type === 'calls' && answer.type === 'replies') {
      this.#reply(request, answer, measured)
    }
    this.#onSettled()
  }

  #reply(request: CallsRequest, answer: Replied, measured: Waited): void {
    const { statistics, clock, member } = this.#shared
    const replies = measured.hasFailure ? this.#explain(request, answer.replies) : answer.replies
    if (answer.isPostponed && this.#parksQueries) {
      for (const [at, reply] of replies.entries())
        if (reply === retryReply) this.#sendBlocked(request, at)
    }
    if (!this.#isClosed && !this.#resendTimer) this.#sendReplies(request, replies, measured)
    statistics.add(request.calls, replies, clock.now() - measured.submittedAt)
    this.#tracer?.onReplies(request, replies)
    for (const fault of answer.faults) member.report(fault)
  }

  #explain(request: CallsRequest, replies: readonly string[]): readonly string[] {
    const explained = this.#shared.names.explain(request, replies, this.#exposed)
    const corrected = correctRefusals(request, explained, this.#shared)
    if (this.#isClosed) return corrected
    return this.#shared.longQueries?.start(this, request, corrected) ?? corrected
  }

  onTicketAnswer(ticket: string, reply: string, call: AnsweredCall | undefined): void {
    const { statistics, clock } = this.#shared
    const calls = this.#tickets.get(ticket) ?? []
    this.#tickets.delete(ticket)
    this.#queueReply(reply.length, () => {
      if (this.#canWait) this.send([responseTypes.answer, ticket, ...packTexts([reply])])
      for (const { session, first } of calls) {
        this.send([responseTypes.replies, session, first, 0, ...packTexts([reply])])
      }
    })
    if (call === undefined) return
    statistics.add(
      [{ kind: callKinds[call.kind ?? 'command'], name: call.name }],
      [reply],
      Math.max(0, clock.wall() - call.at),
    )
    this.#tracer?.onAnswer({ ...call, caller: this.#caller }, reply)
  }

  #onGap(request: CallsRequest, { seq, cause }: Extract<Answer, { type: 'gap' }>): void {
    const { session, first } = request
    if (this.#isClosed || this.#resendTimer) return
    // This request was on its way when the command before it was blocked, and will come again.
    if (cause === 'missing' && this.#blocked?.session === session && this.#blocked.seq === seq)
      return
    if (cause !== 'missing' && this.#canPark) {
      this.#blocked = { session, seq }
      return this.#sendBlocked(request, seq - first, cause === 'full')
    }
    if (cause !== 'index') return this.drop()
    // Meanwhile, no reply may leave: a later query of this client has not seen the waiting command.
    this.#resendTimer = this.#shared.clock.setTimer(indexRetryMs, () => this.drop())
  }

  #sendBlocked({ session, first, calls }: CallsRequest, at: number, isFull = false): void {
    if (!isFull) this.#shared.costs.onParked(calls[at]?.name ?? '')
    this.send([responseTypes.blocked, session, first + at, Number(isFull)])
  }

  onLost(): void {
    this.drop()
    this.#onSettled()
  }

  send(response: readonly unknown[]): void {
    if (!this.#isClosed) this.#sendEncoded(this.#shared.codec.messages.encode(response), false)
  }

  sendStatus(): void {
    const { member, isClosing, inputBytes, pair = '' } = this.#shared
    const { role, epoch } = member
    // It may have been replaced, and a client behind one address looks further only beside a lower rank.
    const isCutOff = role === 'primary' && this.#shared.isOverdue && !this.isLocal
    const isServing = !isClosing && !isCutOff
    const rank = isServing && (role === 'primary' || role === 'standby') ? role : 'unavailable'
    const maxBytes = inputBytes - callerBytes(this.#caller)
    const { reads, live } = this.#shared
    const features =
      shedsFeature | (reads?.areAllowed ? readsFeature : 0) | (live ? liveFeature : 0)
    const { maxQueueMs } = this.#shared.load
    const queueMs = maxQueueMs > 2 ** 31 ? 0 : Math.ceil(maxQueueMs)
    if (this.#isAccepted)
      this.send([responseTypes.status, ranks[rank], epoch, maxBytes, pair, features, queueMs])
  }

  refuseAsSurplus(): void {
    const text = `it has ${this.#shared.maxClients} clients (maxClients)`
    this.#shared.surplusAt = this.#shared.clock.now()
    this.#refuse('ERR_HOTPAIR_TOO_MANY_CLIENTS', text, 'overloaded')
  }

  drop(): void {
    const { connections, clients, waiting, polls } = this.#shared
    this.#isClosed = true
    this.#resendTimer?.clear()
    for (const set of [connections, clients, waiting]) set.delete(this)
    for (const ticket of this.#tickets.keys()) this.#shared.waits.remove(this, ticket)
    this.#tickets.clear()
    this.#shared.longQueries?.removeAll(this)
    polls.removeAll(this)
    this.#pollFilter?.close()
    this.#live?.close()
    this.#inbox.clear()
    this.#link.close()
  }

  #wait(ticket: string, call?: Pick<CallsRequest, 'session' | 'first'>): void {
    if (this.#isClosed || this.#tickets.size >= maxWaitsPerClient) return this.drop()
    const calls = this.#tickets.get(ticket) ?? []
    if (
      call &&
      !calls.some(({ session, first }) => session === call.session && first === call.first)
    )
      calls.push(call)
    this.#tickets.set(ticket, calls)
    if (!this.#shared.longQueries?.wait(this, ticket)) this.#shared.waits.add(this, ticket)
  }

  #onHello({ protocol, token, pair, features }: Extract<Request, { type: 'hello' }>): void {
    this.#hasHello = true
    this.#canWait = (features & waitsFeature) !== 0
    this.#canPark = this.isLocal && (features & parksFeature) !== 0
    this.#inbox.knowsShedding = (features & shedsFeature) !== 0
    if (protocol !== clientProtocol) {
      const text = `this member speaks protocol ${clientProtocol}, not ${protocol}`
      return this.#refuse('ERR_HOTPAIR_CLIENT_PROTOCOL', text)
    }
    const given = { token, address: this.#link.remoteAddress ?? '', timeoutMs: hookDeadlineMs }
    const found = this.isLocal ? { caller: undefined } : identify(given, this.#shared.credentials)
    if (found instanceof Promise)
      void found.then((identity) => this.#admit(identity, { pair, token }))
    else this.#admit(found, { pair, token })
  }

  #admit(identity: Admission, { pair, token }: Record<'pair' | 'token', string>): void {
    const { clients, inputBytes, credentials } = this.#shared
    if (this.#isClosed) return
    if (typeof identity === 'string') {
      const [code, text, reason] = denials[identity]
      const isUncertain = text === wrongToken && credentials.mayBeOutage?.(token)
      return this.#refuse(code, isUncertain ? uncertainText : text, reason)
    }
    if (pair !== '' && pair !== this.#shared.pair) {
      const text = `it is ${this.#shared.pair}, not ${pair}; give the client the hosts' partitions file`
      return this.#refuse('ERR_HOTPAIR_PARTITIONS', text)
    }
    if (!this.isLocal) {
      if (!clients.take(this, identity.caller)) return this.refuseAsSurplus()
      this.#pollFilter = new PollFilter(this.#shared, this, identity.caller)
    }
    this.#caller = identity.caller
    this.#inbox.caller = identity.caller
    this.#isAccepted = true
    this.#link.setLimit(inputBytes)
    this.sendStatus()
  }

  #refuse(code: ErrorCode, message: string, reason: RefusalReason = 'invalid'): void {
    this.#shared.statistics.refused[reason] += 1
    this.send([responseTypes.refused, code, message])
    this.drop()
  }

  /** The rest of the member's queue is left to the peer's clients. */
  #mustWait(): boolean {
    const { submissions, queueBytes, callCount } = this.#shared
    return callCount >= maxCallsPerTurn || submissions.bytes > queueBytes / 4
  }

  readonly #submit = (): void => {
    const { waiting, isClosing } = this.#shared
    for (let next = this.#inbox.first; next && !isClosing; next = this.#inbox.first) {
      if (this.#submittedCount >= maxSubmittedPerClient || this.isCongested) break
      // A local link is never congested, so its replies wait here instead.
      if (this.isLocal && !this.#replies.isEmpty && !this.#shared.submissions.hasRoom) break
      if (this.#mustWait()) {
        waiting.add(this)
        break
      }
      const submitter = this.#order.allows(next.request) && this.#inbox.take(next, this.#submit)
      if (!submitter) break
      this.#submittedCount += 1
      this.#submitSettled(next, submitter)
      if (next.request.type === 'calls') this.#countCalls(next.request.calls.length)
    }
    this.#updatePause()
  }

  #updatePause(): void {
    const shouldPause = !this.#unread.isEmpty || this.#inbox.isFull || this.isCongested
    if (shouldPause === this.#isPaused || this.#isClosed) return
    this.#isPaused = shouldPause
    this.#link.setPaused(shouldPause)
  }

  #submitSettled(entry: Entry, submitter: Submitter): void {
    const { request, data } = entry
    const { submissions, reads, names, codec } = this.#shared
    if (request.type === 'open' && this.#caller !== undefined)
      return void submissions.submit(...withOwner(request, this.#caller, codec), submitter)
    if (request.type !== 'calls') return void submissions.submit(request, data, submitter)
    const named = names.settle(withCallers(request, this.#caller), this.#exposed)
    this.#tracer?.onRequest(named)
    const settled = entry.prepare(named)
    if (reads && isRead(request))
      return this.#order.add(request, reads.submit(settled, data.length, submitter))
    const encoded = settled === request ? data : copyOf(encodeCalls(codec, settled))
    this.#order.add(request, submissions.submit(settled, encoded, submitter))
  }

  #countCalls(count: number): void {
    const shared = this.#shared
    shared.callCount += count
    if (shared.callCount < maxCallsPerTurn) return
    shared.clock.nextTurn(() => {
      shared.callCount = 0
      this.#resumeWaiting()
    })
  }

  #resumeWaiting(): void {
    const { waiting } = this.#shared
    for (const connection of waiting) {
      if (this.#mustWait()) break
      waiting.delete(connection)
      connection.#submit()
    }
  }

  #onSettled(): void {
    this.#submittedCount -= 1
    if (this.#shared.waiting.size > 0) this.#resumeWaiting()
    this.#submit()
  }

  #sendReplies(
    { session, first }: CallsRequest,
    replies: readonly string[],
    { tookMs, answerBytes: total, waitedMs: waited }: Waited,
  ): void {
    // A frame has a fixed cost of about one cheap call.
    const isCheap = tookMs <= cheapMs * (replies.length + 1) && total <= cheapBytes * replies.length
    const withholds = !this.#canWait && replies.some(isPending)
    const whole = { session, first, isCheap, replies, waitedMs: Math.floor(waited) }
    const { codec } = this.#shared
    if (total <= maxRepliesBytes && !withholds)
      return this.#sendEncoded(encodeReplies(codec, whole), this.#submittedCount === 1)
    for (const [index, reply] of replies.entries()) {
      const place = { session, first: first + index }
      if (withholds && isPending(reply)) this.#wait(ticketOf(reply), place)
      else this.#sendEncoded(encodeReplies(codec, { ...whole, ...place, replies: [reply] }), false)
    }
  }

  #sendEncoded(message: Uint8Array, atOnce: boolean): void {
    this.#sentCount += 1
    if (!this.#isClosed) this.#link.send(message, atOnce)
  }
}

function callAt(request: CallsRequest, at: number): CallsRequest {
  return { ...request, first: request.first + at, calls: request.calls.slice(at, at + 1) }
}

/** `Buffer.from` would first call into Node.js to learn the type of its argument. */
function copyOf(message: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafe(message.length)
  copy.set(message)
  return copy
}

/**
 * One client's connection to a gateway: it reads the client's messages and passes its requests to the
 * pair. `ClientAdmission` decides whether it may, and `Replies` sends the answers back. Whenever it is
 * unsure about a request it closes, and the client sends the request again.
 */

import { Buffer } from 'node:buffer'
import { encodeCalls } from '../../calls/call-writer.js'
import type { Link, LinkHandler } from '../../calls/link.js'
import {
  callerBytes,
  liveFeature,
  parksFeature,
  type Request,
  ranks,
  readRequest,
  readsFeature,
  responseTypes,
  shedsFeature,
  waitsFeature,
} from '../../calls/messages.js'
import { maxFramesPerBatch } from '../../server/input/flow-control.js'
import {
  type AdmissionOptions,
  type AdmissionShared,
  type Applicant,
  ClientAdmission,
  type Hello,
} from './admission.js'
import { type Exposed, withCallers, withOwner } from './callers.js'
import { PollFilter } from './events/poll-filter.js'
import type { EventPolls, Subscriber } from './events/polls.js'
import type { TopicRules } from './events/topic-access.js'
import { LiveRequests, type LiveShared } from './live/live-requests.js'
import { type Entry, Inbox } from './load/inbox.js'
import type { Load } from './load/load.js'
import { PacedQueue } from './paced-queue.js'
import type { QueryReads } from './reads/query-reads.js'
import type { Redirect } from './redirect.js'
import { Replies, type RepliesOwner, type RepliesShared } from './replies.js'
import { isRead, RequestOrder } from './request-order.js'
import type { Submitter } from './submissions.js'
import type { CallTracer } from './tracing.js'
import type { TurnBudget } from './turn-budget.js'

/** Bounds the replies that one client can make this member buffer, and its share of a turn. */
const maxSubmittedPerClient = 32
/**
 * A member processes what it is given without yielding, so this bounds the stall if cheap calls
 * suddenly become slow. More would not fit into one batch of frames anyway.
 */
const maxCallsPerTurn = maxFramesPerBatch
/** A connection with this many messages per interval gets its status only once in `busyIntervals`. */
const busyMessages = 4
const busyIntervals = 8
/** What decoding a message costs of a turn's budget. */
const readCost = 512

export interface ConnectionOptions extends TopicRules, AdmissionOptions {
  readonly random: () => number
  /** The member's `limits.inputBytes` and `limits.queueBytes`. */
  readonly inputBytes: number
  readonly queueBytes: number
  readonly tracer?: CallTracer
  readonly maxQueueMs?: number | undefined
}

/** What the connections of a gateway share. */
export interface Shared
  extends ConnectionOptions,
    LiveShared,
    AdmissionShared<Connection>,
    RepliesShared {
  /** Undefined if queries are logged. */
  readonly reads: QueryReads | undefined
  readonly polls: EventPolls
  readonly load: Load
  readonly redirect: Redirect
  readonly readBudget: TurnBudget
  /** Every connection that is not closed. */
  readonly connections: Set<Connection>
  /** The connections that wait for the next turn or for room in the member's queue, in order. */
  readonly waiting: Set<Connection>
  /** The calls submitted since the last reset, which follows a turn after it reaches `maxCallsPerTurn`. */
  callCount: number
  /** As of the last status interval, calls have waited for longer than a failover takes. */
  isOverdue: boolean
  /** Never reset. No further request is submitted. */
  isClosing: boolean
}

export class Connection implements LinkHandler, Subscriber, Applicant, RepliesOwner {
  readonly isLocal: boolean
  readonly #shared: Shared
  readonly #link: Link
  /** A member's own calls are traced where they are made. */
  readonly #tracer: CallTracer | undefined
  readonly #inbox: Inbox
  readonly #admission: ClientAdmission<Connection>
  readonly #order = new RequestOrder(() => this.#shared.clock.defer(this.#submit))
  readonly #exposed: Exposed
  readonly #replies: Replies
  /** Messages that are not decoded yet. After a failover, all subscriptions poll at once. */
  readonly #unread: PacedQueue
  /** Set once a client is admitted, unless it is local. */
  #pollFilter: PollFilter | undefined
  /** Undefined until the first live query. */
  #live: LiveRequests | undefined
  /** The requests that are submitted and not yet settled: at most `maxSubmittedPerClient`. */
  #submittedCount = 0
  /** The status intervals since the connection opened. */
  #intervals = 0
  /** The messages sent in this status interval. */
  #sentCount = 0
  /** What the link was last told. */
  #isPaused = false
  /** Never reset. Nothing is read or sent any more, but submitted requests still settle. */
  #isClosed = false

  constructor(shared: Shared, link: Link, isLocal: boolean) {
    this.#shared = shared
    this.#link = link
    this.isLocal = isLocal
    this.#tracer = isLocal ? undefined : shared.tracer
    this.#exposed = isLocal ? undefined : shared.exposed
    this.#admission = new ClientAdmission<Connection>(shared, this)
    this.#replies = new Replies(shared, this, { tracer: this.#tracer, exposed: this.#exposed })
    this.#inbox = new Inbox(shared, this.#replies)
    this.#unread = new PacedQueue(shared.readBudget)
  }

  get unsentBytes(): number {
    return this.#isClosed ? 0 : (this.#link.unsentBytes ?? 0)
  }

  get isCongested(): boolean {
    return this.#link.isCongested
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  get submittedCount(): number {
    return this.#submittedCount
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
      return this.#admission.refuseAsInvalid('a message is malformed')
    }
    const violation = this.#admission.violationBy(request)
    if (violation !== undefined) this.#admission.refuseAsInvalid(violation)
    else if (request.type === 'hello') this.#onHello(request)
    else if (request.type === 'unsubscribe') {
      this.#pollFilter?.remove(request.id)
      polls.remove(this, request.id)
      this.#live?.remove(request.id)
    } else if (request.type === 'live') {
      const access = {
        caller: this.#admission.caller,
        exposed: this.#exposed,
        isLocal: this.isLocal,
      }
      this.#live ??= new LiveRequests(this.#shared, this, access)
      this.#live.add(request)
    } else if (request.type === 'poll' && this.#pollFilter) this.#pollFilter.add(request)
    else if (request.type === 'poll') polls.add(this, request)
    else if (request.type === 'liveNext') this.#live?.ask(request.id)
    else if (request.type === 'wait') this.#replies.wait(request.ticket)
    else this.#inbox.add(request, data)
    this.#shared.longQueries?.onRequest(this.#replies, request)
    this.#submit()
  }

  onInvalid(): void {
    this.#admission.refuseAsInvalid('a message is empty or too long, or uses TLS')
  }

  onDrain(): void {
    this.#inbox.onDrain()
    this.#live?.onDrain()
    this.#shared.polls.onDrain(this)
    this.#replies.onDrain()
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
    if (this.#admission.isOverdue(this.#intervals)) this.drop()
    else if (!this.isCongested && !isBusy) this.sendStatus()
  }

  send(response: readonly unknown[]): void {
    if (!this.#isClosed) this.sendEncoded(this.#shared.codec.messages.encode(response), false)
  }

  sendStatus(): void {
    const { member, isClosing, inputBytes, pair = '' } = this.#shared
    // That ranks below its standby.
    const isLeaving = member.role === 'primary' && this.#shared.redirect.isActive && !this.isLocal
    const [role, epoch] = isLeaving ? ['standby', member.epoch - 1] : [member.role, member.epoch]
    // It may have been replaced, and a client behind one address looks further only beside a lower rank.
    const isCutOff = role === 'primary' && this.#shared.isOverdue && !this.isLocal
    const isServing = !isClosing && !isCutOff
    const rank = isServing && (role === 'primary' || role === 'standby') ? role : 'unavailable'
    const maxBytes = inputBytes - callerBytes(this.#admission.caller)
    const { reads, live } = this.#shared
    const features =
      shedsFeature | (reads?.areAllowed ? readsFeature : 0) | (live ? liveFeature : 0)
    const { maxQueueMs } = this.#shared.load
    const queueMs = maxQueueMs > 2 ** 31 ? 0 : Math.ceil(maxQueueMs)
    if (this.#admission.isAdmitted)
      this.send([responseTypes.status, ranks[rank], epoch, maxBytes, pair, features, queueMs])
  }

  refuseAsSurplus(): void {
    this.#admission.refuseAsSurplus()
  }

  drop(): void {
    const { connections, clients, waiting, polls } = this.#shared
    this.#isClosed = true
    for (const set of [connections, clients, waiting]) set.delete(this)
    this.#replies.close()
    polls.removeAll(this)
    this.#pollFilter?.close()
    this.#live?.close()
    this.#inbox.clear()
    this.#link.close()
  }

  #onHello(hello: Hello): void {
    const { features } = hello
    this.#replies.canWait = (features & waitsFeature) !== 0
    this.#replies.canPark = this.isLocal && (features & parksFeature) !== 0
    this.#inbox.knowsShedding = (features & shedsFeature) !== 0
    this.#admission.onHello(hello, this.#link.remoteAddress ?? '')
  }

  onAdmitted(caller: string | undefined): void {
    if (!this.isLocal) this.#pollFilter = new PollFilter(this.#shared, this, caller)
    this.#inbox.caller = caller
    this.#replies.caller = caller
    this.#link.setLimit(this.#shared.inputBytes)
    this.sendStatus()
  }

  /** The rest of the member's queue is left to the peer's clients. */
  #mustWait(): boolean {
    const { submissions, queueBytes, callCount, member } = this.#shared
    if (callCount >= maxCallsPerTurn || submissions.bytes > queueBytes / 4) return true
    return submissions.bytes > (member.server.secondCopy?.maxSubmittedBytes ?? Infinity)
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
      if (!this.isLocal) this.#shared.redirect.calledAt = next.since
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
    const { caller } = this.#admission
    if (request.type === 'open' && caller !== undefined)
      return void submissions.submit(...withOwner(request, caller, codec), submitter)
    if (request.type !== 'calls') return void submissions.submit(request, data, submitter)
    const named = names.settle(withCallers(request, caller), this.#exposed)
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

  onSettled(): void {
    this.#submittedCount -= 1
    if (this.#shared.waiting.size > 0) this.#resumeWaiting()
    this.#submit()
  }

  sendEncoded(message: Uint8Array, atOnce: boolean): void {
    this.#sentCount += 1
    if (!this.#isClosed) this.#link.send(message, atOnce)
  }
}

/** `Buffer.from` would first call into Node.js to learn the type of its argument. */
function copyOf(message: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafe(message.length)
  copy.set(message)
  return copy
}

/**
 * The client's half of exactly-once calls (docs/PROTOCOL.md#client-protocol). Calls are numbered
 * within a session, and all unanswered ones are sent again whenever the connection changes. The pair
 * runs each number once, and keeps its reply until a later request confirms it.
 *
 * A long query or a call that waits for an effect gives up its number for a ticket, so that it holds
 * up no other.
 *
 * Queries for a member that keeps them out of the log are numbered in a second window.
 *
 * In a member's own client, a call that needs an index leaves its number to a placeholder, and waits
 * in `Parking`.
 */

import { CallError, type ErrorCode } from '../api/errors.js'
import { encodeCalls } from '../calls/call-writer.js'
import type { Link } from '../calls/link.js'
import {
  callerBytes,
  callKinds,
  callOverheadBytes,
  type EncodedCall,
  isFailure,
  isPending,
  longTicketPrefix,
  maxCallsPerMessage,
  maxSharedMessageBytes,
  maxUtf8Bytes,
  placeholderName,
  type Response,
  readFailure,
  readSession,
  requestTypes,
  retryReply,
  ticketOf,
} from '../calls/messages.js'
import { type ShedReason, shedErrors } from '../calls/queueing.js'
import { Gathering } from '../util/gathering.js'
import { CallWindow } from './call-window.js'
import type { Endpoints } from './endpoints.js'
import { bareMessage, underKey } from './options.js'
import { Pacer, type PacerOptions } from './pacer.js'
import { Parking } from './parking.js'
import { CallDeadlines, givenUp, type PendingCall } from './pending-call.js'
import { SendQueue } from './send-queue.js'

/** Bytes of the calls that wait for room in a window, and also of those that wait for an index. */
const maxQueuedBytes = 128 * 1_048_576

/** Keeping a larger message for a shared write costs more than a write of its own. */
const ownWriteBytes = 16_384

/** Slow messages in a row after which a name is no longer cheap. One may be a garbage collection. */
const maxCredit = 3

const cancelled: EncodedCall = { kind: callKinds.cancel, name: '', args: '', key: '' }
const placeholder: EncodedCall = { ...cancelled, kind: callKinds.command, name: placeholderName }
/** An answer that is not released is evicted in time, so `close()` need not wait long for that. */
const releaseTimeoutMs = 1_000
const ignore = () => {}

interface SessionOptions extends PacerOptions {
  readonly endpoints: Endpoints
  /** Returns an ID that no other client has. */
  readonly createId: () => string
  /** Whether a suspect call would fail its whole frame, which HTTP callers must then not share. */
  readonly skipsFrames?: () => boolean
}

export class Session {
  /** Called whenever the last unsettled call is settled. */
  onIdle: (() => void) | undefined
  readonly #options: SessionOptions
  readonly #watchdog: CallDeadlines
  /** The names of cheap calls, with their credit. Other calls get a frame of their own. */
  readonly #cheap = new Map<string, number>()
  #client: string
  #isOpening = false
  readonly #queued = new SendQueue()
  readonly #pacer: Pacer
  readonly #parking: Parking
  /** The commands that are back during a recall. No call is numbered until it ends. */
  #recalled: PendingCall[] | undefined
  #logged = new CallWindow()
  readonly #reads = new CallWindow(readSession)
  /** By ticket. Calls with one idempotency key have the same. */
  readonly #waiting = new Map<string, Set<PendingCall>>()
  /** The tickets that have not been sent over the current connection. */
  #unsentTickets: string[] = []
  #unsettledCount = 0
  #lastCallNo = 0
  #isFlushDue = false
  readonly #gathering = new Gathering()
  /** The calls for HTTP requests since the last flush. */
  #gatheredCount = 0

  constructor(options: SessionOptions) {
    this.#options = options
    this.#client = options.createId()
    this.#parking = new Parking(options.clock, {
      onDue: () => this.#scheduleFlush(),
      limit: () => this.#pacer.limit,
    })
    const backlog = () => this.#unsettledCount - this.#waiting.size - this.#parking.calls.size
    this.#pacer = new Pacer(options, backlog)
    this.#watchdog = new CallDeadlines(options.clock, {
      calls: () => this.#allCalls(),
      onTimeout: (call) => this.#onTimeout(call),
      onAbort: (call) => this.#abort(call),
    })
  }

  get isIdle(): boolean {
    return this.#unsettledCount === 0
  }

  add(call: PendingCall): void {
    if (this.#isTooLarge(call)) return call.reject(this.#tooLargeError(call))
    if (this.#queued.bytes > maxQueuedBytes) return call.reject(queueFullError(call))
    call.callNo = ++this.#lastCallNo
    this.#unsettledCount += 1
    this.#queued.push(call)
    this.#pacer.onQueued(call)
    this.#watchdog.add(call)
    if (call.http === undefined) return this.#scheduleFlush()
    this.#gatheredCount += 1
    this.#scheduleFlush(this.#gathering.isCrowded || this.#inFlight() > 0)
  }

  /** Sends everything unanswered again at the next `flush`. `isPlanned`: the last member has sent it away. */
  rewind(isPlanned = false): void {
    for (const call of this.#numbered) this.#failIfJoint(call)
    this.#pacer.onRerouted(this.#inFlight() > 0, this.flush)
    this.#logged.sentCount = 0
    this.#reads.sentCount = 0
    this.#unsentTickets = [...this.#waiting.keys()]
    this.#isOpening = false
    // A shared frame may be why the last member failed.
    if (!isPlanned) this.#cheap.clear()
  }

  /** Sends as many calls as the window allows. */
  readonly flush = (): void => {
    this.#isFlushDue = false
    this.#gatheredCount = 0
    const { link } = this.#options.endpoints
    this.#pacer.endBatch()
    if (link === undefined || this.#pacer.isPaused) return
    const now = this.#options.clock.now()
    if (this.#unsentTickets.length > 0) this.#sendTickets(link)
    if (!this.#recalled) this.#numberCalls(link, now)
    this.#sendWindows(link, now)
  }

  #numberCalls(link: Link, now: number): void {
    const mayPark = this.#parking.isActive
    if (mayPark) this.#unpark(now)
    for (let call = this.#queued.first; call !== undefined; call = this.#queued.first) {
      if (mayPark && !call.isSettled && !this.#parking.admits(call)) {
        this.#queued.shift(true)
        if (this.#parking.bytes > maxQueuedBytes) this.#fail(call, queueFullError(call))
        continue
      }
      const isRetry = mayPark && this.#parking.isBlocked(call)
      const reason = isRetry ? undefined : this.#pacer.judge(call, now)
      if (reason) this.#shed(call, reason)
      // The limit may have been unknown when the call was made.
      if (this.#isTooLarge(call)) this.#fail(call, this.#tooLargeError(call))
      if (call.isSettled) {
        this.#queued.shift(true)
        continue
      }
      const window = this.#windowFor(call)
      if (window.session === undefined) this.#open(link)
      if (window.session === undefined || !window.hasRoomFor(call)) break
      if (this.#inFlight() >= this.#pacer.limit && call.joint !== 'second') break
      this.#queued.shift(this.#cheap.has(call.name))
      this.#pacer.onNumbered(call, this.#inFlight(), now)
      window.push(call)
      // A watch must begin before the commands that follow it.
      if (call.joint === 'second') this.#sendWindows(link, now)
    }
  }

  #unpark(now: number): void {
    for (const call of this.#parking.release().reverse()) {
      this.#restartWait(call, now)
      this.#queued.push(call, true)
    }
  }

  /** The wait for an index is no sign of overload. */
  #restartWait(call: PendingCall, now: number): void {
    call.waitsSince = now
    this.#pacer.onQueued(call)
  }

  onOpened({ client, session }: Extract<Response, { type: 'opened' }>): void {
    if (client !== this.#client || this.#logged.session !== undefined) return
    this.#logged.session = session
    this.flush()
  }

  onReplies(response: Extract<Response, { type: 'replies' }>): void {
    const { session, first, isCheap, replies, waitedMs } = response
    const window = session === readSession ? this.#reads : this.#logged
    if (session !== window.session) return this.#endUnwanted(replies)
    let index = first - window.unanswered
    const oldest = window.calls.at(index)
    let rated: string | undefined
    for (const reply of replies) {
      const call = index < 0 ? undefined : window.calls.at(index)
      index += 1
      if (call === undefined || call.isAnswered) {
        this.#endUnwanted([reply])
        continue
      }
      if (call.stage !== undefined && this.#isLeftOver(call, reply)) {
        this.#endUnwanted([reply])
        this.#takeBack(index - 1, call)
        continue
      }
      if (call.stage === 'recalled' && !call.isSettled) this.#failOvertaken(call, reply)
      const isLong = call.kind === callKinds.query && isPending(reply)
      // In one message with the start of a subscription, a long query would look like a watch.
      if (isLong) this.#cheap.delete(call.name)
      else if (call.name !== rated && !(isCheap && isFailure(reply))) {
        rated = call.name
        this.#rate(rated, isCheap)
      }
      if (reply === retryReply) this.#failIfJoint(call)
      if (reply === retryReply && !call.isSettled) {
        this.#requeue(window, index - 1, call)
        continue
      }
      if (this.#parking.isActive && !call.isSettled) this.#parking.remove(call, true)
      if (isPending(reply)) {
        // A long query may need another number.
        window.calls.set(index - 1, { ...call, isSettled: true, isAnswered: true })
        this.#wait(call, ticketOf(reply))
      } else if (!call.isSettled) this.#settle(call, reply)
      call.isAnswered = true
    }
    window.advance()
    if (oldest) this.#pacer.onReplies(window, oldest, { count: replies.length, waitedMs })
    if (this.#recalled && this.#logged.calls.length === 0) this.#restoreOrder()
    if (this.#queued.first) this.#scheduleFlush()
  }

  /** Each copy of a long query starts a run, also if its call has since got another number. */
  #endUnwanted(replies: readonly string[]): void {
    for (const ticket of replies.filter(isPending).map(ticketOf))
      if (ticket.startsWith(longTicketPrefix) && !this.#waiting.has(ticket)) this.#cancel(ticket)
  }

  onBlocked({ session, seq, isFull }: Extract<Response, { type: 'blocked' }>): void {
    const window = session === readSession ? this.#reads : this.#logged
    const call = session === window.session ? window.calls.at(seq - window.unanswered) : undefined
    if (call === undefined || call.isAnswered) return
    // A placeholder is on its way.
    if (call.stage === 'guarded' || call.stage === 'recalled') return
    if (call.joint) this.#fail(call, givenUp(call, 'ERR_HOTPAIR_INDEX_PENDING', 'needs an index'))
    if (isFull) this.#cheap.clear()
    else if (!call.isSettled) this.#parking.onBlocked(call)
    if (call.kind === callKinds.command) this.#recall(seq)
  }

  /** Sends placeholders for the calls from `seq` on, because a copy of any of them may yet run. */
  #recall(seq: number): void {
    this.#recalled ??= []
    for (const call of this.#logged.calls) {
      if (call.seq < seq || call.isAnswered || call.kind === callKinds.cancel) continue
      this.#failIfJoint(call)
      call.stage = 'recalled'
    }
    this.#logged.sentCount = 0
    // They may have missed the commands before them.
    this.#returnToQueue([this.#reads])
    this.flush()
  }

  /** Whether a placeholder has taken the number of `call`, which can now never run under it. */
  #isLeftOver({ isSettled, stage, kind }: PendingCall, reply: string): boolean {
    if (isSettled || stage === 'trusted') return false
    // The session keeps no reply of a query.
    if (kind === callKinds.query) return true
    if (!isFailure(reply)) return false
    const { code, message } = readFailure(this.#options.codec, reply)
    return code === 'ERR_HOTPAIR_UNKNOWN_COMMAND' && message.includes(placeholderName)
  }

  #takeBack(index: number, call: PendingCall): void {
    this.#logged.calls.set(index, { ...call, isSettled: true, isAnswered: true })
    if (call.stage === 'guarded') this.#parking.onBlocked(call)
    else if (call.kind === callKinds.command && !call.http) this.#recalled?.push(call)
    call.stage = undefined
    call.sends = 0
    this.#queued.push(call, true)
  }

  /**
   * A late copy of `call`, from a former connection, may have run between two frames of placeholders.
   * The earlier commands of its caller must not run after it.
   */
  #failOvertaken({ kind, http, caller, callNo }: PendingCall, reply: string): void {
    if (kind !== callKinds.command || http) return
    if (isFailure(reply) && readFailure(this.#options.codec, reply).outcome === 'not-executed')
      return
    const text = 'waited for an index while a later call of its caller ran; make it again'
    for (const call of this.#recalled ?? []) {
      if (call.caller === caller && call.callNo < callNo)
        this.#fail(call, givenUp(call, 'ERR_HOTPAIR_EVICTED', text))
    }
  }

  /** Lets all calls pass `Parking` anew. The logged window must be empty. */
  #restoreOrder(): void {
    const now = this.#options.clock.now()
    for (const call of this.#queued.merge(this.#parking.releaseAll())) {
      call.stage = undefined
      this.#restartWait(call, now)
    }
    this.#recalled = undefined
  }

  onAnswer({ ticket, reply }: Extract<Response, { type: 'answer' }>): void {
    for (const call of this.#waiting.get(ticket) ?? []) {
      if (call.kind === callKinds.query) this.#endLongQuery(call, { ticket, reply })
      else this.#settle(call, reply)
    }
  }

  /** Its answer needs no release. If the member has lost it or never had it, it is made again. */
  #endLongQuery(call: PendingCall, { ticket, reply }: Record<'ticket' | 'reply', string>): void {
    const { codec, clock } = this.#options
    const isLost = isFailure(reply) && readFailure(codec, reply).code === 'ERR_HOTPAIR_EVICTED'
    call.ticket = undefined
    if (isLost) {
      call.isAnswered = false
      this.#restartWait(call, clock.now())
      this.#queued.push(call)
      this.#scheduleFlush()
    } else this.#settle(call, reply)
    this.#waiting.delete(ticket)
  }

  /**
   * The pair refused the calls from `first` on, because it does not know the session. A command whose
   * only copy was refused has not run, and moves to a new session. Any other may have run.
   */
  onEvicted({ session, first }: Extract<Response, { type: 'evicted' }>): void {
    if (session === readSession) return this.#onReadsRefused()
    if (session !== this.#logged.session) return
    const { calls, unanswered } = this.#logged
    const text = "may have run before the pair lost this client's session, and is not sent again"
    for (const [index, call] of [...calls].entries()) {
      const hasNotRun = call.sends === 0 || (call.sends === 1 && unanswered + index >= first)
      if (call.isAnswered || hasNotRun || call.kind === callKinds.query) continue
      this.#fail(call, givenUp(call, 'ERR_HOTPAIR_EVICTED', text))
    }
    // The reads must see the commands before them, which have not run.
    this.#returnToQueue([this.#logged, this.#reads])
    if (this.#recalled || this.#parking.isActive) this.#restoreOrder()
    this.#logged = new CallWindow()
    this.#client = this.#options.createId()
    this.rewind()
    this.flush()
  }

  #onReadsRefused(): void {
    this.#options.endpoints.suspendReads()
    this.#returnToQueue([this.#reads])
    this.flush()
  }

  /** Empties the windows, and puts their unanswered calls before the queued ones. */
  #returnToQueue(windows: readonly CallWindow[]): void {
    const calls = windows.flatMap(({ calls }) => [...calls]).filter((call) => !call.isAnswered)
    for (const call of calls) {
      this.#failIfJoint(call)
      call.sends = 0
    }
    this.#queued.rebuild(calls)
    for (const window of windows) window.clear()
  }

  failAll(code: ErrorCode, text: string): void {
    for (const call of this.#allCalls()) {
      if (call.isSettled) continue
      // No member would get the release of an answer.
      call.ticket = undefined
      this.#fail(call, givenUp(call, code, text))
    }
    this.#waiting.clear()
  }

  /** Fails every unsettled call, and releases the session if a member can be told. */
  close(): void {
    const { codec, endpoints } = this.#options
    this.onIdle = undefined
    this.#watchdog.close()
    this.#pacer.close()
    this.#parking.close()
    this.failAll('ERR_HOTPAIR_CLOSED', 'was cut short by close()')
    const { session } = this.#logged
    if (session === undefined) return
    endpoints.link?.send(codec.messages.encode([requestTypes.end, this.#client, session]))
  }

  get #numbered(): PendingCall[] {
    return [...this.#logged.calls, ...this.#reads.calls]
  }

  #inFlight(): number {
    return this.#logged.calls.length + this.#reads.calls.length
  }

  #shed(call: PendingCall, reason: ShedReason): void {
    const { code, text } = shedErrors[reason]
    this.#pacer.onShed(reason)
    this.#fail(call, givenUp(call, code, text))
  }

  #onTimeout(call: PendingCall): void {
    const { kind, args, sends, ticket, http } = call
    const error = givenUp(call, 'ERR_HOTPAIR_TIMEOUT', `timed out (${this.#describeWait(call)})`)
    // A web client repeats a call with any other outcome, and each run would time out too.
    const isFinal = ticket !== undefined && http?.outlivesAbort
    // Unlike an answer, a long query is not evicted. It ends with its connection.
    const mustEnd = kind === callKinds.cancel && sends === 0 && args.startsWith(longTicketPrefix)
    if (mustEnd && this.#options.endpoints.link && !this.onIdle) this.#cancel(args)
    this.#fail(call, isFinal ? new CallError(error.code, 'executed', bareMessage(error)) : error)
  }

  #abort(call: PendingCall): void {
    const window = [this.#logged, this.#reads].find((each) => each.hasSent(call))
    if (call.ticket === undefined && !this.#parking.calls.has(call)) this.#pacer.onAborted(call)
    if (window) this.#pacer.withdraw(window, call, 'dropped')
    if (window && call.http?.outlivesAbort) return
    this.#fail(call, givenUp(call, 'ERR_HOTPAIR_ABORTED', 'was aborted', call.signal?.reason))
  }

  #windowFor({ kind, joint }: PendingCall): CallWindow {
    const isRead = kind === callKinds.query || joint !== undefined
    return isRead && this.#options.endpoints.takesReads ? this.#reads : this.#logged
  }

  /** The reads come last, because they must see the commands that were made before them. */
  #sendWindows(link: Link, now: number): void {
    while (this.#logged.hasUnsent) this.#sendMessage(link, this.#logged, now)
    while (this.#reads.hasUnsent) this.#sendMessage(link, this.#reads, now)
  }

  #failIfJoint(call: PendingCall): void {
    if (call.joint) this.#fail(call, givenUp(call, 'ERR_HOTPAIR_EVICTED', 'must be made again'))
  }

  #allCalls(): PendingCall[] {
    const waiting = [...this.#waiting.values()].flatMap((calls) => [...calls])
    return [...this.#numbered, ...this.#parking.calls, ...this.#queued.rebuild(), ...waiting]
  }

  #describeWait(call: PendingCall): string {
    if (call.ticket)
      return call.kind === callKinds.query
        ? 'it is a long query; raise timeoutMs'
        : 'its effect is still pending'
    if (!this.#parking.calls.has(call)) return this.#options.endpoints.describe()
    return 'it or an earlier call waits for an index'
  }

  #wait(call: PendingCall, ticket: string): void {
    if (call.isSettled) return this.#release(call, ticket)
    call.ticket = ticket
    const extension = call.http?.onLong?.(ticket) ?? 0
    if (extension instanceof CallError) return this.#fail(call, extension)
    call.deadline += extension
    this.#waiting.set(ticket, (this.#waiting.get(ticket) ?? new Set<PendingCall>()).add(call))
    this.#unsentTickets.push(ticket)
    this.#scheduleFlush()
    // An HTTP query outlives its abort until it is answered.
    if (call.signal?.aborted) this.#abort(call)
  }

  #sendTickets(link: Link): void {
    for (const ticket of this.#unsentTickets.splice(0)) {
      link.send(this.#options.codec.messages.encode([requestTypes.wait, ticket]))
    }
  }

  #release(call: PendingCall, ticket: string): void {
    const calls = this.#waiting.get(ticket)
    if (calls?.delete(call) && calls.size === 0) this.#waiting.delete(ticket)
    this.#cancel(ticket)
  }

  /** The pair counts the callers of an answer, so this is a numbered call, which runs once. */
  #cancel(ticket: string): void {
    this.add({
      ...{ ...cancelled, args: ticket, caller: undefined },
      deadline: this.#options.clock.now() + releaseTimeoutMs,
      ...{ signal: undefined, resolve: ignore, reject: ignore },
      ...{ sends: 0, isSettled: false, isAnswered: false, ticket: undefined, joint: undefined },
      ...{ http: undefined, seq: 0, waitsSince: 0, queuedAt: 0, batch: 0, inFlight: 0 },
      ...{ stage: undefined, callNo: 0, waitedMs: 0, isWithdrawn: false },
    })
  }

  /** With `afterIo`, the HTTP requests that one poll has found leave together. */
  #scheduleFlush(afterIo = false): void {
    if (this.#isFlushDue) return
    this.#isFlushDue = true
    if (afterIo) this.#options.clock.nextTurn(this.#gather)
    else this.#options.clock.defer(this.flush)
  }

  readonly #gather = (): void => {
    if (this.#gathering.waits(this.#gatheredCount)) this.#options.clock.nextTurn(this.#gather)
    else this.flush()
  }

  #open(link: Link): void {
    if (this.#isOpening || this.isIdle) return
    this.#isOpening = true
    link.send(this.#options.codec.messages.encode([requestTypes.open, this.#client]))
  }

  /**
   * A message becomes one frame, which a member processes without yielding. Only cheap calls share
   * one, so that a pipeline of slow calls does not look like a hang.
   */
  #sendMessage(link: Link, window: CallWindow, now: number): void {
    const { session = 0, unanswered } = window
    const first = unanswered + window.sentCount
    const calls: EncodedCall[] = []
    let deadline = 0
    let isGuarded = false
    const isolatesHttp = window === this.#logged && this.#options.skipsFrames?.() === true
    let room = Math.min(maxSharedMessageBytes, this.#options.endpoints.maxBytes - callOverheadBytes)
    for (let count = 0; count < maxCallsPerMessage; count += 1) {
      const call = window.calls.at(window.sentCount)
      if (call === undefined) break
      const sent = call.isSettled ? cancelled : call.stage === 'recalled' ? placeholder : call
      isGuarded = count === 0 && sent === call && call.stage === 'guarded'
      // A guarded call shares no frame, whose other replies would be lost if it is blocked.
      const isCheap =
        sent !== call ||
        call.kind === callKinds.cancel ||
        (call.stage !== 'guarded' && this.#cheap.has(call.name) && !(isolatesHttp && call.http))
      room -= maxUtf8Bytes * (sent.args.length + sent.name.length + sent.key.length) + 16
      room -= callerBytes(sent.caller)
      const isSecond =
        call.joint === 'second' && window.calls.at(window.sentCount - 1)?.joint === 'first'
      if (count > 0 && !isSecond && (!isCheap || room < 0 || call.joint)) break
      calls.push(sent)
      call.sends += 1
      call.isWithdrawn = false
      deadline = Math.max(deadline, call.deadline)
      window.sentCount += 1
      if (!isCheap && call.joint !== 'first') break
    }
    this.#pacer.announce(deadline - now)
    const request = { client: this.#client, session, unanswered, first, calls }
    const message = encodeCalls(this.#options.codec, request)
    const isLast = !this.#logged.hasUnsent && !this.#reads.hasUnsent
    link.send(message, isLast || message.length >= ownWriteBytes)
    if (isGuarded)
      link.send(encodeCalls(this.#options.codec, { ...request, calls: [placeholder] }), isLast)
  }

  /** Makes a query again, under a new number and in a frame of its own. */
  #requeue(window: CallWindow, index: number, call: PendingCall): void {
    window.calls.set(index, { ...call, isSettled: true, isAnswered: true })
    this.#cheap.delete(call.name)
    this.#queued.push(call)
  }

  #rate(name: string, isCheap: boolean): void {
    const credit = isCheap ? maxCredit : (this.#cheap.get(name) ?? 0) - 1
    if (credit > 0) this.#cheap.set(name, credit)
    else this.#cheap.delete(name)
  }

  /** Throws, and leaves the call unsettled, if `reply` is malformed. */
  #settle(call: PendingCall, reply: string): void {
    const { codec } = this.#options
    if (isFailure(reply)) {
      const error = readFailure(codec, reply)
      return this.#fail(call, call.key === '' ? error : underKey(error))
    }
    call.resolve(codec.decode(reply))
    this.#onSettled(call)
  }

  #fail(call: PendingCall, error: CallError): void {
    if (call.isSettled) return
    call.reject(error)
    this.#onSettled(call)
  }

  #onSettled(call: PendingCall): void {
    call.isSettled = true
    if (this.#parking.isActive) this.#parking.remove(call, false)
    this.#watchdog.remove(call)
    if (call.ticket !== undefined) this.#release(call, call.ticket)
    this.#unsettledCount -= 1
    if (this.isIdle) this.onIdle?.()
  }

  #isTooLarge({ args, caller }: PendingCall): boolean {
    const room = this.#options.endpoints.maxBytes - callOverheadBytes - callerBytes(caller)
    return maxUtf8Bytes * args.length > room && Buffer.byteLength(args) > room
  }

  #tooLargeError({ name, args, caller }: PendingCall): CallError {
    const maxBytes = this.#options.endpoints.maxBytes - callOverheadBytes - callerBytes(caller)
    const text =
      `the arguments of ${JSON.stringify(name)} have ${Buffer.byteLength(args)} bytes, above the limit of ` +
      `${maxBytes}; send less, or raise the members' limits.inputBytes`
    return new CallError('ERR_HOTPAIR_INPUT_TOO_LARGE', 'not-executed', text)
  }
}

function queueFullError(call: PendingCall): CallError {
  const text = 'was refused because too many calls are waiting; await some of them first'
  return givenUp(call, 'ERR_HOTPAIR_QUEUE_FULL', text)
}

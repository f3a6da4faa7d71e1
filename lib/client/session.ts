/**
 * The client's half of exactly-once calls (docs/PROTOCOL.md#client-protocol). Calls are numbered
 * within a session, and all unanswered ones are sent again whenever the connection changes. The pair
 * runs each number once, and keeps its reply until a later request confirms it.
 *
 * A call that waits for an effect gives up its number for a ticket, so that it holds up no other.
 *
 * Queries for a member that keeps them out of the log are numbered in a second window.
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
  maxCallsPerMessage,
  maxSharedMessageBytes,
  maxUtf8Bytes,
  type Response,
  readFailure,
  readSession,
  requestTypes,
  retryReply,
  ticketOf,
} from '../calls/messages.js'
import { type ShedReason, shedErrors } from '../calls/queueing.js'
import { CallWindow } from './call-window.js'
import type { Endpoints } from './endpoints.js'
import { underKey } from './options.js'
import { Pacer, type PacerOptions } from './pacer.js'
import { CallWatchdog, givenUp, type PendingCall } from './pending-call.js'
import { SendQueue } from './send-queue.js'

/** Bytes of the calls that wait for room in a window. */
const maxQueuedBytes = 128 * 1_048_576

/** Keeping a larger message for a shared write costs more than a write of its own. */
const ownWriteBytes = 16_384

/** Slow messages in a row after which a name is no longer cheap. One may be a garbage collection. */
const maxCredit = 3

const cancelled: EncodedCall = { kind: callKinds.cancel, name: '', args: '', key: '' }
/** An answer that is not released is evicted in time, so `close()` need not wait long for that. */
const releaseTimeoutMs = 1_000
const ignore = () => {}

interface SessionOptions extends PacerOptions {
  readonly endpoints: Endpoints
  /** Returns an ID that no other client has. */
  readonly createId: () => string
}

export class Session {
  /** Called whenever the last unsettled call is settled. */
  onIdle: (() => void) | undefined
  readonly #options: SessionOptions
  readonly #watchdog: CallWatchdog
  /** The names of cheap calls, with their credit. Other calls get a frame of their own. */
  readonly #cheap = new Map<string, number>()
  #client: string
  #isOpening = false
  readonly #queued = new SendQueue()
  readonly #pacer: Pacer
  #logged = new CallWindow()
  readonly #reads = new CallWindow(readSession)
  /** By ticket. Calls with one idempotency key have the same. */
  readonly #waiting = new Map<string, Set<PendingCall>>()
  /** The tickets that have not been sent over the current connection. */
  #unsentTickets: string[] = []
  #unsettledCount = 0
  #isFlushDue = false

  constructor(options: SessionOptions) {
    this.#options = options
    this.#client = options.createId()
    this.#pacer = new Pacer(options, () => this.#unsettledCount - this.#waiting.size)
    this.#watchdog = new CallWatchdog(options.clock, {
      calls: () => [...this.#numbered, ...this.#queued.rebuild(), ...this.#waitingCalls()],
      onTimeout: (call) => {
        const text = `timed out (${call.ticket ? 'its effect is still pending' : options.endpoints.describe()})`
        this.#fail(call, givenUp(call, 'ERR_HOTPAIR_TIMEOUT', text))
      },
      onAbort: (call) => this.#abort(call),
    })
  }

  get isIdle(): boolean {
    return this.#unsettledCount === 0
  }

  add(call: PendingCall): void {
    if (this.#isTooLarge(call)) return call.reject(this.#tooLargeError(call))
    if (this.#queued.bytes > maxQueuedBytes) {
      const text = 'was refused because too many calls are waiting; await some of them first'
      return call.reject(givenUp(call, 'ERR_HOTPAIR_QUEUE_FULL', text))
    }
    this.#unsettledCount += 1
    this.#queued.push(call)
    this.#pacer.onQueued(call)
    this.#watchdog.add(call)
    this.#scheduleFlush()
  }

  /** Sends everything unanswered again at the next `flush`. */
  rewind(): void {
    for (const call of this.#numbered) this.#failIfJoint(call)
    this.#pacer.onRerouted(this.#inFlight() > 0, this.flush)
    this.#logged.sentCount = 0
    this.#reads.sentCount = 0
    this.#unsentTickets = [...this.#waiting.keys()]
    this.#isOpening = false
    // A shared frame may be why the last member failed.
    this.#cheap.clear()
  }

  /** Sends as many calls as the window allows. */
  readonly flush = (): void => {
    this.#isFlushDue = false
    const { link } = this.#options.endpoints
    this.#pacer.endBatch()
    if (link === undefined || this.#pacer.isPaused) return
    const now = this.#options.clock.now()
    if (this.#unsentTickets.length > 0) this.#sendTickets(link)
    for (let call = this.#queued.first; call !== undefined; call = this.#queued.first) {
      const reason = this.#pacer.judge(call, now)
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
    this.#sendWindows(link, now)
  }

  onOpened({ client, session }: Extract<Response, { type: 'opened' }>): void {
    if (client !== this.#client || this.#logged.session !== undefined) return
    this.#logged.session = session
    this.flush()
  }

  onReplies(response: Extract<Response, { type: 'replies' }>): void {
    const { session, first, isCheap, replies, waitedMs } = response
    const window = session === readSession ? this.#reads : this.#logged
    if (session !== window.session) return
    let index = first - window.unanswered
    const oldest = window.calls.at(index)
    let rated: string | undefined
    for (const reply of replies) {
      const call = index < 0 ? undefined : window.calls.at(index)
      index += 1
      if (call === undefined || call.isAnswered) continue
      if (call.name !== rated && !(isCheap && isFailure(reply))) {
        rated = call.name
        this.#rate(rated, isCheap)
      }
      if (reply === retryReply) this.#failIfJoint(call)
      if (reply === retryReply && !call.isSettled) {
        this.#requeue(window, index - 1, call)
        continue
      }
      if (isPending(reply)) this.#wait(call, ticketOf(reply))
      else if (!call.isSettled) this.#settle(call, reply)
      call.isAnswered = true
    }
    window.advance()
    if (oldest) this.#pacer.onReplies(window, oldest, { count: replies.length, waitedMs })
    if (this.#queued.first) this.#scheduleFlush()
  }

  onAnswer({ ticket, reply }: Extract<Response, { type: 'answer' }>): void {
    for (const call of this.#waiting.get(ticket) ?? []) this.#settle(call, reply)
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
    for (const call of [...this.#numbered, ...this.#queued.rebuild(), ...this.#waitingCalls()]) {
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

  #abort(call: PendingCall): void {
    const window = [this.#logged, this.#reads].find((each) => each.hasSent(call))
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

  #waitingCalls(): PendingCall[] {
    return [...this.#waiting.values()].flatMap((calls) => [...calls])
  }

  #wait(call: PendingCall, ticket: string): void {
    if (call.isSettled) return this.#release(call, ticket)
    call.ticket = ticket
    this.#waiting.set(ticket, (this.#waiting.get(ticket) ?? new Set<PendingCall>()).add(call))
    this.#unsentTickets.push(ticket)
    this.#scheduleFlush()
  }

  #sendTickets(link: Link): void {
    for (const ticket of this.#unsentTickets.splice(0)) {
      link.send(this.#options.codec.messages.encode([requestTypes.wait, ticket]))
    }
  }

  /** The pair counts the callers of an answer, so this is a numbered call, which runs once. */
  #release(call: PendingCall, ticket: string): void {
    const calls = this.#waiting.get(ticket)
    if (calls?.delete(call) && calls.size === 0) this.#waiting.delete(ticket)
    this.add({
      ...{ ...cancelled, args: ticket, caller: undefined },
      deadline: this.#options.clock.now() + releaseTimeoutMs,
      ...{ signal: undefined, resolve: ignore, reject: ignore },
      ...{ sends: 0, isSettled: false, isAnswered: false, ticket: undefined, joint: undefined },
      ...{ http: undefined, seq: 0, waitsSince: 0, queuedAt: 0, batch: 0, inFlight: 0 },
      isWithdrawn: false,
    })
  }

  #scheduleFlush(): void {
    if (this.#isFlushDue) return
    this.#isFlushDue = true
    this.#options.clock.defer(this.flush)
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
    let room = Math.min(maxSharedMessageBytes, this.#options.endpoints.maxBytes - callOverheadBytes)
    for (let count = 0; count < maxCallsPerMessage; count += 1) {
      const call = window.calls.at(window.sentCount)
      if (call === undefined) break
      const isCheap = call.isSettled || call.kind === callKinds.cancel || this.#cheap.has(call.name)
      room -= maxUtf8Bytes * (call.args.length + call.name.length + call.key.length) + 16
      room -= callerBytes(call.caller)
      const isSecond =
        call.joint === 'second' && window.calls.at(window.sentCount - 1)?.joint === 'first'
      if (count > 0 && !isSecond && (!isCheap || room < 0 || call.joint)) break
      calls.push(call.isSettled ? cancelled : call)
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

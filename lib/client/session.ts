/**
 * The client's half of exactly-once calls (docs/SERVICES.md#protocol). Calls are numbered within a
 * session, and all unanswered ones are sent again whenever the connection changes. The pair runs each
 * number once, and keeps its reply until a later request confirms it.
 *
 * A call that waits for an effect gives up its number for a ticket, so that it holds up no other.
 */

import { CallError } from '../api/errors.js'
import type { Codec } from '../calls/codec.js'
import type { Link } from '../calls/link.js'
import {
  callerBytes,
  callKinds,
  callOverheadBytes,
  type EncodedCall,
  fieldsOfCalls,
  isFailure,
  isPending,
  maxCallsPerMessage,
  maxPendingCalls,
  maxSharedMessageBytes,
  maxUtf8Bytes,
  type Response,
  readFailure,
  requestTypes,
  retryReply,
  ticketOf,
} from '../calls/messages.js'
import type { ClockPort } from '../ports/clock.js'
import { Deque } from '../util/deque.js'
import type { Endpoints } from './endpoints.js'
import { CallWatchdog, givenUp, type PendingCall } from './pending-call.js'

/** Bytes of the calls that are sent and unanswered, and of those that wait behind them. */
const maxSentBytes = 4 * 1_048_576
const maxQueuedBytes = 128 * 1_048_576
/** Roughly the memory of a pending call without its arguments. */
const pendingCallBytes = 256

/** Slow messages in a row after which a name is no longer cheap. One may be a garbage collection. */
const maxCredit = 3

const cancelled: EncodedCall = { kind: callKinds.cancel, name: '', args: '', key: '' }
/** An answer that is not released is evicted in time, so `close()` need not wait long for that. */
const releaseTimeoutMs = 1_000
const ignore = () => {}

interface SessionOptions {
  readonly clock: ClockPort
  readonly codec: Codec
  readonly endpoints: Pick<Endpoints, 'link' | 'maxBytes' | 'describe'>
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
  /** Assigned by the pair in answer to `open`. */
  #session: number | undefined
  #isOpening = false
  #queued = new Deque<PendingCall>()
  #queuedBytes = 0
  /** The numbered calls, from the first unanswered one, whose number is `#unanswered`. */
  readonly #numbered = new Deque<PendingCall>()
  #numberedBytes = 0
  #unanswered = 0
  /** How many of `#numbered` have been sent over the current connection. */
  #sentCount = 0
  /** By ticket. Calls with one idempotency key have the same. */
  readonly #waiting = new Map<string, Set<PendingCall>>()
  /** The tickets that have not been sent over the current connection. */
  #unsentTickets: string[] = []
  #unsettledCount = 0
  #isFlushDue = false

  constructor(options: SessionOptions) {
    this.#options = options
    this.#client = options.createId()
    this.#watchdog = new CallWatchdog(options.clock, {
      calls: () => [...this.#numbered, ...this.#compactQueue(), ...this.#waitingCalls()],
      onTimeout: (call) => {
        const text = `timed out (${call.ticket ? 'its effect is still pending' : options.endpoints.describe()})`
        this.#fail(call, givenUp(call, 'ERR_HOTPAIR_TIMEOUT', text))
      },
      onAbort: (call) =>
        this.#fail(call, givenUp(call, 'ERR_HOTPAIR_ABORTED', 'was aborted', call.signal?.reason)),
    })
  }

  get isIdle(): boolean {
    return this.#unsettledCount === 0
  }

  add(call: PendingCall): void {
    if (this.#isTooLarge(call)) return call.reject(this.#tooLargeError(call))
    if (this.#queuedBytes > maxQueuedBytes) {
      const text = 'was refused because too many calls are waiting; await some of them first'
      return call.reject(givenUp(call, 'ERR_HOTPAIR_QUEUE_FULL', text))
    }
    this.#unsettledCount += 1
    this.#queued.push(call)
    this.#queuedBytes += sizeOf(call)
    this.#watchdog.add(call)
    this.#scheduleFlush()
  }

  /** Sends everything unanswered again at the next `flush`. */
  rewind(): void {
    for (const call of this.#numbered) this.#failIfJoint(call)
    this.#sentCount = 0
    this.#unsentTickets = [...this.#waiting.keys()]
    this.#isOpening = false
    // A shared frame may be why the last member failed.
    this.#cheap.clear()
  }

  /** Sends as many calls as the window allows. */
  readonly flush = (): void => {
    this.#isFlushDue = false
    const { link } = this.#options.endpoints
    if (link === undefined) return
    if (this.#unsentTickets.length > 0) this.#sendTickets(link)
    if (this.#session === undefined) return this.#open(link)
    while (this.#hasRoomFor(this.#queued.first)) {
      const call = this.#queued.shift()
      if (call === undefined) break
      this.#queuedBytes -= sizeOf(call)
      // The limit may have been unknown when the call was made.
      if (this.#isTooLarge(call)) this.#fail(call, this.#tooLargeError(call))
      if (call.isSettled) continue
      this.#numbered.push(call)
      this.#numberedBytes += sizeOf(call)
    }
    while (this.#sentCount < this.#numbered.length) this.#sendMessage(link, this.#session)
  }

  onOpened({ client, session }: Extract<Response, { type: 'opened' }>): void {
    if (client !== this.#client || this.#session !== undefined) return
    this.#session = session
    this.flush()
  }

  onReplies({ session, first, isCheap, replies }: Extract<Response, { type: 'replies' }>): void {
    if (session !== this.#session) return
    let index = first - this.#unanswered
    let rated: string | undefined
    for (const reply of replies) {
      const call = index < 0 ? undefined : this.#numbered.at(index)
      index += 1
      if (call === undefined || call.isAnswered) continue
      if (call.name !== rated && !(isCheap && isFailure(reply))) {
        rated = call.name
        this.#rate(rated, isCheap)
      }
      if (reply === retryReply) this.#failIfJoint(call)
      if (reply === retryReply && !call.isSettled) {
        this.#requeue(index - 1, call)
        continue
      }
      if (isPending(reply)) this.#wait(call, ticketOf(reply))
      else if (!call.isSettled) this.#settle(call, reply)
      call.isAnswered = true
    }
    for (let call = this.#numbered.first; call?.isAnswered; call = this.#numbered.first) {
      this.#numbered.shift()
      this.#numberedBytes -= sizeOf(call)
      this.#unanswered += 1
      if (this.#sentCount > 0) this.#sentCount -= 1
    }
    if (this.#queued.length > 0) this.#scheduleFlush()
  }

  onAnswer({ ticket, reply }: Extract<Response, { type: 'answer' }>): void {
    for (const call of this.#waiting.get(ticket) ?? []) this.#settle(call, reply)
  }

  /**
   * The pair refused the calls from `first` on, because it does not know the session. A command whose
   * only copy was refused has not run, and moves to a new session. Any other may have run.
   */
  onEvicted({ session, first }: Extract<Response, { type: 'evicted' }>): void {
    if (session !== this.#session) return
    const queued = new Deque<PendingCall>()
    const text = "may have run before the pair lost this client's session, and is not sent again"
    for (const [index, call] of [...this.#numbered].entries()) {
      if (call.isAnswered) continue
      this.#failIfJoint(call)
      const hasNotRun = call.sends === 0 || (call.sends === 1 && this.#unanswered + index >= first)
      if (!hasNotRun && call.kind !== callKinds.query) {
        this.#fail(call, givenUp(call, 'ERR_HOTPAIR_EVICTED', text))
      }
      if (call.isSettled) continue
      call.sends = 0
      queued.push(call)
      this.#queuedBytes += sizeOf(call)
    }
    for (const call of this.#queued) queued.push(call)
    this.#queued = queued
    this.#numbered.clear()
    this.#numberedBytes = 0
    this.#unanswered = 0
    this.#session = undefined
    this.#client = this.#options.createId()
    this.rewind()
    this.flush()
  }

  /** Fails every unsettled call, and releases the session if a member can be told. */
  close(): void {
    const { codec, endpoints } = this.#options
    this.onIdle = undefined
    this.#watchdog.close()
    for (const call of [...this.#numbered, ...this.#queued, ...this.#waitingCalls()]) {
      if (call.isSettled) continue
      // It is too late to release an answer.
      call.ticket = undefined
      this.#fail(call, givenUp(call, 'ERR_HOTPAIR_CLOSED', 'was cut short by close()'))
    }
    if (this.#session === undefined) return
    endpoints.link?.send(codec.messages.encode([requestTypes.end, this.#client, this.#session]))
  }

  #hasRoomFor(call: PendingCall | undefined): boolean {
    const count = this.#numbered.length + (call?.joint === 'first' ? 2 : 1)
    return (
      count <= maxPendingCalls && (this.#numberedBytes < maxSentBytes || call?.joint === 'second')
    )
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
  #sendMessage(link: Link, session: number): void {
    const first = this.#unanswered + this.#sentCount
    const calls: EncodedCall[] = []
    let room = Math.min(maxSharedMessageBytes, this.#options.endpoints.maxBytes - callOverheadBytes)
    for (let count = 0; count < maxCallsPerMessage; count += 1) {
      const call = this.#numbered.at(this.#sentCount)
      if (call === undefined) break
      const isCheap = call.isSettled || call.kind === callKinds.cancel || this.#cheap.has(call.name)
      room -= maxUtf8Bytes * (call.args.length + call.name.length + call.key.length) + 16
      room -= callerBytes(call.caller)
      const isSecond =
        call.joint === 'second' && this.#numbered.at(this.#sentCount - 1)?.joint === 'first'
      if (count > 0 && !isSecond && (!isCheap || room < 0 || call.joint)) break
      calls.push(call.isSettled ? cancelled : call)
      call.sends += 1
      this.#sentCount += 1
      if (!isCheap && call.joint !== 'first') break
    }
    const [client, unanswered] = [this.#client, this.#unanswered]
    const message = fieldsOfCalls({ client, session, unanswered, first, calls })
    link.send(this.#options.codec.messages.encode(message))
  }

  /** Makes a query again, under a new number and in a frame of its own. */
  #requeue(index: number, call: PendingCall): void {
    this.#numbered.set(index, { ...call, isSettled: true, isAnswered: true })
    this.#cheap.delete(call.name)
    this.#queued.push(call)
    this.#queuedBytes += sizeOf(call)
  }

  #rate(name: string, isCheap: boolean): void {
    const credit = isCheap ? maxCredit : (this.#cheap.get(name) ?? 0) - 1
    if (credit > 0) this.#cheap.set(name, credit)
    else this.#cheap.delete(name)
  }

  /** Throws, and leaves the call unsettled, if `reply` is malformed. */
  #settle(call: PendingCall, reply: string): void {
    const { codec } = this.#options
    if (isFailure(reply)) return this.#fail(call, readFailure(codec, reply))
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

  /** Removes the calls that were given up, which would pile up while no member is available. */
  #compactQueue(): Deque<PendingCall> {
    const calls = [...this.#queued]
    this.#queued.clear()
    for (const call of calls) {
      if (call.isSettled) this.#queuedBytes -= sizeOf(call)
      else this.#queued.push(call)
    }
    return this.#queued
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

function sizeOf({ args }: PendingCall): number {
  return args.length + pendingCallBytes
}

/**
 * One member's end of its clients' connections: it authenticates them, passes their requests to the
 * pair and sends the answers back. It holds nothing that a failover needs. Whenever it is unsure
 * about a request it closes the connection, and the client sends the request again.
 */

import type { ErrorCode } from '../api/errors.js'
import type { Frame } from '../api/options.js'
import type { ServiceLimits } from '../api/service.js'
import { Codec } from '../calls/codec.js'
import type { Link, LinkHandler } from '../calls/link.js'
import {
  type CallsRequest,
  clientProtocol,
  fieldsOfCalls,
  packTexts,
  type Request,
  ranks,
  readRequest,
  responseTypes,
  statusIntervalMs,
} from '../calls/messages.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { millis } from '../util/branded.js'
import { Deque } from '../util/deque.js'
import { isAccepted } from '../util/tokens.js'
import type { Answer, Awaited, Observer } from './app.js'
import { CommandNames, type ServiceNames } from './command-names.js'
import { EventPolls, type Subscriber } from './event-polls.js'
import { type ServiceMember, Submissions, type Submitter } from './submissions.js'

/** Bounds the replies that one client can make this member buffer, and its share of a turn. */
const maxSubmittedPerClient = 32
/**
 * A member processes what it is given without yielding, so this bounds the stall if cheap calls
 * suddenly become slow. It equals the member's own bound on the frames of a batch.
 */
const maxCallsPerTurn = 128
/** Status intervals within which a client must send `hello`. */
const maxHelloIntervals = 10
/** Replies beyond this go into a further message. */
const maxRepliesBytes = 1_048_576
/** Calls are cheap below these averages. A window of them then takes about 20 ms. */
const cheapMs = 0.02
const cheapBytes = 4_096

export interface GatewayOptions {
  readonly clock: ClockPort
  /** Returns an ID that no other start of a member has. */
  readonly createId: () => string
  readonly service: ServiceNames & { readonly limits: ServiceLimits }
  /** The member's `limits.inputBytes` and `limits.queueBytes`. */
  readonly inputBytes: number
  readonly queueBytes: number
  /** Lets a client of partitions check that it has reached the right one. */
  readonly pair?: string
  /** Any of them admits a client. Without one, every client is admitted. */
  readonly tokens: readonly string[]
  readonly maxClients: number
}

/** What the connections of a gateway share. */
interface Shared extends GatewayOptions {
  readonly member: ServiceMember
  readonly codec: Codec
  readonly submissions: Submissions
  readonly names: CommandNames
  readonly polls: EventPolls
  readonly connections: Set<Connection>
  /** The authenticated connections that count against `maxClients`. */
  readonly clients: Set<Connection>
  /** The connections that wait for the next turn or for room in the member's queue, in order. */
  readonly waiting: Set<Connection>
  /** The calls submitted since the gateway last yielded to the event loop. */
  callCount: number
  isClosing: boolean
}

export class Gateway implements Observer {
  readonly #shared: Shared
  #statusTimer: Timer | undefined

  constructor(member: ServiceMember, options: GatewayOptions) {
    const { clock, createId, service } = options
    const { limits } = service
    const codec = new Codec()
    const submissions = new Submissions(member, clock, createId)
    const polls = new EventPolls({ member, submissions, clock, codec, limits })
    const sets = {
      connections: new Set<never>(),
      clients: new Set<never>(),
      waiting: new Set<never>(),
    }
    this.#shared = {
      ...options,
      member,
      codec,
      submissions,
      names: new CommandNames(service, member, codec),
      polls,
      ...sets,
      callCount: 0,
      isClosing: false,
    }
    this.#scheduleStatus()
  }

  /** Takes a new connection. A local one needs no token and does not count as a client. */
  accept(link: Link, { isLocal = false }: { readonly isLocal?: boolean } = {}): LinkHandler {
    const connection = new Connection(this.#shared, link, isLocal)
    this.#shared.connections.add(connection)
    return connection
  }

  claim(frame: Frame): Awaited | undefined {
    return this.#shared.submissions.claim(frame)
  }

  onEvents(): void {
    this.#shared.polls.onChange()
  }

  /** Call after each `role` and `mode` event of the member. */
  onRoleChange(): void {
    const { connections, submissions, polls, clock } = this.#shared
    for (const connection of connections) connection.sendStatus()
    polls.onChange()
    clock.defer(() => submissions.checkAll())
  }

  /** Sends clients to the peer. Requests that are already submitted are still answered. */
  beginClose(): void {
    this.#shared.isClosing = true
    for (const connection of this.#shared.connections) connection.sendStatus()
  }

  close(): void {
    this.#shared.isClosing = true
    this.#statusTimer?.clear()
    for (const connection of this.#shared.connections) connection.drop()
  }

  #scheduleStatus(): void {
    this.#statusTimer = this.#shared.clock.setTimer(millis(statusIntervalMs), () => {
      this.#scheduleStatus()
      this.#shared.submissions.checkAll()
      for (const connection of this.#shared.connections) connection.onInterval()
    })
  }
}

class Connection implements LinkHandler, Submitter, Subscriber {
  readonly #shared: Shared
  readonly #link: Link
  readonly #isLocal: boolean
  /** Requests that are read and not yet submitted. Reading pauses while there are any. */
  readonly #inbox = new Deque<{ readonly request: Request; readonly data: Uint8Array }>()
  #submittedCount = 0
  #intervals = 0
  #isAccepted = false
  #isPaused = false
  #isClosed = false

  constructor(shared: Shared, link: Link, isLocal: boolean) {
    this.#shared = shared
    this.#link = link
    this.#isLocal = isLocal
  }

  get isCongested(): boolean {
    return this.#link.isCongested
  }

  onMessage(message: Uint8Array): void {
    const { codec, polls } = this.#shared
    const data = Buffer.from(message)
    let request: Request
    try {
      request = readRequest(codec, data)
    } catch {
      return this.#refuse('ERR_HOTPAIR_CLIENT_PROTOCOL', 'a message is malformed')
    }
    if ((request.type === 'hello') === this.#isAccepted) {
      this.#refuse('ERR_HOTPAIR_CLIENT_PROTOCOL', 'the first message, and only that, must be hello')
    } else if (request.type === 'hello') this.#onHello(request)
    else if (request.type === 'unsubscribe') polls.remove(this, request.id)
    else if (request.type === 'poll') polls.add(this, request)
    else this.#inbox.push({ request, data })
    this.#submit()
  }

  onInvalid(): void {
    this.#refuse('ERR_HOTPAIR_CLIENT_PROTOCOL', 'a message is empty or too long, or uses TLS')
  }

  onDrain(): void {
    this.#shared.polls.serve(this)
    this.#submit()
  }

  onClose(): void {
    this.drop()
  }

  onInterval(): void {
    this.#intervals += 1
    if (!this.#isAccepted && this.#intervals > maxHelloIntervals) this.drop()
    else if (!this.isCongested) this.sendStatus()
  }

  onAnswer(answer: Answer, request: Request, tookMs: number): void {
    if (answer.type === 'gap') this.drop()
    else if (request.type === 'open' && answer.type === 'opened') {
      this.send([responseTypes.opened, request.client, answer.session])
    } else if (request.type === 'calls' && answer.type === 'evicted') {
      this.send([responseTypes.evicted, request.session, request.first])
    } else if (request.type === 'calls' && answer.type === 'replies') {
      this.#sendReplies(request, this.#shared.names.explain(request, answer.replies), tookMs)
      for (const fault of answer.faults) this.#shared.member.report(fault)
    }
    this.#onSettled()
  }

  onLost(): void {
    this.drop()
    this.#onSettled()
  }

  send(response: readonly unknown[]): void {
    if (!this.#isClosed) this.#link.send(this.#shared.codec.messages.encode(response))
  }

  sendStatus(): void {
    const { member, isClosing, inputBytes } = this.#shared
    const { role, epoch } = member
    const rank = !isClosing && (role === 'primary' || role === 'standby') ? role : 'unavailable'
    if (this.#isAccepted) this.send([responseTypes.status, ranks[rank], epoch, inputBytes])
  }

  drop(): void {
    const { connections, clients, waiting, polls } = this.#shared
    this.#isClosed = true
    for (const set of [connections, clients, waiting]) set.delete(this)
    polls.remove(this)
    this.#inbox.clear()
    this.#link.close()
  }

  #onHello({ protocol, token, pair }: Extract<Request, { type: 'hello' }>): void {
    const { clients, maxClients, inputBytes, tokens } = this.#shared
    if (protocol !== clientProtocol) {
      const text = `this member speaks protocol ${clientProtocol}, not ${protocol}`
      return this.#refuse('ERR_HOTPAIR_CLIENT_PROTOCOL', text)
    }
    if (!this.#isLocal && tokens.length > 0 && !isAccepted(token, tokens)) {
      return this.#refuse('ERR_HOTPAIR_UNAUTHORIZED', 'the token is missing or wrong')
    }
    if (pair !== '' && pair !== this.#shared.pair) {
      const text = `it is ${this.#shared.pair}, not ${pair}; give the client the hosts' partitions file`
      return this.#refuse('ERR_HOTPAIR_PARTITIONS', text)
    }
    if (!this.#isLocal && clients.size >= maxClients) {
      return this.#refuse(
        'ERR_HOTPAIR_TOO_MANY_CLIENTS',
        `it has ${maxClients} clients (maxClients)`,
      )
    }
    if (!this.#isLocal) clients.add(this)
    this.#isAccepted = true
    this.#link.setLimit(inputBytes)
    this.sendStatus()
  }

  #refuse(code: ErrorCode, message: string): void {
    this.send([responseTypes.refused, code, message])
    this.drop()
  }

  /** The rest of the member's queue is left to the peer's clients. */
  get #mustWait(): boolean {
    const { submissions, queueBytes, callCount } = this.#shared
    return callCount >= maxCallsPerTurn || submissions.bytes > queueBytes / 4
  }

  #submit(): void {
    const { waiting, isClosing } = this.#shared
    while (!isClosing && this.#submittedCount < maxSubmittedPerClient && !this.isCongested) {
      if (this.#inbox.length > 0 && this.#mustWait) waiting.add(this)
      const next = this.#mustWait ? undefined : this.#inbox.shift()
      if (next === undefined) break
      this.#submittedCount += 1
      this.#submitSettled(next.request, next.data)
      if (next.request.type === 'calls') this.#countCalls(next.request.calls.length)
    }
    const shouldPause = this.#inbox.length > 0 || this.isCongested
    if (shouldPause === this.#isPaused || this.#isClosed) return
    this.#isPaused = shouldPause
    this.#link.setPaused(shouldPause)
  }

  #submitSettled(request: Request, data: Uint8Array): void {
    const { submissions, names, codec } = this.#shared
    const settled = request.type === 'calls' ? names.settle(request) : undefined
    if (settled === undefined || settled === request) return submissions.submit(request, data, this)
    submissions.submit(settled, Buffer.from(codec.messages.encode(fieldsOfCalls(settled))), this)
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
      if (this.#mustWait) break
      waiting.delete(connection)
      connection.#submit()
    }
  }

  #onSettled(): void {
    this.#submittedCount -= 1
    this.#resumeWaiting()
    this.#submit()
  }

  #sendReplies({ session, first }: CallsRequest, replies: readonly string[], tookMs: number): void {
    let total = 0
    for (const { length } of replies) total += length
    // A frame has a fixed cost of about one cheap call.
    const isCheap = tookMs <= cheapMs * (replies.length + 1) && total <= cheapBytes * replies.length
    const parts = total <= maxRepliesBytes ? [replies] : replies.map((reply) => [reply])
    for (const [index, part] of parts.entries()) {
      this.send([
        responseTypes.replies,
        session,
        first + index,
        Number(isCheap),
        ...packTexts(part),
      ])
    }
  }
}

/**
 * A member's half of overload control (docs/OVERLOAD.md): one connection's requests that are read and
 * not yet submitted, and which of them need not run.
 */

import {
  type CallsRequest,
  callKinds,
  isFailure,
  type QueueRequest,
  type Request,
} from '../../../calls/messages.js'
import { maxPromptWaitMs, shedReasons } from '../../../calls/queueing.js'
import type { ClockPort } from '../../../ports/clock.js'
import { Deque } from '../../../util/deque.js'
import type { Answer, Replied } from '../../replicated/machine.js'
import type { CallCosts } from '../call-costs.js'
import type { Measured, Submitter } from '../submissions.js'
import type { Load } from './load.js'
import { type Refusal, shedReasonOf, shedReply, withPlaceholders } from './placeholders.js'
import { queryKey } from './resent-queries.js'

/**
 * Holds a full window of small calls. The member must read past them to learn that one is withdrawn,
 * or that the client has left.
 */
const maxBytes = 524_288
/** Roughly the memory of an entry without its data. */
const entryBytes = 384
/** More than a client can hold, and so shed at once. */
const maxReported = 1_000_000

export interface Waited extends Measured {
  /** Behind other calls, before the request was submitted. */
  readonly waitedMs: number
  /** Only then may a reply need to be corrected. */
  readonly hasFailure: boolean
}

interface InboxOwner extends Submitter {
  onAnswer(answer: Answer, request: Request, measured: Waited): void
}

interface InboxParts {
  readonly clock: ClockPort
  readonly load: Load
  readonly costs: CallCosts
}

export class Inbox {
  /** The client has `shedsFeature`. */
  knowsShedding = false
  caller: string | undefined
  readonly parts: InboxParts
  readonly owner: InboxOwner
  readonly #entries = new Deque<Entry>()
  #bytes = 0
  #timeoutMs = Number.POSITIVE_INFINITY
  /** When this connection last had a turn, by `read`. */
  #servedAt = 0
  /** `Load.stalledMs` when `CallCosts` began to hold `first` back. */
  #heldAt: number | undefined
  /** What `Load.stalledMs` has gained while earlier entries were held back. */
  #pastStallsMs = 0

  constructor(parts: InboxParts, owner: InboxOwner) {
    this.parts = parts
    this.owner = owner
  }

  get first(): Entry | undefined {
    return this.#entries.first
  }

  get isFull(): boolean {
    return this.#bytes > maxBytes
  }

  /** Reads the `QueueClock`, without the time in which this inbox stood behind stalled calls. */
  read(now: number): number {
    return this.parts.load.queueClock.read(now) - this.#stalledMs
  }

  #since(reading: number): number {
    return this.parts.load.queueClock.since(reading + this.#stalledMs)
  }

  get #stalledMs(): number {
    if (this.#heldAt === undefined) return this.#pastStallsMs
    return this.#pastStallsMs + Math.max(0, this.parts.load.stalledMs - this.#heldAt)
  }

  #endHold(): void {
    this.#pastStallsMs = this.#stalledMs
    this.#heldAt = undefined
  }

  add(request: Request, data: Uint8Array): void {
    if (request.type === 'timeout') this.#timeoutMs = request.ms || Number.POSITIVE_INFINITY
    else if (request.type === 'withdraw') this.#withdraw(request)
    else if (request.type === 'leave') this.clear()
    else if (request.type === 'shed') {
      for (const reason of shedReasons)
        this.parts.load.count(reason, Math.min(request[reason], maxReported))
      this.parts.load.onAbandoned(request.abandoned)
    } else {
      const [{ load }, entry] = [this.parts, new Entry(this, { request, data }, this.#timeoutMs)]
      this.#entries.push(entry)
      load.backlog += 1
      load.detector.onQueued(load.backlog, entry.since, load.maxQueueMs)
      this.#bytes += data.length + entryBytes
    }
  }

  /** Removes `first` and returns its submitter. If it must wait, `retry` is called later instead. */
  take(entry: Entry, retry: () => void): Submitter | undefined {
    const { load, costs, clock } = this.parts
    const now = clock.now()
    entry.waitedMs = this.#since(entry.queuedAt)
    if (entry.hasCalls()) {
      if (load.resent.waitFor(entry, retry)) return undefined
      entry.kept = load.resent.replyTo(entry)
      entry.reason =
        entry.kept === undefined ? (entry.reason ?? this.#judge(entry, now)) : 'dropped'
    }
    const submitter = entry.reason ? entry : costs.admit(entry, entry, retry)
    if (submitter === undefined) {
      this.#heldAt ??= load.stalledMs
      return undefined
    }
    this.#endHold()
    entry.isPaced = submitter !== entry
    this.#entries.shift()
    load.backlog -= 1
    if (entry.waitedMs > 0) load.dequeuedAt = now
    this.#bytes -= entry.data.length + entryBytes
    if (entry.reason) return submitter
    if (entry.hasCalls()) load.resent.begin(entry)
    this.#servedAt = this.read(now)
    return submitter
  }

  /** The wait so far was for the client to read its replies. */
  onDrain(): void {
    this.#servedAt = this.read(this.parts.clock.now())
  }

  clear(): void {
    this.parts.load.backlog -= this.#entries.length
    this.#entries.clear()
    this.#bytes = 0
    this.#endHold()
  }

  /** Only the client knows whether its own backlog is a batch, so that wait causes no refusal here. */
  #judge({ request, waitedMs, since, deadline }: CallsEntry, now: number): Refusal | undefined {
    if (
      this.parts.load.isTailFull() &&
      request.calls.some(({ kind }) => kind === callKinds.command)
    )
      return 'tail-full'
    if (waitedMs === 0 && now <= deadline) return undefined
    const { queueClock, maxQueueMs, detector, backlog } = this.parts.load
    if (queueClock.isTooLate(waitedMs, deadline - now)) return 'dropped'
    const wait = { since, backlog, waitedMs: Math.min(waitedMs, this.#since(this.#servedAt)) }
    if (!detector.refuses(wait, now, maxQueueMs)) return undefined
    // A refusal would end a watch.
    return request.calls.some(({ kind }) => kind === callKinds.position) ? undefined : 'refused'
  }

  #withdraw({ session, seq, reason }: Extract<QueueRequest, { type: 'withdraw' }>): void {
    for (let at = 0; at < this.#entries.length; at += 1) {
      const entry = this.#entries.at(at)
      if (!entry?.hasCalls() || entry.request.session !== session) continue
      const { first, calls } = entry.request
      if (seq < first || seq >= first + calls.length) continue
      // A client withdraws a call as dropped only if its caller has aborted it.
      if (reason === 'dropped') this.#onAborted(entry, seq)
      if (++entry.withdrawnCount === calls.length) entry.reason = reason
      return
    }
  }

  #onAborted(entry: Entry, seq: number): void {
    entry.aborted ??= new Set()
    entry.aborted.add(seq)
    if (this.#since(entry.queuedAt) > maxPromptWaitMs) this.parts.load.onAbandoned(1)
  }
}

type CallsEntry = Entry & { readonly request: CallsRequest }

/** A request from its arrival until its answer. */
export class Entry implements Submitter {
  readonly request: Request
  readonly data: Uint8Array
  readonly caller: string | undefined
  readonly key: string | undefined
  /** By `Inbox.read`. */
  readonly queuedAt: number
  readonly since: number
  readonly deadline: number
  waitedMs = 0
  /** `CallCosts` counts it until its answer. */
  isPaced = false
  withdrawnCount = 0
  /** The numbers of the calls that their callers have aborted. */
  aborted: Set<number> | undefined
  /** Set if its calls do not run. */
  reason: Refusal | undefined
  /** The reply of an earlier run of its query. */
  kept: string | undefined
  readonly #inbox: Inbox
  #settled: Request

  constructor(inbox: Inbox, { request, data }: Pick<Entry, 'request' | 'data'>, timeoutMs: number) {
    const now = inbox.parts.clock.now()
    this.#inbox = inbox
    this.request = request
    this.#settled = request
    this.data = data
    this.caller = inbox.caller
    this.key = request.type === 'calls' ? queryKey(request) : undefined
    this.queuedAt = inbox.read(now)
    this.since = now
    this.deadline = now + timeoutMs
  }

  get isLocal(): boolean | undefined {
    return this.#inbox.owner.isLocal
  }

  hasCalls(): this is CallsEntry {
    return this.request.type === 'calls'
  }

  /** Returns what to submit for `settled`, which is `request` with its final names and callers. */
  prepare(settled: CallsRequest): CallsRequest {
    this.#settled = settled
    // A query that this connection may not use has lost its name.
    if (settled.calls[0]?.name === '') this.kept = undefined
    return this.reason ? withPlaceholders(settled, this.reason) : settled
  }

  onAnswer(
    answer: Answer,
    submitted: Request,
    { submittedAt, tookMs, answerBytes }: Measured,
  ): void {
    const { clock, load, costs } = this.#inbox.parts
    const now = clock.now()
    load.queueClock.onAnswer(now, now - submittedAt)
    if (this.isPaced || !costs.isFull) load.pacedClock.onAnswer(now, now - submittedAt)
    costs.learn(submitted, answer, tookMs)
    if (!this.reason && this.hasCalls())
      load.resent.end(this, answer.type === 'replies' ? answer.replies : [], tookMs)
    const { waitedMs, kept = '' } = this
    const replied = answer.type === 'gap' ? answer.before : answer
    const hasFailure = replied?.type === 'replies' && replied.replies.some(isFailure)
    this.#inbox.owner.onAnswer(hasFailure ? this.#explain(answer) : answer, this.#settled, {
      hasFailure,
      submittedAt,
      // A placeholder must not make its name look cheap.
      tookMs: this.kept === undefined ? tookMs : Number.POSITIVE_INFINITY,
      answerBytes: answerBytes + kept.length,
      waitedMs,
    })
  }

  onLost(): void {
    if (!this.reason && this.hasCalls()) this.#inbox.parts.load.resent.end(this, [], 0)
    this.#inbox.owner.onLost()
  }

  #explain(answer: Answer): Answer {
    if (answer.type === 'gap' && answer.before)
      return { ...answer, before: this.#explainReplies(answer.before) }
    return answer.type === 'replies' ? this.#explainReplies(answer) : answer
  }

  /** Replaces the replies of placeholders, including those that the peer submitted for these calls. */
  #explainReplies(answer: Replied): Replied {
    if (!this.hasCalls() || !answer.replies.some(shedReasonOf)) return answer
    const { parts, knowsShedding } = this.#inbox
    const { calls, first } = this.request
    const replies = answer.replies.map((reply, at) => {
      const reason = shedReasonOf(reply)
      if (reason === undefined || this.kept !== undefined) return this.kept ?? reply
      // A client resends a call that it has given up as `cancel`.
      const isUnwanted = this.aborted?.has(first + at) || calls[at]?.kind === callKinds.cancel
      if (isUnwanted) parts.load.countAborted()
      else if (reason !== 'tail-full') parts.load.count(reason, 1)
      return shedReply(calls[at]?.name ?? '', reason, knowsShedding)
    })
    return { ...answer, replies }
  }
}

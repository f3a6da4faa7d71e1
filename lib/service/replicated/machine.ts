/**
 * The state machine of a service. Each frame is a request, which is checked against its
 * session so that no call runs twice (docs/PROTOCOL.md#client-protocol).
 *
 * Replies are not outputs. They stay in the replicated state for a client that asks again, and go to
 * the `Observer` on the member that the client is waiting at.
 */

import { type PairError, reasonOf } from '../../api/errors.js'
import type { Frame } from '../../api/options.js'
import {
  type CallsRequest,
  callKinds,
  type EncodedCall,
  type Request,
  readRequest,
  retryReply,
} from '../../calls/messages.js'
import type { FrameContext } from '../../server/replica/application.js'
import type { ParsedService } from '../definition.js'
import { type AccessMonitor, allKeys } from './atomic/draft.js'
import {
  addReply,
  type Bookkeeping,
  bookkeepingOf,
  confirmReplies,
  endOf,
  endSession,
  enterHistory,
  limitReplies,
  nextSeq,
  openSession,
  useSession,
} from './bookkeeping.js'
import { noteKey, releaseAnswer, setNote } from './effects/pending.js'
import type { Starts } from './effects/starts.js'
import { FrameRun } from './frame-run.js'
import { Handlers, type ServiceState } from './handlers.js'
import { releaseKey } from './keys.js'
import { adoptRules, rulesAt } from './rules.js'
import { explainSuspect, namedCall, skippedReply } from './suspect-calls.js'
import { type TableState, writesTo } from './table-state.js'

/**
 * Calls that share a frame were cheap until now, but each may return `limits.resultBytes`. These
 * bound what the answer holds. They change nothing that is replicated.
 */
export const maxBytesBeforeQuery = 1_048_576
const maxBytesBeforeCommand = 16 * 1_048_576
/** Beyond that, a command's reply has room if it is small, or takes this share of what is left spare. */
const smallReplyBytes = 65_536
const shareOfSpare = 1 / 8
const minSpareBytes = 16 * 1_048_576

export interface Replied {
  readonly type: 'replies'
  readonly replies: readonly string[]
  readonly faults: readonly PairError[]
  /** A query must be made again, but not at once. */
  readonly isPostponed?: boolean
}

/** The result of a request. It may leave this member only once the pair has accepted the frame. */
export type Answer =
  | Replied
  | { readonly type: 'opened'; readonly session: number }
  /** The session is unknown, and nothing has run. */
  | { readonly type: 'evicted' }
  /** The call `seq` is missing, exceeds the frame or needs an index. The client must resend from there. */
  | {
      readonly type: 'gap'
      readonly seq: number
      readonly cause: 'missing' | 'full' | 'index'
      /** Of the request's calls before `seq`, if any. Their faults have gone to `Observer.onDone`. */
      readonly before?: Replied | undefined
    }
  | { readonly type: 'done'; readonly eventsEnd: number }

/** A request that this member submitted. */
export interface Awaited {
  readonly request: Request
  /** Its size. The frame has another if the primary has removed a suspect call. */
  readonly bytes?: number
  /** False while the member holds too many answers. Queries are then made again later. */
  readonly hasRoom?: boolean
  /** What the answer may hold beyond `maxBytesBeforeCommand`, if that is more than usual. */
  readonly spareBytes?: (() => number) | undefined
  answer(answer: Answer, bookkeeping: Bookkeeping): void
}

/** The local, unreplicated side of a service. It is called inside frames, and must not throw. */
export interface Observer {
  /** Returns undefined unless this member submitted `frame`. */
  claim(frame: Frame): Awaited | undefined
  /** Called before each frame. The monitor learns what its atomic handlers change. */
  monitorFrame?(root: object, frameNo: number): AccessMonitor | undefined
  /** A handler of the current frame may change the state. */
  onChange?(): void
  /** The current frame may change the catalog of the tables, and so any result. */
  onMaintenance?(): void
  /** Follows `onMaintenance` if this member has run that step itself. */
  afterStep?(): void
  /** See `SecondCopy.roomBytes`. */
  tailRoom?(): number | undefined
  /** The event log has changed. */
  onEvents(): void
  /** A handler has called `ctx.start`. */
  onStarted?(starts: Starts): void
  /** An effect's `done` has run, and has produced the answer for `ticket`, if any. */
  onDone?(ticket: string | undefined, faults: readonly PairError[]): void
}

export class Machine<State> {
  readonly #handlers: Handlers<State>
  readonly #observer: Observer | undefined

  constructor(service: ParsedService<State>, observer: Observer | undefined) {
    this.#handlers = new Handlers(service)
    this.#observer = observer
  }

  process(root: ServiceState<State>, frame: Frame, ctx: FrameContext): unknown {
    this.#handlers.monitor = this.#observer?.monitorFrame?.(root, frame.frameNo)
    try {
      return this.#process(root, frame, ctx)
    } finally {
      // It refers to the state, which a join may have to free.
      this.#handlers.monitor = undefined
    }
  }

  #process(root: ServiceState<State>, frame: Frame, ctx: FrameContext): unknown {
    const bookkeeping = bookkeepingOf(root)
    const eventsEnd = endOf(bookkeeping.events)
    if (root.rows) this.#prepareTables(root.rows, frame, ctx)
    const run = new FrameRun(this.#handlers, root, frame, ctx)
    if (bookkeeping.history !== ctx.history) enterHistory(bookkeeping, ctx.history)
    let returned: unknown
    const { timer, topic, data, isRetained = false, headers } = frame
    if (timer !== undefined) returned = run.timer(timer, data)
    else if (topic !== undefined) {
      returned = run.message(
        headers ? { topic, data, isRetained, headers } : { topic, data, isRetained },
      )
    } else this.#request({ bookkeeping, ctx, run, isSkipped: false }, frame)
    if (timer !== undefined || topic !== undefined) this.#observer?.onChange?.()
    if (run.starts) this.#observer?.onStarted?.(run.starts)
    if (endOf(bookkeeping.events) !== eventsEnd) this.#observer?.onEvents()
    return returned
  }

  /** Only the primary's own barriers change the catalog, each by one step of maintenance. */
  #prepareTables(rows: TableState, frame: Frame, ctx: FrameContext): void {
    const { database, maintenance, outcome } = rows
    if (!outcome?.isReplayed) rows.tailRoom = this.#observer?.tailRoom?.() ?? Infinity
    database.guard = ctx.readGuard?.handlers
    const { monitor } = this.#handlers
    const isStep = this.#isOwnBarrier(frame)
    if (isStep) {
      monitor?.onWrite(database, allKeys)
      this.#observer?.onMaintenance?.()
    }
    if (isStep && outcome?.isReplayed) database.onCatalogChange()
    else if (isStep) {
      outcome?.addChanges(maintenance.step())
      this.#observer?.afterStep?.()
    }
    database.monitor = monitor && writesTo(monitor)
    if (!isStep && outcome?.applied) database.reportApplied(outcome.applied)
    this.#handlers.useLimits(database.catalog.limits)
  }

  /** An effect's result has no source either, and a step could take an index away from its `done`. */
  #isOwnBarrier({ source, timer, topic, data }: Frame): boolean {
    if (source !== undefined || timer !== undefined || topic !== undefined) return false
    return this.#read(data).type === 'barrier'
  }

  /** Fails the calls of a skipped frame. Their clients would otherwise send them again. */
  skip(root: ServiceState<State>, frame: Frame, ctx: FrameContext): void {
    const bookkeeping = bookkeepingOf(root)
    const run = new FrameRun(this.#handlers, root, frame, ctx)
    if (bookkeeping.history !== ctx.history) enterHistory(bookkeeping, ctx.history)
    if (frame.topic !== undefined) return
    try {
      this.#request({ bookkeeping, ctx, run, isSkipped: true }, frame)
    } catch {
      // The frame was no request, so nobody waits for it.
    }
  }

  #request(scope: Scope<State>, frame: Frame): void {
    const awaited = this.#observer?.claim(frame)
    const isChanged = (awaited?.bytes ?? frame.data.length) !== frame.data.length
    const request = awaited && !isChanged ? awaited.request : this.#read(frame.data)
    const { bookkeeping, ctx, run } = scope
    let answer: Answer = { type: 'done', eventsEnd: endOf(bookkeeping.events) }
    if (request.type === 'calls') {
      run.isAwaited = awaited !== undefined
      answer = this.#calls(scope, request, awaited)
      // With tables, no other member knows of these faults.
      const isUnanswered = this.#handlers.service.tables && (!awaited || answer.type === 'gap')
      if (isUnanswered && run.faults.length > 0) this.#observer?.onDone?.(undefined, run.faults)
    } else if (request.type === 'result' && request.key === noteKey) {
      if (rulesAt(bookkeeping, ctx) >= 2) setNote(bookkeeping, request.reply)
    } else if (request.type === 'result') {
      if (scope.isSkipped) run.skipResult(request)
      else run.result(request)
      this.#observer?.onChange?.()
      this.#observer?.onDone?.(run.answered, run.faults)
    } else if (request.type === 'barrier') {
      // A client's request has a source.
      if (request.announcement && frame.source === undefined)
        adoptRules(bookkeeping, request.announcement, ctx.history)
    } else if (request.type === 'open') {
      const bounds = { limits: this.#handlers.service.limits, rules: rulesAt(bookkeeping, ctx) }
      const id = Math.floor(ctx.random() * 2 ** 48)
      answer = { type: 'opened', session: openSession(bookkeeping, { ...request, id }, bounds).id }
    } else if (request.type === 'end' && useSession(bookkeeping, request.client, request.session)) {
      endSession(bookkeeping, request.client)
    }
    awaited?.answer(answer, bookkeeping)
  }

  #read(data: Uint8Array): Request {
    try {
      return readRequest(this.#handlers.codec, data)
    } catch (error) {
      throw new Error(`the input is no request (${reasonOf(error)}); use server.call()`)
    }
  }

  #calls(scope: Scope<State>, request: CallsRequest, awaited: Awaited | undefined): Answer {
    const isAwaited = awaited !== undefined
    let queryBytes = awaited?.hasRoom === false ? -1 : maxBytesBeforeQuery
    const { bookkeeping } = scope
    const session = useSession(bookkeeping, request.client, request.session)
    if (session === undefined) return { type: 'evicted' }
    if (request.unanswered > nextSeq(session)) {
      // The client has replies that this state never gave: it was on the losing side of a split brain.
      endSession(bookkeeping, request.client)
      return { type: 'evicted' }
    }
    if (request.first > nextSeq(session))
      return { type: 'gap', seq: nextSeq(session), cause: 'missing' }
    confirmReplies(bookkeeping, session, request.unanswered)
    const replies: string[] = []
    const sent = awaited?.request.type === 'calls' ? awaited.request.calls : request.calls
    const rules = rulesAt(bookkeeping, scope.ctx)
    let seq = request.first
    let bytes = 0
    let isPostponed = false
    let spareBytes: number | undefined
    let omitted: number[] | undefined
    for (const call of request.calls) {
      const isNew = seq === nextSeq(session)
      const kept = isNew ? undefined : session.replies[seq - session.first]
      const isQuery = call.kind === callKinds.query
      const hasRoom = bytes <= (isQuery ? queryBytes : maxBytesBeforeCommand)
      const mayRun = isNew || isQuery
      const index = seq - request.first
      const hasHandler = call.kind <= callKinds.query && call.name !== '' && !scope.isSkipped
      // With tables, a handler is marked where it runs.
      if (mayRun && hasHandler && !this.#handlers.service.tables)
        scope.ctx.markCall(namedCall(call), index)
      const reply = kept ?? (mayRun ? this.#run(scope, call, isAwaited && hasRoom) : undefined)
      if (reply === retryReply && !isQuery) {
        const before: Replied | undefined =
          replies.length > 0 ? { type: 'replies', replies, faults: [], isPostponed } : undefined
        return { type: 'gap', seq, cause: scope.run.isBlocked ? 'index' : 'full', before }
      }
      // A query can be run again, unless it was skipped.
      if (isNew)
        addReply(bookkeeping, session, isQuery && !scope.isSkipped ? null : (reply ?? null))
      limitReplies(bookkeeping, this.#handlers.service.limits.replyBytes, rules)
      seq += 1
      if (!isAwaited) continue
      const explained = reply && explainSuspect(reply, sent[index] ?? call, call)
      isPostponed ||= explained === retryReply
      const length = reply?.length ?? 0
      if (!hasRoom && !isQuery) spareBytes ??= Math.max(minSpareBytes, awaited?.spareBytes?.() ?? 0)
      const maxBytes = Math.max(smallReplyBytes, (spareBytes ?? 0) * shareOfSpare)
      const fits = hasRoom || (!isQuery && length <= maxBytes)
      replies.push((fits ? explained : undefined) ?? (isQuery ? retryReply : this.#evicted()))
      // The rest may be endless too, so they wait for a later turn.
      if (isQuery && scope.run.faults.at(-1)?.code === 'ERR_HOTPAIR_SUSPECT') queryBytes = -1
      if (hasRoom) bytes += length
      else if (fits && spareBytes !== undefined) spareBytes -= length
      if (!fits && !isQuery && awaited?.spareBytes && awaited.hasRoom)
        omitted = [...(omitted ?? []), index]
    }
    // What the session still holds takes no further memory.
    for (const index of omitted ?? [])
      replies[index] = session.replies[request.first + index - session.first] ?? this.#evicted()
    return { type: 'replies', replies, faults: scope.run.faults, isPostponed }
  }

  #run(
    { bookkeeping, ctx, run, isSkipped }: Scope<State>,
    call: EncodedCall,
    isAwaited: boolean,
  ): string {
    if (call.kind === callKinds.cancel) {
      releaseAnswer(bookkeeping, call.args)
      if (call.key !== '' && rulesAt(bookkeeping, ctx) >= 2) releaseKey(bookkeeping, call.key)
      return ''
    }
    if (call.kind === callKinds.position) {
      return this.#handlers.codec.encode([bookkeeping.history, endOf(bookkeeping.events)])
    }
    if (isSkipped) return skippedReply
    if (call.kind !== callKinds.command) return run.query(call, isAwaited)
    this.#observer?.onChange?.()
    return run.command(call)
  }

  #evicted(): string {
    const text = 'the reply was evicted because too many bytes of results were pending at once'
    return this.#handlers.failure('ERR_HOTPAIR_EVICTED', 'unknown', text)
  }
}

interface Scope<State> {
  readonly bookkeeping: Bookkeeping
  readonly ctx: FrameContext
  readonly run: FrameRun<State>
  /** No handler may run. */
  readonly isSkipped: boolean
}

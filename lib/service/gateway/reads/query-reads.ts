/**
 * Answers the requests in `readSession` from this member's state, without a frame. The member's
 * `Reads` says when they may run, and when their answers may leave.
 */

import { randomUUID } from 'node:crypto'
import type { PairError } from '../../../api/errors.js'
import {
  type CallsRequest,
  callKinds,
  type EncodedCall,
  retryReply,
} from '../../../calls/messages.js'
import { withGlobals } from '../../../globals/replicated-globals.js'
import type { ClockPort } from '../../../ports/clock.js'
import { outsideRequests } from '../../../runtime/async-context.js'
import type { Dependents } from '../../../tables/dependents.js'
import type { ReadSet } from '../../../tables/read-set.js'
import type { AccessMonitor } from '../../replicated/atomic/draft.js'
import { type Bookkeeping, bookkeepingOf, endOf } from '../../replicated/bookkeeping.js'
import { type Answer, maxBytesBeforeQuery } from '../../replicated/machine.js'
import { runQuery } from '../../replicated/queries.js'
import type { ReplyParts } from '../../replicated/replies.js'
import { Progress } from '../request-order.js'
import type { ServiceMember, Submissions, Submitter } from '../submissions.js'
import { RecentChanges } from './recent-changes.js'
import { TrackedQueries } from './tracked-query.js'

/** The queries of one request were cheap until now. If they take longer, the rest are made again. */
const maxRequestMs = 20

const refused: Answer = { type: 'evicted' }

interface ReadParts extends ReplyParts<unknown> {
  readonly member: ServiceMember
  readonly submissions: Submissions
  readonly clock: ClockPort
  readonly random: () => number
}

/** Calls `run`, which runs the query at the index `at` of a request, and returns its reply. */
export type QueryTracker = (
  at: number,
  dependents: Dependents,
  run: (reads: ReadSet) => string,
) => string

export interface ReadRequest extends CallsRequest {
  /** Only if `canTrack`. A query may run more than once. */
  readonly tracker?: QueryTracker | undefined
}

type Current = NonNullable<ServiceMember['current']>

interface Outcome {
  /** Undefined if the request is lost. */
  readonly answer: Answer | undefined
  /** The last frame that it depends on. */
  readonly frameNo: number
  readonly answerBytes: number
}

export class QueryReads {
  readonly #parts: ReadParts
  /**
   * By state, since a join may build a second one. A waiting request holds the bookkeeping, which as
   * the key would keep a dropped state in memory.
   */
  readonly #changes = new WeakMap<object, RecentChanges>()
  readonly #tracked: TrackedQueries<unknown>

  constructor(parts: ReadParts) {
    this.#parts = parts
    this.#tracked = new TrackedQueries(parts)
  }

  get areAllowed(): boolean {
    return this.#parts.member.server.reads?.areAllowed === true
  }

  get canTrack(): boolean {
    return this.#parts.service.tables !== undefined
  }

  /** See `Observer.monitorFrame`. */
  monitorFrame(root: object, frameNo: number): AccessMonitor | undefined {
    const { service, member } = this.#parts
    const { reads } = member.server
    if (!service.isAtomic || service.queryMode !== 'read-only' || !reads?.awaitsDisk)
      return undefined
    let changes = this.#changes.get(root)
    if (changes?.frameNo !== frameNo - 1) {
      changes = new RecentChanges(frameNo - 1)
      this.#changes.set(root, changes)
    }
    changes.forget(reads.accepted)
    changes.beginFrame(frameNo)
    return changes
  }

  /** As `Submissions.submit`, in whose totals the request and its answer count. */
  submit(request: ReadRequest, bytes: number, submitter: Submitter): Progress {
    const { member, submissions, clock } = this.#parts
    const progress = new Progress()
    const bookkeeping = bookkeepingOf(member.current?.state)
    const measured = { submittedAt: clock.now(), tookMs: 0, answerBytes: 0 }
    let answer: Answer | undefined
    const end = (final: Answer | undefined) => {
      submissions.bytes -= bytes
      submissions.answerBytes -= measured.answerBytes
      if (final) submitter.onAnswer(final, request, measured)
      else submitter.onLost()
      progress.markRun()
    }
    submissions.bytes += bytes
    member.server.reads?.add({
      run: (now) => {
        const startedAt = clock.now()
        const outcome = this.#run(request, bookkeeping, now)
        submissions.answerBytes += outcome.answerBytes - measured.answerBytes
        measured.answerBytes = outcome.answerBytes
        measured.tookMs = clock.now() - startedAt
        answer = outcome.answer
        progress.markRun()
        return outcome.frameNo
      },
      onAnswer: () => end(answer),
      onRefused: () => end(refused),
    })
    return progress
  }

  readonly #run = outsideRequests(
    (request: ReadRequest, expected: Bookkeeping | undefined, now: number): Outcome => {
      const { service, member, random } = this.#parts
      const { current } = member
      // Another state may lack the commands that the client has made before.
      if (
        current === undefined ||
        (expected ?? bookkeepingOf(current.state)) !== bookkeepingOf(current.state)
      ) {
        return { answer: undefined, frameNo: 0, answerBytes: 0 }
      }
      // A member that is stopping still answers queries, but has no history for a position.
      const isRefused = ({ kind }: EncodedCall) =>
        kind === callKinds.command || (kind === callKinds.position && member.history === undefined)
      if (request.calls.some(isRefused)) {
        return { answer: refused, frameNo: 0, answerBytes: 0 }
      }
      const readAll = () => this.#read(request, current, now)
      const read = request.tracker ? () => this.#tracked.batch(request.calls, readAll) : readAll
      if (!service.replicatesGlobals) return read()
      const uuid = () => withGlobals(undefined, randomUUID)
      return withGlobals({ now, uuid, random: () => withGlobals(undefined, random) }, read)
    },
  )

  #read({ calls, tracker }: ReadRequest, current: Current, now: number): Outcome {
    const { codec, clock, member, submissions } = this.#parts
    const { state, tables: bookkeeping, rows } = current.state
    const changes = this.#changes.get(current.state)
    const deadline = clock.now() + maxRequestMs
    const guard = member.server.suspects
    const faults: PairError[] = []
    const replies: string[] = []
    let answerBytes = 0
    let isPostponed = false
    const replyTo = (call: EncodedCall, monitor: AccessMonitor | undefined) => {
      // The bookkeeping enters a history only with its first frame.
      if (call.kind === callKinds.position)
        return codec.encode([member.history, endOf(bookkeeping.events)])
      if (call.kind !== callKinds.query) return ''
      const isSpent =
        replies.length > 0 && (answerBytes > maxBytesBeforeQuery || clock.now() > deadline)
      if (isSpent || !submissions.hasRoom) return retryReply
      const given = { state, rows, now, faults, isNeeded: true, monitor, guard }
      const reply =
        tracker && rows
          ? tracker(replies.length, rows.database.dependents, (reads) =>
              this.#tracked.run(call, { ...given, reads }),
            )
          : runQuery(this.#parts, call, given)
      isPostponed ||= reply === retryReply
      return reply
    }
    const replyToAll = (monitor?: AccessMonitor) => {
      for (const call of calls) {
        const reply = replyTo(call, monitor)
        replies.push(reply)
        answerBytes += reply.length
      }
      return current.frameNo
    }
    const isTraced =
      changes?.frameNo === current.frameNo && calls.every(({ kind }) => kind !== callKinds.position)
    if (isTraced) changes.forget(member.server.reads?.accepted ?? 0)
    const frameNo = isTraced ? changes.trace(replyToAll) : replyToAll()
    return { answer: { type: 'replies', replies, faults, isPostponed }, frameNo, answerBytes }
  }
}

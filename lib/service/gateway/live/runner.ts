/**
 * Runs a batch of live queries as a client's queries would run: as a read, or else through the log in a
 * session of this member. So the results are linearizable, and accepted by the pair.
 */

import { encodeCalls } from '../../../calls/call-writer.js'
import type { Codec } from '../../../calls/codec.js'
import {
  type CallsRequest,
  type EncodedCall,
  readSession,
  requestTypes,
} from '../../../calls/messages.js'
import type { ClockPort } from '../../../ports/clock.js'
import type { CommandNames } from '../command-names.js'
import type { QueryReads, QueryTracker } from '../reads/query-reads.js'
import type { Statistics } from '../statistics.js'
import type { ServiceMember, Submissions, Submitter } from '../submissions.js'

export interface RunnerParts {
  readonly member: ServiceMember
  readonly clock: ClockPort
  readonly codec: Codec
  readonly submissions: Submissions
  readonly reads: QueryReads | undefined
  readonly names: CommandNames
  readonly statistics: Statistics
  readonly createId: () => string
}

/** Without replies, the batch must run again. */
type OnDone = (replies: readonly string[], tookMs: number) => void

interface Place {
  readonly client: string
  readonly session: number
  readonly first: number
}

const readPlace: Place = { client: '', session: readSession, first: 0 }

export class LiveRunner {
  readonly #parts: RunnerParts
  /** Of the next logged batch. Undefined unless the last one was answered. */
  #place: Place | undefined

  constructor(parts: RunnerParts) {
    this.#parts = parts
  }

  get isLogged(): boolean {
    return !this.#parts.reads?.areAllowed
  }

  get canTrack(): boolean {
    return !this.isLogged && this.#parts.reads?.canTrack === true
  }

  /** One batch may run at a time. */
  run(calls: readonly EncodedCall[], onDone: OnDone, tracker?: QueryTracker): void {
    const { reads, submissions, names, codec } = this.#parts
    const place = this.isLogged ? this.#place : readPlace
    if (place === undefined) return this.#open(calls, onDone)
    const given: CallsRequest = { type: 'calls', ...place, unanswered: place.first, calls }
    const request = names.settle(given, undefined)
    const submitter = this.#submitterOf(request, onDone)
    if (place === readPlace) return void reads?.submit({ ...request, tracker }, 0, submitter)
    this.#place = undefined
    submissions.submit(request, Buffer.from(encodeCalls(codec, request)), submitter)
  }

  #open(calls: readonly EncodedCall[], onDone: OnDone): void {
    const { submissions, codec, createId } = this.#parts
    const client = createId()
    const data = Buffer.from(codec.messages.encode([requestTypes.open, client]))
    submissions.submit({ type: 'open', client }, data, {
      onAnswer: (answer) => {
        if (answer.type !== 'opened') return onDone([], 0)
        this.#place = { client, session: answer.session, first: 0 }
        this.run(calls, onDone)
      },
      onLost: () => onDone([], 0),
    })
  }

  #submitterOf({ client, session, first, calls }: CallsRequest, onDone: OnDone): Submitter {
    const { member, clock, statistics } = this.#parts
    return {
      onAnswer: (answer, _request, { submittedAt, tookMs }) => {
        if (answer.type !== 'replies') return onDone([], 0)
        const isLogged = session !== readSession
        if (isLogged) this.#place = { client, session, first: first + calls.length }
        const elapsedMs = clock.now() - submittedAt
        statistics.add(calls, answer.replies, elapsedMs)
        for (const fault of answer.faults) member.report(fault)
        // With tables, the primary runs a standby's logged queries.
        const isRemote = isLogged && member.role !== 'primary' && member.current?.state.rows
        onDone(answer.replies, isRemote ? elapsedMs : tookMs)
      },
      onLost: () => onDone([], 0),
    }
  }
}

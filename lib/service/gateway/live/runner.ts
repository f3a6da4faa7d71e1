/**
 * Runs a batch of live queries as a client's queries would run: as a read, or else through the log in a
 * session of this member. So the results are linearizable, and accepted by the pair.
 */

import type { Codec } from '../../../calls/codec.js'
import { type EncodedCall, readSession } from '../../../calls/messages.js'
import type { ClockPort } from '../../../ports/clock.js'
import type { CommandNames } from '../command-names.js'
import { noResults, type OwnResults, OwnSession } from '../own-session.js'
import type { QueryReads, QueryTracker } from '../reads/query-reads.js'
import type { Statistics } from '../statistics.js'
import type { ServiceMember, Submissions } from '../submissions.js'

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

const readPlace = { client: '', session: readSession, unanswered: 0, first: 0 }

export class LiveRunner {
  readonly #parts: RunnerParts
  readonly #session: OwnSession

  constructor(parts: RunnerParts) {
    this.#parts = parts
    this.#session = new OwnSession(parts)
  }

  get isLogged(): boolean {
    return !this.#parts.reads?.areAllowed
  }

  get canTrack(): boolean {
    return !this.isLogged && this.#parts.reads?.canTrack === true
  }

  /** One batch may run at a time. */
  run(calls: readonly EncodedCall[], onDone: OnDone, tracker?: QueryTracker): void {
    const { reads, names, member, clock, statistics } = this.#parts
    const request = names.settle({ type: 'calls', ...readPlace, calls }, undefined)
    const [{ isLogged }, startedAt] = [this, clock.now()]
    const end = ({ replies, faults, tookMs }: OwnResults) => {
      if (replies.length === 0) return onDone([], 0)
      const elapsedMs = clock.now() - startedAt
      statistics.add(request.calls, replies, elapsedMs)
      for (const fault of faults) member.report(fault)
      // With tables, the primary runs a standby's logged queries.
      const isRemote = isLogged && member.role !== 'primary' && member.current?.state.rows
      onDone(replies, isRemote ? elapsedMs : tookMs)
    }
    if (isLogged) return this.#session.submit(request.calls, end)
    reads?.submit({ ...request, tracker }, 0, {
      onAnswer: (answer, _request, { tookMs }) =>
        end(answer.type === 'replies' ? { ...answer, tookMs } : noResults),
      onLost: () => end(noResults),
    })
  }
}

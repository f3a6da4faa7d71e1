/**
 * Runs live queries on tables, and notes in their read sets whether they have read the time or a random
 * value. Only a query's first run can afford the slow checks of `volatile-reads.ts`, so later runs rely
 * on what that has found, and on the fast ones.
 */

import { type EncodedCall, isFailure, retryReply } from '../../../calls/messages.js'
import {
  callCounts,
  countingCalls,
  readsTimeByDate,
  usesDate,
} from '../../../globals/volatile-reads.js'
import type { ClockPort } from '../../../ports/clock.js'
import type { ReadSet } from '../../../tables/read-set.js'
import { type QueryInput, runQuery } from '../../replicated/queries.js'
import type { ReplyParts } from '../../replicated/replies.js'

/** Batches with the slow checks: this many at once, and then one per interval. */
const maxSlowBatches = 64
const slowIntervalMs = 2_000

/** What a query has done in a run with the slow checks. */
interface Findings {
  readonly usesDate: boolean
  /** It has called a function of a built-in module, perhaps through a named import. */
  readonly callsExport: boolean
}

const noFindings: Findings = { usesDate: false, callsExport: false }

export class TrackedQueries<State> {
  readonly #parts: ReplyParts<State> & { readonly clock: ClockPort }
  /** All runs of a live query have the same call object. */
  readonly #findings = new WeakMap<EncodedCall, Findings>()
  /** When all `maxSlowBatches` are available again. */
  #restoredAt = Number.NEGATIVE_INFINITY
  #isSlow = false

  constructor(parts: ReplyParts<State> & { readonly clock: ClockPort }) {
    this.#parts = parts
  }

  /** `runAll` may call `run` for each of `calls`. */
  batch<Result>(calls: readonly EncodedCall[], runAll: () => Result): Result {
    const now = this.#parts.clock.now()
    const restoredAt = Math.max(now, this.#restoredAt) + slowIntervalMs
    const hasNew = calls.some((call) => !this.#findings.has(call))
    this.#isSlow = hasNew && restoredAt <= now + maxSlowBatches * slowIntervalMs
    if (this.#isSlow) this.#restoredAt = restoredAt
    return countingCalls(runAll, { withImports: this.#isSlow })
  }

  /** Returns the reply. A query that uses dates may run twice. */
  run(call: EncodedCall, input: QueryInput<State> & { readonly reads: ReadSet }): string {
    const { reads } = input
    const seesAllDates = this.#parts.service.replicatesGlobals
    const known = this.#findings.get(call)
    const before = callCounts()
    let reply = ''
    const run = () => {
      reply = runQuery(this.#parts, call, input)
    }
    let hasUsedDate = false
    if (this.#isSlow && !known && !seesAllDates) hasUsedDate = usesDate(run)
    else run()
    const after = callCounts()
    if (reply === retryReply) return reply
    const callsExport = after.exports !== before.exports
    const findings = known ?? (this.#isSlow ? { usesDate: hasUsedDate, callsExport } : noFindings)
    if (!known) this.#findings.set(call, findings)
    reads.isVolatile ||= findings.callsExport || after.reads !== before.reads
    const mayHaveRead = findings.usesDate || after.dateMethods !== before.dateMethods
    if (mayHaveRead && !seesAllDates && !reads.isVolatile && !isFailure(reply))
      reads.isVolatile = this.#readsTime(call, input, reply)
    return reply
  }

  #readsTime(call: EncodedCall, input: QueryInput<State>, reply: string): boolean {
    let probed = ''
    const hasRead = readsTimeByDate(() => {
      probed = runQuery(this.#parts, call, { ...input, reads: undefined, faults: [] })
    })
    return hasRead || probed !== reply
  }
}

/** Judges a run from the clients' records and the final list, with the ledger's checker. */

import { violations } from '../../service/ledger.js'

/** An operation of the ledger's `Records`, with its times from `performance.now()`. */
export interface Operation {
  /** Undefined for a query. */
  readonly id?: string
  readonly value?: number
  readonly code?: string
  beganAt: number
  endedAt?: number
}

/** A time in which answers may be undone: just before a crash with `sync: 'interval'`. */
export interface LossWindow {
  readonly from: number
  readonly until: number
}

export interface Judgement {
  /** Answered calls that are not in the list, although nothing allows it. */
  readonly lost: number
  /** Answered calls that are not in the list, and fall into a loss window. */
  readonly excused: number
  readonly duplicated: number
  readonly violations: readonly string[]
}

export function judge(
  operations: readonly Operation[],
  ids: readonly string[],
  windows: readonly LossWindow[],
): Judgement {
  const isMissing = ({ id, value }: Operation) =>
    id !== undefined && value !== undefined && ids[value - 1] !== id
  const inWindow = ({ beganAt, endedAt = Infinity }: Operation) =>
    windows.some(({ from, until }) => endedAt >= from && beganAt <= until)
  // A query may have seen a call that was undone later, whether or not that call was answered.
  const isUndone = (each: Operation) =>
    inWindow(each) && (each.id === undefined ? each.value !== undefined : isMissing(each))
  const remaining = operations.filter((each) => !isUndone(each))
  // A new history evicts sessions. No other failure is allowed, as calls have no timeout.
  // FAILURE-MODEL.md: "After a new history, unanswered calls of `hotpair/client` fail with
  // `ERR_HOTPAIR_EVICTED`."
  const isEvicted = ({ code, endedAt = 0 }: Operation) =>
    code === 'ERR_HOTPAIR_EVICTED' && windows.some(({ from }) => endedAt >= from)
  const failed = remaining.filter((each) => each.code !== undefined && !isEvicted(each))
  const lost = remaining.filter(isMissing).length
  return {
    lost,
    excused: operations.filter(isMissing).length - lost,
    duplicated: ids.length - new Set(ids).size,
    violations: [
      ...violations(remaining, ids, { mayFail: true }),
      ...failed.slice(0, 10).map((each) => describeFailure(each, operations)),
    ],
  }
}

/** The rate during a refused call's wait shows whether the pair was overloaded. */
function describeFailure(failure: Operation, operations: readonly Operation[]): string {
  const { id = 'a query', code, beganAt, endedAt } = failure
  const text = `${id} failed with ${code}`
  if (code !== 'ERR_HOTPAIR_OVERLOADED') return text
  const answers = operations.filter(
    (each) => each.value !== undefined && each.endedAt > beganAt && each.endedAt <= endedAt,
  )
  return `${text} after ${Math.round(endedAt - beganAt)} ms, in which ${answers.length} were answered`
}

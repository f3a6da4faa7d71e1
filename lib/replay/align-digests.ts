/**
 * Finds out which results of a frame differ from the log. The log has only a list of digests, so one
 * event more or less shifts all that follow. The alignment with the fewest edits undoes that.
 */

import { digestsOf, type Result } from '../server/replica/results.js'

/** An index of the results. `missing`: the log has a further event after that result, or after -1. */
export interface Edit {
  readonly type: 'changed' | 'added' | 'missing'
  readonly at: number
}

export function alignDigests(results: readonly Result[], logged: readonly number[]): Edit[] {
  const own = digestsOf(results)
  if (own.length === logged.length && own.every((digest, at) => digest === logged[at])) return []
  const width = logged.length + 1
  const costs = costsOf(results, own, logged)
  const cost = (at: number, other: number) => costs[at * width + other] ?? 0
  const edits: Edit[] = []
  for (let [at, other] = [0, 0]; at < own.length || other < logged.length;) {
    const isChanged = own[at] !== logged[other]
    const isPaired = cost(at, other) === cost(at + 1, other + 1) + Number(isChanged)
    if (at < own.length && other < logged.length && isPaired) {
      if (isChanged) edits.push({ type: 'changed', at })
      at += 1
      other += 1
    } else if (
      other < logged.length &&
      (at === own.length || cost(at, other) > cost(at, other + 1))
    ) {
      edits.push({ type: 'missing', at: at - 1 })
      other += 1
    } else {
      edits.push({ type: 'added', at })
      at += 1
    }
  }
  return edits
}

/** The edit distance between each pair of suffixes, row by row. */
function costsOf(results: readonly Result[], own: readonly number[], logged: readonly number[]) {
  const width = logged.length + 1
  const costs = new Uint32Array((own.length + 1) * width)
  const cost = (at: number, other: number) =>
    at > own.length || other >= width ? Number.POSITIVE_INFINITY : (costs[at * width + other] ?? 0)
  for (let at = own.length; at >= 0; at -= 1) {
    // Every version runs the same commands, so only events can be added.
    const addition = results[at]?.kind === 'command' ? own.length + width : 1
    for (let other = logged.length - Number(at === own.length); other >= 0; other -= 1) {
      costs[at * width + other] = Math.min(
        cost(at + 1, other + 1) + Number(own[at] !== logged[other]),
        cost(at + 1, other) + addition,
        cost(at, other + 1) + 1,
      )
    }
  }
  return costs
}

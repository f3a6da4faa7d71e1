/** Decides whether a snapshot would preserve a state, by the fastest walk that can finish. */

import { CloneWalk } from './clone-check.js'
import type { Repairs } from './clone-repairs.js'
import { ifHeapAllows } from './heap-guard.js'
import { type ScanOptions, StateScan } from './state-scan.js'

export interface StateCheck {
  /** Describes a value that a snapshot would change. Completes "the state holds …". */
  readonly problem: string | undefined
  readonly repairs: Repairs
  /** See `CloneWalk.values`. Infinite if unknown. */
  readonly values: number
}

/**
 * `CloneWalk` needs stack and heap. Without enough of them `StateScan` takes over, and if even its
 * lists of locked objects do not fit, the snapshot does without those. `timers` only add to the size.
 */
export function checkState(
  state: unknown,
  { timers, userKey }: Pick<ScanOptions, 'userKey'> & { readonly timers?: unknown } = {},
): StateCheck {
  return (
    ifHeapAllows(() => walk([state, timers]) ?? scan(state, { userKey, recordsLocks: true })) ??
    scan(state, { userKey, recordsLocks: false })
  )
}

function walk(state: unknown): StateCheck | undefined {
  const walk = new CloneWalk()
  try {
    walk.visit(state)
  } catch (error) {
    if (error instanceof RangeError) return undefined
    throw error
  }
  return { problem: walk.safety.problem, repairs: walk.safety, values: walk.values }
}

function scan(state: unknown, options: ScanOptions): StateCheck {
  const scan = new StateScan(state, options)
  scan.advance(Number.POSITIVE_INFINITY)
  return { problem: scan.refused, repairs: scan.safety, values: Number.POSITIVE_INFINITY }
}

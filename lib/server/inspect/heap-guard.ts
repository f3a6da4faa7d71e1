/**
 * Checks for room on the JavaScript heap before a large allocation. V8 aborts the process when the
 * heap is full, so there is no error to catch afterwards.
 */

import { getHeapStatistics } from 'node:v8'
import { PairError } from '../../api/errors.js'

const MiB = 1_048_576
/** Above this share of its limit, V8 gives up after a few ineffective collections. */
const usableShare = 0.8
/** The largest default young generation of this version of Node.js. */
const maxYoungBytes = (Number.parseInt(process.versions.node, 10) < 23 ? 48 : 192) * MiB

/** Throws `ERR_HOTPAIR_NO_MEMORY` unless `bytes` fit. Garbage counts as used. */
export function requireHeap(bytes: number, purpose: string): void {
  const { heap_size_limit: total, used_heap_size: used } = getHeapStatistics()
  const limit = oldGenerationLimit(total)
  if (used + bytes <= usableShare * limit) return
  const [usedMiB, limitMiB] = [used, limit].map((each) => Math.round(each / MiB))
  throw new PairError(
    'ERR_HOTPAIR_NO_MEMORY',
    `not enough heap for ${purpose} (${usedMiB} of ${limitMiB} MiB used); raise --max-old-space-size`,
  )
}

/** V8 reports only the sum of both generations. */
export function oldGenerationLimit(total: number): number {
  const flags = `${process.env['NODE_OPTIONS']} ${process.execArgv.join(' ')}`
  const given = Number([...flags.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1])
  return given > 0 ? Math.min(total, given * MiB) : total - Math.min(maxYoungBytes, total / 3)
}

/** The result of `run`, or undefined if `requireHeap` stopped it. */
export function ifHeapAllows<Result>(run: () => Result): Result | undefined {
  try {
    return run()
  } catch (error) {
    if (error instanceof PairError && error.code === 'ERR_HOTPAIR_NO_MEMORY') return undefined
    throw error
  }
}

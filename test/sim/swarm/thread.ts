/**
 * A worker of `pool.ts`. It takes batches of seeds from a shared counter and reports after each,
 * until none are left or it is stopped.
 */

import { parentPort, workerData } from 'node:worker_threads'
import { StorageTrial } from '../storage/trial.js'
import { canaries } from './canaries.js'
import { isCaught } from './caught.js'
import { scriptOf } from './generate.js'
import type { Report, ThreadData } from './pool.js'
import { type Outcome, Trial } from './trial.js'

const { first, count, canary, isFirstEnough, isStorage, deploys, hidden, shared, share } =
  workerData as ThreadData
// The simulation makes thousands of errors on purpose; nobody reads where they came from.
Error.stackTraceLimit = 0

/** What every seed must have. */
const atLeast = isStorage
  ? { virtualMs: 1_000, frames: 10, faults: deploys ? 3 : 5 }
  : { virtualMs: 60_000, frames: 1_000, faults: 5 }

for (;;) {
  const from = Atomics.add(shared, 0, share)
  if (from >= count || Atomics.load(shared, 1) !== 0) break
  for (let seed = first + from; seed < first + Math.min(from + share, count); seed += 1) {
    if (Atomics.load(shared, 1) !== 0) break
    const trial = isStorage
      ? new StorageTrial(seed, canary, deploys, hidden)
      : new Trial(scriptOf(seed), canary ? canaries[canary]?.() : {})
    const outcome = await trial.run()
    parentPort?.postMessage(reportOf(seed, outcome))
    if (isFirstEnough && isCaught(outcome.violations, canary, isStorage))
      Atomics.store(shared, 1, 1)
  }
}

function reportOf(seed: number, { violations, counts }: Outcome): Report {
  const broken = violations.map(({ promise, atMs, text }) => ({
    promise,
    text: `at ${atMs.toFixed(1)} ms: ${text}`,
  }))
  const isWhole = broken.length === 0 && canary === undefined
  const told = isWhole ? shortOf(counts) : broken
  const hasFailed = told.length > 0
  const never = Number.POSITIVE_INFINITY
  const { virtualMs, frames, faults } = counts
  return {
    sums: { seeds: 1, ...counts },
    min: hasFailed
      ? { virtualMs: never, frames: never, faults: never }
      : { virtualMs, frames, faults },
    failures: hasFailed ? [{ seed, violations: told }] : [],
  }
}

/** A simulator that gets short of faults would find nothing: that is a failure too. */
function shortOf(counts: Outcome['counts']): { promise: string; text: string }[] {
  return (['virtualMs', 'frames', 'faults'] as const)
    .filter((key) => counts[key] < atLeast[key])
    .map((key) => ({
      promise: 'length',
      text: `the seed has ${counts[key]} ${key}, below the minimum of ${atLeast[key]}`,
    }))
}

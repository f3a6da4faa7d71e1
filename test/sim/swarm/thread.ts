/** A worker of `pool.ts`. It takes seeds from a shared counter, and reports each. */

import { parentPort, workerData } from 'node:worker_threads'
import { isCaught, runSeed } from '../seeds.js'

const { mode, first, count, canary, keepsTrail, taken } = workerData
// A simulation creates thousands of errors on purpose.
Error.stackTraceLimit = 0

/** A seed with less would find little, so it fails. */
const minimums =
  mode === 'plain'
    ? { virtualMs: 60_000, frames: 1_000, faults: 5 }
    : {
        virtualMs: 1_000,
        frames: 10,
        faults: ['deploy', 'changes', 'disks', 'archive', 'copies'].includes(mode) ? 3 : 5,
      }

for (let at = Atomics.add(taken, 0, 1); at < count; at = Atomics.add(taken, 0, 1)) {
  const { violations, counts, trail } = await runSeed(mode, first + at, canary)
  for (const [key, min] of Object.entries(minimums)) {
    if (canary || violations.length > 0 || counts[key] >= min) continue
    const text = `the seed has ${counts[key]} ${key}, below the minimum of ${min}`
    violations.push({ promise: 'length', atMs: counts.virtualMs, text })
  }
  parentPort.postMessage({ seed: first + at, violations, counts, trail: keepsTrail ? trail : [] })
  if (canary && violations.some((each) => isCaught(mode, canary, each)))
    Atomics.store(taken, 0, count)
}

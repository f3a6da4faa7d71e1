/**
 * A fixed batch of simulator seeds under mixed faults, which must pass all checks. `SIM_SEEDS` and
 * `SIM_SEED` select another batch. `npm run sim` runs, replays and shrinks seeds (docs/TESTING.md).
 */

import { availableParallelism } from 'node:os'
import t from 'tap'
import { runSeeds } from './swarm/pool.js'

const count = Number(process.env['SIM_SEEDS'] ?? 20)
const first = Number(process.env['SIM_SEED'] ?? 1)
// A guard against a run that hangs: a seed takes a tenth of a second.
const timeout = 300_000 + count * 1_000

t.setTimeout(timeout)

t.test('a pair keeps its guarantees under mixed faults', { timeout }, async (t) => {
  const threads = Math.min(Math.ceil(count / 100), availableParallelism())
  const work = { first, count, threads, seconds: undefined, canary: undefined }
  const { sums, min, failures } = await runSeeds({ ...work, isFirstEnough: false })
  t.equal(sums.seeds, count, 'every seed was run to its end')
  for (const { seed, violations } of failures) {
    const replay = `npm run sim -- --seed ${seed} --seeds 1 --trace`
    t.fail(`seed ${seed}; replay it by: ${replay}`, { violations })
  }
  t.ok(min.virtualMs >= 60_000, 'each lasts a minute of virtual time')
  t.ok(min.frames >= 1_000, 'each has a thousand frames')
  t.ok(min.faults >= 5, 'each has five faults')
  t.ok(sums.takeovers > count, `there were takeovers: ${sums.takeovers}`)
})

/**
 * The shipped rules, runtime, unit, sync and server under mixed faults in virtual time: a fixed
 * batch of seeds, in which no promise is broken.
 *
 * `npm run sim` runs as many as one likes, replays one, and makes a failing one small: see
 * docs/TESTING.md. `SIM_SEEDS` and `SIM_SEED` say another batch.
 */

import { availableParallelism } from 'node:os'
import t from 'tap'
import { runSeeds } from './swarm/pool.js'

const count = Number(process.env['SIM_SEEDS'] ?? 20)
const first = Number(process.env['SIM_SEED'] ?? 1)
// A guard against a run that hangs: a seed takes a tenth of a second.
const timeout = 300_000 + count * 1_000

t.setTimeout(timeout)

t.test('a pair under mixed faults keeps what it promises', { timeout }, async (t) => {
  const threads = Math.min(Math.ceil(count / 100), availableParallelism())
  const work = { first, count, threads, seconds: undefined, canary: undefined }
  const { sums, least, failures } = await runSeeds({ ...work, isFirstEnough: false })
  t.equal(sums.seeds, count, 'every seed was run to its end')
  for (const { seed, violations } of failures) {
    const replay = `npm run sim -- --seed ${seed} --seeds 1 --trace`
    t.fail(`seed ${seed}; replay it by: ${replay}`, { violations })
  }
  t.ok(least.virtualMs >= 60_000, 'each lasts a minute of virtual time')
  t.ok(least.frames >= 1_000, 'each has a thousand frames')
  t.ok(least.faults >= 5, 'each has five faults')
  t.ok(sums.takeovers > count, `there were takeovers: ${sums.takeovers}`)
})

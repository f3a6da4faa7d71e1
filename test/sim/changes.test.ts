/** One seed of `npm run sim -- --changes`. `storage/seeds.test.ts` has more, and all its canaries. */

import t from 'tap'
import { commandOf, isCaught, runSeed } from './seeds.js'

Error.stackTraceLimit = 0

t.test('changes of tables lose no row and no work', async (t) => {
  const { violations, counts } = await runSeed('changes', 1)
  t.same(violations, [], commandOf('changes', 1))
  for (const key of ['index reads', 'several versions raised', 'obstructed done'])
    t.ok(counts[key] > 0, key)
})

t.test('the same seed finds a stale index of the second table', async (t) => {
  const canary = 'second-index-stale'
  const { violations } = await runSeed('changes', 1, canary)
  t.ok(violations.some((each) => isCaught('changes', canary, each)))
})

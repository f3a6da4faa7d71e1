/** A fixed batch of the seeds of `npm run sim -- --storage`, and the canaries that they must find. */

import t from 'tap'
import { isCaught } from '../swarm/caught.js'
import { storageCanaries } from './canaries.js'
import { StorageTrial } from './trial.js'

t.setTimeout(600_000)
Error.stackTraceLimit = 0

t.test('seeds with overlapping faults are clean', async (t) => {
  for (let seed = 1; seed <= 15; seed += 1) {
    const { violations } = await new StorageTrial(seed).run()
    t.same(violations, [], `npm run sim -- --storage --seed ${seed} --seeds 1 --trace`)
  }
})

t.test('seeds with deployments are clean', async (t) => {
  for (let seed = 1; seed <= 15; seed += 1) {
    const { violations } = await new StorageTrial(seed, undefined, true).run()
    t.same(violations, [], `npm run sim -- --deploy --seed ${seed} --seeds 1 --trace`)
  }
})

t.test('seeds with hidden input are clean', async (t) => {
  for (let seed = 1; seed <= 10; seed += 1) {
    const { violations } = await new StorageTrial(seed, undefined, false, true).run()
    t.same(violations, [], `npm run sim -- --hidden --seed ${seed} --seeds 1 --trace`)
  }
})

for (const [canary, { firstSeed = 1 }] of Object.entries(storageCanaries)) {
  t.test(`the seeds find the planted bug ${canary}`, async (t) => {
    let isFound = false
    for (let seed = firstSeed; seed <= 500 && !isFound; seed += 1) {
      isFound = isCaught((await new StorageTrial(seed, canary).run()).violations, canary, true)
    }
    t.ok(isFound)
  })
}

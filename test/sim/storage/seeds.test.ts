// suite: integration, computing, alone
/** A fixed batch of the seeds of `npm run sim -- --storage`, and the canaries that they must find. */

import t from 'tap'
import { assertRepeats } from '../scripted.js'
import { commandOf, isCaught, runSeed } from '../seeds.js'
import { sumOf } from '../swarm/pool.js'
import { storageCanaries } from './canaries.js'

Error.stackTraceLimit = 0

for (const [mode, count] of Object.entries({
  storage: 4,
  deploy: 4,
  hidden: 4,
  reads: 10,
  tables: 10,
  changes: 6,
  disks: 8,
  archive: 3,
  copies: 3,
})) {
  t.test(`the first seeds of --${mode} are clean and repeatable`, async (t) => {
    const results = []
    for (let seed = 1; seed <= count; seed += 1) {
      results.push(await runSeed(mode, seed))
      t.same(results.at(-1).violations, [], commandOf(mode, seed))
    }
    const keys = {
      archive: ['moments', 'continued'],
      changes: ['index reads', 'rollbacks'],
      copies: ['two parties', 'tail commits', 'fetches'],
      disks: ['flips', 'short logs', 'old disks', 'old records', 'setbacks'],
    }[mode] ?? ['deadlines', 'replays']
    for (const key of [...keys, 'samples']) t.ok(sumOf(results, key) > 0, key)
    await assertRepeats(t, mode, count, results.at(-1))
  })
}

for (const [canary, { firstSeed = 1 }] of Object.entries(storageCanaries)) {
  t.test(`the seeds find the planted bug ${canary}`, async (t) => {
    let isFound = false
    for (let seed = firstSeed; seed <= 500 && !isFound; seed += 1) {
      const { violations } = await runSeed('storage', seed, canary)
      isFound = violations.some((each) => isCaught('storage', canary, each))
    }
    t.ok(isFound)
  })
}

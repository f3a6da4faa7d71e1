/** A fixed batch of plain seeds. `npm run sim` runs, replays and shrinks others. */

import './scripted.js'
import t from 'tap'
import { commandOf, runSeed } from './seeds.js'
import { minOf, sumOf } from './swarm/pool.js'

t.test('a pair keeps its guarantees under mixed faults', async (t) => {
  const results = []
  for (let seed = 1; seed <= 20; seed += 1) {
    results.push(await runSeed('plain', seed))
    t.same(results.at(-1).violations, [], commandOf('plain', seed))
  }
  t.ok(minOf(results, 'virtualMs') >= 60_000, 'each lasts a minute of virtual time')
  t.ok(minOf(results, 'frames') >= 1_000, 'each has a thousand frames')
  t.ok(minOf(results, 'faults') >= 5, 'each has five faults')
  t.ok(sumOf(results, 'takeovers') > results.length, 'there were takeovers')
})

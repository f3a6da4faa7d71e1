// suite: integration, computing
/** `storage/seeds.test.ts` repeats seeds of the other modes. */

import { deserialize, serialize } from 'node:v8'
import t from 'tap'
import { assertRepeats } from './scripted.js'
import { runSeed } from './seeds.js'

t.test('a run depends only on its seed, not on earlier runs or the thread', async (t) => {
  // The engine optimizes what runs often: the first seeds run in other code than the last.
  const runs = new Map()
  for (let seed = 1_198; seed < 1_210; seed += 1) runs.set(seed, await runSeed('plain', seed))
  for (const [seed, run] of [...runs].reverse()) t.same(await runSeed('plain', seed), run)
  await assertRepeats(t, 'plain', 1_209, runs.get(1_209))
})

t.test('equal values have snapshots of equal size, however V8 stores them', async (t) => {
  const snapshots = [[1, 1], [0.5, 0.5].fill(1), Array(2).fill(1)].map(serialize)
  t.equal(new Set(snapshots.map(({ length }) => length)).size, 1)
  for (const snapshot of snapshots) t.same(deserialize(snapshot), [1, 1])
})

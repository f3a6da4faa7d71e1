import t from 'tap'
import { scriptOf } from './swarm/generate.js'
import { Trial } from './swarm/trial.js'

t.test('a run depends only on its seed, not on earlier runs', async (t) => {
  // The engine optimizes what runs often: the first seeds run in other code than the last.
  const seeds = Array.from({ length: 12 }, (_, index) => 1_198 + index)
  const runOf = async (seed: number) => {
    const { trail, counts } = await new Trial(scriptOf(seed), {}, true).run()
    return { seed, trail, counts }
  }
  const runs = []
  for (const seed of seeds) runs.push(await runOf(seed))
  for (const run of runs.reverse()) t.same(await runOf(run.seed), run, `seed ${run.seed}`)
})

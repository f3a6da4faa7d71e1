/**
 * Every scenario of test/scenarios/, replayed: sequences that the rules were written for, and those
 * that a seed has found. Those without an arbiter are replayed with one besides: what holds for two
 * members alone holds for them then, too.
 *
 * How one is written and what it checks stands in docs/TESTING.md.
 */

import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import t, { type Test } from 'tap'
import { scenarioFolder, scenarioNames } from './swarm/scenario-file.js'
import type { Replayed, Replaying } from './swarm/scenario-thread.js'

// A guard against a hang: beside other tests, on two processors, they take over two minutes.
t.setTimeout(480_000)

const paths = scenarioNames().map((name) => `${scenarioFolder}/${name}.json`)

/** Replays them; returns those that were. */
async function replay(t: Test, hasArbiter: boolean): Promise<readonly string[]> {
  const url = new URL('./swarm/scenario-thread.js', import.meta.url)
  const workerData: Replaying = { paths, hasArbiter }
  const worker = new Worker(url, { workerData })
  const seen: string[] = []
  worker.on('message', ({ path, runs, violations }: Replayed) => {
    seen.push(path)
    const how = hasArbiter ? ', with "hasArbiter": true in its settings' : ''
    t.same(violations, [], `${path}, ${runs} runs; npm run sim -- --replay ${path} --trace${how}`)
  })
  await once(worker, 'exit')
  return seen
}

t.test('every scenario keeps every promise', async (t) => {
  t.same(await replay(t, false), paths, 'all were replayed')
  t.ok(paths.length > 0, 'and there are some')
})

t.test('so does each that has no arbiter, when there is one', async (t) => {
  const seen = await replay(t, true)
  t.ok(seen.length > paths.length / 2, `${seen.length} were replayed`)
})

/** Replays test/scenarios/ in a worker thread. test/scenarios/README.md describes the format. */

import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import type { Test } from 'tap'
import { scenarioFolder, scenarioNames } from './swarm/scenario-file.js'
import type { Replayed, Replaying } from './swarm/scenario-thread.js'

export const paths = scenarioNames().map((name) => `${scenarioFolder}/${name}.json`)

/** Replays them; returns those that were. */
export async function replay(
  t: Test,
  { hasArbiter = false, isSample = false } = {},
): Promise<readonly string[]> {
  const url = new URL('./swarm/scenario-thread.js', import.meta.url)
  const workerData: Replaying = { paths, hasArbiter, isSample }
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

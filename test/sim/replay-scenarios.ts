/** Replays test/scenarios/, whose README.md describes the format. */

import './scripted.js'
import type { Test } from 'tap'
import { readScenario, scenarioFolder, scenarioNames } from './swarm/scenario-file.js'
import { runScripts } from './swarm/trial.js'

export const paths = scenarioNames().map((name) => `${scenarioFolder}/${name}.json`)

Error.stackTraceLimit = 0

/**
 * Returns the paths that were replayed. `hasArbiter` adds an arbiter to the scenarios without one and
 * skips the rest. `isSample` runs only the first, middle and last value of a sweep.
 */
export async function replay(t: Test, { hasArbiter = false, isSample = false } = {}) {
  const seen: string[] = []
  for (const path of paths) {
    const scripts = readScenario(path).filter(
      (_, index, { length }) => !isSample || [0, length >> 1, length - 1].includes(index),
    )
    if (hasArbiter && scripts[0].settings.hasArbiter) continue
    if (hasArbiter) for (const { settings } of scripts) settings.hasArbiter = true
    const found = (await runScripts(scripts)).flatMap(({ seed, violations }) =>
      violations.map((each) => ({ seed, ...each })),
    )
    const how = hasArbiter ? ', with "hasArbiter": true in its settings' : ''
    t.same(found, [], `npm run sim -- --replay ${path} --trace${how}`)
    seen.push(path)
  }
  return seen
}

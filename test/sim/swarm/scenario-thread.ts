/**
 * A worker thread that replays scenarios and reports each after its last run; `pool.ts` explains
 * why it is a thread. With `hasArbiter`, it adds an arbiter to the scenarios without one and skips
 * the rest.
 */

import { parentPort, workerData } from 'node:worker_threads'
import type { Violation } from '../check/violation.js'
import { readScenario } from './scenario-file.js'
import type { Script } from './script.js'
import { Trial } from './trial.js'

/** What the thread is to do. */
export interface Replaying {
  readonly paths: readonly string[]
  readonly hasArbiter: boolean
  /** Runs only the first, middle and last value of a sweep. */
  readonly isSample: boolean
}

/** What became of one scenario. */
export interface Replayed {
  readonly path: string
  readonly runs: number
  /** Of the runs that broke something, the first thing each broke. */
  readonly violations: readonly (Violation & { readonly seed: number })[]
}

Error.stackTraceLimit = 0

// Whoever starts this thread gives it that.
const { paths, hasArbiter, isSample } = workerData as Replaying
for (const path of paths) {
  const written = isSample ? sampleOf(readScenario(path)) : readScenario(path)
  if (hasArbiter && written.some(({ settings }) => settings.hasArbiter)) continue
  const scripts = hasArbiter ? written.map(arbitrated) : written
  const violations: (Violation & { readonly seed: number })[] = []
  for (const script of scripts) {
    const outcome = await new Trial(script).run()
    const [first] = outcome.violations
    if (first) violations.push({ ...first, seed: script.settings.seed ?? 1 })
  }
  const replayed: Replayed = { path, runs: scripts.length, violations }
  parentPort?.postMessage(replayed)
}

function sampleOf(scripts: readonly Script[]): readonly Script[] {
  const indexes = [0, scripts.length >> 1, scripts.length - 1]
  return scripts.filter((_, index) => indexes.includes(index))
}

function arbitrated(script: Script): Script {
  return { ...script, settings: { ...script.settings, hasArbiter: true } }
}

/** Runs one seed of any mode, with or without a canary. */

import { runChanges } from './changes/trial.js'
import type { Violation } from './check/violation.js'
import { runCopies } from './copies/trial.js'
import { runDisks } from './disks/trial.js'
import { storageCanaries } from './storage/canaries.js'
import { runRounds } from './storage/trial.js'
import { canaries } from './swarm/canaries.js'
import { scriptOf } from './swarm/generate.js'
import { runScript } from './swarm/trial.js'
import type { Outcome } from './world.js'

export type Mode =
  | 'plain'
  | 'storage'
  | 'deploy'
  | 'hidden'
  | 'reads'
  | 'tables'
  | 'changes'
  | 'disks'
  | 'archive'
  | 'copies'

export function runSeed(mode: Mode, seed: number, name?: string): Promise<Outcome> {
  if (mode === 'plain') return runScript(scriptOf(seed), canaries[name]?.())
  const canary = storageCanaries[name]
  const chosen = canary?.mode ?? mode
  if (chosen === 'copies') return runCopies(seed, canary)
  if (chosen === 'disks') return runDisks(seed, canary)
  return chosen === 'changes' ? runChanges(seed, canary) : runRounds(chosen, seed, canary)
}

export function commandOf(mode: Mode, seed: number): string {
  return `npm run sim -- ${mode === 'plain' ? '' : `--${mode} `}--seed ${seed} --seeds 1 --trace`
}

/**
 * Whether a checker has caught `canary`. An error that the planted code throws is reported as
 * `invariants`, and says nothing about the checkers.
 */
export function isCaught(mode: Mode, canary: string, { promise }: Violation): boolean {
  return mode === 'plain' ? promise !== 'invariants' : promise === storageCanaries[canary].breaks
}

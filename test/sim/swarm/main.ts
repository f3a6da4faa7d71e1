/**
 * `npm run sim`: runs a range of seeds, one traced seed, a scenario file or the canaries.
 *
 * With `--json`, the last line is `{"seeds":n,"violations":[],"events":n,"seconds":x}`. The exit
 * code is 1 if a property was violated, a canary was missed or a seed was too short.
 */

import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import { commandOf, isCaught, runSeed } from '../seeds.js'
import { storageCanaries } from '../storage/canaries.js'
import { canaries } from './canaries.js'
import { scriptOf } from './generate.js'
import { minOf, type Result, runSeeds, sumOf } from './pool.js'
import { readScenario, writeScenario } from './scenario-file.js'
import { shrink } from './shrink.js'
import { printStep } from './step-line.js'
import { runScripts } from './trial.js'

const usage = `npm run sim -- [options]
  --seeds N        number of seeds to run (default 1000)
  --seed S         first seed (default 1)
  --seconds X      start no new seed after X seconds
  --workers W      worker threads (default: one per core, at most 4)
  --storage        simulate a pair with storage and a service, under overlapping faults
  --deploy         as --storage, while an operator deploys code and changes settings
  --hidden         as --storage, with commands that depend on hidden input
  --reads          as --storage or --deploy, with a strict service and queries at both members
  --tables         as --reads, with tables and nondeterministic handlers, also without storage
  --changes        deploy and roll back random changes of several tables, against a model
  --disks          flip bits, shorten logs, and return disks and the arbiter to earlier copies
  --archive        as --storage, --deploy or --tables, with an archive on a store that fails
  --copies         tables with storage.copies: 2, and faults of all three parties
  --json           print the result as JSON on the last line
  --trace          print every step and event (with --seeds 1 or --replay)
  --canary NAME    inject a known bug and stop when it is found
  --canaries       check that every canary is found within --seeds seeds
  --replay FILE    run a scenario file instead of seeds
  --shrink NAME    reduce the failing --seed and write it to test/scenarios/NAME.json
  --help           print this text`

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '1000' },
    seed: { type: 'string', default: '1' },
    seconds: { type: 'string' },
    workers: { type: 'string', default: String(Math.min(availableParallelism(), 4)) },
    storage: { type: 'boolean', default: false },
    deploy: { type: 'boolean' },
    hidden: { type: 'boolean' },
    reads: { type: 'boolean' },
    tables: { type: 'boolean' },
    changes: { type: 'boolean' },
    disks: { type: 'boolean' },
    archive: { type: 'boolean' },
    copies: { type: 'boolean' },
    json: { type: 'boolean', default: false },
    trace: { type: 'boolean', default: false },
    canary: { type: 'string' },
    canaries: { type: 'boolean', default: false },
    replay: { type: 'string' },
    shrink: { type: 'string' },
    help: { type: 'boolean', default: false },
  },
})

const integer = (text: string, name: string) => {
  const value = Number(text)
  if (!Number.isSafeInteger(value) || value < 0)
    throw new Error(`--${name} must be a non-negative integer, not ${text}`)
  return value
}
const count = integer(values.seeds, 'seeds')
const first = integer(values.seed, 'seed')
const threads = Math.max(1, Math.min(integer(values.workers, 'workers'), count))
const { canary } = values
const mode =
  ['copies', 'archive', 'disks', 'changes', 'tables', 'deploy', 'hidden', 'reads', 'storage'].find(
    (flag) => values[flag],
  ) ?? 'plain'
const canaryNames = Object.keys(mode === 'plain' ? canaries : storageCanaries).filter(
  (name) =>
    !['tables', 'changes', 'disks', 'archive', 'copies'].includes(mode) ||
    storageCanaries[name].mode === mode,
)
const wraps = () => canaries[canary]?.()
const print = (text: string) => process.stdout.write(`${text}\n`)
const replayOf = (seed: number) =>
  (values.replay ? `npm run sim -- --replay ${values.replay}` : commandOf(mode, seed)) +
  (canary ? ` --canary ${canary}` : '')

async function main(): Promise<number> {
  if (canary !== undefined && !canaryNames.includes(canary)) {
    print(`unknown canary ${canary}; choose from ${canaryNames.join(', ')}`)
    return 1
  }
  if (values.help) return say(usage)
  if (values.shrink !== undefined) return shrinkSeed(values.shrink)
  if (values.canaries) return runCanaries()
  const began = performance.now()
  return report(await run(), Math.round(performance.now() - began) / 1_000)
}

function say(text: string): number {
  print(text)
  return 0
}

async function run(): Promise<Result[]> {
  if (values.replay !== undefined) return runScripts(readScenario(values.replay), wraps)
  if (count === 1 && values.trace) return [{ seed: first, ...(await runSeed(mode, first, canary)) }]
  const seconds = values.seconds === undefined ? undefined : Number(values.seconds)
  return runSeeds({ mode, first, count, threads, seconds, canary })
}

function report(results: readonly Result[], seconds: number): number {
  const line = (name: string, value: number, beside: string) =>
    print(`${name.padEnd(26)}${Math.round(value).toLocaleString('en').padStart(14)}  ${beside}`)
  if (values.trace) for (const { trail } of results) trail.forEach(print)
  line('seeds', results.length, `in ${seconds.toFixed(1)} s`)
  for (const key of Object.keys(results[0]?.counts ?? {})) {
    line(key, sumOf(results, key), `min ${Math.round(minOf(results, key))} per seed`)
  }
  const violations = results.flatMap(({ seed, violations: all }) =>
    (values.trace ? all : all.slice(0, 1)).map(({ promise, atMs, text }) => {
      return { seed, promise, text: `at ${atMs.toFixed(1)} ms: ${text}`, replay: replayOf(seed) }
    }),
  )
  for (const { seed, promise, text, replay } of violations) {
    print(`seed ${seed} violates ${promise} ${text}\n  replay with: ${replay}`)
  }
  const events = sumOf(results, 'events')
  if (values.json) print(JSON.stringify({ seeds: results.length, violations, events, seconds }))
  return violations.length > 0 ? 1 : 0
}

async function runCanaries(): Promise<number> {
  let missed = 0
  for (const name of canaryNames) {
    const began = performance.now()
    const results = await runSeeds({ mode, first, count, threads, canary: name })
    const catches = (violation) => isCaught(mode, name, violation)
    const took = ((performance.now() - began) / 1_000).toFixed(1)
    const found = results.find(({ violations }) => violations.some(catches))
    if (found === undefined) missed += 1
    const promise = found?.violations.find(catches)?.promise
    const what = found ? `found by seed ${found.seed} (${promise})` : `NOT FOUND`
    print(`${name.padEnd(34)} ${what}, ${results.length} seeds, ${took} s`)
  }
  print(`${canaryNames.length - missed} passed, ${missed} failed, 0 skipped`)
  return missed > 0 ? 1 : 0
}

async function shrinkSeed(name: string): Promise<number> {
  const script = values.replay === undefined ? scriptOf(first) : readScenario(values.replay)[0]
  const shrunk = script && (await shrink(script, wraps))
  if (shrunk === undefined) return say(`seed ${first} has no violation to shrink`)
  const story = [`Violates ${shrunk.promise}: ${shrunk.text}`, `Found by seed ${first}.`]
  const path = writeScenario(name, { ...shrunk.script, story })
  for (const step of shrunk.script.steps) print(printStep(step))
  return say(`${shrunk.promise}: ${shrunk.text}\n${path}, after ${shrunk.runs} runs`)
}

Error.stackTraceLimit = values.trace ? 10 : 0
process.exitCode = await main()

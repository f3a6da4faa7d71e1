/**
 * `npm run sim`: runs a range of seeds, one traced seed, a scenario file or the canaries.
 *
 * With `--json`, the last line is `{"seeds":n,"violations":[],"events":n,"seconds":x}`. The exit
 * code is 1 if a property was violated, a canary was missed or a seed was too short.
 */

import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import { storageCanaries } from '../storage/canaries.js'
import { StorageTrial } from '../storage/trial.js'
import { canaries } from './canaries.js'
import { isCaught } from './caught.js'
import { scriptOf } from './generate.js'
import { type Report, runSeeds } from './pool.js'
import { readScenario, writeScenario } from './scenario-file.js'
import type { Script } from './script.js'
import { shrink } from './shrink.js'
import { printStep } from './step-line.js'
import { Trial, type Wraps } from './trial.js'

const usage = `npm run sim -- [options]
  --seeds N        number of seeds to run (default 1000)
  --seed S         first seed (default 1)
  --seconds X      start no new seed after X seconds
  --workers W      worker threads (default: one per core, at most 4)
  --storage        simulate a pair with storage and a service, under overlapping faults
  --deploy         as --storage, while an operator deploys code and changes settings
  --hidden         as --storage, with commands that depend on hidden input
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
    json: { type: 'boolean', default: false },
    trace: { type: 'boolean', default: false },
    canary: { type: 'string' },
    canaries: { type: 'boolean', default: false },
    replay: { type: 'string' },
    shrink: { type: 'string' },
    help: { type: 'boolean', default: false },
  },
})

interface Reported {
  readonly seed: number
  readonly promise: string
  readonly text: string
  readonly replay: string
}

const integer = (text: string, name: string) => {
  const value = Number(text)
  if (!Number.isSafeInteger(value) || value < 0)
    throw new Error(`--${name} must be a non-negative integer, not ${text}`)
  return value
}
const count = integer(values.seeds, 'seeds')
const first = integer(values.seed, 'seed')
const threads = Math.max(1, Math.min(integer(values.workers, 'workers'), count))
const { canary, deploy: deploys, hidden } = values
const isStorage = values.storage || deploys || hidden
const canaryNames = Object.keys(isStorage ? storageCanaries : canaries)
const wraps = (): Wraps => (canary ? (canaries[canary]?.() ?? {}) : {})
const print = (text: string) => process.stdout.write(`${text}\n`)
const mode = deploys ? '--deploy ' : hidden ? '--hidden ' : isStorage ? '--storage ' : ''
const replayOf = (seed: number) =>
  `npm run sim -- ${mode}--seed ${seed} --seeds 1 --trace${canary ? ` --canary ${canary}` : ''}`

async function main(): Promise<number> {
  if (canary !== undefined && !canaryNames.includes(canary)) {
    print(`unknown canary ${canary}; choose from ${canaryNames.join(', ')}`)
    return 1
  }
  if (values.help) return say(usage)
  if (values.shrink !== undefined) return shrinkSeed(values.shrink)
  if (values.canaries) return runCanaries()
  if (values.replay !== undefined) return runScripts(readScenario(values.replay))
  if (count === 1 && values.trace && isStorage) return traceStorageSeed()
  if (count === 1 && values.trace) return runScripts([scriptOf(first)])
  return runMany()
}

function say(text: string): number {
  print(text)
  return 0
}

/** Runs the seeds on worker threads. */
async function runMany(): Promise<number> {
  const began = performance.now()
  const seconds = values.seconds === undefined ? undefined : Number(values.seconds)
  const isFirstEnough = canary !== undefined
  const report = await runSeeds({
    first,
    count,
    threads,
    seconds,
    canary,
    isFirstEnough,
    isStorage,
    deploys,
    hidden,
  })
  const took = (performance.now() - began) / 1_000
  const reported = violationsOf(report)
  printSums(report, took)
  for (const { seed, promise, text, replay } of reported) {
    print(`seed ${seed} violates ${promise} ${text}\n  replay with: ${replay}`)
  }
  const { seeds, events } = report.sums
  if (values.json) {
    const rounded = Math.round(took * 1_000) / 1_000
    print(JSON.stringify({ seeds, violations: reported, events, seconds: rounded }))
  }
  return reported.length > 0 ? 1 : 0
}

function violationsOf({ failures }: Report): readonly Reported[] {
  return failures.flatMap(({ seed, violations }) =>
    violations.slice(0, 1).map(({ promise, text }) => ({
      seed,
      promise,
      text,
      replay: replayOf(seed),
    })),
  )
}

function printSums({ sums, min }: Report, took: number): void {
  const line = (name: string, value: string, beside = '') =>
    print(`${name.padEnd(14)}${value.padStart(14)}  ${beside}`.trimEnd())
  const total = (value: number) => Math.round(value).toLocaleString('en')
  line('seeds', total(sums.seeds), `${total((sums.seeds / took) * 60)} per minute`)
  line(
    'virtual time',
    `${total(sums.virtualMs / 3_600_000)} h`,
    `min ${Math.round(min.virtualMs)} ms`,
  )
  line('frames', total(sums.frames), `min ${min.frames} per seed`)
  line('faults', total(sums.faults), `min ${min.faults} per seed`)
  line('takeovers', total(sums.takeovers))
  line('outputs', total(sums.outputs), `${total(sums.repeats)} resent`)
  line('samples', total(sums.looks))
  line('events', total(sums.events))
  line('seconds', took.toFixed(1), `${threads} threads`)
}

/** Runs the scripts on this thread, with a trace if requested. */
async function runScripts(scripts: readonly Script[]): Promise<number> {
  const began = performance.now()
  let events = 0
  const reported: Reported[] = []
  for (const script of scripts) {
    const outcome = await new Trial(script, wraps(), values.trace).run()
    const seed = script.settings.seed ?? 1
    events += outcome.counts.events
    if (values.trace) for (const line of script.story) print(line)
    for (const line of outcome.trail) print(line)
    for (const { promise, atMs, text } of outcome.violations) {
      print(`seed ${seed} violates ${promise} at ${atMs.toFixed(1)} ms: ${text}`)
      reported.push({ seed, promise, text, replay: `npm run sim -- --replay ${values.replay}` })
    }
  }
  const seconds = Math.round(performance.now() - began) / 1_000
  print(`${scripts.length} runs, ${reported.length} violations`)
  if (values.json) {
    print(JSON.stringify({ seeds: scripts.length, violations: reported, events, seconds }))
  }
  return reported.length > 0 ? 1 : 0
}

async function traceStorageSeed(): Promise<number> {
  const { trail, violations } = await new StorageTrial(first, canary, deploys, hidden).run()
  for (const line of trail) print(line)
  for (const { promise, atMs, text } of violations) {
    print(`seed ${first} violates ${promise} at ${atMs.toFixed(1)} ms: ${text}`)
  }
  return violations.length > 0 ? 1 : 0
}

async function runCanaries(): Promise<number> {
  let missed = 0
  for (const name of canaryNames) {
    const began = performance.now()
    const work = { first, count, threads, seconds: undefined, isFirstEnough: true, isStorage }
    const { sums, failures } = await runSeeds({ ...work, canary: name })
    const took = ((performance.now() - began) / 1_000).toFixed(1)
    const found = failures.find(({ violations }) => isCaught(violations, name, isStorage))
    if (found === undefined) missed += 1
    const promise = found?.violations.find((each) => isCaught([each], name, isStorage))?.promise
    const what = found ? `found by seed ${found.seed} (${promise})` : `NOT FOUND`
    print(`${name.padEnd(34)} ${what}, ${sums.seeds} seeds, ${took} s`)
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

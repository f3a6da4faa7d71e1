/**
 * The demo's entry point: runs a hot-standby pair on real data, injects faults, and checks that the
 * output is unaffected. See `npm run demo -- --help`.
 *
 * Exit codes: 0 if every run passed, 1 if a run failed or could not start, 2 for invalid arguments,
 * 130 if interrupted.
 */

import { once } from 'node:events'
import { fastPace, normalPace } from './faults.js'
import type { RunResult } from './judge.js'
import { expectedOutputs } from './oracle.js'
import { flights, loadRecords } from './records.js'
import { runJson, runLine, runSummary, runsJson } from './report.js'
import { run } from './run.js'
import { type ServedPair, slowPace } from './serving.js'
import { parseSettings, type Settings, usage } from './settings.js'

/** How much of the stream a short run replays. */
const shortSeconds = 7

/** The time limit of `--serve`. All outputs are kept for the final comparison. */
const maxServedSeconds = 4 * 3600
/** Four hours at the default rate. The stream is held in memory, so a higher rate ends sooner. */
const maxServedRecords = 7_200_000

function print(line: string): void {
  process.stdout.write(`${line}\n`)
}

async function runAll(
  settings: Settings,
  all: readonly string[],
  signal: AbortSignal,
): Promise<RunResult[]> {
  const records = settings.short ? all.slice(0, shortSeconds * settings.rate) : all
  const expected = expectedOutputs(records)
  const pace = settings.short ? fastPace : normalPace
  const results: RunResult[] = []
  for (let index = 0; index < settings.runs; index++) {
    const seed = settings.seed + index
    const lines: string[] = []
    // With several runs, only the timelines of failed runs are printed.
    const show = settings.runs === 1 ? print : (line: string) => void lines.push(line)
    const result = await run({ ...settings, records, expected, pace, seed }, show, signal)
    results.push(result)
    if (settings.runs === 1) continue
    if (!result.isPerfect) print(`${lines.join('\n')}\n${runSummary(result)}`)
    print(runLine(result))
  }
  return results
}

/** Runs `--serve`. The first Ctrl-C ends the stream (`stop`), the second aborts (`signal`). */
async function serve(
  settings: Settings,
  all: readonly string[],
  stop: AbortSignal,
  signal: AbortSignal,
): Promise<RunResult[]> {
  const length = Math.min(settings.rate * maxServedSeconds, maxServedRecords)
  const records = Array.from({ length }, (_, index) => all[index % all.length] ?? '')
  const until = async ({ pages, members }: ServedPair) => {
    print(`\n  Status pages: ${pages.a} (member a), ${pages.b} (member b)`)
    print(`  To see a takeover: kill -9 ${members.a.child?.pid} (a) or ${members.b.child?.pid} (b)`)
    print('  Press Ctrl-C to end the stream and check the output\n')
    if (!stop.aborted) await once(stop, 'abort')
  }
  const plan = { ...settings, records, expected: undefined, pace: slowPace, serving: { until } }
  return [await run(plan, print, signal)]
}

/** Exits even if sockets are still open. The exit handler of members.ts kills the members. */
function fail(error: unknown, code: number, advice = ''): never {
  process.stderr.write(`${error instanceof Error ? error.message : error}\n${advice}`)
  process.exit(code)
}

function readArguments(): { settings: Settings; records: string[] } | undefined {
  try {
    const settings = parseSettings(process.argv.slice(2), Date.now())
    return settings && { settings, records: loadRecords(settings.input ?? flights()) }
  } catch (error) {
    return fail(error, 2, `\n${usage}\n`)
  }
}

async function main(): Promise<number> {
  const parsed = readArguments()
  if (parsed === undefined) {
    print(usage)
    return 0
  }
  const { settings, records } = parsed
  const interrupt = new AbortController()
  const stop = new AbortController()
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(name, () => {
      if (stop.signal.aborted || !settings.serve)
        interrupt.abort(new Error(`interrupted by ${name}`))
      stop.abort()
    })
  }
  try {
    const { signal } = interrupt
    const results = settings.serve
      ? await serve(settings, records, stop.signal, signal)
      : await runAll(settings, records, signal)
    const isMany = settings.runs > 1
    for (const result of isMany ? [] : results) print(runSummary(result))
    const passed = results.filter(({ isPerfect }) => isPerfect).length
    if (isMany && !settings.json) print(`${passed} of ${results.length} runs passed`)
    if (settings.json) print(isMany ? runsJson(results) : results.map(runJson).join('\n'))
    return passed === results.length ? 0 : 1
  } catch (error) {
    if (!interrupt.signal.aborted) throw error
    process.stderr.write('interrupted; all demo processes have been stopped\n')
    return 130
  }
}

process.exitCode = await main().catch((error: unknown) => fail(error, 1))

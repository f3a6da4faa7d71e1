/**
 * The demo: a hot-standby pair on real input, killed again and again, and a stream that shows
 * nothing of it. `npm run demo`, `npm run demo -- --help`.
 *
 * Exit code 0 only if every run was perfect; 1 if one was not or could not run; 2 if the arguments were wrong;
 * 130 when interrupted.
 */

import { once } from 'node:events'
import { brisk, calm } from './faults.js'
import type { RunResult } from './judge.js'
import { expectedOutputs } from './oracle.js'
import { flights, loadRecords } from './records.js'
import { runJson, runLine, runsJson, runWords } from './report.js'
import { run } from './run.js'
import { type ServedStage, unhurried } from './serving.js'
import { parseSettings, type Settings, usage } from './settings.js'

/** How much of the stream a short run replays. */
const shortSeconds = 7

/** A page is looked at for so long at most: the judge compares all that has come. */
const mostServedSeconds = 4 * 3600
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
  const pace = settings.short ? brisk : calm
  const results: RunResult[] = []
  for (let index = 0; index < settings.runs; index++) {
    const seed = settings.seed + index
    const lines: string[] = []
    // Of many runs only those are shown in full that went wrong.
    const show = settings.runs === 1 ? print : (line: string) => void lines.push(line)
    const result = await run({ ...settings, records, expected, pace, seed }, show, signal)
    results.push(result)
    if (settings.runs === 1) continue
    if (!result.isPerfect) print(`${lines.join('\n')}\n${runWords(result)}`)
    print(runLine(result))
  }
  return results
}

/** One run for people to look at: the first interrupt ends the stream, the next one everything. */
async function serve(
  settings: Settings,
  all: readonly string[],
  enough: AbortSignal,
  signal: AbortSignal,
): Promise<RunResult[]> {
  const length = Math.min(settings.rate * mostServedSeconds, maxServedRecords)
  const records = Array.from({ length }, (_, index) => all[index % all.length] ?? '')
  const until = async ({ pages, members }: ServedStage) => {
    print(`\n  Member a shows itself at ${pages.a}, member b at ${pages.b}`)
    print(`  To see a takeover: kill -9 ${members.a.child?.pid} (a) or ${members.b.child?.pid} (b)`)
    print('  Ctrl-C ends the stream, and the judge speaks\n')
    if (!enough.aborted) await once(enough, 'abort')
  }
  const plan = { ...settings, records, expected: undefined, pace: unhurried, serving: { until } }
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
  const given = readArguments()
  if (given === undefined) {
    print(usage)
    return 0
  }
  const { settings, records } = given
  const interrupt = new AbortController()
  const enough = new AbortController()
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(name, () => {
      if (enough.signal.aborted || !settings.serve) interrupt.abort(new Error(`ended by ${name}`))
      enough.abort()
    })
  }
  try {
    const { signal } = interrupt
    const results = settings.serve
      ? await serve(settings, records, enough.signal, signal)
      : await runAll(settings, records, signal)
    const isMany = settings.runs > 1
    for (const result of isMany ? [] : results) print(runWords(result))
    const perfect = results.filter(({ isPerfect }) => isPerfect).length
    if (isMany && !settings.json) print(`${perfect} of ${results.length} runs were perfect`)
    if (settings.json) print(isMany ? runsJson(results) : results.map(runJson).join('\n'))
    return perfect === results.length ? 0 : 1
  } catch (error) {
    if (!interrupt.signal.aborted) throw error
    process.stderr.write('interrupted; every process of the run is ended\n')
    return 130
  }
}

process.exitCode = await main().catch((error: unknown) => fail(error, 1))

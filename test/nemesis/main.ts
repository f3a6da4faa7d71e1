/**
 * The entry point of `npm run nemesis`, which injects process and network faults into a real pair
 * for a given time. See `npm run nemesis -- --help`.
 *
 * The last two lines of output are JSON: details, then the summary. Exit codes: 0 without
 * violations, 1 with violations, 2 for invalid arguments, 130 if interrupted. After a violation it
 * saves the timeline to a file and prints the command that repeats the run.
 */

import { mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { whyNoNamespaces } from '../process/netns/namespaces.js'
import { detailsJson, outcomeJson, outcomeSummary } from './report.js'
import { runNemesis } from './run.js'
import { runServiceNemesis } from './service/run.js'
import { commandOf, parseSettings, usage } from './settings.js'

function print(line: string): void {
  process.stdout.write(`${line}\n`)
}

async function main(): Promise<number> {
  const why = whyNoNamespaces()
  const settings = parseSettings(process.argv.slice(2), { clock: Date.now(), why })
  if (settings === undefined) {
    print(usage)
    return 0
  }
  if (!settings.hasNetwork) print(`process faults only: ${why ?? 'no others were selected'}`)
  const interrupt = new AbortController()
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.once(name, () => interrupt.abort(new Error(`interrupted by ${name}`)))
  }
  const log: string[] = []
  const show = (line: string) => {
    log.push(line)
    if (!settings.json) print(line)
  }
  try {
    const run = settings.storage === undefined ? runNemesis : runServiceNemesis
    const outcome = await run(settings, show, interrupt.signal)
    print(outcomeSummary(outcome))
    const isClean = outcome.violations.length === 0
    if (!isClean) {
      const file = join(mkdtempSync(join(tmpdir(), 'hotpair-nemesis-')), 'timeline.txt')
      writeFileSync(file, `${log.join('\n')}\n${outcomeSummary(outcome)}\n`)
      print(`The timeline is in ${file}. To repeat the run: ${commandOf(settings)}`)
    }
    print(detailsJson(outcome))
    print(outcomeJson(settings.minutes, outcome))
    return isClean ? 0 : 1
  } catch (error) {
    if (!interrupt.signal.aborted) throw error
    process.stderr.write('interrupted; all processes are stopped and all namespaces removed\n')
    return 130
  }
}

main().then(
  (code) => {
    process.exitCode = code
  },
  (error: unknown) => {
    process.stderr.write(`${error instanceof Error ? error.message : error}\n\n${usage}\n`)
    process.exitCode = 2
  },
)

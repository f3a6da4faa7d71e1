/**
 * Runs a test suite and ends with `N passed, N failed, N skipped`, which counts tests.
 *
 *   node scripts/test.js [--suite quick] [--env NAME=VALUE]... [PATH]...
 *
 * The files are tap tests, but are started directly: tap's command adds a module loader and
 * coverage collection to every process, which multiplies the processor time.
 */
import { rmSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { main } from './command.js'
import { runSuite } from './test-run.js'
import { coverageFolder, selection, suites } from './test-suites.js'

await main(async () => {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      suite: { type: 'string', default: 'quick' },
      env: { type: 'string', multiple: true, default: [] },
    },
  })
  const suite = positionals.length > 0 ? selection(positionals) : suites[values.suite]
  if (!suite) throw new Error(`--suite must be one of ${Object.keys(suites).join(', ')}`)
  const env = Object.fromEntries(values.env.map((each) => each.split(/=(.*)/)))
  if (suite.after) rmSync(coverageFolder, { recursive: true, force: true })

  const results = await runSuite(suite, env)
  /** @type {(key: 'passed' | 'failed' | 'skipped') => number} */
  const total = (key) => results.reduce((sum, result) => sum + result[key], 0)
  for (const { name, failed } of results) if (failed > 0) console.log(`FAIL ${name}`)
  console.log(`${total('passed')} passed, ${total('failed')} failed, ${total('skipped')} skipped`)
  process.exitCode = total('failed') === 0 ? 0 : 1
})

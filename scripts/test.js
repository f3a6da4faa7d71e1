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
import { runJob } from './test-job.js'
import { coverageFolder, selection, suites } from './test-suites.js'

/** @import { Job, Suite } from './test-suites.js' */

const total = { passed: 0, failed: 0, skipped: 0 }
/** @type {string[]} */
const failures = []

/**
 * @param {Job} job
 * @param {Suite} suite
 * @returns {Promise<void>}
 */
async function runAndReport(job, { failsOnSkip }) {
  const start = performance.now()
  const { passed, failed, skipped, output, cpuSeconds } = await runJob(job)
  const faults = failed + (failsOnSkip ? skipped : 0)
  total.passed += passed
  total.failed += faults
  total.skipped += failsOnSkip ? 0 : skipped
  const seconds = ((performance.now() - start) / 1000).toFixed(1).padStart(6)
  console.log(
    `${faults > 0 ? 'FAIL' : 'ok  '} ${seconds} s ${cpuSeconds.toFixed(1).padStart(5)} s CPU  ${job.name}`,
  )
  for (const skip of output.match(/ok \d+ .*# SKIP.*/g) ?? []) console.log(`  | ${skip}`)
  if (faults === 0) return
  failures.push(`# failed: ${job.name} ${/(?<=not ok \d+ ).*/.exec(output) ?? ''}`)
  const withoutPasses = output.replace(/^ *(ok \d.*|1\.\.\d+|# Subtest.*)?\n/gm, '')
  console.log(withoutPasses.replace(/^/gm, '  | '))
}

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(130))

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

  const queue = suite.jobs.values()
  /** @type {Promise<void>[]} */
  const computations = []
  const work = async () => {
    for (const job of queue) {
      if (job.lane === 'timed') await Promise.all(computations)
      const ended = runAndReport({ ...job, env: { ...job.env, ...env } }, suite)
      if (job.lane === 'computing') computations.push(ended)
      await ended
    }
  }
  const workInBackground = async () => {
    for (const job of suite.background ?? [])
      await runAndReport({ ...job, env: { ...job.env, ...env }, hasLowPriority: true }, suite)
  }
  await Promise.all([...Array.from({ length: suite.concurrency }, work), workInBackground()])
  for (const job of suite.after ?? []) await runAndReport(job, suite)

  for (const failure of failures) console.log(failure)
  console.log(`${total.passed} passed, ${total.failed} failed, ${total.skipped} skipped`)
  process.exitCode = total.failed === 0 ? 0 : 1
})

/**
 * Runs the jobs of a suite: one for each processor, and more only while processors are idle. A running
 * pair, its clients and its browser use processor time for as long as their test is kept waiting.
 */
import { availableParallelism, cpus } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { runJob } from './test-job.js'

/** @import { Counts } from './test-job.js' */
/** @import { Job, Suite } from './test-suites.js' */
/** @typedef {Counts & { name: string }} Result */

const processors = Math.min(availableParallelism(), 8)
const idleSampleMs = 1_000

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(130))

/**
 * @param {Suite} suite
 * @param {NodeJS.ProcessEnv} env
 * @returns {Promise<Result[]>}
 */
export async function runSuite({ jobs, background = [], after = [], isSerial, failsOnSkip }, env) {
  /** @type {Result[]} */
  const results = []
  /** @type {(job: Job) => Promise<unknown>} */
  const run = async (job) =>
    results.push(await runAndReport({ ...job, env: { ...job.env, ...env } }, failsOnSkip))
  /** @type {(queue: Job[]) => Promise<void>} */
  const work = async (queue) => {
    for (let job = queue.shift(); job; job = queue.shift()) await run(job)
  }
  const [first, second] = [[...jobs], background.map((job) => ({ ...job, hasLowPriority: true }))]
  const workers = Array.from({ length: isSerial ? 1 : processors }, () => [
    work(first),
    work(second),
  ])
  await Promise.all([...workers.flat(), isSerial || workWhileIdle(first, run)])
  await work([...after])
  return results
}

/**
 * @param {Job[]} queue
 * @param {(job: Job) => Promise<unknown>} run
 * @returns {Promise<void>}
 */
async function workWhileIdle(queue, run) {
  const idleMs = () => cpus().reduce((sum, { times }) => sum + times.idle, 0)
  /** @type {Set<Promise<unknown>>} */
  const running = new Set()
  while (queue.length > 0) {
    const before = idleMs()
    await sleep(idleSampleMs)
    const job = running.size < processors && idleMs() - before > idleSampleMs / 2 && queue.shift()
    if (!job) continue
    /** @type {Promise<unknown>} */
    const ended = run(job).then(() => running.delete(ended))
    running.add(ended)
  }
  await Promise.all(running)
}

/**
 * @param {Job} job
 * @param {boolean | undefined} failsOnSkip
 * @returns {Promise<Result>}
 */
async function runAndReport(job, failsOnSkip) {
  const start = performance.now()
  const { passed, failed, skipped, output, cpuSeconds } = await runJob(job)
  const faults = failed + (failsOnSkip ? skipped : 0)
  const seconds = ((performance.now() - start) / 1000).toFixed(1).padStart(6)
  console.log(
    `${faults > 0 ? 'FAIL' : 'ok  '} ${seconds} s ${cpuSeconds.toFixed(1).padStart(5)} s CPU  ${job.name}`,
  )
  for (const skip of output.match(/ok \d+ .*# SKIP.*/g) ?? []) console.log(`  | ${skip}`)
  if (faults > 0) {
    const withoutPasses = output.replace(/^ *(ok \d.*|1\.\.\d+|# Subtest.*)?\n/gm, '')
    console.log(withoutPasses.replace(/^/gm, '  | '))
    console.log(`# failed: ${job.name} ${/(?<=not ok \d+ ).*/.exec(output) ?? ''}`)
  }
  return { name: job.name, passed, failed: faults, skipped: failsOnSkip ? 0 : skipped }
}

// suite: integration, timed
/**
 * Runs the demo briefly from its command line, with two processes, real records and faults.
 *
 * The seed fixes the fault schedule but not the machine's timing, so a failure prints the whole
 * timeline.
 */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { flights, loadRecords } from '../../examples/demo/records.js'
import { temporaryFolder } from '../support/folder.js'
import { startProgram } from '../support/processes.js'
import { eventually, shortTiming, timing } from '../support/timing.js'

t.setTimeout(600_000)

const main = fileURLToPath(new URL('../../examples/demo/main.js', import.meta.url))

/** Runs the demo, and interrupts it after that many lines. */
async function demo(t, args: readonly string[], interruptAfter = 0, env = {}) {
  const running = startProgram(t, main, args, env)
  if (interruptAfter > 0) {
    await eventually(() => running.out.split('\n').length > interruptAfter, 'the demo runs')
    running.child.kill('SIGINT')
  }
  const { code, out, err } = await running.ended
  return { code, output: err + out }
}

const records = loadRecords(flights())
const folder = temporaryFolder(t)

const windowFlags = ({ windowMs }) => ['--window', `${windowMs}`, '--hang-after', `${windowMs}`]

/** The flag for a file of `count` records. Preparing all default records takes seconds. */
function inputOf(count: number): string {
  const path = join(folder, `${count}.ndjson`)
  writeFileSync(path, records.slice(0, count).join('\n'))
  return `--input=${path}`
}

/** Runs the demo on `count` records and returns its JSON result. */
async function assertPasses(t, count, flags) {
  const times = /stop|poison/.test(flags) ? shortTiming : timing
  const { code, output } = await demo(t, [
    inputOf(count),
    '--json',
    ...windowFlags(times),
    ...flags.split(' '),
  ])
  t.equal(code, 0, 'exit code', { output })
  const result = JSON.parse(output.trimEnd().split('\n').at(-1))
  t.hasStrict(result, { frames: count, lost: 0, duplicated: 0, reordered: 0, identical: true })
  return result
}

for (const [count, rate] of [
  [1, 1],
  [1_001, 5_000],
  [8_759, 5_000],
  [8_759, 99_991],
]) {
  t.test(`${count} records at ${rate} a second`, (t) =>
    assertPasses(t, count, `--rate ${rate} --seed 1`),
  )
}

for (const [seed, cause, verdict] of [
  [1, 'kill', 'process-gone'],
  [2, 'stop', 'unreachable'],
  [3, 'poison', 'hung'],
]) {
  t.test(`${cause} of the primary is detected as ${verdict}`, async (t) => {
    const { takeovers } = await assertPasses(
      t,
      3_000,
      `--rate 300 --faults ${cause} --seed ${seed}`,
    )
    t.not(takeovers.length, 0)
    for (const takeover of takeovers) t.hasStrict(takeover, { cause, verdict })
  })
}

t.test('a failure after the first socket is open exits, without the usage', async (t) => {
  const { code, output } = await demo(t, [inputOf(1), '--unit', 'process'], 0, {
    TMPDIR: join(folder, 'missing'),
  })
  t.equal(code, 1)
  t.match(output, 'ENOENT')
  t.notMatch(output, 'Usage')
})

t.test('an interrupt ends the demo and its members', { timeout: 120_000 }, async (t) => {
  const { code, output } = await demo(t, ['--short', '--seed', '3'], 6)
  t.equal(code, 130, output)
})

t.test('--serve ends with a result after Ctrl-C', { timeout: 120_000 }, async (t) => {
  const { code, output } = await demo(
    t,
    [inputOf(3_000), '--serve', '--seed', '4', ...windowFlags(timing)],
    16,
  )
  t.equal(code, 0, output)
  t.match(output, /Status pages: http:\/\/127\.0\.0\.1:\d+ \(member a\), http.* \(member b\)/)
  t.match(output, /Result: PASS/)
})

t.test('an invalid argument prints an error and the usage', async (t) => {
  const { code, output } = await demo(t, ['--rate', 'fast'])
  t.equal(code, 2)
  t.match(output, /--rate must be a whole number from 1 to 100000, not fast\n\nUsage: npm run demo/)
})

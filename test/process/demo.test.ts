/**
 * Runs the demo briefly from its command line, with two processes, real records and faults.
 *
 * The seed fixes the fault schedule but not the machine's timing, so a failure prints the whole
 * timeline.
 */

import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { flights, loadRecords } from '../../examples/demo/records.js'

t.setTimeout(600_000)

const main = fileURLToPath(new URL('../../examples/demo/main.js', import.meta.url))

interface Ended {
  readonly code: number | null
  readonly output: string
}

/** Runs the demo, and kills it if it does not exit in time. */
function demo(args: readonly string[], interruptAfter = 0, env = {}): Promise<Ended> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, [main, ...args], { env: { ...process.env, ...env } })
    const guard = setTimeout(() => child.kill('SIGKILL'), 110_000)
    let output = ''
    let isInterrupted = false
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      output += text
      const lines = output.split('\n').length
      if (interruptAfter === 0 || lines <= interruptAfter || isInterrupted) return
      isInterrupted = true
      child.kill('SIGINT')
    })
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      output += text
    })
    child.on('error', reject)
    child.on('close', (code) => {
      clearTimeout(guard)
      resolve({ code, output })
    })
  })
}

const records = loadRecords(flights())
const folder = mkdtempSync(join(tmpdir(), 'hp-demo-'))
t.teardown(() => rmSync(folder, { recursive: true }))

/** Long enough that a pause on a busy machine is not taken for a failure. */
const longTimeouts = ['--window', '2500', '--hang-after', '2500']

/** Runs the demo on a file of `count` records and returns its JSON result. */
async function assertPasses(t, count, flags) {
  const input = join(folder, `${count}.ndjson`)
  writeFileSync(input, records.slice(0, count).join('\n'))
  const { code, output } = await demo([
    '--input',
    input,
    '--json',
    ...longTimeouts,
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
  const { code, output } = await demo(['--unit', 'process'], 0, { TMPDIR: join(folder, 'missing') })
  t.equal(code, 1)
  t.match(output, 'ENOENT')
  t.notMatch(output, 'Usage')
})

t.test('an interrupt ends the demo and its members', { timeout: 120_000 }, async (t) => {
  const { code, output } = await demo(['--short', '--seed', '3'], 6)
  t.equal(code, 130, output)
})

t.test('--serve ends with a result after Ctrl-C', { timeout: 120_000 }, async (t) => {
  const { code, output } = await demo(['--serve', '--seed', '4', ...longTimeouts], 16)
  t.equal(code, 0, output)
  t.match(output, /Status pages: http:\/\/127\.0\.0\.1:\d+ \(member a\), http.* \(member b\)/)
  t.match(output, /Result: PASS/)
})

t.test('an invalid argument prints an error and the usage', async (t) => {
  const { code, output } = await demo(['--rate', 'fast'])
  t.equal(code, 2)
  t.match(output, /--rate must be a whole number from 1 to 100000, not fast\n\nUsage: npm run demo/)
})

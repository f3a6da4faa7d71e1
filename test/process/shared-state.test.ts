/**
 * The complete program of docs/SHARED-STATE.md, as two processes: killed while it is loaded and
 * when it is paired, what goes on is the same state, to the number.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import t, { type Test } from 'tap'
import { freePorts } from '../../examples/demo/ports.js'

// A guard for the whole file, for whoever runs it without tap's own.
t.setTimeout(240_000)

const program = fileURLToPath(new URL('../../examples/shared-state.js', import.meta.url))

interface Running {
  readonly name: string
  readonly child: ChildProcess
  /** Everything it said, both streams. */
  text: string
}

function start(t: Test, name: string, port: number): Running {
  const env = { ...process.env, SHARED_STATE_PORT: String(port) }
  const child = spawn(process.execPath, [program, name], { env })
  t.teardown(() => child.kill('SIGKILL'))
  const running = { name, child, text: '' }
  const collect = (text: string) => {
    running.text += text
  }
  child.stdout.setEncoding('utf8').on('data', collect)
  child.stderr.setEncoding('utf8').on('data', collect)
  return running
}

/** Number, count and sum of each output: the n-th reading of 300 makes 300 × n. */
function outputsOf({ text }: Running) {
  const lines = text.matchAll(/output (\d+), count (\d+), sum (\d+)\n/g)
  return Array.from(lines, ([, number, count, sum]) => ({
    number: Number(number),
    isRight: count === number && Number(sum) === 300 * Number(number),
  }))
}

async function until(isSo: () => boolean, what: string): Promise<void> {
  const end = Date.now() + 60_000
  while (!isSo()) {
    if (Date.now() > end) throw new Error(`not within a minute: ${what}`)
    await new Promise((resolve) => setTimeout(resolve, 5))
  }
}

/** As it was told last: on a busy machine roles may change before anybody is killed. */
function roleOf({ text }: Running): string | undefined {
  return Array.from(text.matchAll(/ is (\w+) \(/g), ([, role]) => role).at(-1)
}

const isStandby = ({ text }: Running) => text.includes('is standby')
const isLoading = ({ text }: Running) => text.includes('is loading')

/**
 * How often one is killed until the other was in step at that moment: the program has the default
 * window, and one that stood still for longer has lost its place and rightly does not rule.
 */
const mostAttempts = 4

t.test('killed when it is paired, the other goes on from the same bytes', async (t) => {
  for (let attempt = 1; attempt <= mostAttempts; attempt += 1) if (await goesOn(t)) return
  t.fail(`the standby was not in step at any of ${mostAttempts} blows`)
})

/** Whether the other one could go on. */
async function goesOn(t: Test): Promise<boolean> {
  const port = await freePorts(4, [])
  const a = start(t, 'a', port)
  await until(() => outputsOf(a).length > 10, 'a rules')
  const b = start(t, 'b', port)
  await until(() => isStandby(b), 'b has loaded')
  const outputs = () => [...outputsOf(a), ...outputsOf(b)]
  const { length } = outputs()
  await until(() => outputs().length > length + 5, 'they go on')
  const [primary, standby] = roleOf(b) === 'primary' ? [b, a] : [a, b]
  const before = outputsOf(standby).length
  primary.child.kill('SIGKILL')
  const isFenced = () => roleOf(standby) === 'fenced'
  await until(() => outputsOf(standby).length > before + 10 || isFenced(), 'the other goes on')
  standby.child.kill('SIGKILL')
  if (isFenced()) return false
  const numbers = outputs().map(({ number }) => number)
  t.equal(new Set(numbers).size, Math.max(...numbers), 'no number is left out')
  t.ok(
    outputs().every(({ isRight }) => isRight),
    'every sum is right',
  )
  return true
}

t.test('a mirror that is killed while it loads costs nothing, and loads anew', async (t) => {
  const port = await freePorts(4, [])
  const a = start(t, 'a', port)
  await until(() => outputsOf(a).length > 10, 'a rules')
  for (let round = 0; round < 3; round += 1) {
    const b = start(t, 'b', port)
    await until(() => isLoading(b), 'b loads')
    // Some way into its load: 64 MiB take tens of milliseconds.
    await new Promise((resolve) => setTimeout(resolve, 10 * round))
    b.child.kill('SIGKILL')
    const { length } = outputsOf(a)
    await until(() => outputsOf(a).length > length + 3, 'a goes on')
  }
  const b = start(t, 'b', port)
  await until(() => isStandby(b), 'b has loaded')
  a.child.kill('SIGKILL')
  await until(() => outputsOf(b).length > 5, 'b goes on')
  t.ok(
    [...outputsOf(a), ...outputsOf(b)].every(({ isRight }) => isRight),
    'every sum is right',
  )
  const numbers = [...outputsOf(a), ...outputsOf(b)].map(({ number }) => number)
  t.equal(new Set(numbers).size, Math.max(...numbers), 'every number was there')
})

t.test(
  'a primary that is killed while it is loaded takes the state along, and says so',
  async (t) => {
    const port = await freePorts(4, [])
    const a = start(t, 'a', port)
    await until(() => outputsOf(a).length > 10, 'a rules')
    const b = start(t, 'b', port)
    await until(() => isLoading(b), 'b loads')
    a.child.kill('SIGKILL')
    // An empty member waits for its peer, so the supervisor has to restart that one.
    await once(a.child, 'exit')
    const restarted = start(t, 'a', port)
    const all = () => [...outputsOf(b), ...outputsOf(restarted)]
    await until(() => all().length > 3, 'one member is primary')
    // In sync it goes on; else a new history begins at 1: never from half a state.
    t.ok(
      all().every(({ isRight }) => isRight),
      'every sum is right',
    )
  },
)

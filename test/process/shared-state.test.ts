// suite: integration, timed
/**
 * Runs the program of docs/API.md#shared-state as two processes. The state survives exactly when one is
 * killed while paired or during a state transfer.
 */

import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import t, { type Test } from 'tap'
import { freePorts } from '../../examples/demo/ports.js'
import { type Running, startProgram } from '../support/processes.js'
import { eventually } from '../support/timing.js'

const program = fileURLToPath(new URL('../../examples/shared-state.js', import.meta.url))

const start = (t: Test, name: string, port: number) =>
  startProgram(t, program, [name], { SHARED_STATE_PORT: String(port) })

/** Number, count and sum of each output: the n-th reading of 300 makes 300 × n. */
function outputsOf({ out }: Running) {
  const lines = out.matchAll(/output (\d+), count (\d+), sum (\d+)\n/g)
  return Array.from(lines, ([, number, count, sum]) => ({
    number: Number(number),
    isRight: count === number && Number(sum) === 300 * Number(number),
  }))
}

/** The last reported role. On a busy machine, roles can change before the kill. */
function roleOf({ err }: Running): string | undefined {
  return Array.from(err.matchAll(/ is (\w+) \(/g), ([, role]) => role).at(-1)
}

const isStandby = ({ err }: Running) => err.includes('is standby')
const isLoading = ({ err }: Running) => err.includes('is loading')

/**
 * The program uses the default detection window, so on a busy machine the standby may be out of
 * sync at the kill and rightly not take over. The test then starts again.
 */
const maxAttempts = 4

t.test('a paired primary is killed: the standby continues from the same bytes', async (t) => {
  for (let attempt = 1; attempt <= maxAttempts; attempt += 1) if (await goesOn(t)) return
  t.fail(`the standby was out of sync in all ${maxAttempts} attempts`)
})

/** Kills the primary once. Returns false if the standby could not take over. */
async function goesOn(t: Test): Promise<boolean> {
  const port = await freePorts(4, [])
  const a = start(t, 'a', port)
  await eventually(() => outputsOf(a).length > 10, 'a is primary')
  const b = start(t, 'b', port)
  await eventually(() => isStandby(b), 'b is standby')
  const outputs = () => [...outputsOf(a), ...outputsOf(b)]
  const { length } = outputs()
  await eventually(() => outputs().length > length + 5, 'they go on')
  const [primary, standby] = roleOf(b) === 'primary' ? [b, a] : [a, b]
  const before = outputsOf(standby).length
  primary.child.kill('SIGKILL')
  const isFenced = () => roleOf(standby) === 'fenced'
  await eventually(
    () => outputsOf(standby).length > before + 10 || isFenced(),
    'the standby continues',
  )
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

t.test('a standby killed during a state transfer does no harm, and rejoins', async (t) => {
  const port = await freePorts(4, [])
  const a = start(t, 'a', port)
  await eventually(() => outputsOf(a).length > 10, 'a is primary')
  for (let round = 0; round < 3; round += 1) {
    const b = start(t, 'b', port)
    await eventually(() => isLoading(b), 'b is loading', { intervalMs: 5 })
    // Partway into the state transfer: 64 MiB take tens of milliseconds.
    await new Promise((resolve) => setTimeout(resolve, 10 * round))
    b.child.kill('SIGKILL')
    const { length } = outputsOf(a)
    await eventually(() => outputsOf(a).length > length + 3, 'a goes on')
  }
  const b = start(t, 'b', port)
  await eventually(() => isStandby(b), 'b is standby')
  a.child.kill('SIGKILL')
  await eventually(() => outputsOf(b).length > 5, 'b goes on')
  t.ok(
    [...outputsOf(a), ...outputsOf(b)].every(({ isRight }) => isRight),
    'every sum is right',
  )
  const numbers = [...outputsOf(a), ...outputsOf(b)].map(({ number }) => number)
  t.equal(new Set(numbers).size, Math.max(...numbers), 'every number was there')
})

t.test('a primary killed during a state transfer leaves no partial state', async (t) => {
  const port = await freePorts(4, [])
  const a = start(t, 'a', port)
  await eventually(() => outputsOf(a).length > 10, 'a is primary')
  const b = start(t, 'b', port)
  await eventually(() => isLoading(b), 'b is loading', { intervalMs: 5 })
  a.child.kill('SIGKILL')
  // An empty member waits for its peer, so the supervisor has to restart that one.
  await once(a.child, 'exit')
  const restarted = start(t, 'a', port)
  const all = () => [...outputsOf(b), ...outputsOf(restarted)]
  await eventually(() => all().length > 3, 'one member is primary')
  // If b was in sync it continues. Otherwise a new history begins at 1, never from partial state.
  t.ok(
    all().every(({ isRight }) => isRight),
    'every sum is right',
  )
})

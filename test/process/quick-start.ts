/** Runs the quick start as two processes, kills the primary and checks the outputs. */

import type { Test } from 'tap'
import { freePorts } from '../../examples/demo/ports.js'
import { type Running, startProcess } from '../support/processes.js'
import { eventually } from '../support/timing.js'

// Each input gives one output, so number and count are the same; NaN where they are not.
function numbersOf({ out }: Running): number[] {
  const outputs = out.matchAll(/output (\d+), count (\d+)\n/g)
  return Array.from(outputs, ([, number, count]) => (number === count ? Number(number) : NaN))
}

/** The last reported role. On a busy machine, roles can change before the kill. */
function roleOf({ err }: Running): string | undefined {
  return Array.from(err.matchAll(/ is (\w+) \(/g), ([, role]) => role).at(-1)
}

/**
 * The example uses the default detection window, so on a busy machine the standby may be out of
 * sync at the kill and rightly not take over. The test then starts again.
 */
const maxAttempts = 4

export async function assertSurvivesKill(t: Test, program: string, node = process.execPath) {
  for (let attempt = 1; attempt <= maxAttempts; attempt++)
    if (await killPrimary(t, [node, program])) return
  t.fail(`the standby was out of sync in all ${maxAttempts} attempts`)
}

/** Kills the primary once. Returns false if the standby could not take over. */
async function killPrimary(t: Test, command): Promise<boolean> {
  const port = await freePorts(4, [])
  const env = { QUICK_START_PORT: String(port) }
  const [a, b] = ['a', 'b'].map((id) => startProcess(t, [...command, id], { env }))
  const arePaired = () => [roleOf(a), roleOf(b)].sort().join() === 'primary,standby'
  await eventually(() => arePaired() && /output 10,/.test(a.out + b.out))
  const [first, second] = roleOf(a) === 'standby' ? [b, a] : [a, b]
  first.child.kill('SIGKILL')
  await first.ended
  const before = numbersOf(first)
  const last = before.at(-1) ?? 0
  await eventually(
    () => (numbersOf(second).at(-1) ?? 0) >= last + 10 || roleOf(second) === 'fenced',
  )
  if (roleOf(second) === 'fenced') {
    second.child.kill('SIGKILL')
    return false
  }
  t.ok(second.err.includes(`${second === a ? 'a' : 'b'} is primary (takeover)`), second.err)
  const after = numbersOf(second)
  for (const numbers of [before, after]) {
    t.ok(
      numbers.every((number, index) => number > (numbers[index - 1] ?? 0)),
      `in order: ${numbers}`,
    )
  }
  const all = new Set([...before, ...after])
  t.equal(all.size, Math.max(...all), 'no number is missing')
  // An output that was printed but not yet confirmed is in doubt, and is printed again.
  const takeovers = (a.err + b.err).split('(takeover)').length - 1
  const repeats = before.length + after.length - all.size
  t.ok(repeats <= 2 * takeovers, `${repeats} repeats after ${takeovers} takeovers`)
  return true
}

/** Runs the quick start as two processes, kills the primary and checks the outputs. */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Test } from 'tap'
import { freePorts } from '../../examples/demo/ports.js'
import { eventually } from '../member/support.js'

interface Running {
  readonly name: string
  readonly child: ChildProcess
  /** Its stdout and stderr so far. */
  text: string
}

function start(name: string, port: number, [node, program]): Running {
  const env = { ...process.env, QUICK_START_PORT: String(port) }
  const child = spawn(node, [program, name], { env })
  const running = { name, child, text: '' }
  const collect = (text: string) => {
    running.text += text
  }
  child.stdout.setEncoding('utf8').on('data', collect)
  child.stderr.setEncoding('utf8').on('data', collect)
  return running
}

// Each input gives one output, so number and count are the same; NaN where they are not.
function numbersOf({ text }: Running): number[] {
  const outputs = text.matchAll(/output (\d+), count (\d+)\n/g)
  return Array.from(outputs, ([, number, count]) => (number === count ? Number(number) : NaN))
}

/** The last reported role. On a busy machine, roles can change before the kill. */
function roleOf({ text }: Running): string | undefined {
  return Array.from(text.matchAll(/ is (\w+) \(/g), ([, role]) => role).at(-1)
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
  const a = start('a', port, command)
  const b = start('b', port, command)
  t.teardown(() => [a, b].map(({ child }) => child.kill('SIGKILL')))
  const until = (holds) =>
    eventually(holds, 'the quick start makes progress').catch((cause) => {
      throw new Error(`${cause.message}\n${a.text}\n${b.text}`)
    })
  const arePaired = () => [roleOf(a), roleOf(b)].sort().join() === 'primary,standby'
  await until(() => arePaired() && /output 10,/.test(a.text + b.text))
  const [first, second] = roleOf(a) === 'standby' ? [b, a] : [a, b]
  first.child.kill('SIGKILL')
  // `close` comes after all its output has been read.
  await once(first.child, 'close')
  const before = numbersOf(first)
  const last = before.at(-1) ?? 0
  await until(() => (numbersOf(second).at(-1) ?? 0) >= last + 10 || roleOf(second) === 'fenced')
  if (roleOf(second) === 'fenced') {
    second.child.kill('SIGKILL')
    return false
  }
  t.ok(second.text.includes(`${second.name} is primary (takeover)`), second.text)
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
  const takeovers = (a.text + b.text).split('(takeover)').length - 1
  const repeats = before.length + after.length - all.size
  t.ok(repeats <= 2 * takeovers, `${repeats} repeats after ${takeovers} takeovers`)
  return true
}

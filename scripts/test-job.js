/** Runs one test process and counts its results. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, mkdirSync, openSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from './command.js'

/** @typedef {{ passed: number, failed: number, skipped: number }} Counts */

const logs = join(root, '.cache/test-logs')
/** Ends a process whose event loop is stuck, so that tap's own timeout cannot fire. */
const hardTimeoutMs = 30 * 60_000
/** Linux may share the processors between sessions first, and each job has its own. */
const atLowestPriority = [
  'sh',
  '-c',
  'echo 19 >/proc/self/autogroup; exec chrt --idle 0 "$@"',
  'sh',
]
/** @type {Set<number>} */
const groups = new Set()

process.on('exit', () => groups.forEach(killGroup))

/**
 * @param {import('./test-suites.js').Job} job
 * @returns {Promise<Counts & { output: string, cpuSeconds: number }>}
 */
export async function runJob(job) {
  const { name, node = process.execPath, args, env, needsSummary, hasLowPriority } = job
  mkdirSync(logs, { recursive: true })
  const path = join(logs, `${name.replace(/\W+/g, '-')}.log`)
  const log = openSync(path, 'w')
  const [file = node, ...rest] = [...(hasLowPriority ? atLowestPriority : []), node, ...args]
  // In a process group of its own, so that whatever it started ends with it.
  const child = spawn(file, rest, {
    cwd: root,
    env: { TAP_TIMEOUT: hasLowPriority ? '3600' : '300', ...process.env, ...env },
    stdio: ['ignore', log, log],
    detached: true,
    timeout: hasLowPriority ? 3 * hardTimeoutMs : hardTimeoutMs,
    killSignal: 'SIGKILL',
  })
  closeSync(log)
  if (child.pid) groups.add(child.pid)
  const [code, signal] = await once(child, 'exit')
  if (child.pid) killGroup(child.pid)
  const cpuSeconds = takeChildTime()

  const output = `${readFileSync(path, 'utf8')}\nended with ${signal ?? `exit code ${code}`}`
  const { passed, failed, skipped } = summaryIn(output)
  const isEmpty = passed + failed + skipped === 0
  if (code !== 0 || (isEmpty && needsSummary))
    return { passed, failed: failed || 1, skipped, output, cpuSeconds }
  return { passed: isEmpty ? 1 : passed, failed, skipped, output, cpuSeconds }
}

/**
 * Reads a closing line `N passed, N failed, N skipped`, or counts the top-level tests of a complete
 * TAP stream. The assertions of a file outside any test count as one test.
 *
 * @param {string} output
 * @returns {Counts}
 */
function summaryIn(output) {
  const line = output.match(/^(# \{ total: |\d+ passed, ).*/gm)?.at(-1) ?? ''
  /** @type {(word: string) => number} */
  const count = (word) =>
    Number(new RegExp(`(?<=${word}: )\\d+|\\d+(?= ${word})`).exec(line)?.[0] ?? 0)
  const counts = {
    passed: count('pass'),
    failed: count('fail'),
    skipped: count('skip') + count('todo'),
  }
  if (!line.startsWith('#') || count('total') === 0) return counts
  const results = output.split(/^# file: /m).flatMap((file) => {
    const lines = file.match(/^(not )?ok \d+(?!.*# (SKIP|TODO)).*/gm) ?? []
    const loose = lines.filter((each) => !each.includes('# time='))
    // 'not ok' sorts first.
    return [...lines.filter((each) => each.includes('# time=')), ...loose.sort().slice(0, 1)]
  })
  const passed = results.filter((each) => each.startsWith('ok')).length
  return { ...counts, passed, failed: Math.max(results.length - passed, Math.sign(counts.failed)) }
}

let childTicks = 0

/**
 * The processor seconds of the children that have ended since the last call. Only Linux has them.
 *
 * @returns {number}
 */
function takeChildTime() {
  if (process.platform !== 'linux') return Number.NaN
  const [user, system] = readFileSync('/proc/self/stat', 'utf8').split(' ').slice(15)
  const before = childTicks
  childTicks = Number(user) + Number(system)
  return (childTicks - before) / 100
}

/**
 * @param {number} pid
 * @returns {void}
 */
function killGroup(pid) {
  groups.delete(pid)
  try {
    process.kill(-pid, 'SIGKILL')
  } catch {
    // The group is already empty.
  }
}

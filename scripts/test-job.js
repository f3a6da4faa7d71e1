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
/** @type {Set<number>} */
const groups = new Set()

process.on('exit', () => groups.forEach(killGroup))

/**
 * @param {import('./test-suites.js').Job} job
 * @returns {Promise<Counts & { output: string }>}
 */
export async function runJob({ name, node = process.execPath, args, env, needsSummary }) {
  mkdirSync(logs, { recursive: true })
  const path = join(logs, `${name.replace(/\W+/g, '-')}.log`)
  const log = openSync(path, 'w')
  // In a process group of its own, so that whatever it started ends with it.
  const child = spawn(node, args, {
    cwd: root,
    env: { TAP_TIMEOUT: '300', ...process.env, ...env },
    stdio: ['ignore', log, log],
    detached: true,
    timeout: hardTimeoutMs,
    killSignal: 'SIGKILL',
  })
  closeSync(log)
  if (child.pid) groups.add(child.pid)
  const [code, signal] = await once(child, 'exit')
  if (child.pid) killGroup(child.pid)

  const output = `${readFileSync(path, 'utf8')}\nended with ${signal ?? `exit code ${code}`}`
  const { passed, failed, skipped } = summaryIn(output)
  const isEmpty = passed + failed + skipped === 0
  if (code !== 0 || (isEmpty && needsSummary))
    return { passed, failed: failed || 1, skipped, output }
  return { passed: isEmpty ? 1 : passed, failed, skipped, output }
}

/**
 * Reads tap's closing comment, or a closing line `N passed, N failed, N skipped`.
 *
 * @param {string} output
 * @returns {Counts}
 */
function summaryIn(output) {
  const line = output.match(/^(# \{ total: |\d+ passed, ).*/gm)?.at(-1) ?? ''
  /** @type {(word: string) => number} */
  const count = (word) =>
    Number(new RegExp(`(?<=${word}: )\\d+|\\d+(?= ${word})`).exec(line)?.[0] ?? 0)
  return { passed: count('pass'), failed: count('fail'), skipped: count('skip') + count('todo') }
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

/** Runs `hotpair` commands as child processes, against members in the test process. */

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import type { Test } from 'tap'
import { soon } from '../member/support.js'
import { openServedPair, type ServedPair } from '../operator/support.js'

const program = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url))

export interface Running {
  readonly child: ChildProcessWithoutNullStreams
  /** The output so far. */
  out: string
  err: string
  /** Resolves when the process has exited. */
  readonly ended: Promise<{
    readonly code: number | null
    readonly out: string
    readonly err: string
  }>
}

/** Keeps variables such as HOTPAIR_URL in the caller's environment from affecting a command. */
const bare = { PATH: process.env['PATH'], TZ: 'UTC' }

/** Starts `hotpair` with `args`; it is killed at the end of the test. */
export function start(t: Test, args: readonly string[], env: NodeJS.ProcessEnv = {}): Running {
  return follow(t, spawn(process.execPath, [program, ...args], { env: { ...bare, ...env } }))
}

/** Like `start`, with the command line of another installation. */
export function startProgram(t: Test, path: string, args: readonly string[]): Running {
  return follow(t, spawn(process.execPath, [path, ...args], { env: bare }))
}

/** Like `start`, as the arguments of `launcher`, which ends with Node.js and its options. */
export function startUnder(
  t: Test,
  [command, ...launcher]: readonly [string, ...string[]],
  args: readonly string[],
): Running {
  return follow(t, spawn(command, [...launcher, program, ...args], { env: bare }))
}

/** Runs a command in a pseudo-terminal and exits with its exit code. */
const terminal = 'import os, pty, sys; sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))'

/** Like `start`, in a terminal: `child.stdin` is the keyboard, and `out` has all output. */
export function startAtTerminal(t: Test, args: readonly string[]): Running {
  const command = ['-c', terminal, process.execPath, program, ...args]
  return follow(t, spawn('python3', command, { env: bare }))
}

function follow(t: Test, child: ChildProcessWithoutNullStreams): Running {
  t.teardown(() => child.kill('SIGKILL'))
  const ended = once(child, 'close').then(([code]) => ({
    code,
    out: running.out,
    err: running.err,
  }))
  const running: Running = { child, out: '', err: '', ended }
  child.stdout.setEncoding('utf8').on('data', (text) => {
    running.out += text
  })
  child.stderr.setEncoding('utf8').on('data', (text) => {
    running.err += text
  })
  return running
}

/** The message of a command whose first status query timed out, so that it did nothing. */
const timedOut = /has not answered within [24]000 ms/
/** A busy machine may cause this many timeouts in a row. More mean that nothing will reply. */
const maxAttempts = 5

/** Runs a command to completion, and retries if its first query timed out. */
export async function hotpair(t: Test, args: readonly string[], env?: NodeJS.ProcessEnv) {
  for (let run = 1; ; run += 1) {
    const ended = await soon(start(t, args, env).ended, `hotpair ${args.join(' ')} has ended`)
    if (run === maxAttempts || !timedOut.test(ended.err)) return ended
    t.comment(ended.err)
  }
}

/**
 * For a pair whose roles only a command may change: any thread of a busy machine may stall for a
 * second, which must not count as a failure.
 */
export const patient = { windowMs: 2_500, startWindowMs: 2_500 } as const

/** A pair in sync with both operator endpoints; `urls` has a's address first. */
export async function openOperated(
  t: Test,
  options?: Parameters<typeof openServedPair>[1],
): Promise<ServedPair & { readonly urls: readonly [string, string] }> {
  const pair = await openServedPair(t, options, patient)
  return { ...pair, urls: [new URL(pair.a.url).host, new URL(pair.b.url).host] }
}

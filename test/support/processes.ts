/** Child processes that end with their test, and whose output is printed if it fails. */

import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import type { Test } from 'tap'
import { soon } from './timing.js'

export const cli = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url))

/** The owner of processes and folders: a test, or a run of the nemesis. */
export type Scope = Pick<Test, 'teardown' | 'passing' | 'comment' | 'fail'>

export interface Running {
  readonly child: ChildProcess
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
const bare = {
  PATH: process.env['PATH'],
  NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'],
  TZ: 'UTC',
}

/** A test that times out or crashes runs no teardown. */
const children = new Set<ChildProcess>()
process.on('exit', () => {
  for (const child of children) child.kill('SIGKILL')
})

/** The fault as JSON, in a line of the log, as a process warning, and with `--quiet`, which omits codes. */
const brokenInvariant = /(?:"code":"|[([])ERR_HOTPAIR_INVARIANT|an internal check has failed/

/** A member keeps running after a broken invariant, so nothing else might fail the test. */
export function failOnBrokenInvariant(t: Scope, line: string): void {
  if (brokenInvariant.test(line)) t.fail(`a member has broken an invariant: ${line}`)
}

export function startProcess(
  t: Scope,
  command: readonly string[],
  options: SpawnOptions = {},
): Running {
  const child = spawn(command[0], command.slice(1), {
    ...options,
    env: { ...bare, ...options.env },
  })
  children.add(child.once('exit', () => children.delete(child)))
  const ended = once(child, 'close').then(([code]) => ({ code, out: run.out, err: run.err }))
  const run: Running = { child, out: '', err: '', ended }
  for (const name of ['out', 'err'] as const) {
    let unfinished = ''
    child[`std${name}`]?.setEncoding('utf8').on('data', (text) => {
      run[name] += text
      const lines = text.split('\n')
      lines[0] = unfinished + lines[0]
      unfinished = lines.pop()
      for (const line of lines) failOnBrokenInvariant(t, line)
    })
  }
  t.teardown(async () => {
    const state = child.signalCode ?? child.exitCode ?? 'running'
    if (!t.passing()) t.comment(`${command.join(' ')} (${state})\n${tail(run.out)}${tail(run.err)}`)
    if (child.kill('SIGKILL')) await once(child, 'exit')
  })
  return run
}

/** The last lines of each type, so that an application's output does not displace the events. */
function tail(text: string): string {
  const counts = new Map<string | undefined, number>()
  const isRecent = (line: string) => {
    const type = /"type":"(.*?)"/.exec(line)?.[1]
    const count = (counts.get(type) ?? 0) + 1
    counts.set(type, count)
    return count <= (type ? 10 : 40)
  }
  return text.split('\n').reverse().filter(isRecent).reverse().join('\n')
}

/** Starts a Node.js program. */
export function startProgram(t: Scope, path: string, args: readonly string[], env = {}): Running {
  return startProcess(t, [process.execPath, path, ...args], { env })
}

/** Starts `hotpair`. */
export function start(t: Scope, args: readonly string[], env?: NodeJS.ProcessEnv): Running {
  return startProgram(t, cli, args, env)
}

/** Like `start`, as the arguments of `launcher`, which ends with Node.js and its options. */
export function startUnder(t: Test, launcher: readonly string[], args: readonly string[]): Running {
  return startProcess(t, [...launcher, cli, ...args])
}

/** Runs a command in a pseudo-terminal and exits with its exit code. */
const terminal = 'import os, pty, sys; sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))'

/** Like `start`, in a terminal: `child.stdin` is the keyboard, and `out` has all output. */
export function startAtTerminal(t: Test, args: readonly string[]): Running {
  return startUnder(t, ['python3', '-c', terminal, process.execPath], args)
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

/**
 * Starts the unit of a member as a process of its own: the same program as `hotpair unit`.
 *
 * A unit that a server has started ends with it when it closes, and outlives it when it dies: for
 * `lingerMs`, in which the server may be started again.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { createConnection, Socket } from 'node:net'
import { fileURLToPath } from 'node:url'
import { reasonOf } from '../api/errors.js'
import { environmentForOthers } from '../config/environment.js'

/** How long a unit stays whose server has died, unless another one comes. */
const lingerMs = 10_000

/** Characters of what a unit says at its end that are kept: some sentences. */
const mostSaid = 2_000

/**
 * Starts a unit that listens at `path`, apart from this process: it outlives it. `ended` is told
 * why, if it ends while this process lives; the first sentence is that of the refusal, if one is.
 */
export function startUnit(path: string, ended: (why: string) => void): void {
  const program = fileURLToPath(new URL('../cli/main.js', import.meta.url))
  const args = [program, 'unit', '--socket', path, '--once', '--linger', String(lingerMs)]
  let child: ChildProcess
  try {
    child = spawn(process.execPath, [...args, '--quiet'], {
      detached: true,
      stdio: ['ignore', 'ignore', 'pipe'],
      cwd: '/',
      env: environmentForOthers(),
    })
  } catch (error) {
    // Node.js throws some failures, such as ENOMEM, and emits others.
    return ended(reasonOf(error))
  }
  let said = ''
  // Without a free descriptor there is no pipe.
  child.stderr?.setEncoding('utf8').on('data', (text: string) => {
    said = (said + text).slice(0, mostSaid)
  })
  // Whatever becomes of the pipe, it is not this process's concern.
  child.stderr?.on('error', () => {})
  child.on('error', (error) => ended(reasonOf(error)))
  // After the last of what it has said.
  child.on('close', (code, signal) => {
    if (child.pid !== undefined) ended(said.trim() || `with ${signal ?? `code ${code}`}`)
  })
  child.unref()
  // A pipe is a socket: neither it nor the child keeps this process alive.
  if (child.stderr instanceof Socket) child.stderr.unref()
}

/**
 * Starts a unit unless one listens at `path`, as that of a service manager does again. To start a
 * process stops this one, its beats too, while the kernel copies the map of its memory: some 50 ms
 * a gigabyte.
 */
export function ensureUnit(path: string, ended: (why: string) => void): void {
  const look = createConnection(path, () => look.destroy())
  look.on('error', () => startUnit(path, ended))
}

/** Ends the unit `pid` by SIGKILL, unless it is gone already. */
export function endUnit(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL')
  } catch {
    // Then its connection ends by itself.
  }
}

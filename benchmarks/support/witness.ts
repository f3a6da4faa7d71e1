/** Runs `hotpair witness` for the measured pair. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { secret } from './orders.js'

const command = fileURLToPath(import.meta.resolve('#lib/cli/main.js'))

/** Resolves when the witness listens. It keeps its settings and records below `folder`. */
export async function startWitness(
  listen: string,
  folder: string,
  wrapper: readonly string[] = [],
) {
  const [config, secretFile] = [join(folder, 'witness.json'), join(folder, 'secret')]
  const settings = { listen, folder: join(folder, 'records'), pairs: { bench: { secretFile } } }
  mkdirSync(folder, { recursive: true })
  writeFileSync(secretFile, secret, { mode: 0o600 })
  writeFileSync(config, JSON.stringify(settings))
  const [program = '', ...args] = [...wrapper, process.execPath, command, 'witness']
  const child = spawn(program, [...args, '--config', config], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const kill = () => void child.kill('SIGKILL')
  process.once('exit', kill)
  const ended = once(child, 'exit')
  const hasStarted = await Promise.race([once(child.stdout, 'data'), ended.then(() => false)])
  if (!hasStarted) throw new Error('the witness did not start')
  return {
    pid: child.pid,
    async end(): Promise<void> {
      process.off('exit', kill)
      kill()
      await ended
    },
  }
}

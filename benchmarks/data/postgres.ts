/** A PostgreSQL primary with a synchronous standby, from the system's installation. */

import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chownSync, existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onePort } from '../support/ports.js'

const startTimeoutMs = 60_000
/** Where Debian keeps each version's programs. */
const versionsFolder = '/usr/lib/postgresql'

const programs: string | undefined = (existsSync(versionsFolder) ? readdirSync(versionsFolder) : [])
  .toSorted((one, other) => Number(other) - Number(one))
  .map((version) => join(versionsFolder, version, 'bin'))
  .find((folder) => existsSync(join(folder, 'postgres')))

/** Why PostgreSQL cannot run here. */
export const postgresObstacle: string | undefined = programs
  ? undefined
  : "Debian's postgresql is not installed"

/** PostgreSQL refuses to run as root. */
function account(): { uid: number; gid: number } | undefined {
  const idOf = (flag: string) => Number(execFileSync('id', [flag, 'postgres']))
  return process.getuid?.() === 0 ? { uid: idOf('-u'), gid: idOf('-g') } : undefined
}

export class Postgres {
  readonly pids = { primary: 0, standby: 0 }
  readonly #folder = mkdtempSync(join(tmpdir(), 'hotpair-bench-'))
  readonly #options = { ...account(), cwd: this.#folder }
  readonly #servers: ChildProcess[] = []
  /** SIGKILL would leave the child processes running. */
  readonly #quit = () => {
    for (const server of this.#servers) server.kill('SIGQUIT')
  }

  /** Resolves with the primary's port, once its commits wait for the standby's disk. */
  async start(): Promise<number> {
    const { uid, gid } = this.#options
    const [port, standbyPort] = [await onePort(), await onePort()]
    process.once('exit', this.#quit)
    if (uid !== undefined && gid !== undefined) chownSync(this.#folder, uid, gid)
    this.#run('initdb', '--pgdata=primary --username=postgres --auth=trust --no-sync')
    await this.#serve('primary', port, /ready to accept connections/)
    this.#run(
      'pg_basebackup',
      `--pgdata=standby --username=postgres --host=127.0.0.1 --port=${port} -R --checkpoint=fast`,
    )
    await this.#serve('standby', standbyPort, /started streaming WAL/)
    return port
  }

  async end(): Promise<void> {
    const running = this.#servers.filter(
      ({ exitCode, signalCode }) => (exitCode ?? signalCode) === null,
    )
    process.off('exit', this.#quit)
    this.#quit()
    await Promise.all(running.map((server) => once(server, 'exit')))
    rmSync(this.#folder, { recursive: true, force: true })
  }

  #run(program: string, args: string): void {
    execFileSync(`${programs}/${program}`, args.split(' '), { ...this.#options, stdio: 'pipe' })
  }

  #serve(role: 'primary' | 'standby', port: number, ready: RegExp): Promise<void> {
    const settings = [
      `--port=${port}`,
      '--listen_addresses=127.0.0.1',
      '--unix_socket_directories=',
      '--synchronous_standby_names=*',
      '--lc_messages=C',
    ]
    const server = spawn(`${programs}/postgres`, ['-D', role, ...settings], {
      ...this.#options,
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    this.#servers.push(server)
    this.pids[role] = server.pid ?? 0
    let log = ''
    return new Promise((resolve, reject) => {
      const fail = () => reject(new Error(`postgres did not start: ${log}`))
      setTimeout(fail, startTimeoutMs).unref()
      server.once('error', reject).once('exit', fail)
      server.stderr.setEncoding('utf8').on('data', (text: string) => {
        log += text
        if (ready.test(log)) resolve()
      })
    })
  }
}

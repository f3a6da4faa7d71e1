/** A Redis primary with one replica, started from the system's `redis-server`. */

import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onePort } from '../support/ports.js'

const startTimeoutMs = 120_000
const certificateRequest = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes
  -subj /CN=bench -keyout key.pem -out cert.pem`

type Role = 'primary' | 'replica'

export class Redis {
  readonly ports: Record<Role, number> = { primary: 0, replica: 0 }
  readonly #byRole = new Map<Role, ChildProcess | undefined>()
  #logOptions: readonly string[] = []
  /** The primary's port for replication over TLS. Clients use plain TCP, as hotpair's do. */
  #tlsPort: number | undefined
  readonly #folder = mkdtempSync(join(tmpdir(), 'hotpair-bench-'))
  readonly #servers: ChildProcess[] = []
  readonly #kill = () => {
    for (const server of this.#servers) server.kill('SIGKILL')
  }

  /** Resolves with the primary's port once the replica is in sync. Default: in memory only. */
  async start({ isDurable = false, fsync = 'always', hasTls = false } = {}): Promise<number> {
    process.once('exit', this.#kill)
    if (isDurable) this.#logOptions = ['--appendonly', 'yes', '--appendfsync', fsync]
    if (hasTls) {
      execFileSync('openssl', certificateRequest.split(/\s+/), { cwd: this.#folder, stdio: 'pipe' })
      this.#tlsPort = await onePort()
    }
    for (const role of ['primary', 'replica'] as const) {
      this.ports[role] = await onePort()
      await this.startAs(role)
    }
    return this.ports.primary
  }

  /** Resolves when the primary takes writes, or the replica is in sync. */
  startAs(role: Role): Promise<void> {
    const folder = join(this.#folder, role)
    const [own, ready] =
      role === 'primary'
        ? [['--repl-diskless-sync-delay', '0'], /Ready to accept/]
        : [['--replicaof', '127.0.0.1', `${this.#tlsPort ?? this.ports.primary}`], /with success/]
    mkdirSync(folder, { recursive: true })
    const started = this.#serve(
      this.ports[role],
      [...own, '--dir', folder, ...this.#logOptions, ...this.#tlsOptions(role)],
      ready,
    )
    this.#byRole.set(role, this.#servers.at(-1))
    return started
  }

  async kill(role: Role, { losesDisk = false } = {}): Promise<void> {
    const server = this.#byRole.get(role)
    if (server?.kill('SIGKILL')) await once(server, 'exit')
    if (losesDisk) rmSync(join(this.#folder, role), { recursive: true })
  }

  pidOf(role: Role): number | undefined {
    return this.#byRole.get(role)?.pid
  }

  /** Starts three Sentinels for the primary at `port`, and resolves once they know each other. */
  async startSentinels(port: number): Promise<number[]> {
    const ports = [await onePort(), await onePort(), await onePort()]
    const settings = [
      `sentinel monitor bench 127.0.0.1 ${port} 2`,
      'sentinel down-after-milliseconds bench 100',
      // A split vote is repeated after twice this time.
      'sentinel failover-timeout bench 1000',
    ]
    const started = ports.map((own) => {
      const file = join(this.#folder, `sentinel-${own}.conf`)
      writeFileSync(file, `${settings.join('\n')}\n`)
      return this.#serve(own, ['--sentinel'], /^(?=.*\+slave)(.*\+sentinel ){2}/s, file)
    })
    await Promise.all(started)
    return ports
  }

  async end(): Promise<void> {
    const running = this.#servers.filter(
      ({ exitCode, signalCode }) => (exitCode ?? signalCode) === null,
    )
    process.off('exit', this.#kill)
    this.#kill()
    await Promise.all(running.map((server) => once(server, 'exit')))
    rmSync(this.#folder, { recursive: true, force: true })
  }

  #tlsOptions(role: Role): string[] {
    if (this.#tlsPort === undefined) return []
    const [cert, key] = [join(this.#folder, 'cert.pem'), join(this.#folder, 'key.pem')]
    const own =
      role === 'primary' ? ['--tls-port', `${this.#tlsPort}`] : ['--tls-replication', 'yes']
    return [...own, '--tls-cert-file', cert, '--tls-key-file', key, '--tls-ca-cert-file', cert]
  }

  #serve(port: number, args: readonly string[], ready: RegExp, file?: string): Promise<void> {
    const common = ['--bind', '127.0.0.1', '--port', `${port}`, '--dir', this.#folder]
    const first = file === undefined ? ['--save', ''] : [file]
    const server = spawn('redis-server', [...first, ...common, ...args], {
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    this.#servers.push(server)
    let log = ''
    return new Promise((resolve, reject) => {
      const fail = () => reject(new Error(`redis-server did not start: ${log}`))
      setTimeout(fail, startTimeoutMs).unref()
      server.once('error', reject).once('exit', fail)
      server.stdout.setEncoding('utf8').on('data', (text: string) => {
        log += text
        if (ready.test(log)) resolve()
      })
    })
  }
}

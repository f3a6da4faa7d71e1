/** A Redis primary with one replica, started from the system's `redis-server`. */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onePort } from '../support/ports.js'

const startTimeoutMs = 20_000

export class Redis {
  readonly #folder = mkdtempSync(join(tmpdir(), 'hotpair-bench-'))
  readonly #servers: ChildProcess[] = []
  readonly #kill = () => {
    for (const server of this.#servers) server.kill('SIGKILL')
  }

  /** Resolves with the primary's port once the replica is in sync. Default: in memory only. */
  async start({ isDurable = false } = {}): Promise<number> {
    process.once('exit', this.#kill)
    const port = await onePort()
    const log = (name: string) =>
      isDurable ? ['--appendonly', 'yes', '--appendfsync', 'always', '--appenddirname', name] : []
    const replica = ['--replicaof', '127.0.0.1', `${port}`, ...log('replica')]
    await this.#serve(
      port,
      ['--repl-diskless-sync-delay', '0', ...log('primary')],
      /Ready to accept/,
    )
    await this.#serve(await onePort(), replica, /with success/)
    return port
  }

  get primaryPid(): number | undefined {
    return this.#servers[0]?.pid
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

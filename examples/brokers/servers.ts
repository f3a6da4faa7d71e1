/** Starts `mosquitto`, `nats-server` and `etcd` on loopback, for the examples, tests and benchmarks. */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePorts } from '../demo/ports.js'

const startTimeoutMs = 20_000
const running = new Set<ChildProcess>()
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL')
})

/** One server process, with a temporary folder that outlasts its restarts. */
export class BrokerServer {
  readonly port: number
  readonly folder: string = mkdtempSync(join(tmpdir(), 'hotpair-broker-'))
  /** The content of its configuration file at the next `start`. */
  config = ''
  readonly #program: string
  #child: ChildProcess | undefined

  constructor(program: 'mosquitto' | 'nats-server' | 'etcd', port: number) {
    this.#program = program
    this.port = port
    // Started by root, mosquitto switches to a user of its own.
    chmodSync(this.folder, 0o777)
  }

  get address(): string {
    return `127.0.0.1:${this.port}`
  }

  get pid(): number | undefined {
    return this.#child?.pid
  }

  /** Resolves when it accepts connections. */
  async start(): Promise<this> {
    const path = join(this.folder, 'broker.conf')
    writeFileSync(path, this.config)
    // Debian installs the brokers in /usr/sbin.
    const env = { ...process.env, PATH: `${process.env['PATH']}:/usr/sbin` }
    const flag = this.#program === 'etcd' ? '--config-file' : '-c'
    const child = spawn(this.#program, [flag, path], { env, stdio: ['ignore', 'ignore', 'pipe'] })
    let log = ''
    child.stderr.on('data', (text) => {
      log = `${log}${text}`.slice(-2_000)
    })
    await once(child, 'spawn').catch((cause) => {
      throw new Error(`install ${this.#program}, for example with apt-get`, { cause })
    })
    this.#child = child
    running.add(child)
    child.once('exit', () => running.delete(child))
    const deadline = Date.now() + startTimeoutMs
    while (!(await isListening(this.port))) {
      if (!running.has(child) || Date.now() > deadline) {
        throw new Error(`${this.#program} did not start: ${log}`)
      }
      await sleep(20)
    }
    return this
  }

  /** With SIGTERM, mosquitto saves its sessions first. */
  async stop(signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL'): Promise<void> {
    const child = this.#child
    if (child === undefined || !running.has(child)) return
    child.kill(signal)
    await once(child, 'exit')
  }

  /** Stops it and removes its data. */
  async close(): Promise<void> {
    await this.stop()
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 })
  }
}

function isListening(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1')
    socket.once('error', () => resolve(false))
    socket.once('connect', () => {
      socket.destroy()
      resolve(true)
    })
  })
}

/** `extra` has further lines of mosquitto.conf, which override the ones here. */
export async function startMosquitto(extra = ''): Promise<BrokerServer> {
  const server = new BrokerServer('mosquitto', await freePorts(1, []))
  server.config = `listener ${server.port} 127.0.0.1
allow_anonymous true
persistence true
persistence_location ${server.folder}/
max_queued_messages 1000000
set_tcp_nodelay true
${extra}
`
  return server.start()
}

/** One server with JetStream, or a cluster. `extra` has further lines of each server's file. */
export async function startNats(count = 1, extra = ''): Promise<BrokerServer[]> {
  const first = await freePorts(2 * count, [])
  const routes = Array.from(
    { length: count },
    (_, at) => `"nats://127.0.0.1:${first + count + at}"`,
  )
  const servers = routes.map((_, at) => {
    const server = new BrokerServer('nats-server', first + at)
    const listen = `127.0.0.1:${first + count + at}`
    const cluster = `cluster { name: c, listen: "${listen}", routes: [${routes.join(', ')}] }`
    server.config = `server_name: n${at}
listen: "${server.address}"
jetstream { store_dir: "${server.folder}" }
${count > 1 ? cluster : ''}
${extra}
`
    return server
  })
  return Promise.all(servers.map((server) => server.start()))
}

export async function startEtcd(): Promise<BrokerServer> {
  const server = new BrokerServer('etcd', await freePorts(2, []))
  const [client, peer] = [`http://${server.address}`, `http://127.0.0.1:${server.port + 1}`]
  server.config = JSON.stringify({
    'data-dir': join(server.folder, 'data'),
    'listen-client-urls': client,
    'advertise-client-urls': client,
    'listen-peer-urls': peer,
    'initial-advertise-peer-urls': peer,
    'initial-cluster': `default=${peer}`,
    'enable-grpc-gateway': true,
  })
  return server.start()
}

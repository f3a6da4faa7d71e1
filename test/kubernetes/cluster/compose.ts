/** Stands in for `docker compose up`. The real Compose reads and validates the file. */

import fs from 'node:fs'
import { connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { Container, type Mount } from './container.js'
import { path, sh, until } from './host.js'
import { buildImage, findImage } from './image.js'
import type { Network } from './network.js'

export class Compose {
  readonly containers = new Map<string, Container>()
  /** Of the containers that were stopped. */
  readonly exitCodes: (number | null)[] = []
  readonly #ips = new Map<string, string>()
  readonly #network: Network
  #project

  constructor(network: Network) {
    this.#network = network
  }

  /** `up --build --wait`, for all services or for `--no-deps NAME`. */
  async up(args: readonly string[]): Promise<void> {
    await sh(`docker-compose ${args.join(' ')} --help`)
    this.#project = JSON.parse(await sh('docker-compose config --format json'))
    await buildImage('compose')
    const names = args.includes('--no-deps') ? args.slice(-1) : Object.keys(this.#project.services)
    for (const name of names) {
      await this.stop(name)
      await this.start(name)
    }
    await this.untilHealthy(names)
  }

  async untilHealthy(names: readonly string[]): Promise<void> {
    for (const name of names) {
      const [, ...command] = this.#project.services[name].healthcheck.test
      const check = (done) => this.containers.get(name).exec(command).on('exit', done)
      await until(`${name} is healthy`, async () => (await new Promise(check)) === 0)
    }
  }

  async stop(name: string): Promise<void> {
    const container = this.containers.get(name)
    if (container === undefined || container.hasExited) return
    const [, minutes, seconds] = /(\d+)m(\d+)s/.exec(this.#project.services[name].stop_grace_period)
    this.exitCodes.push(await container.stop(60_000 * minutes + 1_000 * seconds))
  }

  /** Starts the service at a new address. */
  async start(name: string): Promise<void> {
    const { command, environment = {}, ports = [] } = this.#project.services[name]
    if (this.#ips.has(name)) await this.#network.removeHost(this.#ips.get(name))
    else for (const port of ports) this.#publish(name, port)
    const ip = await this.#network.addHost()
    this.#ips.set(name, ip)
    this.#network.publish(new Map([...this.#ips].map(([each, ip]) => [each, [ip]])))
    const image = findImage('compose')
    const container = await Container.start({
      image,
      command: [...image.entrypoint, ...command],
      env: environment,
      user: image.user,
      mounts: await this.#mounts(name),
      ip,
      etc: { hosts: '127.0.0.1 localhost\n', 'resolv.conf': this.#network.resolvConf },
      log: path(`${name}.log`),
    })
    this.containers.set(name, container)
  }

  async #mounts(name: string): Promise<Mount[]> {
    const service = this.#project.services[name]
    const mounts: Mount[] = ['configs', 'secrets'].flatMap((kind) =>
      service[kind].map(({ source, target }) => {
        return { source: this.#project[kind][source].file, target, isReadOnly: true }
      }),
    )
    for (const { source, target } of service.volumes) {
      const folder = path(`volume-${source}`)
      if (!fs.existsSync(folder)) await sh(`cp -a ${findImage('compose').root}${target} ${folder}`)
      mounts.push({ source: folder, target })
    }
    for (const target of service.tmpfs) {
      const source = fs.mkdtempSync(path('tmpfs-'))
      fs.chmodSync(source, 0o1777)
      mounts.push({ source, target })
    }
    return mounts
  }

  #publish(name: string, { host_ip, published, target }): void {
    createServer({ noDelay: true }, (socket) => {
      const onward = connect({ port: target, host: this.#ips.get(name), noDelay: true })
      pipeline(socket, onward, socket, () => {})
    })
      .listen(Number(published), host_ip)
      .unref()
  }
}

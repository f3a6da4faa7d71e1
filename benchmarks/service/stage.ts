/** The processes of one measurement of a service: its members, their client, and the peers. */

import { join } from 'node:path'
import type { ServiceOptions } from 'hotpair/service'
import { Postgres } from '../data/postgres.js'
import { Redis } from '../data/redis.js'
import { Child, type ChildOptions } from '../support/child.js'
import type { Namespace } from '../support/namespace.js'
import { secret } from '../support/orders.js'
import { controlPorts, onePort } from '../support/ports.js'
import { withFolders } from '../support/storage.js'
import { startWitness } from '../support/witness.js'
import type { StoreSettings } from './store.js'

export const deployed = 'hotpair, deployed'

type MemberId = 'a' | 'b'

export interface ServicePair {
  readonly members: Record<MemberId, Child>
  readonly client: Child
  readonly endpoints: readonly string[]
  /** Resolves when the members are paired. */
  primary(): Promise<MemberId>
  /** Starts a member that has ended. */
  start(member: MemberId, store?: StoreSettings): Promise<void>
}

export class Stage {
  /** What the paths of the programs are relative to. */
  base: string = import.meta.url
  /** Whether `store.js` there is the `storage.module`. */
  hasModule = true
  /** The URL of `storage.archive`. */
  archive: string | undefined
  readonly #running: { end(): Promise<void> }[] = []
  readonly #nextFolder: () => string
  readonly #namespace: Namespace | undefined

  private constructor(nextFolder: () => string, namespace: Namespace | undefined) {
    this.#nextFolder = nextFolder
    this.#namespace = namespace
  }

  /** With `namespace`, the members, the witness and the client run there. */
  static use<Result>(measure: (stage: Stage) => Promise<Result>, namespace?: Namespace) {
    return withFolders(async (nextFolder) => {
      const stage = new Stage(nextFolder, namespace)
      try {
        return await measure(stage)
      } finally {
        await Promise.all(stage.#running.map((each) => each.end()))
      }
    })
  }

  async child(path: string, [command, argument]: [string, unknown], options: ChildOptions = {}) {
    const nodeArgs = [
      '--expose-gc',
      '--disable-warning=ERR_HOTPAIR_OPEN_TOPICS',
      '--max-old-space-size=8192',
    ]
    const common = { nodeArgs, wrapper: this.#namespace?.wrapper }
    const child = await Child.start(new URL(path, this.base), { ...common, ...options })
    this.#running.push(child)
    await child.ask(command, argument)
    return child
  }

  redis(): Redis {
    const redis = new Redis()
    this.#running.push(redis)
    return redis
  }

  postgres(): Postgres {
    const postgres = new Postgres()
    this.#running.push(postgres)
    return postgres
  }

  /** Returns the client of a relay and an echo. */
  async relay(): Promise<Child> {
    const [port, next] = [await onePort(), await onePort()]
    await this.child('relay.js', ['listen', { port: next }])
    await this.child('relay.js', ['listen', { port, next }])
    return await this.child('relay.js', ['connect', port])
  }

  /** The tutorial's deployment: TLS, a witness, a record folder, and storage with a module. */
  async deployedPair(
    changes: Partial<ServiceOptions> = {},
    store: StoreSettings = {},
    sync?: 'always' | 'two copies',
  ) {
    const [address, root] = [`127.0.0.1:${await onePort()}`, this.#nextFolder()]
    const folderOf = (member: MemberId) => join(root, `data-${member}`)
    const witness = await startWitness(address, join(root, 'witness'), this.#namespace?.wrapper)
    this.#running.push(witness)
    const common = { secret, arbiter: { witness: { address } }, ...changes }
    const pair = await this.pair(common, store, (member) => ({
      folder: join(root, `record-${member}`),
      storage: {
        folder: folderOf(member),
        ...(this.hasModule && !store.hasTables && { module: new URL('store.js', this.base).href }),
        ...(sync && (sync === 'always' ? { sync } : { copies: 2 })),
        ...(this.archive && { archive: { url: this.archive } }),
      },
    }))
    return { ...pair, folderOf, witnessPid: witness.pid }
  }

  async pair(
    changes: Partial<ServiceOptions> = {},
    firstStore: StoreSettings = {},
    own?: (member: MemberId) => object,
  ): Promise<ServicePair> {
    const ports = await controlPorts()
    const addresses = { a: `127.0.0.1:${ports.a}`, b: `127.0.0.1:${ports.b}` }
    const listen = { a: `127.0.0.1:${await onePort()}`, b: `127.0.0.1:${await onePort()}` }
    const open = (member: MemberId, store = firstStore) => {
      const common = { pair: 'bench', member, members: addresses, arbiter: 'none', ...changes }
      const options = { ...common, ...own?.(member), listen: listen[member] }
      const env = { BENCH_STORE: JSON.stringify(store) }
      return this.child('member.js', ['open', options], { env, gid: this.#namespace?.gids[member] })
    }
    const members = { a: await open('a'), b: await open('b') }
    const primary = async () => {
      const [role] = await Promise.all([members.a.ask<string>('paired'), members.b.ask('paired')])
      return role === 'primary' ? 'a' : 'b'
    }
    const start = async (member: MemberId, store?: StoreSettings) => {
      members[member] = await open(member, store)
    }
    await primary()
    const endpoints = [listen.a, listen.b]
    const client = await this.child('client.js', ['hotpair', endpoints])
    return { members, client, endpoints, primary, start }
  }
}

/** Starts what `deployed` compares: two services, two Redis pairs and the relay. */

import type { Stage } from '../service/stage.js'
import type { StoreSettings } from '../service/store.js'
import type { Child } from '../support/child.js'
import type { Skipped } from '../support/findings.js'
import { isInstalled } from '../support/machine.js'

export const names = {
  strict: 'hotpair, strict',
  tables: 'hotpair, tables',
  deployedRedis: 'deployed Redis',
  bareRedis: 'bare Redis',
  rawSocket: 'bare Redis, raw socket',
  postgres: 'PostgreSQL',
  relay: 'bare Node.js relay',
} as const

export const stores: ReadonlyMap<string, StoreSettings> = new Map([
  [names.tables, { hasTables: true }],
  [names.strict, { queryMode: 'read-only' }],
])

/** Why deployed Redis cannot run here. */
export function missingForRedis(): string | undefined {
  return ['redis-server', 'openssl'].find((each) => !isInstalled(each))?.concat(' is not installed')
}

/** Whether it is a service of hotpair. */
export function isOwn(name: string): boolean {
  return stores.has(name)
}

export interface Subject {
  readonly name: string
  /** The process that makes the calls and takes the times. */
  readonly client: Child
  /** The processes whose CPU time is shown, by role. */
  readonly pids?: Readonly<Record<'client' | 'primary' | 'standby', number>>
}

export interface Service extends Subject {
  readonly primary: Child
  readonly standby: Child
  readonly endpoints: readonly string[]
}

export interface Subjects {
  readonly services: Service[]
  readonly redis: Subject[]
  /** Empty without Redis. It only sets keys. */
  readonly rawSocket: Subject[]
  readonly relay: Subject
  readonly skipped: Skipped[]
}

export async function startService(
  stage: Stage,
  [name, store]: readonly [string, StoreSettings],
  {
    sync,
    ...options
  }: { readonly sync?: 'always'; readonly http?: string; readonly maxClients?: number } = {},
): Promise<Service> {
  const pair = await stage.deployedPair(options, store, sync)
  const { client, members } = pair
  const [primary, standby] =
    (await pair.primary()) === 'a' ? [members.a, members.b] : [members.b, members.a]
  const pids = { client: client.pid, primary: primary.pid, standby: standby.pid }
  return { name, client, primary, standby, pids, endpoints: pair.endpoints }
}

async function roleChanges({ primary, standby }: Service): Promise<number> {
  return (await primary.ask<number>('roleChanges')) + (await standby.ask<number>('roleChanges'))
}

/** The result gives a note for each service in which a role has changed since this call. */
export async function watchRoles(services: readonly Service[]): Promise<() => Promise<string[]>> {
  const before = await Promise.all(services.map(roleChanges))
  return async () => {
    const after = await Promise.all(services.map(roleChanges))
    return services
      .filter((_, at) => after[at] !== before[at])
      .map(({ name }) => `The figures of ${name} are not valid: a member changed its role.`)
  }
}

async function startRedis(stage: Stage, name: string) {
  const redis = stage.redis()
  const isDeployed = name === names.deployedRedis
  const port = await redis.start({ isDurable: isDeployed, fsync: 'everysec', hasTls: isDeployed })
  const client = await stage.child('client.js', ['redis', port])
  const [primary = 0, standby = 0] = [redis.pidOf('primary'), redis.pidOf('replica')]
  return { name, client, port, pids: { client: client.pid, primary, standby } }
}

export async function startSubjects(stage: Stage): Promise<Subjects> {
  const services: Service[] = []
  for (const store of stores) services.push(await startService(stage, store))
  const subjects: Subjects = {
    services,
    redis: [],
    rawSocket: [],
    relay: { name: names.relay, client: await stage.relay() },
    skipped: [],
  }
  const missing = missingForRedis()
  if (missing === undefined) {
    const bare = await startRedis(stage, names.bareRedis)
    subjects.redis.push(await startRedis(stage, names.deployedRedis), bare)
    const client = await stage.child('../data/redis-client.js', ['connect', bare.port])
    subjects.rawSocket.push({ name: names.rawSocket, client })
  } else subjects.skipped.push({ subject: 'Redis', reason: missing })
  return subjects
}

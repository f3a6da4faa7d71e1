/** Starts what `deployed` compares: three services, two Redis pairs and the relay. */

import type { Stage } from '../service/stage.js'
import type { StoreSettings } from '../service/store.js'
import type { Child } from '../support/child.js'
import type { Skipped } from '../support/findings.js'
import { isInstalled } from '../support/machine.js'
import { installRelease } from '../support/release.js'

const version = '0.3.0'

export const names = {
  strict: 'hotpair, strict',
  tables: 'hotpair, tables',
  release: `hotpair ${version}, atomic`,
  deployedRedis: 'deployed Redis',
  bareRedis: 'bare Redis',
  rawSocket: 'bare Redis, raw socket',
  relay: 'bare Node.js relay',
} as const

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
}

export interface Subjects {
  readonly services: Service[]
  readonly redis: Subject[]
  /** Empty without Redis. It only sets keys. */
  readonly rawSocket: Subject[]
  readonly relay: Subject
  readonly skipped: Skipped[]
}

async function startService(stage: Stage, name: string, store: StoreSettings): Promise<Service> {
  stage.hasModule = !store.hasTables
  const pair = await stage.deployedPair({}, store)
  const { client, members } = pair
  const [primary, standby] =
    (await pair.primary()) === 'a' ? [members.a, members.b] : [members.b, members.a]
  const pids = { client: client.pid, primary: primary.pid, standby: standby.pid }
  return { name, client, primary, standby, pids }
}

async function startRedis(stage: Stage, name: string) {
  const redis = stage.redis()
  const isDeployed = name === names.deployedRedis
  const port = await redis.start({ isDurable: isDeployed, fsync: 'everysec', hasTls: isDeployed })
  const client = await stage.child('client.js', ['redis', port])
  const [primary = 0, standby = 0] = [redis.pidOf('primary'), redis.pidOf('replica')]
  return { name, client, port, pids: { client: client.pid, primary, standby } }
}

/** Installs the last release in `folder`. */
export async function startSubjects(stage: Stage, folder: string): Promise<Subjects> {
  const subjects: Subjects = {
    services: [
      await startService(stage, names.strict, { queryMode: 'read-only' }),
      await startService(stage, names.tables, { hasTables: true }),
    ],
    redis: [],
    rawSocket: [],
    relay: { name: names.relay, client: await stage.relay() },
    skipped: [],
  }
  const missing = ['redis-server', 'openssl'].find((program) => !isInstalled(program))
  if (missing === undefined) {
    const bare = await startRedis(stage, names.bareRedis)
    subjects.redis.push(await startRedis(stage, names.deployedRedis), bare)
    const client = await stage.child('../data/redis-client.js', ['connect', bare.port])
    subjects.rawSocket.push({ name: names.rawSocket, client })
  } else subjects.skipped.push({ subject: 'Redis', reason: `${missing} is not installed` })
  if (process.arch === 'x64') {
    stage.base = new URL('service/', installRelease(version, folder)).href
    subjects.services.push(await startService(stage, names.release, { atomic: true }))
  } else subjects.skipped.push({ subject: version, reason: 'its build is kept for x64 alone' })
  return subjects
}

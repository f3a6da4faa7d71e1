/**
 * `service`: a typed service as its client sees it, beside Redis with a replica, `WAIT 1` and
 * Sentinel. No subject uses TLS unless its name says so, and no process is pinned.
 */

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ServiceOptions } from 'hotpair/service'
import { Redis } from '../data/redis.js'
import { pairedRatio } from '../data/subjects.js'
import { Child } from '../support/child.js'
import {
  atLeast,
  atMost,
  type Benchmark,
  countOf,
  type Findings,
  type Row,
  type Scale,
  type Target,
} from '../support/findings.js'
import { isInstalled } from '../support/machine.js'
import { secret } from '../support/orders.js'
import { controlPorts, onePort } from '../support/ports.js'
import { median, summarize } from '../support/statistics.js'
import { withFolders } from '../support/storage.js'
import { startWitness } from '../support/witness.js'

const storeModule = new URL('store.js', import.meta.url).href
const bytes = 256
const depth = 1_024
const library = 'Redis, ioredis'
const bare = 'Redis, bare socket'
const floor = 'bare Node.js relay'
const deployed = 'hotpair, deployed'
const shortWindow = 'hotpair, deployed, 20/100 ms'
const withoutDisk = 'hotpair, no arbiter or disk'
const sentinel = 'Sentinel at 100 ms, ioredis'
/** Time for a restarted member's warm-up, and for clients to reconnect to it. */
const settleMs = 1_500

type Part = Pick<Findings, 'rows' | 'targets'>

/** The processes of one measurement. */
class Stage {
  readonly #running: { end(): Promise<void> }[] = []

  static async use<Result>(measure: (stage: Stage) => Promise<Result>): Promise<Result> {
    const stage = new Stage()
    try {
      return await measure(stage)
    } finally {
      await Promise.all(stage.#running.map((each) => each.end()))
    }
  }

  async child(path: string, command: string, argument: unknown): Promise<Child> {
    const child = await Child.start(new URL(path, import.meta.url), { nodeArgs: ['--expose-gc'] })
    this.#running.push(child)
    await child.ask(command, argument)
    return child
  }

  redis(): Redis {
    const redis = new Redis()
    this.#running.push(redis)
    return redis
  }

  /** Returns the client of a relay and an echo. */
  async relay(): Promise<Child> {
    const [port, next] = [await onePort(), await onePort()]
    await this.child('relay.js', 'listen', { port: next })
    await this.child('relay.js', 'listen', { port, next })
    return await this.child('relay.js', 'connect', port)
  }

  /** The tutorial's deployment: a witness, a record folder, and storage with a module. */
  async deployedPair(changes: Partial<ServiceOptions>, folder: string) {
    const address = `127.0.0.1:${await onePort()}`
    this.#running.push(await startWitness(address, join(folder, 'witness')))
    return await this.pair({ ...changes, arbiter: { witness: { address } } }, (member) => ({
      folder: join(folder, `record-${member}`),
      storage: { folder: join(folder, `data-${member}`), module: storeModule },
    }))
  }

  async pair(changes: Partial<ServiceOptions> = {}, own?: (member: string) => object) {
    const ports = await controlPorts()
    const addresses = { a: `127.0.0.1:${ports.a}`, b: `127.0.0.1:${ports.b}` }
    const listen = { a: `127.0.0.1:${await onePort()}`, b: `127.0.0.1:${await onePort()}` }
    const start = (member: 'a' | 'b') => {
      const options = { pair: 'bench', member, members: addresses, arbiter: 'none', ...changes }
      return this.child('member.js', 'open', {
        ...options,
        ...own?.(member),
        listen: listen[member],
      })
    }
    const members = { a: await start('a'), b: await start('b') }
    const primary = async () => {
      const [role] = await Promise.all([members.a.ask<string>('paired'), members.b.ask('paired')])
      return role === 'primary' ? 'a' : 'b'
    }
    await primary()
    const client = await this.child('client.js', 'hotpair', [listen.a, listen.b])
    return { members, client, primary, start }
  }
}

async function speed(stage: Stage, scale: Scale, signal: AbortSignal): Promise<Part> {
  const clients = new Map([
    ['hotpair', (await stage.pair()).client],
    ['hotpair, TLS between members', (await stage.pair({ secret })).client],
  ])
  const peers = isInstalled('redis-server') ? [library, bare] : []
  if (peers.length > 0) {
    const port = await stage.redis().start()
    clients.set(library, await stage.child('client.js', 'redis', port))
    clients.set(bare, await stage.child('../data/redis-client.js', 'connect', port))
  }
  const inBlocks = async <Value>(name: string, count: number, [warm, blocks]: [number, number]) => {
    const values = new Map([...clients.keys()].map((subject): [string, Value[]] => [subject, []]))
    for (let block = scale.isQuick ? 0 : -warm; block < (scale.isQuick ? 1 : blocks); block++) {
      for (const [subject, client] of clients) {
        signal.throwIfAborted()
        const value = await client.ask<Value>(name, { count, bytes, depth })
        if (block >= 0) values.get(subject)?.push(value)
      }
    }
    return values
  }
  clients.set(floor, await stage.relay())
  const times = await inBlocks<Float64Array>('ping', 500, [30, 40])
  clients.delete(floor)
  const rates = await inBlocks<number>('stream', scale.isQuick ? 5_000 : 200_000, [1, 10])
  const medians = (subject: string) => times.get(subject)?.map(median) ?? []
  const rate = (subject: string) => rates.get(subject) ?? []
  return {
    rows: [
      ...[...times].map(([subject, blocks]): Row => {
        const all = blocks.flatMap((block) => [...block])
        return { subject, case: 'one call at a time', unit: 'µs', ...summarize(all) }
      }),
      ...[...rates].map(([subject, values]): Row => {
        return { subject, case: '1,024 outstanding', unit: '/s', ...summarize(values) }
      }),
    ],
    targets: peers.flatMap((peer): Target[] => [
      atMost(`call p50 / ${peer}`, pairedRatio(medians('hotpair'), medians(peer)), 1),
      atLeast(`pipelined calls / ${peer}`, pairedRatio(rate('hotpair'), rate(peer)), 1),
    ]),
  }
}

type Fault = 'SIGKILL' | 'SIGSTOP'

const warmUp = ({ isQuick }: Scale) => ({ count: isQuick ? 100 : 3_000, bytes, depth })

interface Failover {
  readonly subject: string
  readonly fault: Fault
  readonly count: number
  readonly timing?: Partial<ServiceOptions>
}

const failovers: readonly Failover[] = [
  { subject: deployed, fault: 'SIGKILL', count: 15 },
  { subject: withoutDisk, fault: 'SIGKILL', count: 15 },
  { subject: sentinel, fault: 'SIGKILL', count: 5 },
  { subject: deployed, fault: 'SIGSTOP', count: 5 },
  { subject: shortWindow, fault: 'SIGSTOP', count: 5, timing: { heartbeatMs: 20, windowMs: 100 } },
  { subject: sentinel, fault: 'SIGSTOP', count: 5 },
]

function ownPauses({ subject, fault, count, timing }: Failover, scale: Scale, signal: AbortSignal) {
  const measure = async (stage: Stage, folder: string) => {
    const options = { secret, ...timing }
    const { members, client, primary, start } = await (subject === withoutDisk
      ? stage.pair(options)
      : stage.deployedPair(options, folder))
    const pauses: number[] = []
    while (pauses.length < countOf(scale, count, 1)) {
      const victim = await primary()
      await sleep(settleMs, undefined, { signal })
      await client.ask('ping', warmUp(scale))
      pauses.push(await client.ask<number>('pause', { pid: members[victim].pid, fault }))
      await members[victim].end()
      members[victim] = await start(victim)
    }
    return pauses
  }
  return withFolders((next) => Stage.use((stage) => measure(stage, next())))
}

async function sentinelPauses({ fault, count }: Failover, scale: Scale, signal: AbortSignal) {
  const pauses: number[] = []
  while (pauses.length < (scale.isQuick ? 1 : count)) {
    signal.throwIfAborted()
    await Stage.use(async (stage) => {
      const redis = stage.redis()
      const ports = await redis.startSentinels(await redis.start())
      const client = await stage.child('client.js', 'sentinel', ports)
      await client.ask('ping', warmUp(scale))
      pauses.push(await client.ask<number>('pause', { pid: redis.primaryPid, fault }))
    })
  }
  return pauses
}

/** A frozen process answers no packet, so its peer sees what it would after the loss of a host. */
async function pause(scale: Scale, signal: AbortSignal): Promise<Part> {
  const cases = { SIGKILL: 'longest call at kill -9', SIGSTOP: 'longest call at SIGSTOP' }
  const rows: Row[] = []
  for (const failover of failovers) {
    const { subject, fault } = failover
    if (subject === sentinel && !isInstalled('redis-server')) continue
    if (scale.isQuick && fault === 'SIGSTOP') continue
    const pauses = await (subject === sentinel ? sentinelPauses : ownPauses)(
      failover,
      scale,
      signal,
    )
    rows.push({ subject, case: cases[fault], unit: 'ms', ...summarize(pauses) })
  }
  const share = (own: string, fault: Fault, bound: number) => {
    const [ours, theirs] = [own, sentinel].map(
      (subject) => rows.find((row) => row.subject === subject && row.case === cases[fault])?.p50,
    )
    if (ours === undefined || theirs === undefined) return []
    return [atMost(`${cases[fault]}, deployed: % of Sentinel's`, (100 * ours) / theirs, bound)]
  }
  return {
    rows,
    targets: [...share(deployed, 'SIGKILL', 1), ...share(shortWindow, 'SIGSTOP', 100)],
  }
}

/** The first round of clients fills the table of sessions, which has a bound of 10,000. */
async function memory(stage: Stage, { isQuick }: Scale): Promise<Part> {
  const { members, client } = await stage.pair()
  const [calls, clients] = isQuick ? [5_000, 100] : [1_000_000, 20_000]
  const rows: Row[] = []
  const after = async (what: string, command: string, argument: unknown) => {
    await client.ask(command, argument)
    const sizes = await Promise.all(
      [members.a, members.b].map((each) => each.ask<number>('memory')),
    )
    rows.push({
      subject: 'hotpair',
      case: `memory after ${what}`,
      unit: 'MiB',
      ...summarize(sizes),
    })
    return Math.max(...sizes)
  }
  const [callsText, clientsText] = [calls, clients].map((count) => count.toLocaleString('en-US'))
  const warm = await after('a warm-up', 'stream', { count: calls / 10, bytes, depth })
  const called = await after(`${callsText} calls`, 'stream', { count: calls, bytes, depth })
  const filled = await after(`${clientsText} clients`, 'clients', clients)
  const again = await after(`${clientsText} more clients`, 'clients', clients)
  return {
    rows,
    targets: [
      atMost('memory after / before the calls', called / warm, 1.1),
      atMost('memory after / before more clients', again / filled, 1.1),
    ],
  }
}

export const service: Benchmark = {
  name: 'service',
  what: 'calls of a typed service: latency, rate, pause at a kill, and memory',
  async run(scale, signal) {
    const parts = [
      await Stage.use((stage) => speed(stage, scale, signal)),
      await pause(scale, signal),
      await Stage.use((stage) => memory(stage, scale)),
    ]
    const reason = 'redis-server is not installed'
    return {
      rows: parts.flatMap(({ rows }) => rows),
      targets: parts.flatMap(({ targets }) => targets),
      skipped: isInstalled('redis-server') ? [] : [{ subject: 'Redis', reason }],
      notes: [],
    }
  },
}

/**
 * `service`: a typed service as its client sees it, beside Redis with a replica and `WAIT 1`. Only
 * the deployed pair uses TLS or a disk, and no process is pinned.
 */

import { pairedRatio } from '../data/subjects.js'
import type { Child } from '../support/child.js'
import {
  atLeast,
  atMost,
  type Benchmark,
  type Findings,
  type Row,
  type Scale,
} from '../support/findings.js'
import { isInstalled, untilIdle } from '../support/machine.js'
import { median, summarize } from '../support/statistics.js'
import { fanOut } from './fan-out.js'
import { deployed, Stage } from './stage.js'

const bytes = 256
const depth = 1_024
const plain = 'hotpair, no TLS, arbiter or disk'
const embedded = 'server.call, deployed'
const plainEmbedded = 'server.call, no TLS, arbiter or disk'
const library = 'Redis, ioredis'
const bare = 'Redis, bare socket'
const floor = 'bare Node.js relay'

type Part = Pick<Findings, 'rows' | 'targets'>

async function speed(stage: Stage, scale: Scale, signal: AbortSignal): Promise<Part> {
  const [full, least] = [await stage.deployedPair(), await stage.pair()]
  const clients = new Map<string, Child>([
    [deployed, full.client],
    [plain, least.client],
    [embedded, full.members[await full.primary()]],
    [plainEmbedded, least.members[await least.primary()]],
  ])
  const peers = isInstalled('redis-server') ? [library, bare] : []
  if (peers.length > 0) {
    const port = await stage.redis().start()
    clients.set(library, await stage.child('client.js', ['redis', port]))
    clients.set(bare, await stage.child('../data/redis-client.js', ['connect', port]))
  }
  const inBlocks = async <Value>(name: string, count: number, [warm, blocks]: [number, number]) => {
    const values = new Map([...clients.keys()].map((subject): [string, Value[]] => [subject, []]))
    for (let block = scale.isQuick ? 0 : -warm; block < (scale.isQuick ? 1 : blocks); block++) {
      for (const [subject, client] of clients) {
        signal.throwIfAborted()
        const value = await client.ask<Value>(name, { count, bytes, depth })
        // A compaction process may still be running.
        if (name === 'stream' && !scale.isQuick) await untilIdle()
        if (block >= 0) values.get(subject)?.push(value)
      }
    }
    return values
  }
  clients.set(floor, await stage.relay())
  const times = await inBlocks<Float64Array>('ping', 500, [30, 40])
  for (const subject of [floor, embedded, plainEmbedded]) clients.delete(subject)
  const rates = await inBlocks<number>('stream', scale.isQuick ? 5_000 : 200_000, [1, 10])
  const medians = (subject: string) => times.get(subject)?.map(median) ?? []
  const rate = (subject: string) => rates.get(subject) ?? []
  const callTarget = (own: string, bound: number) =>
    atMost(`call p50: ${own} / ioredis`, pairedRatio(medians(own), medians(library)), bound)
  const rateTarget = (own: string) =>
    atLeast(`pipelined: ${own} / ioredis`, pairedRatio(rate(own), rate(library)), 1.5)
  const targets = () => [
    ...[deployed, plain].map((own) => callTarget(own, 1.25)),
    ...[embedded, plainEmbedded].map((own) => callTarget(own, 0.8)),
    ...[deployed, plain].map(rateTarget),
  ]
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
    targets: peers.length > 0 ? targets() : [],
  }
}

/** Two deployed pairs that differ only in `atomic`, in alternating blocks. */
async function atomic(
  stage: Stage,
  entries: number,
  { isQuick }: Scale,
  signal: AbortSignal,
): Promise<Part> {
  const without = await stage.deployedPair({}, { entries })
  const withIt = await stage.deployedPair({}, { entries, atomic: true })
  const load = { count: isQuick ? 5_000 : 200_000, bytes, depth, entries }
  const rateOf = async (client: Child, request: string) => {
    signal.throwIfAborted()
    if (!isQuick) await untilIdle()
    return await client.ask<number>(request, load)
  }
  const parts: Part[] = []
  for (const [command, request] of Object.entries({ set: 'stream', transfer: 'transfers' })) {
    const [off, on]: [number[], number[]] = [[], []]
    for (let block = isQuick ? 0 : -1; block < (isQuick ? 1 : 10); block++) {
      off[Math.max(0, block)] = await rateOf(without.client, request)
      on[Math.max(0, block)] = await rateOf(withIt.client, request)
    }
    const what = `${command}, ${entries.toLocaleString('en-US')} entries`
    const rowOf = (subject: string, rates: number[]): Row => ({
      subject,
      case: what,
      unit: '/s',
      ...summarize(rates),
    })
    parts.push({
      rows: [rowOf(deployed, off), rowOf(`${deployed}, atomic`, on)],
      targets: [atLeast(`pipelined ${what}: atomic / not`, pairedRatio(on, off), 0.8)],
    })
  }
  return joined(parts)
}

function joined(parts: readonly Part[]): Part {
  return {
    rows: parts.flatMap(({ rows }) => rows),
    targets: parts.flatMap(({ targets }) => targets),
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
  what: 'a typed service: latency, rate, memory, fan-out and the cost of atomic',
  async run(scale, signal) {
    const parts = [
      await Stage.use((stage) => speed(stage, scale, signal)),
      await Stage.use((stage) => memory(stage, scale)),
      ...(await fanOut(scale, signal)),
    ]
    for (const entries of scale.isQuick ? [10_000] : [10_000, 1_000_000]) {
      parts.push(await Stage.use((stage) => atomic(stage, entries, scale, signal)))
    }
    const reason = 'redis-server is not installed'
    return {
      ...joined(parts),
      skipped: isInstalled('redis-server') ? [] : [{ subject: 'Redis', reason }],
      notes: [],
    }
  },
}

/**
 * `crowd`, `synced`, `web` and `idle`: deployed services with many clients or none, beside Redis,
 * PostgreSQL and `node:http`.
 */

import { mkdirSync } from 'node:fs'
import { postgresObstacle } from '../data/postgres.js'
import {
  missingForRedis,
  names,
  type Service,
  startService,
  stores,
  watchRoles,
} from '../deployed/subjects.js'
import { Stage } from '../service/stage.js'
import {
  atMost,
  type Benchmark,
  type Findings,
  joined,
  type Part,
  type Row,
  type Scale,
} from '../support/findings.js'
import { isInstalled } from '../support/machine.js'
import { defaultEntries } from '../support/orders.js'
import { onePort } from '../support/ports.js'
import { median, summarize } from '../support/statistics.js'
import { withFolders } from '../support/storage.js'
import { figure } from '../support/table.js'
import type { Command } from './callers.js'
import { idleCpu } from './idle.js'
import { compareRates, type Rates, wrkOf } from './rates.js'
import type { Audience } from './viewers.js'

interface Run {
  readonly stage: Stage
  readonly services: readonly Service[]
  readonly folder: string
  readonly sync?: 'always' | undefined
  readonly scale: Scale
  readonly signal: AbortSignal
}

interface Case {
  readonly sync?: 'always'
  /** The one service to measure. Default: all. */
  readonly only?: string
  measure(run: Run): Promise<(Part | Rates)[]>
}

/** For each peer, why it cannot run here. */
type Obstacles = Readonly<Record<string, string | undefined>>

interface Commands {
  readonly command: Command
  readonly connections: number
  /** The least ratios that meet the targets. PostgreSQL takes part only in synced transfers. */
  readonly redis: number
  readonly postgres?: number
}

async function commands(run: Run, wanted: Commands): Promise<Rates> {
  const { stage, services, sync, scale, signal } = run
  const { command, connections } = wanted
  const load = async (name: string, pids: object | undefined, target: [string, unknown]) => {
    const client = await stage.child('../crowd/callers.js', target)
    const setConnected = (isConnected: boolean) =>
      client.ask('connections', isConnected ? connections : 0)
    const run = (seconds: number) => client.ask<number>('run', 1_000 * seconds)
    return { name, run, setConnected, pids: { ...pids, client: client.pid } }
  }
  const loadRedis = async (bound: number) => {
    const redis = stage.redis()
    const port = await redis.start({ isDurable: true, fsync: sync ?? 'everysec', hasTls: true })
    const pids = { primary: redis.pidOf('primary'), standby: redis.pidOf('replica') }
    return { ...(await load(names.deployedRedis, pids, ['redis', { port, command }])), bound }
  }
  const loadPostgres = async (bound: number) => {
    const postgres = stage.postgres()
    const port = await postgres.start()
    return { ...(await load(names.postgres, postgres.pids, ['postgres', port])), bound }
  }
  const from = connections === 1 ? 'one connection' : `${figure(connections)} connections`
  const comparison = {
    what: sync ? `synced ${command}s, ${from}` : from,
    services: await Promise.all(
      services.map(({ name, pids, endpoints }) =>
        load(name, pids, ['hotpair', { endpoints, command }]),
      ),
    ),
    peers: [
      ...(missingForRedis() ? [] : [await loadRedis(wanted.redis)]),
      ...(wanted.postgres && !postgresObstacle ? [await loadPostgres(wanted.postgres)] : []),
    ],
  }
  return await compareRates(comparison, scale, signal)
}

function payments(connections: number, redis: number): Case {
  return {
    measure: async (run) => [await commands(run, { command: 'pay', connections, redis })],
  }
}

function syncedTransfers(connections: number, postgres: number): Case {
  return {
    sync: 'always',
    only: names.tables,
    measure: async (run) => [
      await commands(run, { command: 'transfer', connections, redis: 1, postgres }),
    ],
  }
}

async function http({ stage, services, folder, scale, signal }: Run): Promise<Rates[]> {
  if (!isInstalled('wrk')) return []
  const port = await onePort()
  const empty = await stage.child('../crowd/empty-server.js', ['listen', port])
  const rows = { count: scale.isQuick ? 100 : defaultEntries, bytes: 0, depth: 1_024 }
  for (const { client } of services) await client.ask('stream', rows)
  const found: Rates[] = []
  for (const kind of ['commands', 'queries'] as const) {
    const wrk = wrkOf(kind, folder)
    const load = async ({ name, primary, standby }: Service) => {
      const pids = { primary: primary.pid, standby: standby.pid }
      return { name, pids, run: wrk(await primary.ask('httpAddress')) }
    }
    const comparison = {
      what: `HTTP ${kind}`,
      services: await Promise.all(services.map(load)),
      peers: [
        {
          name: 'empty node:http',
          pids: { primary: empty.pid },
          run: wrk(`127.0.0.1:${port}`),
          bound: 0.5,
        },
      ],
    }
    found.push(await compareRates(comparison, scale, signal))
  }
  return found
}

async function viewers({ stage, services, scale, signal }: Run): Promise<Part[]> {
  const [few, many, writes] = scale.isQuick ? [10, 100, 10] : [100, 10_000, 200]
  const endpoints = services.find(({ name }) => name === names.tables)?.endpoints
  const client = await stage.child('../crowd/viewers.js', ['fill', { endpoints, users: many }])
  const seriesOf = (viewers: number, isLive: boolean) => {
    const audience: Audience = { viewers, isLive, writes }
    return { audience, times: [] as number[] }
  }
  const [live, fewer, topics] = [seriesOf(many, true), seriesOf(few, true), seriesOf(many, false)]
  const all = [live, fewer, topics]
  for (let round = 0; round < (scale.isQuick ? 1 : 3); round++) {
    signal.throwIfAborted()
    for (const { audience, times } of all)
      times.push(...(await client.ask<number[]>('measure', audience)))
  }
  const rows = all.map(
    ({ audience, times }): Row => ({
      subject: audience.isLive ? 'live queries' : 'a topic for each',
      case: `write to viewer, ${figure(audience.viewers)} viewers`,
      unit: 'ms',
      ...summarize(times),
    }),
  )
  const what = `write to viewer: ${figure(many)} live queries`
  const targets = [
    atMost(`${what} / a topic for each`, median(live.times) / median(topics.times), 3),
    atMost(`${what} / ${few}`, median(live.times) / median(fewer.times), 1.5),
  ]
  return [{ rows, targets }]
}

/** Each case has its own processes, so that those of the others take no time from it. */
async function runCase({ sync, only, measure }: Case, run: Omit<Run, 'services'>) {
  const { stage, folder } = run
  const options = { http: '127.0.0.1:0', maxClients: 2_000, ...(sync && { sync }) }
  const services: Service[] = []
  mkdirSync(folder, { recursive: true })
  for (const store of stores) {
    if ((only ?? store[0]) === store[0]) services.push(await startService(stage, store, options))
  }
  const checkRoles = await watchRoles(services)
  return { parts: await measure({ ...run, services, sync }), notes: await checkRoles() }
}

async function runCases(
  cases: readonly Case[],
  obstacles: Obstacles,
  { scale, signal }: Pick<Run, 'scale' | 'signal'>,
): Promise<Findings> {
  const results = []
  for (const each of cases) {
    results.push(
      await withFolders((nextFolder) =>
        Stage.use((stage) => runCase(each, { stage, folder: nextFolder(), scale, signal })),
      ),
    )
  }
  const parts = results.flatMap(({ parts }) => parts)
  return {
    ...joined(parts),
    cpu: parts.flatMap((part) => ('cpu' in part ? part.cpu : [])),
    skipped: Object.entries(obstacles).flatMap(([subject, reason]) =>
      reason ? { subject, reason } : [],
    ),
    notes: results.flatMap(({ notes }) => notes),
  }
}

export const crowd: Benchmark = {
  name: 'crowd',
  what: 'calls from 64 and 1,000 connections, beside Redis',
  run(scale, signal) {
    const cases = [payments(64, 1.5), payments(scale.isQuick ? 100 : 1_000, 2)]
    return runCases(cases, { Redis: missingForRedis() }, { scale, signal })
  },
}

export const synced: Benchmark = {
  name: 'synced',
  what: 'calls that wait for both disks, beside Redis and PostgreSQL',
  run(scale, signal) {
    const obstacles = { Redis: missingForRedis(), [names.postgres]: postgresObstacle }
    return runCases([syncedTransfers(1, 1.3), syncedTransfers(64, 3)], obstacles, { scale, signal })
  },
}

export const web: Benchmark = {
  name: 'web',
  what: 'calls over HTTP, and live queries',
  run(scale, signal) {
    const obstacles = { HTTP: isInstalled('wrk') ? undefined : 'wrk is not installed' }
    return runCases([{ measure: http }, { measure: viewers }], obstacles, { scale, signal })
  },
}

export const idle: Benchmark = {
  name: 'idle',
  what: 'the CPU time of a pair that gets no calls',
  run(scale, signal) {
    const measure = async ({ services }: Run) => [await idleCpu(services, scale, signal)]
    return runCases([{ measure }], {}, { scale, signal })
  },
}

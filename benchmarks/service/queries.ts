/** `queries`: the query modes of a deployed service with `sync: 'always'`, beside its commands and Redis. */

import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { pairedRatio } from '../data/subjects.js'
import type { Child } from '../support/child.js'
import { atMost, type Benchmark, type Findings, type Row, type Scale } from '../support/findings.js'
import { isInstalled, untilIdle } from '../support/machine.js'
import { median, summarize } from '../support/statistics.js'
import { Stage } from './stage.js'

const load = { bytes: 256, depth: 1_024 }
const redis = 'Redis, ioredis'

interface Case {
  readonly name: string
  readonly request: string
  readonly count: number
  readonly unit: Row['unit']
  readonly writesPerSecond?: number
}

const cases: readonly Case[] = [
  { name: 'one command', request: 'ping', count: 150, unit: 'µs' },
  { name: 'one query', request: 'get', count: 400, unit: 'µs' },
  {
    name: 'one query beside writes',
    request: 'get',
    count: 100,
    unit: 'µs',
    writesPerSecond: 1_000,
  },
  { name: '1,024 queries outstanding', request: 'gets', count: 10_000, unit: '/s' },
  { name: 'a scan', request: 'scan', count: 1, unit: 'µs' },
]

function bytesIn(folder: string): number {
  return readdirSync(folder).reduce((sum, name) => sum + statSync(join(folder, name)).size, 0)
}

async function runBlock(
  client: Child,
  { request, count, writesPerSecond }: Case,
): Promise<number[]> {
  if (writesPerSecond) await client.ask('startCalling', writesPerSecond)
  const result = await client.ask<Float64Array | number>(request, { ...load, count })
  if (writesPerSecond) await client.ask('stopCalling')
  return typeof result === 'number' ? [result] : [...result]
}

async function measure(stage: Stage, { isQuick }: Scale, signal: AbortSignal): Promise<Findings> {
  const clients = new Map<string, Child>()
  const growth: Row[] = []
  for (const queryMode of ['read-only', 'unchecked', 'logged'] as const) {
    const store = { queryMode, entries: isQuick ? 1_000 : 100_000 }
    const { client, folderOf } = await stage.deployedPair({}, store, 'always')
    const bytes = () => bytesIn(folderOf('a')) + bytesIn(folderOf('b'))
    if (!isQuick) await untilIdle()
    const before = bytes()
    await client.ask('get', { ...load, count: 1_000 })
    const added = summarize([bytes() - before])
    growth.push({
      subject: queryMode,
      case: 'disk growth in 1,000 queries',
      unit: 'bytes',
      ...added,
    })
    clients.set(queryMode, client)
  }
  if (isInstalled('redis-server')) {
    const port = await stage.redis().start({ isDurable: true })
    clients.set(redis, await stage.child('client.js', ['redis', port]))
  }
  for (const client of clients.values()) await client.ask('stream', { ...load, count: 10_000 })
  const series = cases
    .flatMap((each) => [...clients].map(([subject, client]) => ({ ...each, subject, client })))
    .filter(({ subject, request }) => subject !== redis || request !== 'scan')
    .map((each) => ({ ...each, blocks: [] as number[][] }))
  for (let block = isQuick ? 0 : -3; block < (isQuick ? 1 : 8); block++) {
    if (!isQuick) await untilIdle()
    for (const each of series) {
      signal.throwIfAborted()
      const values = await runBlock(each.client, each)
      if (block >= 0) each.blocks.push(values)
    }
  }
  const medians = (name: string) =>
    series.find((each) => each.name === name)?.blocks.map(median) ?? []
  const ratio = pairedRatio(medians('one query'), medians('one command'))
  const rows = series.map(
    ({ subject, name, unit, blocks }): Row => ({
      subject,
      case: name,
      unit,
      ...summarize(blocks.flat()),
    }),
  )
  return {
    rows: [...rows, ...growth],
    targets: [atMost('p50: read-only query / command', ratio, 0.5)],
    skipped: clients.has(redis)
      ? []
      : [{ subject: 'Redis', reason: 'redis-server is not installed' }],
    notes: [],
  }
}

export const queries: Benchmark = {
  name: 'queries',
  what: 'queries beside commands, by query mode',
  run: (scale, signal) => Stage.use((stage) => measure(stage, scale, signal)),
}

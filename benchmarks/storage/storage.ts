/**
 * `storage`: what keeping the state on disk costs. The peers are the same pair without storage, and
 * Redis with `appendfsync always`. Both members write to the same disk.
 */

import { pairedRatio, type Subjects, withSubjects } from '../data/subjects.js'
import { hotpairPart, measureLatencies } from '../pauses/latency.js'
import { Child } from '../support/child.js'
import {
  atLeast,
  atMost,
  type Benchmark,
  countOf,
  type Findings,
  type Part,
  type Row,
  type Scale,
} from '../support/findings.js'
import { isInstalled } from '../support/machine.js'
import { defaultEntries, entriesFor, secret } from '../support/orders.js'
import { controlPorts } from '../support/ports.js'
import { median, summarize } from '../support/statistics.js'
import { optionsOfMember, withFolders } from '../support/storage.js'
import type { Order } from './recovering.js'

interface Run {
  readonly scale: Scale
  readonly signal: AbortSignal
  readonly nextFolder: () => string
}

const [none, interval, always] = ['no storage', "'interval'", "'always'"]
const redis = 'Redis appendfsync always + WAIT 1'
const [withOutputs, silent] = ['one output per input', 'no outputs']
const hasRedis = () => isInstalled('redis-server')

/** A Redis write has no output, so the pair is measured both with and without one per input. */
async function throughput({ scale, signal, nextFolder }: Run, open: Subjects): Promise<Part> {
  const subjects: { case: string; subject: string; child: Child; rates: number[] }[] = []
  for (const name of [withOutputs, silent]) {
    for (const [subject, sync] of [[none], [interval, 'interval'], [always, 'always']] as const) {
      const storage = sync && { folder: nextFolder(), sync }
      const child = await open.pair({ isSilent: name === silent, secret, storage })
      subjects.push({ case: name, subject, child, rates: [] })
    }
  }
  if (hasRedis()) {
    const child = await open.redis({ isDurable: true })
    subjects.push({ case: silent, subject: redis, child, rates: [] })
  }
  const block = { count: scale.isQuick ? 10_000 : 200_000, bytes: 256, depth: 1_024 }
  for (let round = -1; round < countOf(scale, 10, 1); round++) {
    for (const { child, rates } of subjects) {
      signal.throwIfAborted()
      const rate = await child.ask<number>('stream', block)
      if (round >= 0) rates.push(rate)
    }
  }
  const ratesOf = (name: string, subject: string) =>
    subjects.find((each) => each.subject === subject && (each.case === name || subject === redis))
      ?.rates ?? []
  const target = (name: string, [own, peer]: readonly [string, string], bound: number) =>
    atLeast(
      `${name}: ${own} / ${peer}`,
      pairedRatio(ratesOf(name, own), ratesOf(name, peer)),
      bound,
    )
  return {
    rows: subjects.map(({ case: name, subject, rates }) => {
      return { subject, case: name, unit: '/s', ...summarize(rates) }
    }),
    targets: [withOutputs, silent].flatMap((name) => [
      target(name, [interval, none], 0.8),
      ...(hasRedis() ? [target(name, [always, redis], 1)] : []),
    ]),
  }
}

async function latency({ scale, signal, nextFolder }: Run): Promise<Part> {
  const part = (subject: string, sync?: string) => ({
    ...hotpairPart(subject, defaultEntries, () => ({
      storage: sync && { folder: nextFolder(), sync },
    })),
    case: 'input to output, 1,000/s',
  })
  const parts = [part(none), part(interval, 'interval'), part(always, 'always')]
  const own = { ...scale, n: scale.isQuick ? 1 : 3, seconds: scale.isQuick ? 1 : 10 }
  const rows = await measureLatencies(parts, own, signal)
  const ratio = (rows[1]?.p999 ?? Number.NaN) / (rows[0]?.p999 ?? Number.NaN)
  return { rows, targets: [atMost(`p99.9: ${interval} / ${none}`, ratio, 1.5)] }
}

/** The log is as large as the snapshot, which is the most that compaction by replay allows. */
async function recover(megabytes: number, { scale, nextFolder }: Run) {
  const { a, b } = await controlPorts()
  const members = { a: `127.0.0.1:${a}`, b: `127.0.0.1:${b}` }
  const pair = { pair: 'bench', members, arbiter: 'none', storage: { folder: nextFolder() } }
  // `openMember` validates the options. The long start window keeps the recovering member idle.
  const options = optionsOfMember(pair, 'a') as unknown as Order['options']
  const order = {
    options,
    entries: entriesFor(megabytes),
    frames: Math.round((megabytes * 1e6) / 290),
  }
  const ask = async <Result>(name: string, startWindowMs: number) => {
    const child = await Child.start(new URL('./recovering.js', import.meta.url))
    const given = { ...order, options: { ...options, startWindowMs } }
    return child.ask<Result>(name, given).finally(() => child.end())
  }
  await ask('fill', 500)
  const results: { ms: number; mib: number }[] = []
  while (results.length < (scale.isQuick ? 1 : 3)) results.push(await ask('recover', 600_000))
  return { megabytes, ms: results.map(({ ms }) => ms), mib: results.map(({ mib }) => mib) }
}

async function recovery(run: Run): Promise<Part> {
  const small = await recover(run.scale.isQuick ? 1 : 20, run)
  const large = await recover(run.scale.isQuick ? 2 : 200, run)
  const rows = [small, large].flatMap(({ megabytes, ms, mib }): Row[] => {
    const name = `recovery, ${megabytes} MB and as much log`
    return [
      { case: name, subject: 'time', unit: 'ms', ...summarize(ms) },
      { case: name, subject: 'peak memory', unit: 'MiB', ...summarize(mib) },
    ]
  })
  const perMegabyte = (of: 'ms' | 'mib') =>
    median(large[of]) / large.megabytes / (median(small[of]) / small.megabytes)
  const sizes = `per MB: ${large.megabytes} MB / ${small.megabytes} MB`
  const targets = [
    atMost(`recovery time ${sizes}`, perMegabyte('ms'), 1.25),
    atMost(`recovery memory ${sizes}`, perMegabyte('mib'), 1.25),
  ]
  return { rows, targets }
}

function run(scale: Scale, signal: AbortSignal): Promise<Findings> {
  return withFolders(async (nextFolder) => {
    const own = { scale, signal, nextFolder }
    const parts = [
      await withSubjects((open) => throughput(own, open)),
      await latency(own),
      await recovery(own),
    ]
    return {
      rows: parts.flatMap(({ rows }) => rows),
      targets: parts.flatMap(({ targets }) => targets),
      skipped: hasRedis() ? [] : [{ subject: redis, reason: 'redis-server is not installed' }],
      notes: [],
    }
  })
}

export const storage: Benchmark = {
  name: 'storage',
  what: 'throughput, latency and recovery with the state on disk',
  run,
}

/**
 * `partitions`: the throughput of one partition beside a plain consumer and publisher, the idle cost
 * of many, and the pause when a broker node fails. All hosts and servers share this machine.
 */

import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { type JetStreamManager, jetstreamManager } from '@nats-io/jetstream'
import { connect, type NatsConnection } from '@nats-io/transport-node'
import { type BrokerServer, startEtcd, startNats } from '../../examples/brokers/servers.js'
import { pairedRatio } from '../data/subjects.js'
import { Child } from '../support/child.js'
import { threadsCpuMs } from '../support/cpu.js'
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
import { secret } from '../support/orders.js'
import { summarize } from '../support/statistics.js'
import type { Order } from './plain.js'
import { Site } from './site.js'

const payload = new Uint8Array(256).fill(120)
const hosts = ['h1', 'h2', 'h3']
const [inputStream, outputStream] = ['site_in_0', 'site_out_0_default']
const inputSubject = 'site.in.0.key'
const timeoutMs = 120_000

/** The servers and a deployment on them, all of which end with the measurement. */
class Stage {
  readonly closers: (() => Promise<unknown>)[] = []
  readonly scale: Scale
  readonly signal: AbortSignal

  constructor(scale: Scale, signal: AbortSignal) {
    this.scale = scale
    this.signal = signal
  }

  async open(partitions: number, nodes: number) {
    const [brokers, etcd] = [await startNats(nodes), await startEtcd()]
    this.closers.push(...[...brokers, etcd].map((server) => () => server.close()))
    const servers = brokers.map(({ address }) => address)
    const site = await Site.create(new URL('./app.js', import.meta.url), {
      partitions,
      secret,
      arbiter: { etcd: { endpoints: `http://${etcd.address}` } },
      nats: { servers },
    })
    this.closers.push(() => site.close())
    site.start(...hosts)
    await site.untilBalanced()
    const connection = await connect({ servers, maxReconnectAttempts: -1, reconnectTimeWait: 50 })
    this.closers.push(() => connection.close())
    const manager = await jetstreamManager(connection, { checkAPI: false })
    return { site, brokers, etcd, connection, manager }
  }

  async until(what: string, holds: () => Promise<boolean>): Promise<void> {
    const deadline = performance.now() + timeoutMs
    while (!(await holds().catch(() => false))) {
      this.signal.throwIfAborted()
      if (performance.now() > deadline) throw new Error(`timeout until ${what}`)
      await sleep(25)
    }
  }

  async run<Result>(measure: (stage: Stage) => Promise<Result>): Promise<Result> {
    try {
      return await measure(this)
    } finally {
      for (const close of this.closers.splice(0).reverse()) await close()
    }
  }
}

async function lastSeq(manager: JetStreamManager, stream: string): Promise<number> {
  return (await manager.streams.info(stream)).state.last_seq
}

/** The broker's time of storing a message, in milliseconds. */
async function storedAt(manager: JetStreamManager, stream: string, seq: number): Promise<number> {
  return (await manager.streams.getMessage(stream, { seq }))?.time.getTime() ?? Number.NaN
}

/** Outputs per second while a backlog drains. The producer has finished by then. */
async function drain(
  stage: Stage,
  { connection, manager }: { connection: NatsConnection; manager: JetStreamManager },
  { subject, input, output }: { subject: string; input: string; output: string },
): Promise<number> {
  const total = (await lastSeq(manager, input)) + (stage.scale.isQuick ? 20_000 : 150_000)
  for (let seq = await lastSeq(manager, input); seq < total; seq += 1) {
    if (seq % 10_000 === 0) await manager.jetstream().publish(subject, payload)
    else connection.publish(subject, payload)
  }
  await stage.until('the inputs are stored', async () => (await lastSeq(manager, input)) === total)
  const from = Math.max(1, await lastSeq(manager, output).catch(() => 0))
  await stage.until('the outputs are stored', async () => (await lastSeq(manager, output)) >= total)
  const ms = (await storedAt(manager, output, total)) - (await storedAt(manager, output, from))
  return (1_000 * (total - from)) / Math.max(1, ms)
}

async function throughput(stage: Stage): Promise<Part> {
  const opened = await stage.open(1, 1)
  const own = { subject: inputSubject, input: inputStream, output: outputStream }
  const subjects = [{ name: 'one partition', ...own, rates: [] as number[] }]
  for (const name of ['plain', 'tuned']) {
    const [input, output] = [`${name}_in`, `${name}_out`]
    for (const each of [input, output]) await opened.manager.streams.add({ name: each })
    const child = await Child.start(new URL('./plain.js', import.meta.url))
    stage.closers.push(() => child.end())
    const servers = opened.brokers[0]?.address ?? ''
    const order: Order = { servers, stream: input, subject: output, isTuned: name === 'tuned' }
    await child.ask('start', order)
    subjects.push({ name: `${name} process`, subject: input, input, output, rates: [] })
  }
  for (let round = -1; round < countOf(stage.scale, 7, 1); round++) {
    for (const subject of subjects) {
      const rate = await drain(stage, opened, subject)
      if (round >= 0) subject.rates.push(rate)
    }
  }
  // A pair that had lost its standby would have been faster.
  const { code, out } = await opened.site.command('events', '--partition', '0')
  if (code !== 0 || /resync/i.test(out)) throw new Error(`the pair did not stay in sync:\n${out}`)
  const [partition = [], plain = []] = subjects.map(({ rates }) => rates)
  return {
    rows: subjects.map(({ name, rates }) => {
      return { subject: name, case: '256 B in, 256 B out', unit: '/s', ...summarize(rates) }
    }),
    targets: [atLeast('one partition / plain process', pairedRatio(partition, plain), 0.8)],
  }
}

/** The proportional set size, which counts a page that processes share only once. */
function memoryMiB(pids: readonly number[]): number {
  const sizeOf = (pid: number) =>
    Number(/^Pss:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8'))?.[1])
  return pids.reduce((sum, pid) => sum + sizeOf(pid), 0) / 1_024
}

async function idleRows(stage: Stage, partitions: number): Promise<Row[]> {
  const { site, brokers, etcd } = await stage.open(partitions, 1)
  const pidsOf = (servers: readonly BrokerServer[]) => servers.flatMap(({ pid }) => pid ?? [])
  const groups = Object.entries({
    hosts: hosts.flatMap((name) => site.pids(name)),
    'NATS and etcd': pidsOf([...brokers, etcd]),
  }).map(([name, pids]) => ({ name, pids, cpu: [] as number[], memory: [] as number[] }))
  // A standby repeats its warm-up every 30 s, so a sample spans that long.
  const sampleMs = stage.scale.isQuick ? 500 : 30_000
  await sleep(sampleMs / 3, undefined, { signal: stage.signal })
  for (let sample = 0; sample < (stage.scale.isQuick ? 1 : 2); sample++) {
    const before = groups.map(({ pids }) => threadsCpuMs(pids))
    await sleep(sampleMs, undefined, { signal: stage.signal })
    for (const [at, { pids, cpu, memory }] of groups.entries()) {
      cpu.push((1_000 * (threadsCpuMs(pids) - (before[at] ?? 0))) / sampleMs)
      memory.push(memoryMiB(pids))
    }
  }
  const name = `idle, ${partitions} partitions`
  return groups.flatMap(({ name: group, cpu, memory }): Row[] => [
    { case: name, subject: `${group}: CPU per second`, unit: 'ms', ...summarize(cpu) },
    { case: name, subject: `${group}: memory`, unit: 'MiB', ...summarize(memory) },
  ])
}

async function idle(stage: Stage): Promise<Part> {
  const counts = stage.scale.isQuick ? [2, 4] : [4, 20, 40]
  const tables: Row[][] = []
  for (const count of counts) tables.push(await stage.run(() => idleRows(stage, count)))
  const [few = 1, many = 1] = [counts[0], counts.at(-1)]
  const targets = ['CPU', 'memory'].map((name, at) => {
    const growth = (tables.at(-1)?.[at]?.p50 ?? Number.NaN) / (tables[0]?.[at]?.p50 ?? Number.NaN)
    return atMost(`idle ${name}: ${many} partitions / ${few}`, growth, many / few)
  })
  return { rows: tables.flat(), targets }
}

/** Kills the leader of the output stream. The floor is the time until both streams have a leader. */
async function brokerFailure(stage: Stage): Promise<Part> {
  const { site, brokers, connection, manager } = await stage.open(1, 3)
  const prober = await jetstreamManager(connection, { checkAPI: false, timeout: 100 })
  const clusterOf = async (name: string) => (await prober.streams.info(name)).cluster
  const producer = setInterval(() => connection.publish(inputSubject, payload), 10)
  stage.closers.push(async () => clearInterval(producer))
  const [pauses, elections]: [number[], number[]] = [[], []]
  while (pauses.length < countOf(stage.scale, 5, 1)) {
    await stage.until('all replicas are current', async () => {
      const clusters = [await clusterOf(inputStream), await clusterOf(outputStream)]
      return clusters.every((each) => each?.replicas?.filter(({ current }) => current).length === 2)
    })
    await site.untilBalanced()
    const { state, cluster } = await manager.streams.info(outputStream)
    const victim = brokers[Number(cluster?.leader?.slice(1))]
    await victim?.stop()
    const killedAt = performance.now()
    await stage.until('the streams have leaders', async () => {
      const clusters = await Promise.all([clusterOf(inputStream), clusterOf(outputStream)])
      return clusters.every((each) => each?.leader && each.leader !== cluster?.leader)
    })
    elections.push(performance.now() - killedAt)
    const last = state.last_seq + 300
    await stage.until('outputs flow', async () => (await lastSeq(manager, outputStream)) >= last)
    const seqs = Array.from({ length: 301 }, (_, at) => state.last_seq + at)
    const times = await Promise.all(seqs.map((seq) => storedAt(manager, outputStream, seq)))
    pauses.push(Math.max(...times.slice(1).map((time, at) => time - (times[at] ?? time))))
    await victim?.start()
  }
  const name = 'kill -9 of a NATS node'
  const rows: Row[] = [
    { case: name, subject: 'longest gap between outputs', unit: 'ms', ...summarize(pauses) },
    { case: name, subject: 'floor: leader election', unit: 'ms', ...summarize(elections) },
  ]
  return { rows, targets: [] }
}

async function run(scale: Scale, signal: AbortSignal): Promise<Findings> {
  const stage = new Stage(scale, signal)
  const parts = [await stage.run(throughput), await idle(stage), await stage.run(brokerFailure)]
  return {
    rows: parts.flatMap(({ rows }) => rows),
    targets: parts.flatMap(({ targets }) => targets),
    skipped: [],
    notes: [],
  }
}

export const partitions: Benchmark = {
  name: 'partitions',
  what: 'one partition on NATS against a plain consumer, the idle cost of 4 to 40, a broker failure',
  run,
}

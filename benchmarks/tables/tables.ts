/** `tables`: a large state beside Redis and beside a `Map`, and how its costs grow. */

import { rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import type { RehearsalStatus } from 'hotpair/service'
import { pairedRatio } from '../data/subjects.js'
import type { Stage } from '../service/stage.js'
import type { StoreSettings } from '../service/store.js'
import {
  atLeast,
  atMost,
  type Benchmark,
  type Findings,
  type Part,
  type Row,
  type Scale,
  type Target,
} from '../support/findings.js'
import { isInstalled } from '../support/machine.js'
import { median, percentile, summarize } from '../support/statistics.js'
import { onStage, type Plan, planOf, whileWriting } from './plan.js'
import { openPair, openRedis, type Subject, timeOf } from './subjects.js'

type Measured = Awaited<ReturnType<typeof measure>>

async function measure(subject: Subject, name: string, { rows, writeMs, rounds, rest }: Plan) {
  const { client } = subject
  await client.ask('fill', rows)
  await rest()
  await whileWriting(client, rows, () => sleep(writeMs / 20))
  const { result, times } = await whileWriting(client, rows, () => subject.compactWithin(writeMs))
  const peakMiB = await subject.peakMiB()
  const [restarts, joins, joinPauses]: [number[], number[], number[]] = [[], [], []]
  for (let round = 0; round < rounds; round++) {
    // Each restart finds a log of another length.
    await whileWriting(client, rows, () => sleep(writeMs / 12))
    await rest()
    restarts.push(await subject.restart())
  }
  await whileWriting(client, rows, () => sleep(writeMs / 20))
  for (let round = 0; round < rounds; round++) {
    const writer = await subject.dropStandby()
    await rest()
    const joined = await whileWriting(writer, rows, () => timeOf(subject.startStandby))
    joins.push(joined.result)
    joinPauses.push(joined.longest)
  }
  if ((await subject.size()) !== rows) throw new Error(`${name} has lost rows`)
  const label = `${name}, ${rows.toLocaleString('en')} rows`
  return {
    label,
    times,
    p999: percentile(times, 0.999),
    peakMiB,
    restarts,
    joins,
    joinPauses,
    ...result,
  }
}

function rowsOf(all: readonly Measured[]): Row[] {
  const rows = (name: string, unit: Row['unit'], pick: (each: Measured) => Iterable<number>) =>
    all.map((each) => ({ subject: each.label, case: name, unit, ...summarize(pick(each)) }))
  return [
    ...rows('one write', 'ms', (each) => each.times).map((row, at) => ({
      ...row,
      p999: all[at]?.p999 ?? 0,
    })),
    ...rows('restart of both', 'ms', (each) => each.restarts),
    ...rows('join', 'ms', (each) => each.joins),
    ...rows('longest write in a join', 'ms', (each) => each.joinPauses),
    ...rows('peak memory', 'MiB', (each) => [each.peakMiB]),
    ...rows('compactions', 'count', (each) => [each.compactions]),
  ]
}

function besideRedis(own: Measured, redis: Measured): Target[] {
  return [
    atMost('p99.9: tables / Redis', own.p999 / redis.p999, 0.5),
    atMost('peak memory: tables / Redis', own.peakMiB / redis.peakMiB, 1),
    atMost('restart: tables / Redis', median(own.restarts) / median(redis.restarts), 0.5),
    atMost('join: tables / Redis', median(own.joins) / median(redis.joins), 1),
  ]
}

function growth(small: Measured, large: Measured): Target[] {
  const what = 'at ten times the rows'
  return [
    atMost(`p99.9 ${what}`, large.p999 / small.p999, 1),
    atMost(
      `longest write in a join ${what}`,
      median(large.joinPauses) / median(small.joinPauses),
      1,
    ),
    atMost(`peak memory ${what}`, large.peakMiB / small.peakMiB, 10),
    atMost(`restart ${what}`, median(large.restarts) / median(small.restarts), 10),
  ]
}

/** Each switchover goes to a restarted standby, which has other code every second time. */
async function deployments(stage: Stage, { rows, rounds, rest }: Plan): Promise<Part> {
  const { members, client, primary, start } = await stage.deployedPair()
  const pauses = { switchover: [] as number[], deployment: [] as number[] }
  await client.ask('fill', rows)
  for (let round = 2; round <= 2 * rounds; round++) {
    for (const kind of ['deployment', 'switchover'] as const) {
      const from = await primary()
      const to = from === 'a' ? 'b' : 'a'
      await members[to].end()
      await start(to, { version: `${round}`, reply: `OK ${round}` })
      await primary()
      await rest()
      await whileWriting(client, rows, () => sleep(1_000))
      const { longest } = await whileWriting(client, rows, () =>
        sleep(200)
          .then(() => members[from].ask('switchover'))
          .then(() => sleep(200)),
      )
      pauses[kind].push(longest)
    }
  }
  return {
    rows: Object.entries(pauses).map(([subject, values]) => ({
      subject,
      case: 'longest write',
      unit: 'ms',
      ...summarize(values),
    })),
    targets: [
      atMost(
        'pause: deployment / switchover',
        median(pauses.deployment) / median(pauses.switchover),
        2,
      ),
    ],
  }
}

/** A standby with an empty disk joins, and then rehearses a checked table with a `migrate`. */
async function rehearsals(stage: Stage, { rows, rounds, rest }: Plan): Promise<Part> {
  const { members, client, primary, start, folderOf } = await stage.deployedPair()
  const standby = (await primary()) === 'a' ? 'b' : 'a'
  const [joins, pauses, durations]: [number[], number[], number[]] = [[], [], []]
  const whileJoining = async (isChanged: boolean) => {
    await members[standby].end()
    rmSync(folderOf(standby), { recursive: true })
    await rest()
    await whileWriting(client, rows, () => sleep(rows / 1_000))
    return whileWriting(client, rows, () => start(standby, { isChanged }).then(primary))
  }
  const rehearse = async () => {
    const { state } = await members[standby].ask<RehearsalStatus>('rehearsed')
    if (state !== 'passed') throw new Error(`the rehearsal has ${state}`)
  }
  await client.ask('fill', rows)
  for (let round = 1; round < 2 * rounds; round++) {
    joins.push((await whileJoining(false)).longest)
    await whileJoining(true)
    const { result, longest } = await whileWriting(client, rows, () => timeOf(rehearse))
    pauses.push(longest)
    durations.push(result)
  }
  const row = (name: string, subject: string, values: readonly number[]): Row => ({
    subject,
    case: name,
    unit: 'ms',
    ...summarize(values),
  })
  return {
    rows: [
      row('longest write', 'join', joins),
      row('longest write', 'rehearsal', pauses),
      row('rehearsal', `tables, ${rows.toLocaleString('en')} rows`, durations),
    ],
    targets: [atMost('pause: rehearsal / join', median(pauses) / median(joins), 1)],
  }
}

/** Without storage, so that no compaction of the `Map` falls into a block. */
async function transfers(stage: Stage, { rows, rounds, rest }: Plan): Promise<Part> {
  const patient = { hangAfterMs: 30_000, ackTimeoutMs: 30_000 }
  const open = async (subject: string, settings: StoreSettings = {}) => {
    const { client } = await stage.pair(patient, { ...settings, entries: rows })
    if (!settings.atomic) await client.ask('fill', rows)
    return { subject, client, rates: [] as number[] }
  }
  const own = await open('tables')
  const checked = await open('checked tables', { isChecked: true })
  const map = await open('atomic Map', { atomic: true })
  const all = [own, checked, map]
  for (const { client } of all) await client.ask('transfers', { rows, count: rows / 10 })
  await rest()
  // The blocks are short, because the speed of a shared machine changes within seconds.
  for (let block = 0; block < 20 * rounds; block++) {
    for (const { client, rates } of block % 2 === 0 ? all : all.toReversed())
      rates.push(await client.ask<number>('transfers', { rows, count: rows / 50 }))
  }
  return {
    rows: all.map(({ subject, rates }) => ({
      subject,
      case: 'pipelined transfers',
      unit: '/s',
      ...summarize(rates),
    })),
    targets: [atLeast('transfers: tables / atomic Map', pairedRatio(own.rates, map.rates), 1)],
  }
}

async function run(scale: Scale, signal: AbortSignal): Promise<Findings> {
  const planFor = (factor: number) => planOf(scale, signal, factor)
  const withTables = (factor: number) =>
    onStage(async (stage) => measure(await openPair(stage), 'tables', planFor(factor)))
  const own = await withTables(3)
  const redis = isInstalled('redis-server')
    ? await onStage(async (stage) => measure(await openRedis(stage), 'Redis', planFor(3)))
    : undefined
  const [small, large] = [await withTables(1), await withTables(10)]
  const all = [own, ...(redis ? [redis] : []), small, large]
  const parts = [
    await onStage((stage) => deployments(stage, planFor(1))),
    await onStage((stage) => rehearsals(stage, planFor(1))),
    await onStage((stage) => transfers(stage, planFor(1))),
  ]
  return {
    rows: [...rowsOf(all), ...parts.flatMap(({ rows }) => rows)],
    targets: [
      ...(redis ? besideRedis(own, redis) : []),
      atMost('role changes during the writes', Math.max(...all.map((each) => each.roleChanges)), 0),
      ...parts.flatMap(({ targets }) => targets),
      ...growth(small, large),
    ],
    skipped: redis ? [] : [{ subject: 'Redis', reason: 'redis-server is not installed' }],
    notes: all
      .filter((each) => each.roleChanges > 0)
      .map(({ label }) => `The figures of ${label} are not valid: a member changed its role.`),
  }
}

export const tables: Benchmark = {
  name: 'tables',
  what: 'latency, memory, restarts and joins with millions of rows',
  run,
}

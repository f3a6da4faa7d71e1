/**
 * `deployed`: services with TLS, a witness and storage, beside Redis and the last release. No process
 * is pinned.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { Stage } from '../service/stage.js'
import { threadsCpuMs } from '../support/cpu.js'
import {
  atMost,
  type Benchmark,
  countOf,
  type Findings,
  joined,
  type Part,
  type Row,
  type Scale,
} from '../support/findings.js'
import { median, summarize } from '../support/statistics.js'
import { withFolders } from '../support/storage.js'
import { figure } from '../support/table.js'
import { calls, load } from './calls.js'
import { formerOf, isOwn, type Service, type Subjects, startSubjects } from './subjects.js'

const blockMs = 150

async function collections(
  { name, client, primary, standby }: Service,
  count: number,
): Promise<Part> {
  const members = [primary, standby]
  for (const member of members) await member.ask('watchCollections')
  await client.ask('ping', { ...load, count })
  const counts = await Promise.all(members.map((member) => member.ask<number>('fullCollections')))
  const what = `full collections in ${figure(count)} calls`
  return {
    rows: [{ subject: name, case: what, unit: 'count', ...summarize(counts) }],
    targets: isOwn(name) ? [atMost(`${what}: ${name}`, Math.max(...counts), 5)] : [],
  }
}

async function blockedStandby({ name, client, standby }: Service, scale: Scale): Promise<Part> {
  const longest: number[] = []
  while (longest.length < countOf(scale, 9, 1)) {
    await client.ask('startCalling', 1_000)
    await sleep(50)
    await standby.ask('block', blockMs)
    // The calls while the standby catches up count too.
    await sleep(50)
    longest.push(await client.ask<number>('stopCalling'))
  }
  const target = atMost(
    `longest call / block of the standby: ${name}`,
    median(longest) / blockMs,
    0.1,
  )
  return {
    rows: [{ subject: name, case: 'blocked standby', unit: 'ms', ...summarize(longest) }],
    targets: isOwn(name) ? [target] : [],
  }
}

async function idle(
  services: readonly Service[],
  { isQuick }: Scale,
  signal: AbortSignal,
): Promise<Part> {
  const pairs = services.map(({ name, primary, standby }) => {
    const pids = [primary.pid, standby.pid]
    return { name, pids, firstMs: threadsCpuMs(pids), usedMs: 0, samples: [] as number[] }
  })
  // A standby repeats its warm-up every 30 s, so the samples span that long.
  for (let second = 0; second < (isQuick ? 1 : 30); second++) {
    await sleep(1_000, undefined, { signal })
    for (const pair of pairs) {
      const usedMs = threadsCpuMs(pair.pids) - pair.firstMs
      pair.samples.push(usedMs - pair.usedMs)
      pair.usedMs = usedMs
    }
  }
  return {
    rows: pairs.map(({ name, samples }): Row => {
      return { subject: name, case: 'idle, CPU per second', unit: 'ms', ...summarize(samples) }
    }),
    targets: pairs.flatMap(({ name, usedMs }) => {
      const former = pairs.find((pair) => isOwn(name) && pair.name === formerOf(name))
      return former ? atMost(`idle CPU: ${name} / ${former.name}`, usedMs / former.usedMs, 1) : []
    }),
  }
}

async function roleChanges({ primary, standby }: Service): Promise<number> {
  return (await primary.ask<number>('roleChanges')) + (await standby.ask<number>('roleChanges'))
}

async function measure(subjects: Subjects, scale: Scale, signal: AbortSignal): Promise<Findings> {
  const { services, redis, rawSocket, relay, skipped } = subjects
  const before = await Promise.all(services.map(roleChanges))
  const parts: Part[] = []
  const count = scale.isQuick ? 500 : 40_000
  for (const service of services) parts.push(await collections(service, count))
  // Those calls have warmed the services up.
  for (const { client } of [...redis, ...rawSocket, relay]) {
    await client.ask('ping', { ...load, count: count / 4 })
  }
  const timed = await calls(subjects, scale, signal)
  parts.push(timed)
  for (const service of services) parts.push(await blockedStandby(service, scale))
  parts.push(await idle(services, scale, signal))
  const after = await Promise.all(services.map(roleChanges))
  const notes = services
    .filter((_, at) => after[at] !== before[at])
    .map(({ name }) => `The figures of ${name} are not valid: a member changed its role.`)
  return { ...joined(parts), tables: timed.tables, skipped, notes }
}

export const deployed: Benchmark = {
  name: 'deployed',
  what: 'calls to a deployed service, beside Redis and the last release',
  run: (scale, signal) =>
    withFolders((nextFolder) =>
      Stage.use(async (stage) => measure(await startSubjects(stage, nextFolder()), scale, signal)),
    ),
}

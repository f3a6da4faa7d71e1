/** `deployed`: services with TLS, a witness and storage, beside Redis. No process is pinned. */

import { setTimeout as sleep } from 'node:timers/promises'
import { Stage } from '../service/stage.js'
import {
  atMost,
  type Benchmark,
  countOf,
  type Findings,
  joined,
  type Part,
  type Scale,
} from '../support/findings.js'
import { median, summarize } from '../support/statistics.js'
import { figure } from '../support/table.js'
import { calls, load } from './calls.js'
import { type Service, type Subjects, startSubjects, watchRoles } from './subjects.js'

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
    targets: [atMost(`${what}: ${name}`, Math.max(...counts), 5)],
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
    targets: [target],
  }
}

async function measure(subjects: Subjects, scale: Scale, signal: AbortSignal): Promise<Findings> {
  const { services, redis, rawSocket, relay, skipped } = subjects
  const checkRoles = await watchRoles(services)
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
  return { ...joined(parts), cpu: timed.cpu, skipped, notes: await checkRoles() }
}

export const deployed: Benchmark = {
  name: 'deployed',
  what: 'calls to a deployed service, beside Redis',
  run: (scale, signal) =>
    Stage.use(async (stage) => measure(await startSubjects(stage), scale, signal)),
}

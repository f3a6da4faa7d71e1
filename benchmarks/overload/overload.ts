/** A service at three times its capacity, and afterwards (docs/BENCHMARKS.md#overload). */

import { Stage } from '../service/stage.js'
import { atLeast, atMost, type Benchmark, type Part, type Scale } from '../support/findings.js'
import { secret } from '../support/orders.js'
import { controlPorts } from '../support/ports.js'
import { median, summarize } from '../support/statistics.js'
import type { Sample, Setup } from './callers.js'

type Case = Pick<Setup, 'transport' | 'method'> & { readonly strict: boolean }

const workMs = 5
/** Calls per second, if they cost nothing but their handler. */
const capacity = 1_000 / workMs
const overloadFactor = 3
const normalFactor = 0.3
/** Latency is judged by the median of the calls that were due in each such interval. */
const intervalMs = 100

const cases: readonly Case[] = [true, false].flatMap((strict) =>
  (['client', 'web'] as const).flatMap((transport) =>
    (['call', 'query'] as const).map((method) => ({ strict, transport, method })),
  ),
)

const latencyOf = ({ dueAt, endedAt }: Sample) => endedAt - dueAt

async function startPair(stage: Stage, { strict, transport }: Case) {
  const ports = await controlPorts()
  const addresses = { a: `127.0.0.1:${ports.a}`, b: `127.0.0.1:${ports.b}` }
  const common = {
    strict,
    pair: 'bench',
    members: addresses,
    arbiter: 'none',
    secret,
    listen: '127.0.0.1:0',
    http: '127.0.0.1:0',
  }
  const members = await Promise.all(
    ['a', 'b'].map((member) => stage.child('member.js', ['open', { ...common, member }])),
  )
  const views = await Promise.all(
    members.map((each) => each.ask<Record<Case['transport'] | 'role', string>>('paired')),
  )
  if (views[0]?.role !== 'primary') views.reverse()
  return { members, endpoints: views.map((view) => view[transport]) }
}

/** The time from `endsAt` to the end of the last interval with a failure or twice the normal latency. */
function recoveryMs(
  samples: readonly Sample[],
  { endsAt, normalMs }: Record<'endsAt' | 'normalMs', number>,
): number {
  for (let to = Math.ceil(((samples.at(-1)?.dueAt ?? 0) - endsAt) / intervalMs); to > 0; to -= 1) {
    const due = samples.filter(({ dueAt }) => Math.ceil((dueAt - endsAt) / intervalMs) === to)
    const isSlow = due.length > 0 && median(due.map(latencyOf)) > 2 * normalMs + workMs
    if (isSlow || due.some(({ isAnswered }) => !isAnswered)) return to * intervalMs
  }
  return 0
}

async function measure(
  stage: Stage,
  chosen: Case,
  { isQuick, n, seconds = isQuick ? 1 : 10 }: Scale,
): Promise<Part> {
  stage.base = import.meta.url
  const { members, endpoints } = await startPair(stage, chosen)
  const setup: Setup = {
    ...chosen,
    endpoints,
    workMs,
    clientCount: n ?? 8,
    timeoutMs: chosen.strict ? undefined : 1_000,
  }
  const callers = await stage.child('callers.js', ['connect', setup])
  const [startsAt, endsAt] = [200 * seconds, 1_200 * seconds]
  const coldPeak = await callers.ask<number>('peak', 100 * seconds)
  const samples = await callers.ask<Sample[]>('offer', [
    { perSecond: normalFactor * coldPeak, ms: startsAt },
    { perSecond: overloadFactor * capacity, ms: endsAt - startsAt },
    { perSecond: normalFactor * coldPeak, ms: isQuick ? 200 : 4_000 },
  ])
  const peak = Math.max(coldPeak, await callers.ask<number>('peak', 300 * seconds))
  const changes = await Promise.all(members.map((each) => each.ask<number>('roleChanges')))
  const normalMs = median(samples.filter(({ dueAt }) => dueAt < startsAt).map(latencyOf))
  // The first seconds would flatter a queue that only grows.
  const from = (startsAt + endsAt) / 2
  const answered = samples.filter(
    ({ isAnswered, endedAt }) => isAnswered && endedAt >= from && endedAt < endsAt,
  )
  const rate = (1_000 * answered.length) / (endsAt - from)
  const recovery = recoveryMs(samples, { endsAt, normalMs })
  const subject = `hotpair/${chosen.transport}, ${chosen.strict ? 'strict ' : ''}${chosen.method === 'call' ? 'commands' : 'queries'}`
  return {
    rows: [
      { subject, case: 'peak', unit: '/s', ...summarize([peak]) },
      { subject, case: 'answers under overload', unit: '/s', ...summarize([rate]) },
      { subject, case: 'until latency is normal', unit: 'ms', ...summarize([recovery]) },
      { subject, case: 'role changes', unit: 'count', ...summarize([Math.max(...changes)]) },
    ],
    targets: [
      atLeast(`${subject}: answers / peak`, rate / peak, 0.8),
      atMost(`${subject}: recovery in ms`, recovery, 2_000),
      atMost(`${subject}: role changes`, Math.max(...changes), 0),
    ],
  }
}

export const overload: Benchmark = {
  name: 'overload',
  what: 'answers at three times the capacity of a service, and the recovery',
  async run(scale, signal) {
    const parts: Part[] = []
    for (const chosen of scale.isQuick ? cases.slice(3, 5) : cases) {
      signal.throwIfAborted()
      parts.push(await Stage.use((stage) => measure(stage, chosen, scale)))
    }
    return {
      rows: parts.flatMap(({ rows }) => rows),
      targets: parts.flatMap(({ targets }) => targets),
      skipped: [],
      notes: [],
    }
  },
}

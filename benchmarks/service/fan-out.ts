/** Events of a deployed pair: their rate beside Redis Pub/Sub, and how their cost grows. */

import { pairedRatio } from '../data/subjects.js'
import { atLeast, atMost, type Part, type Row, type Scale } from '../support/findings.js'
import { isInstalled } from '../support/machine.js'
import { summarize } from '../support/statistics.js'
import { deployed, Stage } from './stage.js'

type Measure = () => Promise<number>

/** The values of each of `measures`, from alternating blocks after a warm-up. */
async function inBlocks(
  measures: readonly Measure[],
  blocks: number,
  signal: AbortSignal,
): Promise<number[][]> {
  const all = measures.map((): number[] => [])
  for (let block = blocks === 1 ? 0 : -2; block < blocks; block++) {
    for (const [index, measure] of measures.entries()) {
      signal.throwIfAborted()
      const value = await measure()
      if (block >= 0) all[index]?.push(value)
    }
  }
  return all
}

const loads = [
  { burst: 1, rounds: 30 },
  { burst: 100, rounds: 3 },
]

/** The subjects take turns to run alone, because 1,000 idle clients of a pair exchange heartbeats. */
async function rates(scale: Scale, signal: AbortSignal): Promise<Part[]> {
  const subscribers = scale.isQuick ? 100 : 1_000
  const subjects = isInstalled('redis-server') ? [deployed, 'Redis, ioredis'] : [deployed]
  const measure = async (stage: Stage, subject: string) => {
    const audience = { subscribers, connections: subscribers }
    const child = await stage.child(
      'subscribers.js',
      subject === deployed
        ? ['hotpair', { ...audience, endpoints: (await stage.deployedPair()).endpoints }]
        : ['redis', { ...audience, port: await stage.redis().start() }],
    )
    const measures = loads.map((load) => () => child.ask<number>('deliver', load))
    return await inBlocks(measures, scale.isQuick ? 1 : 4, signal)
  }
  const runs: { subject: string; byLoad: number[][] }[] = []
  for (let turn = 0; turn < (scale.isQuick ? 1 : 3); turn++) {
    for (const subject of subjects)
      runs.push({ subject, byLoad: await Stage.use((stage) => measure(stage, subject)) })
  }
  return loads.map(({ burst }, index) => {
    const ratesOf = (subject: string) =>
      runs.filter((run) => run.subject === subject).flatMap(({ byLoad }) => byLoad[index] ?? [])
    const [own = [], peer] = subjects.map(ratesOf)
    const what = `deliveries to ${subscribers.toLocaleString('en-US')}, ${burst} at a time`
    return {
      rows: subjects.map(
        (subject): Row => ({ subject, case: what, unit: '/s', ...summarize(ratesOf(subject)) }),
      ),
      targets: peer ? [atLeast(`${what}: hotpair / ioredis`, pairedRatio(own, peer), 0.7)] : [],
    }
  })
}

/** The CPU time of both members for one event to every subscriber. A connection has 100. */
async function growth(
  stage: Stage,
  { hasOwnTopics, ...scale }: Scale & { hasOwnTopics: boolean },
  signal: AbortSignal,
): Promise<Part> {
  const counts = scale.isQuick ? [100, 1_000] : [1_000, 10_000]
  const measures: Measure[] = []
  for (const subscribers of counts) {
    const { endpoints, members } = await stage.deployedPair()
    const audience = { endpoints, subscribers, connections: subscribers / 100, hasOwnTopics }
    const child = await stage.child('subscribers.js', ['hotpair', audience])
    const cpuMs = async () =>
      (await members.a.ask<number>('cpuMs')) + (await members.b.ask<number>('cpuMs'))
    const rounds = (5 * Math.max(...counts)) / subscribers
    measures.push(async () => {
      const before = await cpuMs()
      await child.ask('deliver', { rounds, burst: 1 })
      return ((await cpuMs()) - before) / rounds
    })
  }
  const values = await inBlocks(measures, scale.isQuick ? 1 : 10, signal)
  const what = hasOwnTopics ? 'a topic each' : 'one topic'
  const caseOf = (index: number) =>
    `CPU for ${counts[index]?.toLocaleString('en-US')} subscribers, ${what}`
  return {
    rows: values.map(
      (each, index): Row => ({
        subject: deployed,
        case: caseOf(index),
        unit: 'ms',
        ...summarize(each),
      }),
    ),
    targets: [
      atMost(
        `CPU for ten times the subscribers, ${what}`,
        pairedRatio(values[1] ?? [], values[0] ?? []),
        12,
      ),
    ],
  }
}

export async function fanOut(scale: Scale, signal: AbortSignal): Promise<Part[]> {
  const parts = await rates(scale, signal)
  for (const hasOwnTopics of [false, true]) {
    parts.push(await Stage.use((stage) => growth(stage, { ...scale, hasOwnTopics }, signal)))
  }
  return parts
}

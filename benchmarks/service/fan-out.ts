/** Events of a deployed pair: their rate beside Redis Pub/Sub, and how their cost grows. */

import { pairedRatio } from '../data/subjects.js'
import { atLeast, atMost, type Findings, type Row, type Scale } from '../support/findings.js'
import { isInstalled } from '../support/machine.js'
import { summarize } from '../support/statistics.js'
import { deployed, Stage } from './stage.js'

type Part = Pick<Findings, 'rows' | 'targets'>
type Measure = () => Promise<number>

/** The values of each of `measures`, from alternating blocks after a warm-up. */
async function inBlocks(
  measures: readonly Measure[],
  { isQuick }: Scale,
  signal: AbortSignal,
): Promise<number[][]> {
  const all = measures.map((): number[] => [])
  for (let block = isQuick ? 0 : -2; block < (isQuick ? 1 : 10); block++) {
    for (const [index, measure] of measures.entries()) {
      signal.throwIfAborted()
      const value = await measure()
      if (block >= 0) all[index]?.push(value)
    }
  }
  return all
}

async function rates(stage: Stage, scale: Scale, signal: AbortSignal): Promise<Part[]> {
  const subscribers = scale.isQuick ? 100 : 1_000
  const audience = { subscribers, connections: subscribers }
  const { endpoints } = await stage.deployedPair()
  const children = [await stage.child('subscribers.js', ['hotpair', { ...audience, endpoints }])]
  if (isInstalled('redis-server')) {
    children.push(
      await stage.child('subscribers.js', [
        'redis',
        { ...audience, port: await stage.redis().start() },
      ]),
    )
  }
  const parts: Part[] = []
  for (const load of [
    { burst: 1, rounds: 30 },
    { burst: 100, rounds: 5 },
  ]) {
    const measures = children.map((child) => () => child.ask<number>('deliver', load))
    const values = await inBlocks(measures, scale, signal)
    const [own = [], peer] = values
    const what = `deliveries to ${subscribers.toLocaleString('en-US')}, ${load.burst} at a time`
    parts.push({
      rows: values.map(
        (each, index): Row => ({
          subject: index === 0 ? deployed : 'Redis, ioredis',
          case: what,
          unit: '/s',
          ...summarize(each),
        }),
      ),
      targets: peer ? [atLeast(`${what}: hotpair / ioredis`, pairedRatio(own, peer), 0.7)] : [],
    })
  }
  return parts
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
  const values = await inBlocks(measures, scale, signal)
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
  const parts = await Stage.use((stage) => rates(stage, scale, signal))
  for (const hasOwnTopics of [false, true]) {
    parts.push(await Stage.use((stage) => growth(stage, { ...scale, hasOwnTopics }, signal)))
  }
  return parts
}

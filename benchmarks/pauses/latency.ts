/**
 * `latency`: the time from an input to its output at 1,000 inputs per second, timed by the sender.
 * The tail shows pauses of hotpair's background work, such as state comparison.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Child } from '../support/child.js'
import {
  atMost,
  type Benchmark,
  type Findings,
  joined,
  type Row,
  type Scale,
} from '../support/findings.js'
import { unpin } from '../support/machine.js'
import { percentile, summarize } from '../support/statistics.js'
import { HandRolledPair } from '../takeover/hand-rolled-pair.js'
import { withPair, withWorld } from '../takeover/stage.js'
import { subjects } from '../takeover/targets.js'
import type { World } from '../takeover/world.js'
import { firstCalls } from './first-calls.js'

const rate = 1_000
/** Long enough to include the periodic warm-up. */
const blockSeconds = 30
/** Left out of each block, because the JIT compiler is still busy. */
const settleSeconds = 4

type Observe = (
  world: World,
  pair: { readonly sides: readonly { child: Child }[] },
) => Promise<number[]>

interface Part {
  readonly case: string
  readonly subject: string
  run(observe: Observe): Promise<number[]>
}

/** `options` is called for each pair that is opened. */
export function hotpairPart(subject: string, entries: number, options = (): object => ({})): Part {
  return {
    case: `${entries.toLocaleString('en-US')} entries`,
    subject,
    run: (observe) =>
      withPair({ rate, entries, options: { ...options() } }, (pair, world) => observe(world, pair)),
  }
}

const ownParts: readonly Part[] = [
  hotpairPart('hotpair', 100_000),
  hotpairPart('hotpair', 10),
  hotpairPart('hotpair, no warm-up', 10, () => ({ warmup: false })),
  {
    case: 'no replication',
    subject: subjects.handRolled,
    run: (observe) =>
      withWorld(rate, async (world, port) => {
        const pair = await HandRolledPair.open(port, { heartbeatMs: 100, windowMs: 500 })
        return observe(world, pair).finally(() => pair.end())
      }),
  },
]

/** Runs the parts in turns, and returns a row for each. */
export async function measureLatencies(
  parts: readonly Part[],
  scale: Scale,
  signal: AbortSignal,
): Promise<Row[]> {
  const wait = (seconds: number) => sleep(1_000 * seconds, undefined, { signal })
  const observe: Observe = async (world, { sides }) => {
    // Pinned, a member's compiler and collector threads would take turns with its event loop.
    for (const { pid } of [process, ...sides.map(({ child }) => child)]) unpin(pid)
    await wait(scale.isQuick ? 0.2 : settleSeconds)
    return world.recordLatencies(() => wait(scale.seconds ?? (scale.isQuick ? 1 : blockSeconds)))
  }
  const samples = new Map<Part, number[]>(parts.map((part) => [part, []]))
  for (let round = 0; round < (scale.n ?? (scale.isQuick ? 1 : 2)); round++) {
    for (const [part, known] of samples) samples.set(part, known.concat(await part.run(observe)))
  }
  const p999Of = (part: Part) =>
    percentile(Float64Array.from(samples.get(part) ?? []).sort(), 0.999)
  return [...samples].map(([part, values]): Row => {
    const { subject, case: name } = part
    return { subject, case: name, unit: 'ms', ...summarize(values), p999: p999Of(part) }
  })
}

async function run(scale: Scale, signal: AbortSignal): Promise<Findings> {
  const rows = await measureLatencies(ownParts, scale, signal)
  const [large = Number.NaN, tiny = Number.NaN, cold = Number.NaN] = rows.map(({ p999 }) => p999)
  const targets = [
    atMost('100,000 entries / 10 entries, p99.9', large / tiny, 1.5),
    atMost('with / without warm-up, p99.9', tiny / cold, 1.2),
  ]
  const calls = await firstCalls(scale, signal)
  return { ...calls, ...joined([calls, { rows, targets }]) }
}

export const latency: Benchmark = {
  name: 'latency',
  what: 'time of calls and from an input to its output, at a fixed rate',
  run,
}

/**
 * `switchover`: the pauses of `calls.ts`, and the gap in outputs during a switchover, at 5,000 inputs per
 * second with one output each.
 *
 * Each gap is the longest gap between the call and the new primary's outputs. About a millisecond
 * of it comes from the source, which sends once per millisecond.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { type Benchmark, countOf, type Findings, joined, type Scale } from '../support/findings.js'
import { pin, twoProcessors, unpin } from '../support/machine.js'
import { summarize } from '../support/statistics.js'
import { HotpairPair } from '../takeover/hotpair-pair.js'
import { World } from '../takeover/world.js'
import { plannedPauses } from './calls.js'

const usualCount = 1_000
/** Time for the new primary's outputs to flow. */
const settleMs = 6
const limitMs = 5_000
/** Switchovers that may end as they began, on a machine too busy to drain in time. */
const mostRolledBack = 3

async function outputGaps(scale: Scale, signal: AbortSignal): Promise<Findings> {
  const world = new World()
  const port = await world.listen()
  const [, far] = twoProcessors()
  pin(process.pid, far)
  let pair: HotpairPair | undefined
  try {
    world.feed(true)
    pair = await HotpairPair.open(world, port, {})
    pair.pin()
    return await measure(pair, world, { count: countOf(scale, usualCount, 4), signal })
  } finally {
    await pair?.end()
    world.close()
    unpin(process.pid)
  }
}

async function measure(
  pair: HotpairPair,
  world: World,
  { count, signal }: { readonly count: number; readonly signal: AbortSignal },
): Promise<Findings> {
  const silences: number[] = []
  const usual: number[] = []
  const took: number[] = []
  let rolledBack = 0
  while (silences.length < count) {
    signal.throwIfAborted()
    await pair.untilPaired()
    await sleep(settleMs)
    usual.push(world.takeLongestSilence())
    const former = world.newest.epoch
    const { standby } = pair
    const began = await pair.switchover().catch((error) => {
      rolledBack += 1
      if (rolledBack > mostRolledBack) throw error
      return undefined
    })
    if (began === undefined) continue
    await world.until(() => world.newest.epoch > former, 'an output of the new epoch', limitMs)
    took.push(world.newest.at - began)
    await sleep(settleMs)
    silences.push(world.takeLongestSilence())
    await pair.untilSolePrimary(standby)
  }
  const silence = summarize(silences)
  const rowOf = (subject: string, values: readonly number[]) => {
    return { subject, case: 'back and forth', unit: 'ms', ...summarize(values) } as const
  }
  const figure = silence.p99 ?? silence.max
  const named = silence.p99 === undefined ? 'max' : 'p99'
  return {
    rows: [
      rowOf('hotpair: longest output gap', silences),
      rowOf('without a switchover', usual),
      rowOf('hotpair: call to first output', took),
    ],
    targets: [{ what: `output gap ${named}, ms`, figure, target: '< 2', isMet: figure < 2 }],
    skipped: [],
    notes: rolledBack > 0 ? [`${rolledBack} were rolled back at their deadline.`] : [],
  }
}

export const switchover: Benchmark = {
  name: 'switchover',
  what: 'the pause of a switchover or a deployment, for clients and for a receiver',
  async run(scale, signal) {
    const [calls, outputs] = [await plannedPauses(scale, signal), await outputGaps(scale, signal)]
    return { ...outputs, ...joined([calls, outputs]) }
  },
}

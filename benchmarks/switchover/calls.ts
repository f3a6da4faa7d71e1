/** The longest call to a deployed service with tables at each planned change, beside that at a crash. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Stage } from '../service/stage.js'
import { atMost, countOf, type Part, type Row, type Scale } from '../support/findings.js'
import { median, summarize } from '../support/statistics.js'
import { onStage } from '../tables/plan.js'

export const perSecond = 5_000

/** *Back*: the successor has been primary before, so its code is optimized for that role. */
const events = [
  'undisturbed',
  'kill -9',
  'switchover',
  'deployment: stop of the standby',
  'deployment: stop of the primary',
  'kill -9, back',
  'switchover, back',
] as const

type Event = (typeof events)[number]

interface Plan {
  readonly rows: number
  readonly rounds: number
  /** Between two events, and after one for its effects. */
  readonly restMs: number
  readonly afterMs: number
  readonly signal: AbortSignal
}

async function measure(stage: Stage, plan: Plan): Promise<ReadonlyMap<Event, number[]>> {
  const { rows, rounds, restMs, afterMs, signal } = plan
  let version = 1
  const settings = () => ({ hasIndex: true, version: `${version}` })
  const { members, client, primary, start } = await stage.deployedPair({}, settings())
  const pauses = new Map(events.map((event) => [event, [] as number[]]))
  const during = async (event: Event, cause: (id: 'a' | 'b') => Promise<unknown>) => {
    const first = await primary()
    const id = event.endsWith('standby') ? (first === 'a' ? 'b' : 'a') : first
    await sleep(restMs, undefined, { signal })
    await client.ask('takeLongest')
    await cause(id)
    await sleep(afterMs)
    pauses.get(event)?.push(await client.ask<number>('takeLongest'))
    if (!members[id].isAlive) await start(id, settings())
  }
  const stop = (id: 'a' | 'b') => members[id].ask('close').then(() => members[id].end())

  await client.ask('fill', rows)
  await client.ask('start', { rows, perSecond, isFromDue: true })
  for (let round = 0; round < rounds; round++) {
    await during('undisturbed', async () => {})
    await during('switchover', (id) => members[id].ask('switchover'))
    await during('switchover, back', (id) => members[id].ask('switchover'))
    await during('kill -9, back', (id) => members[id].end())
    await during('kill -9', (id) => members[id].end())
    version += 1
    await during('deployment: stop of the standby', stop)
    await during('deployment: stop of the primary', stop)
  }
  await client.ask('stop')
  return pauses
}

export async function plannedPauses(scale: Scale, signal: AbortSignal): Promise<Part> {
  const size = scale.isQuick
    ? { rows: 1_000, restMs: 50, afterMs: 50 }
    : { rows: 1_000_000, restMs: 2_000, afterMs: 400 }
  const plan = { ...size, rounds: Math.min(countOf(scale, 7, 1), 25), signal }
  const pauses = await onStage((stage) => measure(stage, plan))
  const typical = (event: Event) => median(pauses.get(event) ?? [])
  return {
    rows: [...pauses].map(
      ([subject, values]): Row => ({
        subject,
        case: 'longest call, tables',
        unit: 'ms',
        ...summarize(values),
      }),
    ),
    targets: events.flatMap((event) => {
      if (!/^(switchover|deployment)/.test(event)) return []
      const crash = event.endsWith('back') ? 'kill -9, back' : 'kill -9'
      return atMost(`longest call: ${event} / ${crash}`, typical(event) / typical(crash), 1.5)
    }),
  }
}

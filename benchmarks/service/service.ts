/** `service`: the memory of a typed service, its fan-out, and the cost of `atomic`. */

import { pairedRatio } from '../data/subjects.js'
import type { Child } from '../support/child.js'
import {
  atLeast,
  atMost,
  type Benchmark,
  joined,
  type Part,
  type Row,
  type Scale,
} from '../support/findings.js'
import { isInstalled, untilIdle } from '../support/machine.js'
import { summarize } from '../support/statistics.js'
import { fanOut } from './fan-out.js'
import { deployed, Stage } from './stage.js'

const bytes = 256
const depth = 1_024

/** Two deployed pairs that differ only in `atomic`, in alternating blocks. */
async function atomic(
  stage: Stage,
  entries: number,
  { isQuick }: Scale,
  signal: AbortSignal,
): Promise<Part> {
  const without = await stage.deployedPair({}, { entries })
  const withIt = await stage.deployedPair({}, { entries, atomic: true })
  const load = { count: isQuick ? 5_000 : 200_000, bytes, depth, entries }
  const rateOf = async (client: Child, request: string) => {
    signal.throwIfAborted()
    if (!isQuick) await untilIdle()
    return await client.ask<number>(request, load)
  }
  const parts: Part[] = []
  for (const [command, request] of Object.entries({ set: 'stream', transfer: 'transfers' })) {
    const [off, on]: [number[], number[]] = [[], []]
    for (let block = isQuick ? 0 : -1; block < (isQuick ? 1 : 10); block++) {
      off[Math.max(0, block)] = await rateOf(without.client, request)
      on[Math.max(0, block)] = await rateOf(withIt.client, request)
    }
    const what = `${command}, ${entries.toLocaleString('en-US')} entries`
    const rowOf = (subject: string, rates: number[]): Row => ({
      subject,
      case: what,
      unit: '/s',
      ...summarize(rates),
    })
    parts.push({
      rows: [rowOf(deployed, off), rowOf(`${deployed}, atomic`, on)],
      targets: [atLeast(`pipelined ${what}: atomic / not`, pairedRatio(on, off), 0.8)],
    })
  }
  return joined(parts)
}

/** The first round of clients fills the table of sessions, which has a bound of 10,000. */
async function memory(stage: Stage, { isQuick }: Scale): Promise<Part> {
  const { members, client } = await stage.pair()
  const [calls, clients] = isQuick ? [5_000, 100] : [1_000_000, 20_000]
  const rows: Row[] = []
  const after = async (what: string, command: string, argument: unknown) => {
    await client.ask(command, argument)
    const sizes = await Promise.all(
      [members.a, members.b].map((each) => each.ask<number>('memory')),
    )
    rows.push({
      subject: 'hotpair',
      case: `memory after ${what}`,
      unit: 'MiB',
      ...summarize(sizes),
    })
    return Math.max(...sizes)
  }
  const [callsText, clientsText] = [calls, clients].map((count) => count.toLocaleString('en-US'))
  const warm = await after('a warm-up', 'stream', { count: calls / 10, bytes, depth })
  const called = await after(`${callsText} calls`, 'stream', { count: calls, bytes, depth })
  const filled = await after(`${clientsText} clients`, 'clients', clients)
  const again = await after(`${clientsText} more clients`, 'clients', clients)
  return {
    rows,
    targets: [
      atMost('memory after / before the calls', called / warm, 1.1),
      atMost('memory after / before more clients', again / filled, 1.1),
    ],
  }
}

export const service: Benchmark = {
  name: 'service',
  what: 'a typed service: memory, fan-out and the cost of atomic',
  async run(scale, signal) {
    const parts = [
      await Stage.use((stage) => memory(stage, scale)),
      ...(await fanOut(scale, signal)),
    ]
    for (const entries of scale.isQuick ? [10_000] : [10_000, 1_000_000]) {
      parts.push(await Stage.use((stage) => atomic(stage, entries, scale, signal)))
    }
    const reason = 'redis-server is not installed'
    return {
      ...joined(parts),
      skipped: isInstalled('redis-server') ? [] : [{ subject: 'Redis', reason }],
      notes: [],
    }
  },
}

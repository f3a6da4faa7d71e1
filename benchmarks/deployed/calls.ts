/** The latency, rate and CPU time of calls, with all subjects alternating in blocks. */

import { pairedRatio } from '../data/subjects.js'
import { totalCpuMs } from '../support/cpu.js'
import {
  atLeast,
  atMost,
  type CpuRow,
  type Part,
  type Row,
  type Scale,
  type Target,
} from '../support/findings.js'
import { untilIdle } from '../support/machine.js'
import { median, summarize } from '../support/statistics.js'
import { figure } from '../support/table.js'
import { isOwn, names, type Subject, type Subjects } from './subjects.js'

export const load = { bytes: 256, depth: 1_024 }
/** For the blocks of single calls, which get a third, and of pipelined ones. */
const defaultSeconds = 165

/** The blocks of one subject in one case. */
interface Series extends Subject {
  readonly what: string
  readonly request: string
  /** For each block, the time of each call or the one rate. */
  readonly blocks: number[][]
  readonly cpuMs: Map<string, number>
}

interface Plan {
  readonly unit: 'µs' | '/s'
  readonly warmUpCalls: number
  readonly blockCalls: number
  /** No round of blocks begins that would end later, except the first. */
  readonly seconds: number
  /** Whether each block waits for a compaction that it may have started. */
  readonly settles: boolean
}

function seriesOf(subjects: readonly Subject[], [what, request]: [string, string]): Series[] {
  return subjects.map((subject) => ({ ...subject, what, request, blocks: [], cpuMs: new Map() }))
}

async function runBlock({ client, request, pids, blocks, cpuMs }: Series, plan: Plan) {
  const before = Object.entries<number>(pids ?? {}).map(([role, pid]) => ({
    role,
    pid,
    ms: totalCpuMs(pid),
  }))
  const found = await client.ask<number | Float64Array>(request, {
    ...load,
    count: plan.blockCalls,
  })
  blocks.push(typeof found === 'number' ? [found] : [...found])
  if (plan.settles) await untilIdle()
  for (const { role, pid, ms } of before) {
    cpuMs.set(role, (cpuMs.get(role) ?? 0) + totalCpuMs(pid) - ms)
  }
}

async function alternate(all: readonly Series[], plan: Plan, signal: AbortSignal): Promise<Row[]> {
  const end = performance.now() + plan.seconds * 1_000
  for (const { client, request } of all) {
    signal.throwIfAborted()
    await client.ask(request, { ...load, count: plan.warmUpCalls })
  }
  const order = [...all]
  let roundMs: number
  do {
    const began = performance.now()
    for (const series of order.reverse()) {
      signal.throwIfAborted()
      await runBlock(series, plan)
    }
    roundMs = performance.now() - began
  } while (performance.now() + roundMs < end)
  return all.map(({ name, what, blocks }) => {
    return { subject: name, case: what, unit: plan.unit, ...summarize(blocks.flat()) }
  })
}

function cpuLines(all: readonly Series[], { blockCalls }: Plan): CpuRow[] {
  return all
    .filter(({ pids }) => pids !== undefined)
    .map(({ name, what, blocks, cpuMs }) => {
      const perCall = (ms: number) => figure((1_000 * ms) / (blocks.length * blockCalls))
      return { case: what, subject: name, times: [...cpuMs.values()].map(perCall) }
    })
}

/** Compares each service with `peer`. */
function targetsOf(
  series: readonly Series[],
  peer: Series | undefined,
  [check, bound]: [typeof atMost, number],
): Target[] {
  if (peer === undefined) return []
  return series
    .filter(({ name }) => isOwn(name))
    .map(({ what, name, blocks }) => {
      const ratio = pairedRatio(blocks.map(median), peer.blocks.map(median))
      return check(`${what}: ${name} / ${peer.name}`, ratio, bound)
    })
}

function named(series: readonly Series[], wanted: string): Series | undefined {
  return series.find(({ name }) => name === wanted)
}

function plansOf({ isQuick, seconds = defaultSeconds }: Scale): [single: Plan, pipelined: Plan] {
  const quick = isQuick && { warmUpCalls: 1, blockCalls: 500, seconds: 0, settles: false }
  const third = seconds / 3
  return [
    { unit: 'µs', warmUpCalls: 5_000, blockCalls: 500, seconds: third, settles: false, ...quick },
    {
      unit: '/s',
      warmUpCalls: 30_000,
      blockCalls: 200_000,
      seconds: 2 * third,
      settles: true,
      ...quick,
    },
  ]
}

export async function calls(
  { services, redis, rawSocket, relay }: Subjects,
  scale: Scale,
  signal: AbortSignal,
): Promise<Part & { readonly cpu: CpuRow[] }> {
  const stores = [...services, ...redis]
  const primaries = services.map(({ name, primary }) => ({ name, client: primary }))
  const pay = seriesOf(stores, ['one pay', 'payment'])
  const set = seriesOf([...stores, ...rawSocket, relay], ['one set', 'ping'])
  const embedded = seriesOf(primaries, ['one server.call', 'ping'])
  const pays = seriesOf(stores, ['pipelined pay', 'payments'])
  const sets = seriesOf([...stores, ...rawSocket], ['pipelined set', 'stream'])
  const [single, pipelined] = plansOf(scale)
  const rows = [
    ...(await alternate([...pay, ...set, ...embedded], single, signal)),
    ...(await alternate([...pays, ...sets], pipelined, signal)),
  ]
  const cpu = [...cpuLines([...pay, ...set], single), ...cpuLines([...pays, ...sets], pipelined)]
  return {
    rows,
    cpu,
    targets: [
      ...targetsOf(pay, named(pay, names.deployedRedis), [atMost, 1]),
      ...targetsOf(set, named(set, names.bareRedis), [atMost, 1.25]),
      ...targetsOf(embedded, named(set, names.bareRedis), [atMost, 0.6]),
      ...targetsOf(pays, named(pays, names.deployedRedis), [atLeast, 4]),
      ...targetsOf(sets, named(sets, names.bareRedis), [atLeast, 1.2]),
    ],
  }
}

/** `copies`: what `storage.copies: 2` costs while paired, without the standby, and when a host fails. */

import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { compareRates } from '../crowd/rates.js'
import { Stage } from '../service/stage.js'
import {
  atLeast,
  atMost,
  type Benchmark,
  countOf,
  joined,
  type Part,
  type Row,
  type Scale,
  type Unit,
} from '../support/findings.js'
import { median, summarize } from '../support/statistics.js'

const [synced, paired, solo] = ["sync: 'always'", 'copies: 2', 'copies: 2, without the standby']

interface Run {
  readonly scale: Scale
  readonly signal: AbortSignal
}

type Pair = Awaited<ReturnType<Stage['deployedPair']>>

const open = (stage: Stage, mode: 'always' | 'two copies' = 'two copies') =>
  stage.deployedPair({}, { hasTables: true }, mode)

async function rolesOf(pair: Pair) {
  return (await pair.primary()) === 'a' ? (['a', 'b'] as const) : (['b', 'a'] as const)
}

const pay = ({ client }: Pair, count: number) =>
  client.ask('payments', { count, bytes: 256, depth: 256 })

/** The target is the second subject's median over the first's. */
function compared(
  [name, unit, bound]: readonly [string, Unit, number],
  values: ReadonlyMap<string, number[]>,
): Part {
  const [base = Number.NaN, own = Number.NaN] = [...values.values()].map(median)
  return {
    rows: [...values].map(([subject, each]) => ({ subject, case: name, unit, ...summarize(each) })),
    targets: [atMost(`${name}: ${[...values.keys()].reverse().join(' / ')}`, own / base, bound)],
  }
}

async function rates(stage: Stage, connections: number, { scale, signal }: Run): Promise<Part> {
  const load = async (name: string) => {
    const pair = await open(stage, name === synced ? 'always' : 'two copies')
    const [primary, standby] = await rolesOf(pair)
    if (name === solo) await pair.members[standby].end()
    const endpoints = name === solo ? [pair.endpoints[Number(primary === 'b')]] : pair.endpoints
    const target = { endpoints, command: 'transfer' }
    const client = await stage.child('../crowd/callers.js', ['hotpair', target])
    await client.ask('connections', connections)
    return { name, pids: {}, run: (seconds: number) => client.ask<number>('run', 1_000 * seconds) }
  }
  const services = [await load(synced), await load(paired), await load(solo)]
  const what = `transfers, ${connections === 1 ? 'one connection' : `${connections} connections`}`
  // Blocks differ by a quarter, so five cannot show a difference of 5 %.
  const blocks = { ...scale, n: countOf(scale, 20, 1) }
  const { rows } = await compareRates({ what, services, peers: [] }, blocks, signal)
  const ratio = (own: Row | undefined, base: Row | undefined, bound: number) =>
    atLeast(
      `${what}: ${own?.subject} / ${base?.subject}`,
      Number(own?.p50) / Number(base?.p50),
      bound,
    )
  const [plain, both, alone] = rows
  return {
    rows,
    targets: [ratio(both, plain, 0.95), ...(connections > 1 ? [ratio(alone, both, 0.7)] : [])],
  }
}

async function kills(stage: Stage, { scale, signal }: Run): Promise<Part> {
  const pair = await open(stage)
  const pauses = new Map(['the primary', 'the standby'].map((name) => [name, [] as number[]]))
  for (let round = 0; round < countOf(scale, 9, 1); round++) {
    for (const [at, values] of [...pauses.values()].entries()) {
      const victim = (await rolesOf(pair))[at] ?? 'a'
      await sleep(scale.isQuick ? 0 : 1_500, undefined, { signal })
      await pair.client.ask('ping', { count: scale.isQuick ? 100 : 1_000, bytes: 256, depth: 1 })
      const { pid } = pair.members[victim]
      values.push(await pair.client.ask<number>('pause', { pid, fault: 'SIGKILL' }))
      await pair.members[victim].end()
      await pair.start(victim)
    }
  }
  return compared(['longest call at kill -9', 'ms', 2], pauses)
}

/** The standby stands still during the calls. Each time counts from when it continues. */
async function catchUps(stage: Stage, { scale, signal }: Run): Promise<Part> {
  const pair = await open(stage)
  const calls = scale.isQuick ? 1_000 : 100_000
  const [join, loss] = ['until it has joined', 'until it answers, without the primary']
  const times = new Map([join, loss].map((name) => [name, [] as number[]]))
  for (let round = 0; round < countOf(scale, 5, 1); round++) {
    for (const [name, values] of times) {
      signal.throwIfAborted()
      const [primary, standby] = await rolesOf(pair)
      pair.members[standby].signal('SIGSTOP')
      await pay(pair, calls)
      if (name === loss) await pair.members[primary].end()
      const began = performance.now()
      pair.members[standby].signal('SIGCONT')
      await (name === loss ? pay(pair, 1) : pair.members[primary].ask('paired'))
      values.push(performance.now() - began)
      if (name === loss) await pair.start(primary)
    }
  }
  return compared([`a member that lacks ${calls} calls`, 'ms', 1.5], times)
}

async function witnessMemory(stage: Stage, { scale }: Run): Promise<Part> {
  const pair = await open(stage)
  const calls = scale.isQuick ? 500 : 100_000
  const residentMiB = () =>
    Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pair.witnessPid}/status`, 'utf8'))?.[1]) /
    1_024
  await pair.members[(await rolesOf(pair))[1]].end()
  const sizes = new Map<string, number[]>()
  await pay(pair, calls)
  sizes.set(`${calls} calls in the tail`, [residentMiB()])
  await pay(pair, 9 * calls)
  sizes.set(`${10 * calls} calls in the tail`, [residentMiB()])
  return compared(["the witness's memory", 'MiB', 1.2], sizes)
}

export const copies: Benchmark = {
  name: 'copies',
  what: 'a service with storage.copies: 2, beside the same with synced writes alone',
  async run(scale, signal) {
    const run = { scale, signal }
    const rateCases = (scale.isQuick ? [4] : [1, 64]).map(
      (connections) => (stage: Stage) => rates(stage, connections, run),
    )
    const parts: Part[] = []
    for (const measure of [...rateCases, kills, catchUps, witnessMemory])
      parts.push(await Stage.use((stage) => measure(stage, run)))
    return { ...joined(parts), skipped: [], notes: [] }
  },
}

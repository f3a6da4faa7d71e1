/** `copies`: what `storage.copies: 2` costs while paired, without the standby, and when a host fails. */

import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { pairedRatio } from '../data/subjects.js'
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
const warmUpMs = 6_000
/** A shared host's speed changes within seconds, which longer blocks would show as a difference. */
const blockMs = 200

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

/** Starts a pair for each of `names`, and returns the rates of their blocks. */
async function ratesOfNewPairs(
  stage: Stage,
  { names, connections }: { readonly names: readonly string[]; readonly connections: number },
  { scale, signal }: Run,
): Promise<Map<string, number[]>> {
  const subjects = []
  for (const name of names) {
    const pair = await open(stage, name === synced ? 'always' : 'two copies')
    const [primary, standby] = await rolesOf(pair)
    if (name === solo) await pair.members[standby].end()
    const endpoints = name === solo ? [pair.endpoints[Number(primary === 'b')]] : pair.endpoints
    const target = { endpoints, command: 'transfer' }
    const client = await stage.child('../crowd/callers.js', ['hotpair', target])
    await client.ask('connections', connections)
    if (!scale.isQuick) await client.ask('run', warmUpMs)
    subjects.push({ name, client, values: [] as number[] })
  }
  for (let block = 0; block < (scale.isQuick ? 1 : 40); block++) {
    signal.throwIfAborted()
    for (const { client, values } of subjects) values.push(await client.ask('run', blockMs))
  }
  return new Map(subjects.map(({ name, values }) => [name, values]))
}

/** Two pairs with the same settings differ by some percent, so each round starts new ones. */
async function rates(connections: number, run: Run): Promise<Part> {
  const rounds: Map<string, number[]>[] = []
  for (let round = 0; round < countOf(run.scale, 6, 1); round++) {
    const names = round % 2 === 0 ? [synced, paired, solo] : [solo, paired, synced]
    rounds.push(await Stage.use((stage) => ratesOfNewPairs(stage, { names, connections }, run)))
  }
  const what = `transfers, ${connections === 1 ? 'one connection' : `${connections} connections`}`
  const ratesOf = (name: string) => rounds.flatMap((round) => round.get(name) ?? [])
  const ratio = (own: string, base: string, bound: number) =>
    atLeast(`${what}: ${own} / ${base}`, pairedRatio(ratesOf(own), ratesOf(base)), bound)
  return {
    rows: [synced, paired, solo].map(
      (subject): Row => ({ subject, case: what, unit: '/s', ...summarize(ratesOf(subject)) }),
    ),
    targets: [ratio(paired, synced, 0.95), ...(connections > 1 ? [ratio(solo, paired, 0.7)] : [])],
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
    const parts: Part[] = []
    for (const connections of scale.isQuick ? [4] : [1, 64])
      parts.push(await rates(connections, run))
    for (const measure of [kills, catchUps, witnessMemory])
      parts.push(await Stage.use((stage) => measure(stage, run)))
    return { ...joined(parts), skipped: [], notes: [] }
  },
}

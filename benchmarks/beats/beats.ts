/**
 * `beats`: heartbeat jitter while the event loop is blocked, and the CPU cost of a heartbeat.
 *
 * Jitter comes from kernel timestamps of the datagrams sent to an absent peer: each value is the
 * deviation of one gap from the interval. Cost is the CPU time of the heartbeat thread in /proc,
 * compared with a bare C++ program that exchanges the same packets over the same two paths.
 */

import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { Child } from '../support/child.js'
import type { Findings, Row, Scale } from '../support/findings.js'
import { type Benchmark, countOf, type Target } from '../support/findings.js'
import { isInstalled, twoProcessors } from '../support/machine.js'
import { controlPorts, onePort } from '../support/ports.js'
import { Program } from '../support/program.js'
import { median, summarize } from '../support/statistics.js'

const memberProgram = new URL('../data/member.js', import.meta.url)
/** The kernel's name for the heartbeat thread. */
const threadName = 'hotpair-beat'

const intervalMs = 10
const blockMs = 200
const usualBeats = 500
/** The startup period, in which role changes send extra heartbeats. */
const startMs = 1_000

const busyMicros = 1_000
const usualCostBeats = 3_000
const costRounds = 3

async function run(scale: Scale, signal: AbortSignal): Promise<Findings> {
  if (!isInstalled('g++')) {
    return { rows: [], targets: [], skipped: [{ subject: 'all', reason: 'no g++' }], notes: [] }
  }
  const bare = new Program('beats/bare_posix.cpp')
  try {
    bare.build()
    const even = await evenness(bare, countOf(scale, usualBeats, 40), signal)
    const cost = await costs(bare, countOf(scale, usualCostBeats, 300), signal)
    return {
      rows: [...even.rows, ...cost.rows],
      targets: [...even.targets, ...cost.targets],
      skipped: [],
      notes: [
        `Jitter is for an interval of ${intervalMs} ms, CPU time at ${busyMicros / 1000} ms.`,
        'Each CPU time is the mean of one run of at least a second.',
      ],
    }
  } finally {
    bare.end()
  }
}

interface Part {
  readonly rows: readonly Row[]
  readonly targets: readonly Target[]
}

/** Deviations in microseconds while the loop idles, and while it is blocked. */
async function evenness(bare: Program, count: number, signal: AbortSignal): Promise<Part> {
  const [near, far] = twoProcessors()
  const { a, b } = await controlPorts()
  const members = { a: `127.0.0.1:${a}`, b: `127.0.0.1:${b}` }
  const own = { isSilent: true, pair: 'bench', arbiter: 'none', member: 'a', members }
  const options = { ...own, heartbeatMs: intervalMs, windowMs: 1_000, hangAfterMs: 60_000 }
  const child = await Child.start(memberProgram, {
    processor: near,
    args: [JSON.stringify(options)],
  })
  try {
    await child.ask('untilPrimary')
    await sleep(startMs)
    const listen = () => bare.run(['listen', b, count], { processor: far })
    signal.throwIfAborted()
    const idle = deviations(await listen())
    let isOver = false
    const blocking = (async () => {
      while (!isOver) await child.ask('block', blockMs)
    })()
    const blocked = deviations(await listen())
    isOver = true
    await blocking
    const rowOf = (what: string, values: number[]): Row => {
      const subject = 'hotpair: jitter'
      return { subject, case: what, unit: 'µs', ...summarize(values) }
    }
    const rows = [rowOf('loop idle', idle), rowOf('loop blocked 200 ms at a time', blocked)]
    const figure = summarize(blocked).p50 / summarize(idle).p50
    const what = 'jitter, blocked / idle, p50'
    return { rows, targets: [{ what, figure, target: '≤ 1.5', isMet: figure <= 1.5 }] }
  } finally {
    await child.end()
  }
}

function deviations(stamps: readonly number[]): number[] {
  return stamps.slice(1).map((stamp, index) => {
    const passed = (stamp - (stamps[index] ?? stamp)) / 1e6
    return Math.abs(passed - intervalMs) * 1000
  })
}

/** CPU microseconds per heartbeat sent and received, for the pair and for the bare program. */
async function costs(bare: Program, count: number, signal: AbortSignal): Promise<Part> {
  const ours: number[] = []
  const theirs: number[] = []
  for (let round = 0; round < costRounds; round++) {
    signal.throwIfAborted()
    theirs.push(await bareCost(bare, count))
    ours.push(await pairCost(count))
  }
  const rowOf = (subject: string, values: number[]): Row => {
    const what = 'CPU time per heartbeat, TCP and UDP'
    return { subject, case: what, unit: 'µs', ...summarize(values) }
  }
  const figure = median(ours) / median(theirs)
  const what = 'CPU time, heartbeat thread / minimal C++'
  return {
    rows: [rowOf('hotpair', ours), rowOf('minimal C++', theirs)],
    targets: [{ what, figure, target: '≤ 1.5', isMet: figure <= 1.5 }],
  }
}

async function bareCost(bare: Program, count: number): Promise<number> {
  const [near, far] = twoProcessors()
  const port = await onePort(2)
  const beat = (role: string, processor: number) =>
    bare.run(['beat', role, port, busyMicros, count], { processor })
  const [used] = await Promise.all([beat('a', near), beat('b', far)])
  return (used[0] ?? Number.NaN) / count / 1000
}

async function pairCost(count: number): Promise<number> {
  const [near, far] = twoProcessors()
  const { a, b } = await controlPorts()
  const members = { a: `127.0.0.1:${a}`, b: `127.0.0.1:${b}` }
  const heartbeatMs = busyMicros / 1000
  const common = { isSilent: true, pair: 'bench', arbiter: 'none', members }
  const options = { ...common, heartbeatMs, windowMs: 1_000 }
  const children: Child[] = []
  try {
    const start = async (member: string, processor: number) => {
      const args = [JSON.stringify({ ...options, member })]
      const child = await Child.start(memberProgram, { processor, args })
      children.push(child)
      return child
    }
    const one = await start('a', near)
    const other = await start('b', far)
    await Promise.all([one.ask('paired'), other.ask('paired')])
    const before = threadNanos(one.pid)
    const began = performance.now()
    await sleep(count * heartbeatMs)
    const beats = (performance.now() - began) / heartbeatMs
    return (threadNanos(one.pid) - before) / beats / 1000
  } finally {
    await Promise.all(children.map((child) => child.end()))
  }
}

/** CPU time of the heartbeat thread of process `pid`, in nanoseconds. */
function threadNanos(pid: number): number {
  for (const task of readdirSync(`/proc/${pid}/task`)) {
    const folder = `/proc/${pid}/task/${task}`
    if (readFileSync(`${folder}/comm`, 'utf8').trim() !== threadName) continue
    return Number(readFileSync(`${folder}/schedstat`, 'utf8').split(' ')[0])
  }
  throw new Error(`process ${pid} has no heartbeat thread`)
}

export const beats: Benchmark = {
  name: 'beats',
  what: 'heartbeat jitter with a blocked event loop, and CPU time per heartbeat',
  run,
}

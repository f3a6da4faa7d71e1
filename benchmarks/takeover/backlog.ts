/**
 * `backlog`: a takeover after the receiver has confirmed nothing for a million outputs, against one
 * with no backlog. Memory is the standby's resident set.
 */

import { readFileSync, writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { atMost, type Benchmark, countOf, type Findings, type Scale } from '../support/findings.js'
import { summarize } from '../support/statistics.js'
import { newEpoch, settle } from './inject.js'
import { withPair } from './stage.js'
import { monotonicMs } from './world.js'

/** An outbox entry has a 16-byte header, and these outputs have 16 bytes. */
const entryBytes = 32

interface Sample {
  readonly takeoverMs: number
  readonly residentMiB: number
  /** How far the takeover raised the resident set, at its peak. */
  readonly extraMiB: number
}

function memoryMiB(pid: number, field: 'VmRSS' | 'VmHWM'): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8')
  return Number(new RegExp(`${field}:\\s*(\\d+)`).exec(status)?.[1]) / 1_024
}

function sample(outputs: number): Promise<Sample> {
  return withPair({ rate: 5_000 }, async (pair, world) => {
    await settle(world, pair)
    const { primary, standby } = pair
    const { pid } = standby.child
    world.isConfirming = outputs === 0
    await primary.child.ask('pileUp', outputs)
    do await sleep(100)
    while ((await standby.child.ask<number>('unsent')) < outputs)
    // Resets the peak to the current size.
    writeFileSync(`/proc/${pid}/clear_refs`, '5')
    const residentMiB = memoryMiB(pid, 'VmRSS')
    await sleep(20)
    const former = world.newest.epoch
    const began = monotonicMs()
    primary.child.signal('SIGKILL')
    const takeoverMs = (await newEpoch(world, former, 'kill')) - began
    await sleep(100)
    return { takeoverMs, residentMiB, extraMiB: memoryMiB(pid, 'VmHWM') - residentMiB }
  })
}

async function run(scale: Scale, signal: AbortSignal): Promise<Findings> {
  const outputs = scale.isQuick ? 20_000 : 1_000_000
  const full: Sample[] = []
  const empty: Sample[] = []
  while (full.length < countOf(scale, 11, 1)) {
    signal.throwIfAborted()
    full.push(await sample(outputs))
    empty.push(await sample(0))
  }
  const of = (samples: readonly Sample[], key: keyof Sample) =>
    summarize(samples.map((each) => each[key]))
  const rowsOf = (name: string, key: keyof Sample, unit: 'ms' | 'MiB') => [
    { case: name, subject: `${outputs.toLocaleString('en-US')} outputs`, unit, ...of(full, key) },
    { case: name, subject: 'no backlog', unit, ...of(empty, key) },
  ]
  const slowdown = of(full, 'takeoverMs').p50 / of(empty, 'takeoverMs').p50
  const outboxMiB = (outputs * entryBytes) / 2 ** 20
  return {
    rows: [
      ...rowsOf('kill -9 to first output', 'takeoverMs', 'ms'),
      ...rowsOf('resident before the kill', 'residentMiB', 'MiB'),
      ...rowsOf('added by the takeover', 'extraMiB', 'MiB'),
    ],
    targets: [
      atMost('first output: backlog / no backlog, p50', slowdown, 2),
      atMost('memory added / outbox, max', of(full, 'extraMiB').max / outboxMiB, 1),
    ],
    skipped: [],
    notes: [`The backlog takes ${outboxMiB.toFixed(1)} MiB in the outbox.`],
  }
}

export const backlog: Benchmark = {
  name: 'backlog',
  what: 'takeover time and memory with a million undelivered outputs',
  run,
}

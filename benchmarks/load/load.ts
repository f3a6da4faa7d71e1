/**
 * `load`: the speed of a shared region's state transfer while the application writes to it, and how
 * long the application is paused.
 *
 * Each round alternates every case with the floor, a C program that sends as many bytes over
 * loopback TCP. A transfer lasts from the first of the two calls until the receiver has installed
 * the region. Each second, the application writes one word in a given share of the pages.
 */

import {
  type Benchmark,
  countOf,
  type Findings,
  type Scale,
  type Target,
} from '../support/findings.js'
import { isInstalled, twoProcessors } from '../support/machine.js'
import { Program } from '../support/program.js'
import { median, summarize } from '../support/statistics.js'
import { type Loaded, RegionPair } from './pair.js'
import { clone, plainState } from './plain.js'

const usualRounds = 10
const usualMiB = 1_024
const quickMiB = 64
const percents = [0, 1, 10]
const leastRate = 70
const mostHoldMs = 2

const caseOf = (percent: number) =>
  percent === 0 ? 'no writes' : `${percent} % of pages written per second`

interface Measured {
  readonly percent: number
  readonly loaded: Loaded
  /** Of the floor that was measured right before. */
  readonly rawMs: number
}

interface Floors {
  readonly fresh: number[]
  readonly copied: number[]
}

async function run(scale: Scale, signal: AbortSignal): Promise<Findings> {
  if (!isInstalled('g++')) {
    return { rows: [], targets: [], skipped: [{ subject: 'all', reason: 'no g++' }], notes: [] }
  }
  const mib = scale.isQuick ? quickMiB : usualMiB
  const bytes = mib * 2 ** 20
  const raw = new Program('load/raw_posix.cpp')
  const floor = async (what: string) => {
    const [ns = Number.NaN] = await raw.run([what, bytes, ...twoProcessors()], {})
    return ns / 1e6
  }
  const loads: Measured[] = []
  const floors: Floors = { fresh: [], copied: [] }
  const pair = await RegionPair.open(bytes)
  try {
    raw.build()
    for (let round = 0; round < countOf(scale, usualRounds, 1); round++) {
      for (const percent of percents) {
        signal.throwIfAborted()
        const rawMs = await floor('raw')
        loads.push({ percent, rawMs, loaded: await pair.load({ type: 'nothing' }, percent) })
      }
      floors.fresh.push(await floor('fresh'))
      floors.copied.push(await floor('copy'))
    }
    // Without concurrent writes, both regions must end up equal.
    await pair.load({ type: 'nothing' })
    await pair.compare()
  } finally {
    await pair.end()
    raw.end()
  }
  return findings(mib, pair.tracking, loads, floors)
}

function targetsOf(name: string, loads: readonly Measured[]): Target[] {
  const rate = median(loads.map(({ loaded, rawMs }) => (100 * rawMs) / loaded.ms))
  const holds = summarize(loads.map(({ loaded }) => loaded.holdMs))
  const hold = holds.p99 ?? holds.max
  return [
    {
      what: `${name}: rate, % of raw TCP`,
      figure: rate,
      target: `≥ ${leastRate}`,
      isMet: rate >= leastRate,
    },
    {
      what: `${name}: pause ${holds.p99 === undefined ? 'max' : 'p99'}, ms`,
      figure: hold,
      target: `< ${mostHoldMs}`,
      isMet: hold < mostHoldMs,
    },
  ]
}

// Extrapolates the time for plain state of this size from a smaller one.
function plainTimes(mib: number): { readonly times: number[]; readonly megabytes: number } {
  const state = plainState()
  const { bytes } = clone(state)
  const times = [0, 1, 2].map(() => (clone(state).ms * mib * 2 ** 20) / bytes)
  return { times, megabytes: Math.round(bytes / 1e6) }
}

function findings(
  mib: number,
  tracking: string,
  loads: readonly Measured[],
  { fresh, copied }: Floors,
): Findings {
  const plain = plainTimes(mib)
  const row = (subject: string, name: string, values: readonly number[]) =>
    ({ subject, case: `${mib} MiB, ${name}`, unit: 'ms', ...summarize(values) }) as const
  const cases = percents.map((percent) => {
    return { name: caseOf(percent), of: loads.filter((each) => each.percent === percent) }
  })
  const rows = cases.flatMap(({ name, of }) => {
    const holds = of.map(({ loaded }) => loaded.holdMs)
    const times = of.map(({ loaded }) => loaded.ms)
    const raws = of.map(({ rawMs }) => rawMs)
    return [
      row('hotpair', name, times),
      row('raw TCP in C', name, raws),
      row('hotpair: writer paused', name, holds),
    ]
  })
  const installs = loads.map(({ loaded }) => loaded.installMs)
  return {
    rows: [
      ...rows,
      row('hotpair: install', 'all cases', installs),
      row('raw TCP in C', 'into untouched memory', fresh),
      row('memcpy in C', 'within a process', copied),
      row('v8.serialize and deserialize', 'plain objects, extrapolated', plain.times),
    ],
    targets: cases.flatMap(({ name, of }) => targetsOf(name, of)),
    skipped: [],
    notes: [
      `Written pages are tracked by ${tracking}.`,
      'The staging area is allocated and pre-faulted when the member opens; ' +
        'the row for untouched memory shows the cost that this avoids.',
      'v8.serialize and deserialize block the event loop throughout; ' +
        `${plain.megabytes} MB of small objects were cloned and the time was scaled up.`,
    ],
  }
}

export const load: Benchmark = {
  name: 'load',
  what: 'transfer of 1 GiB of shared state under writes, and the pause of the writer',
  run,
}

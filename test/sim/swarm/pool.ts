/**
 * Runs seeds on a pool of worker threads, each taking the next few when it is free.
 *
 * Workers also escape the test runner, which tracks every promise on its own thread and would make
 * a simulation several times slower.
 */

import { once } from 'node:events'
import { Worker } from 'node:worker_threads'

/** Seeds that a thread takes at once. */
const share = 4

/** What one seed came to. */
export interface SeedReport {
  readonly seed: number
  readonly violations: readonly { readonly promise: string; readonly text: string }[]
}

/** Sums over many seeds. */
export interface Sums {
  readonly seeds: number
  readonly virtualMs: number
  readonly frames: number
  readonly faults: number
  readonly takeovers: number
  readonly outputs: number
  readonly repeats: number
  readonly looks: number
  readonly events: number
}

/** The least of each that a seed had which ran to its end. */
export interface Minimums {
  readonly virtualMs: number
  readonly frames: number
  readonly faults: number
}

export interface Report {
  readonly sums: Sums
  readonly min: Minimums
  readonly failures: readonly SeedReport[]
}

export interface Work {
  readonly first: number
  readonly count: number
  readonly threads: number
  /** No seed is begun after so many seconds. */
  readonly seconds: number | undefined
  readonly canary: string | undefined
  /** Runs the seeds of `../storage/trial.ts` instead. */
  readonly isStorage?: boolean | undefined
  /** With `isStorage`: an operator deploys. */
  readonly deploys?: boolean | undefined
  /** With `isStorage`: the service is not deterministic. */
  readonly hidden?: boolean | undefined
  /** Nothing is begun once something is found. */
  readonly isFirstEnough: boolean
}

/** What a thread is given. `shared`: [seeds taken, stop]. */
export interface ThreadData
  extends Pick<
    Work,
    'first' | 'count' | 'canary' | 'isFirstEnough' | 'isStorage' | 'deploys' | 'hidden'
  > {
  readonly shared: Int32Array
  readonly share: number
}

const nothing: Report = {
  sums: {
    seeds: 0,
    virtualMs: 0,
    frames: 0,
    faults: 0,
    takeovers: 0,
    outputs: 0,
    repeats: 0,
    looks: 0,
    events: 0,
  },
  min: {
    virtualMs: Number.POSITIVE_INFINITY,
    frames: Number.POSITIVE_INFINITY,
    faults: Number.POSITIVE_INFINITY,
  },
  failures: [],
}

export function added(one: Report, other: Report): Report {
  const sum = (of: keyof Sums) => one.sums[of] + other.sums[of]
  const min = (of: keyof Minimums) => Math.min(one.min[of], other.min[of])
  return {
    sums: {
      seeds: sum('seeds'),
      virtualMs: sum('virtualMs'),
      frames: sum('frames'),
      faults: sum('faults'),
      takeovers: sum('takeovers'),
      outputs: sum('outputs'),
      repeats: sum('repeats'),
      looks: sum('looks'),
      events: sum('events'),
    },
    min: { virtualMs: min('virtualMs'), frames: min('frames'), faults: min('faults') },
    failures: [...one.failures, ...other.failures],
  }
}

export async function runSeeds(work: Work): Promise<Report> {
  const { first, count, canary, isFirstEnough, isStorage, deploys, hidden, threads } = work
  const shared = new Int32Array(new SharedArrayBuffer(8))
  const data: ThreadData = {
    first,
    count,
    canary,
    isFirstEnough,
    isStorage,
    deploys,
    hidden,
    shared,
    share,
  }
  let report = nothing
  const timer = setTimeout(() => Atomics.store(shared, 1, 1), (work.seconds ?? 86_400) * 1_000)
  const runThread = async () => {
    const worker = new Worker(new URL('./thread.js', import.meta.url), { workerData: data })
    worker.on('message', (some: Report) => {
      report = added(report, some)
    })
    await once(worker, 'exit')
  }
  try {
    await Promise.all(Array.from({ length: threads }, runThread))
  } finally {
    clearTimeout(timer)
  }
  const failures = [...report.failures].sort((one, other) => one.seed - other.seed)
  return { ...report, failures }
}

/** Runs seeds on a pool of worker threads, each taking the next seed when it is free. */

import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import type { Mode } from '../seeds.js'
import type { Outcome } from '../world.js'

export interface Work {
  readonly mode: Mode
  readonly first: number
  readonly count: number
  readonly threads: number
  /** No seed starts after this time. */
  readonly seconds?: number
  /** No seed starts once it is caught. */
  readonly canary?: string
  readonly keepsTrail?: boolean
}

export type Result = Outcome & { readonly seed: number }

/** Resolves with the results in the order of their seeds. */
export async function runSeeds(work: Work): Promise<Result[]> {
  /** The number of seeds taken. Raising it to `count` stops the threads. */
  const taken = new Int32Array(new SharedArrayBuffer(4))
  const results: Result[] = []
  const timer = setTimeout(
    () => Atomics.store(taken, 0, work.count),
    (work.seconds ?? 86_400) * 1_000,
  )
  const runThread = () => {
    const workerData = { ...work, taken }
    const worker = new Worker(new URL('./thread.js', import.meta.url), { workerData })
    worker.on('message', (result: Result) => results.push(result))
    return once(worker, 'exit')
  }
  await Promise.all(Array.from({ length: work.threads }, runThread)).finally(() =>
    clearTimeout(timer),
  )
  return results.sort((one, other) => one.seed - other.seed)
}

export function sumOf(results: readonly Result[], key: keyof Outcome['counts']): number {
  return results.reduce((sum, { counts }) => sum + (counts[key] ?? 0), 0)
}

export function minOf(results: readonly Result[], key: keyof Outcome['counts']): number {
  return results.reduce(
    (min, { counts }) => Math.min(min, counts[key] ?? 0),
    Number.POSITIVE_INFINITY,
  )
}

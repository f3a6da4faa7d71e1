/** Runs one search in a worker thread, so that its memory is freed when it ends. */

import { parentPort, workerData } from 'node:worker_threads'
import { mutations } from './mutations.js'
import { walk } from './walk.js'
import type { Bounds } from './world.js'

export interface Job {
  readonly bounds: Bounds
  /** A key of `mutations`. */
  readonly mutation?: string
}

const { bounds, mutation }: Job = workerData
parentPort?.postMessage(
  walk(bounds, mutation === undefined ? undefined : mutations[mutation]?.decide),
)

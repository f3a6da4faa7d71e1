/** The messages between `hotpair dev` and the worker that runs one version of the code. */

import type { ErrorCode } from '../api/errors.js'
import type { LogEntry, PairView } from './page/view.js'

/** A worker's only argument, as JSON. */
export interface WorkerSettings {
  readonly module: string
  readonly stateFile: string
  /** Calls the module's `authenticate` and `canWatch`. */
  readonly usesAuth: boolean
  readonly isInspected: boolean
}

/** On loopback. */
export interface WorkerPorts {
  readonly http: number
  readonly client: number
}

/** The result of each request, in the order of a worker's life. */
export interface Results {
  /** Imports the module. */
  readonly load: unknown
  /** The application's files, also before `load` and after it has failed. */
  readonly files: readonly string[]
  /** Pairs two members on the saved state. Nothing is saved, and no effect runs, until `serve`. */
  readonly start: WorkerPorts
  /** The same without the saved state. */
  readonly startEmpty: WorkerPorts
  readonly serve: unknown
  readonly view: PairView
  readonly kill: unknown
  readonly switchover: unknown
  /** Takes a `TypedMessage`. */
  readonly publish: unknown
  readonly pause: unknown
  /** Only while paused. */
  readonly save: unknown
  readonly resume: unknown
}

export interface Request {
  readonly id: number
  readonly name: keyof Results
  readonly argument?: unknown
}

/** Stands in for a broker's message. */
export interface TypedMessage {
  readonly topic: string
  readonly base64: string
}

export interface Answer {
  readonly id: number
  readonly result?: unknown
  readonly failure?: { readonly code: ErrorCode; readonly message: string }
}

/** The application may send messages of its own, such as `'ready'` for a process manager. */
export interface WorkerMessage {
  readonly hotpair?: Answer | LogEntry | { readonly hasPortConflict: true }
}

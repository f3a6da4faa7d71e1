/** The part of a member's state that only a service with tables has. */

import type { Database, RowMonitor } from '../../tables/database.js'
import type { KeptWork, Obstacle } from '../../tables/kept.js'
import type { Maintenance } from '../../tables/maintenance.js'
import { messageSourcePrefix } from '../../wire/broker-input.js'
import { type AccessMonitor, allKeys } from './atomic/draft.js'
import type { Outcome } from './outcome.js'

/** The frames of such a source retry the kept message or, if they have a payload, the first queued one. */
export const keptSourcePrefix: string = `${messageSourcePrefix}hotpair-kept-`

export interface TableState {
  readonly database: Database
  readonly maintenance: Maintenance
  readonly kept: KeptWork
  /** The timers that the tables have obstructed on this member. Some may have ended since. */
  readonly keptTimers: Map<string, Obstacle>
  /** The service's `migrate` has changed with its `version`, and will not run. */
  ignoresMigrate(): boolean
  /** Unlike release 0.5.0, the last known peer would run `KeptWork`'s queue, and record imports. */
  isPeerAfter05(): boolean
  /** `SecondCopy.roomBytes` at the start of the frame. */
  tailRoom: number
  /** Set during a frame. */
  outcome: Outcome | undefined
}

export function writesTo(monitor: AccessMonitor): RowMonitor {
  return { onWrite: (table, key) => monitor.onWrite(table, key ?? allKeys) }
}

/** A change that is not reported by row is one of the whole database, on which every query depends. */
export function readsTo(monitor: AccessMonitor, database: Database): RowMonitor | undefined {
  monitor.onRead?.(database, allKeys)
  return monitor.onRead && { onRead: (table, key) => monitor.onRead?.(table, key ?? allKeys) }
}

/**
 * The IPC messages between a test and a member process, and the application's logic, which the test
 * also runs to compute the expected outputs.
 */

import type { BeatStatistics, Output, PairEvent } from 'hotpair'

/** From the test to a member process. */
export type Order =
  | { readonly type: 'input'; readonly source: string; readonly seq: number }
  /** The test's receiver has confirmed this attempt. */
  | { readonly type: 'confirmed'; readonly attempt: number }
  /** Blocks the event loop without warning. */
  | { readonly type: 'block'; readonly milliseconds: number }
  /** The event loop makes garbage for so long, and nothing else. */
  | { readonly type: 'litter'; readonly milliseconds: number }
  /** Every frame takes so long from now on. */
  | { readonly type: 'slow'; readonly milliseconds: number }
  | { readonly type: 'switchover' | 'force' }
  /** Requests the thread delays measured since the first such request. */
  | { readonly type: 'delays' }
  /** Sends garbage to the unit. */
  | { readonly type: 'break-unit' }
  | { readonly type: 'close' }

/** Delays caused by the host or by the member's own work. */
export interface Delays {
  /** How late the heartbeat thread woke. */
  readonly beats: BeatStatistics['lateness']
  /** The longest event loop stall. */
  readonly loopMs: number
}

/** From a member process to the test. */
export type Report =
  | { readonly type: 'event'; readonly event: ReportedEvent }
  /** `begunAt` is when `deliver` was called, in milliseconds since the epoch. */
  | {
      readonly type: 'output'
      readonly output: Output
      readonly attempt: number
      readonly begunAt: number
    }
  | { readonly type: 'accepted'; readonly source: string; readonly seq: number }
  | {
      readonly type: 'refused'
      readonly source: string
      readonly seq: number
      readonly code: string
    }
  | ({ readonly type: 'delays' } & Delays)
  /** The event loop handles nothing more until the block is over. */
  | { readonly type: 'blocked' }
  | { readonly type: 'closed' }

/** An event with its error reduced to code and message, for IPC. */
export type ReportedEvent =
  | Exclude<PairEvent, { type: 'fault' }>
  | { readonly type: 'fault'; readonly code: string; readonly message: string }

export interface Sum {
  seen: number
  total: number
}

/** Inputs of this source hang whoever processes them. */
export const poison = 'poison'

/** One frame of the application: every third sum goes nowhere. */
export function step(state: Sum, source: string, seq: number): string | undefined {
  state.seen += 1
  state.total = (state.total * 31 + seq) % 1_000_003
  return state.total % 3 === 0 ? undefined : `${source} ${seq}: ${state.seen} ${state.total}`
}

/**
 * A scenario: settings, timed steps and expectations. Seeds generate scenarios, the shrinker
 * reduces them, and tests replay them from files. test/scenarios/README.md has the grammar.
 */

import type { Settings } from '../settings.js'

/**
 * A member by name, by its current role, or as the last one stopped or blocked (`victim`) and its
 * peer (`other`).
 */
export type Who = 'a' | 'b' | 'primary' | 'standby' | 'victim' | 'other'

/** `solo`, `pairing` and `paired` are modes of a primary; the others are roles. */
export type What =
  | 'primary'
  | 'solo'
  | 'pairing'
  | 'paired'
  | 'starting'
  | 'loading'
  | 'standby'
  | 'fenced'
  | 'stopped'

/** What may be waited for, and asserted. */
export type Condition = 'paired' | 'whole' | 'no primary' | `${Who} is ${What}`

export interface When {
  /** Milliseconds from the start, or after the step before. */
  readonly when: 'at' | 'after'
  readonly ms: number
}

export type Action =
  /** So many more inputs, over all sources. */
  | { readonly do: 'feed'; readonly count: number }
  | { readonly do: 'start'; readonly who: Who }
  /**
   * Ends the server, or server and unit. Without `forMs` it stays down. With `ifSpare`, the step is
   * skipped unless the peer holds everything.
   */
  | {
      readonly do: 'kill' | 'close' | 'both-kill'
      readonly who: Who
      readonly forMs: number | undefined
      readonly ifSpare: boolean
    }
  /** Requests a switchover. The result appears in the trace. */
  | {
      readonly do: 'switchover'
      readonly who: Who
      readonly withinMs: number
    }
  /** Both die at once and are back after a while, blank: their history ends here. */
  | { readonly do: 'powercut'; readonly forMs: number }
  /** The unit alone, or the connection to it, where it is a process of its own. */
  | { readonly do: 'unit-kill' | 'unit-cut'; readonly who: Who; readonly ifSpare: boolean }
  /**
   * Pauses the server or the unit (SIGSTOP), or blocks the event loop while heartbeats continue.
   */
  | {
      readonly do: 'stop' | 'block' | 'unit-stop'
      readonly who: Who
      readonly forMs: number
      readonly ifSpare: boolean
    }
  | { readonly do: 'slow'; readonly who: Who; readonly eachMs: number; readonly forMs: number }
  /** Every step of a disk fails. */
  | { readonly do: 'disk-down'; readonly from: Who | 'both'; readonly forMs: number }
  | { readonly do: 'break' }
  /** The arbiter loses its record. */
  | { readonly do: 'arbiter-forgets' }
  | { readonly do: 'cut'; readonly from: Who | 'both'; readonly forMs: number }
  /** A cut in both directions, during which `from` has its connections reset and refused. */
  | { readonly do: 'reject'; readonly from: Who | 'both'; readonly forMs: number }
  | { readonly do: 'deaf'; readonly who: Who; readonly forMs: number }
  /** The arbiter does not hear members, or does what they ask for as much later. */
  | {
      readonly do: 'arbiter-gone' | 'arbiter-late'
      readonly from: Who | 'both'
      readonly forMs: number
    }
  | {
      readonly do: 'receiver'
      readonly channel: number
      readonly how: 'down' | 'stuck'
      readonly forMs: number
    }
  | { readonly do: 'wall'; readonly who: 'a' | 'b'; readonly byMs: number }
  /**
   * Runs until it holds, at most `withinMs`. That it does not is a violation (`await`), or is not
   * (`seek`).
   */
  | { readonly do: 'await' | 'seek'; readonly until: Condition; readonly withinMs: number }
  | { readonly do: 'expect'; readonly that: Condition; readonly isMeant: boolean }
  /**
   * All faults end; within a stated time the pair is whole, and everything is checked: see
   * test/scenarios/README.md.
   */
  | { readonly do: 'heal' }
  /** Nothing but time. */
  | { readonly do: 'rest' }

export type Step = When & Action

export interface Script {
  /** What it tells, in sentences. */
  readonly story: readonly string[]
  /** What differs from `calm`. */
  readonly settings: Partial<Settings>
  /**
   * Values that the letter T takes in `steps`, one run each: first, last, how many. Undefined: one
   * run.
   */
  readonly sweep?: readonly [number, number, number]
  /** Least virtual time, in milliseconds. */
  readonly lastsMs?: number
  readonly steps: readonly Step[]
}

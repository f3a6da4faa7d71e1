/**
 * What a user's test says of its simulated pair. Types only.
 */

import type { InDoubtPolicy, Limits, PlainApp, SharedApp } from '../api/options.js'
import type { MemberId } from '../util/branded.js'

/** What is used of an application: all of it may be handed in. */
export type SimulatedApp<State> =
  | Pick<PlainApp<State>, 'state' | 'init' | 'process' | 'migrate'>
  | Pick<SharedApp<State>, 'state' | 'init' | 'process'>

export interface SimulatedPairOptions<State> {
  /**
   * Makes the application at each start of a member, as a new process does. Or one for all starts
   * of both: then what it keeps outside of the state is shared, and outlives its process.
   */
  readonly app: SimulatedApp<State> | ((member: MemberId) => SimulatedApp<State>)
  /** Of that application. Default `''`. */
  readonly appVersion?: string
  /** Another one is another run: delays and identities. A whole number; default 1. */
  readonly seed?: number
  /** One way from member to member, on average, in ms. Default 0.2. */
  readonly latencyMs?: number
  /** As in `openMember`; the defaults are those for a fast pair: 20, 100, 500 and 10,000 ms. */
  readonly heartbeatMs?: number
  readonly windowMs?: number
  readonly hangAfterMs?: number
  readonly deliverTimeoutMs?: number
  /** As in `openMember`, with the same defaults. */
  readonly inFlight?: number
  readonly onLoss?: 'wait' | 'go'
  readonly onSuspect?: 'retry' | 'skip' | 'halt'
  readonly onStuckDeliver?: 'retry' | 'switch'
  readonly reunion?: 'more-work' | 'halt'
  readonly inDoubt?: Readonly<Record<string, InDoubtPolicy>>
  readonly limits?: Partial<Limits>
}

/** A version of an application. */
export interface Program<State> {
  readonly app: SimulatedPairOptions<State>['app']
  readonly appVersion: string
}

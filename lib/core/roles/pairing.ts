/**
 * How a primary gains a standby: it streams to the loading member, holds back unacknowledged
 * outputs, and pairs once everything is acknowledged (docs/PROTOCOL.md#4).
 */

import { type Incarnation, peerOf } from '../../util/branded.js'
import { claim, mayClaim, readFirst } from '../claims.js'
import type { Effect, Transition } from '../effect.js'
import type { Event } from '../event.js'
import type { CoreConfig, PairRecord, PrimaryState, State } from '../state.js'
import { announce, go, recordOf, stay } from '../transition.js'

/**
 * Pairs with a follower that has caught up. A primary that has not recovered from a stall stays
 * unpaired: once paired, a verdict would no longer allow it to go solo.
 */
export function onCovered(
  state: PrimaryState,
  event: Extract<Event, { type: 'covered' }>,
  config: CoreConfig,
): Transition<State> {
  const { incarnation } = event
  const isDue = state.mode === 'pairing' && state.mirror === incarnation
  if (!isDue || state.distrustsBefore !== undefined) return stay(state)
  return config.hasArbiter
    ? claimPair(state, incarnation, event, config)
    : pair(state, incarnation, config)
}

/** The arbiter must record the standby first, because otherwise it could not take over. */
export function claimPair(
  state: PrimaryState,
  mirror: Incarnation,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  if (!mayClaim(state, config)) return readFirst(state)
  return claim(state, { type: 'pair', mirror }, recordWith(state, mirror, config), event)
}

/** Drops a follower that never received `in-sync`. The primary may stay solo in the same epoch. */
export function dropStandby(state: PrimaryState): Transition<PrimaryState> {
  const next: PrimaryState = { ...state, mode: 'solo', mirror: undefined }
  const drop: Effect = { type: 'drop-feed' }
  return state.mode === 'pairing' ? go(next, drop, { type: 'release' }) : go(next, drop)
}

export function feed(state: PrimaryState, to: Incarnation): Transition<State> {
  return go({ ...state, mirror: to }, { type: 'send-load', to })
}

/** Pairs. The record is stored before the follower learns that it is in sync. */
export function pair(
  state: PrimaryState,
  mirror: Incarnation,
  config: CoreConfig,
): Transition<State> {
  const record = recordWith(state, mirror, config)
  const next: PrimaryState = { ...state, mode: 'paired', record, hasAsked: false }
  return go(
    next,
    { type: 'store-record', record },
    announce(next, config),
    { type: 'tell-in-sync', epoch: state.epoch },
    emitPaired(next),
  )
}

/** The record of the current epoch with both members in sync. */
function recordWith(
  { history, epoch }: PrimaryState,
  mirror: Incarnation,
  config: CoreConfig,
): PairRecord {
  const holder = { member: peerOf(config.self), incarnation: mirror }
  return recordOf(history, epoch, config, holder)
}

export function emitPaired(state: PrimaryState): Effect {
  return { type: 'tell-mode', mode: 'paired', epoch: state.epoch }
}

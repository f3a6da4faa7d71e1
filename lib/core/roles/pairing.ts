/**
 * How a primary gains a standby: it streams to the loading member, holds back unacknowledged
 * outputs, and pairs once everything is acknowledged (docs/PROTOCOL.md#state-transfer-and-pairing).
 */

import { type Incarnation, peerOf } from '../../util/branded.js'
import { claim, mayClaim, readIfUnknown } from '../claims.js'
import type { Effect, Transition } from '../effect.js'
import type { Event } from '../event.js'
import { mayExcludeLastCopy } from '../last-copy.js'
import { rejoinDelay } from '../resync.js'
import type { Claim, CoreConfig, PairRecord, PrimaryState, State } from '../state.js'
import { announce, chain, go, recordOf, stay, withoutWaiver } from '../transition.js'
import { areFoldersStored, noteFirstFolder } from './new-folders.js'

export function onNear(
  state: PrimaryState,
  follower: Incarnation,
  config: CoreConfig,
): Transition<PrimaryState> {
  if (state.mode !== 'solo' || follower !== state.mirror) return stay(state)
  return noteFirstFolder(state, config) ?? beginPairing(state)
}

/** Call after every event. */
export function beginDelayedPairing(from: PrimaryState): Transition<PrimaryState> {
  const { awaitsFolders, ...state } = from
  if (!awaitsFolders) return stay(from)
  if (state.mirror === undefined) return stay(state)
  return areFoldersStored(state) ? beginPairing(state) : stay(from)
}

function beginPairing(state: PrimaryState): Transition<PrimaryState> {
  return go({ ...state, mode: 'pairing' }, { type: 'begin-pairing' })
}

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
  follower: Incarnation,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  if (!mayClaim(state, config)) return readIfUnknown(state)
  return claim(
    state,
    { type: 'pair', mirror: follower },
    pairedRecord(state, follower, config),
    event,
  )
}

/** Drops a follower that never received `in-sync`. The primary may stay solo in the same epoch. */
export function dropFollower(state: PrimaryState): Transition<PrimaryState> {
  // The follower's next stream must catch up by itself, so a pending grant may not pair it.
  const pending: Claim | undefined =
    state.claim?.purpose.type === 'pair'
      ? { ...state.claim, purpose: { type: 'pair', mirror: undefined } }
      : state.claim
  const next: PrimaryState = { ...state, mode: 'solo', mirror: undefined, claim: pending }
  const drop: Effect = { type: 'drop-stream' }
  return state.mode === 'pairing' ? go(next, drop, { type: 'cancel-pairing' }) : go(next, drop)
}

/** Stops waiting for a follower that hangs or acknowledges too late (docs/PROTOCOL.md#running-without-a-standby). */
export function onFollowerLate(
  state: PrimaryState,
  event: Event,
  config: CoreConfig,
): Transition<PrimaryState> {
  const { mode, mirror: follower, dropped } = state
  if (mode === 'solo' || follower === undefined) return stay(state)
  // The standby may be about to take over with the only state that outlives this member.
  if (mayExcludeLastCopy(state, config) && state.peer?.condition === 'process-gone')
    return stay(state)
  if (mode === 'paired') {
    const timer = config.hasArbiter && !state.hasAsked ? [stepDownTimer(config)] : []
    return go({ ...state, hasAsked: true }, ...timer)
  }
  const inARow = dropped?.follower === follower ? dropped.inARow + 1 : 1
  return chain(dropFollower(state), (solo) =>
    go(
      { ...solo, dropped: { follower, inARow, isHeldOff: true } },
      { type: 'set-timer', name: 'rejoin', delay: rejoinDelay(inARow, event, config) },
    ),
  )
}

export function stepDownTimer({ window }: CoreConfig): Effect {
  return { type: 'set-timer', name: 'step-down', delay: window }
}

export function startTransfer(from: PrimaryState, to: Incarnation): Transition<State> {
  const { awaitsFolders: _, ...state } = from
  return go({ ...state, mirror: to }, { type: 'start-transfer', to })
}

/** Pairs. The record is stored before the follower learns that it is in sync. */
export function pair(
  state: PrimaryState,
  follower: Incarnation,
  config: CoreConfig,
): Transition<State> {
  const record = pairedRecord(state, follower, config)
  const { dropped: _, assumesNewPair: __, ...rest } = state
  const next: PrimaryState = { ...withoutWaiver(rest), mode: 'paired', record, hasAsked: false }
  return go(
    next,
    { type: 'store-record', record },
    announce(next, config),
    { type: 'send-in-sync', epoch: state.epoch },
    emitPaired(next),
  )
}

/** The record of the current epoch with both members in sync. */
export function pairedRecord(
  { history, epoch }: PrimaryState,
  follower: Incarnation,
  config: CoreConfig,
): PairRecord {
  const holder = { member: peerOf(config.self), incarnation: follower }
  return recordOf(history, epoch, config, holder)
}

export function emitPaired(state: PrimaryState): Effect {
  return { type: 'emit-mode', mode: 'paired', epoch: state.epoch }
}

/**
 * Handles the arbiter's replies in every role: acts on a granted claim, and otherwise repeats the
 * decision that was waiting for the reply (docs/PROTOCOL.md#21).
 */

import { epochOf, type Incarnation } from '../../util/branded.js'
import {
  isForEpoch,
  isOutranked,
  isSuperseded,
  keptRecord,
  mayClaim,
  noteFound,
  noteKept,
} from '../claims.js'
import type { Transition } from '../effect.js'
import type { ArbiterEvent } from '../event.js'
import type { Claim, CoreConfig, PrimaryState, StandbyState, State } from '../state.js'
import { chain, go, hasRenounced, stay } from '../transition.js'
import { begin as beginOver, goBack, isGivenBack, mayGoOn } from './fenced.js'
import { beginForced, claimForced, isWaiting, mayBeForced } from './force.js'
import { claimPair, pair } from './pairing.js'
import { claimAlone, giveUp, goSolo, onStandbyLost, reopen } from './primary.js'
import { isGivenUp, leftBehind, onLost, takeRenounced } from './standby.js'
import { begin, lookAround, startTimer } from './starting.js'
import { handOverGranted, onDrained } from './switchover.js'
import { takeBack, takeOver } from './takeover.js'

export function onAnswer(state: State, event: ArbiterEvent, config: CoreConfig): Transition<State> {
  if (event.type === 'kept') {
    // Only a `force()` that can proceed clears `lost`. Otherwise it stays, so that the operator can
    // force again.
    const isForced = 'isForced' in state && state.isForced === true && mayBeForced(state)
    const before = isForced ? { ...state, kept: undefined } : state
    return reconsider(noteKept(before, event.kept, config), event, config)
  }
  const { claim } = state
  if (claim?.record.claim !== event.claim) return stay(state)
  if (event.type === 'granted') {
    const granted: State = { ...state, kept: claim.record, claim: undefined }
    return use(granted, claim, config) ?? passUp(granted, claim, event, config)
  }
  if (event.type === 'withdrawn') {
    const kept = claim.isOverLost ? 'lost' : state.kept
    return reconsider({ ...state, kept, claim: undefined }, event, config)
  }
  const refused = noteFound<State>({ ...state, claim: undefined }, claim, event.found, config)
  // Retry through `onDrained`, which checks that the switchover is still running: it may have ended
  // meanwhile, for example because the peer did.
  const isHandingOver = refused.role === 'primary' && claim.purpose.type === 'hand-over'
  const next = isHandingOver ? onDrained(refused, event, config) : stay(refused)
  return chain(next, (then) => reconsider(then, event, config))
}

/** Acts on a granted claim. Returns undefined if the grant came too late to be used. */
function use(
  state: State,
  { purpose, record }: Claim,
  config: CoreConfig,
): Transition<State> | undefined {
  // A higher epoch has been seen since, so the member must claim again above it.
  if (record.epoch < state.highest && purpose.type !== 'pair') return undefined
  if ('renounced' in state && record.epoch <= state.renounced) return undefined
  switch (purpose.type) {
    case 'begin':
      if (purpose.cause === 'forced')
        return isWaiting(state) && mayBeForced(state)
          ? beginForced(state, record, config)
          : undefined
      if (state.role === 'fenced') return beginOver(state, record, config)
      if (state.role !== 'starting' || purpose.cause === 'peer-lost') return undefined
      return begin(state, record, config, purpose.cause)
    case 'take-over':
      if (state.role !== 'standby') return undefined
      return takeOver(state, purpose.verdict, config, record.epoch)
    case 'take-back':
      return state.role === 'fenced' ? takeBack(state, config, 'takeover', record.epoch) : undefined
    case 'go-solo':
      if (state.role !== 'primary') return undefined
      if (state.mode === 'paired') return chain(goSolo(state, config, record.epoch), reopen)
      return record.epoch > state.epoch ? goSolo(state, config, record.epoch) : undefined
    case 'pair':
      if (!isPairing(state, purpose.mirror) || state.epoch !== record.epoch) return undefined
      return pair(state, purpose.mirror, config)
    case 'hand-over':
      return state.role === 'primary' ? handOverGranted(state, record, config) : undefined
  }
}

/**
 * Discards an unusable grant. A loading or fenced member steps down from the granted epoch, so that
 * the peer, which may already be primary after this member's step-down, can replace the record.
 */
function passUp(
  state: State,
  { record, purpose }: Claim,
  event: ArbiterEvent,
  config: CoreConfig,
): Transition<State> {
  const mayRenounce = state.role === 'loading' || state.role === 'fenced'
  if (!isForEpoch(purpose) || !mayRenounce) return reconsider(state, event, config)
  const renounced = epochOf(Math.max(state.renounced, record.epoch))
  return reconsider({ ...state, renounced }, event, config)
}

/** A primary that has not recovered from a stall stays unpaired, as in `onCovered`. */
function isPairing(state: State, mirror: Incarnation): state is PrimaryState {
  if (state.role !== 'primary' || state.mirror !== mirror) return false
  return state.mode === 'pairing' && state.distrustsBefore === undefined
}

/** Decides again whether to claim, now that the record has changed or no claim is pending. */
function reconsider(state: State, event: ArbiterEvent, config: CoreConfig): Transition<State> {
  if ('isForced' in state && state.isForced) {
    const forced = claimForced(state, event, config)
    const isOver = forced.state.claim === undefined && !isWaiting(forced.state)
    return isOver ? reconsider(forced.state, event, config) : forced
  }
  switch (state.role) {
    case 'starting': {
      if (state.claim !== undefined) return stay(state)
      const next = lookAround(state, event, config)
      const isOpen = next.state.role === 'starting' && next.state.claim === undefined
      return isOpen ? chain(next, (then) => go(then, startTimer(config))) : next
    }
    case 'standby':
      return reconsiderAsStandby(state, event, config)
    case 'primary':
      return reconsiderAsPrimary(state, event, config)
    case 'fenced':
      if (isGivenBack(state, config)) return goBack(state, event, config)
      return mayGoOn(state, config) ? go(state, startTimer(config)) : stay(state)
    case 'loading':
    case 'stopped':
      return stay(state)
  }
}

function reconsiderAsStandby(
  state: StandbyState,
  event: ArbiterEvent,
  config: CoreConfig,
): Transition<State> {
  const { peer, primary, handover } = state
  // After a hand-over the peer may still decline the role, so its next heartbeat decides.
  if (isSuperseded(state, config)) {
    return handover || isUnused(state, config) ? stay(state) : leftBehind(state, config)
  }
  if (peer?.incarnation !== primary) return onLost(state, 'process-gone', event, config)
  if (peer.condition !== 'alive') return onLost(state, peer.condition, event, config)
  return isGivenUp(state, peer.presence) ? takeRenounced(state, event, config) : stay(state)
}

/**
 * Whether the primary was granted a solo epoch but still announces the previous one, with this
 * standby in sync. It may be hung and step down from both. If it uses the grant, its heartbeats
 * will show that.
 */
function isUnused(state: StandbyState, config: CoreConfig): boolean {
  const { peer, primary } = state
  const kept = keptRecord(state)
  if (kept === undefined || peer?.incarnation !== primary || peer.condition !== 'alive')
    return false
  const { epoch, inSync, claimed } = peer.presence
  return epoch === state.epoch && inSync === config.incarnation && claimed >= kept.epoch
}

function reconsiderAsPrimary(
  state: PrimaryState,
  event: ArbiterEvent,
  config: CoreConfig,
): Transition<State> {
  if (isSuperseded(state, config)) return giveUp(state, config, 'higher-epoch')
  const { mode, mirror, peer } = state
  if (isOutranked(state)) return claimAlone(state, event, config)
  if (mode === 'pairing') return go(state, { type: 'hold' })
  if (mode === 'solo' || mirror === undefined) return stay(state)
  const isThere = peer?.incarnation === mirror && peer.condition === 'alive'
  const isLost = !isThere || hasRenounced(peer.presence, state.epoch)
  if (isLost) return onStandbyLost(state, event, config)
  const isKnown = keptRecord(state)?.inSync.some(({ incarnation }) => incarnation === mirror)
  return isKnown || !mayClaim(state, config) ? stay(state) : claimPair(state, mirror, event, config)
}

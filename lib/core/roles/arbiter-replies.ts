/**
 * Handles the arbiter's replies in every role: acts on a granted claim, and otherwise repeats the
 * decision that was waiting for the reply (docs/PROTOCOL.md#arbitration).
 */

import { epochOf, type Incarnation } from '../../util/branded.js'
import {
  applyRead,
  applyRefusal,
  arbiterRecord,
  cancelledRecord,
  claim as claimRecord,
  isBoundByPermit,
  isOutranked,
  isSuperseded,
  mayClaim,
  startsEpoch,
} from '../claims.js'
import type { Transition } from '../effect.js'
import type { ArbiterEvent, Event } from '../event.js'
import type { Claim, CoreConfig, PairRecord, PrimaryState, StandbyState, State } from '../state.js'
import { chain, drawFrom, go, hasSteppedDown, stay, withWaiver } from '../transition.js'
import { beginElected } from './election.js'
import { beginFromState, mayBeginOnLoss, mayResume, resume } from './fenced.js'
import {
  allowForFork,
  beginForced,
  claimForced,
  isDiskInTheWay,
  isWaiting,
  mayBeForced,
} from './force.js'
import { isPairOlder } from './give-way.js'
import { hasForeignRecord } from './new-arbiter.js'
import { onAdmitted } from './new-folders.js'
import { claimPair, pair } from './pairing.js'
import { claimSolo, goSolo, onStandbyLost, reopen, stepDownAndFence } from './primary.js'
import {
  hasPeerSteppedDown,
  onPrimaryLost,
  onSuperseded,
  takeOverAfterStepDown,
} from './standby.js'
import { beginAsFirst, decideFromPeer, startTimer } from './starting.js'
import { onDrained, onHandoverGranted } from './switchover.js'
import { resumeAsPrimary, takeOver } from './takeover.js'

export function onArbiterEvent(
  state: State,
  event: ArbiterEvent,
  config: CoreConfig,
): Transition<State> {
  if (event.type === 'kept') {
    // Only a `force()` that can proceed clears `lost`. Otherwise it stays, so that the operator can
    // force again.
    const isForced = 'isForced' in state && state.isForced === true && mayBeForced(state, config)
    const before = isForced ? { ...state, kept: undefined } : state
    const read = applyRead(before, event.kept, config)
    return reconsider(drawAgain(state, read, event, config), event, config)
  }
  const { claim } = state
  if (claim?.record.claim !== event.claim) return stay(state)
  if (event.type === 'granted') {
    const granted: State = { ...state, kept: claim.record, claim: undefined }
    const used = useGrant(granted, claim, config)
    if (used === undefined) return discardGrant(granted, claim, event, config)
    return claim.isOverLost ? allowForFork(used, config) : used
  }
  if (event.type === 'withdrawn') {
    const kept = claim.isOverLost ? 'lost' : state.kept
    return reconsider({ ...state, kept, claim: undefined }, event, config)
  }
  const refused = applyRefusal<State>({ ...state, claim: undefined }, claim, event.found, config)
  // Retry through `onDrained`, which checks that the switchover is still running: it may have ended
  // meanwhile, for example because the peer did.
  const isHandingOver = refused.role === 'primary' && claim.purpose.type === 'hand-over'
  const next = isHandingOver
    ? onDrained(refused, event, config)
    : stay(drawAgain(state, refused, event, config))
  const decided = chain(next, (current) => reconsider(current, event, config))
  // The peer may have restored the record while the refusal was in transit.
  const mayBeRestored = refused.kept === 'lost' && 'history' in refused
  return mayBeRestored ? go(decided.state, ...decided.effects, { type: 'read-arbiter' }) : decided
}

/** Makes the claim that the permit has held back. */
export function onPermitRemoved(from: State, event: Event, config: CoreConfig): Transition<State> {
  const { permit: _, ...state } = from
  if (!isBoundByPermit(from)) return stay(state)
  return chain(go(state, { type: 'clear-timer', name: 'permit' }), (next) =>
    reconsider(next, event, config),
  )
}

/**
 * A new record may name a later incarnation of the peer than the one last heard. Only the echo of a
 * new draw proves that the one heard has outlived it.
 */
function drawAgain(before: State, state: State, event: ArbiterEvent, config: CoreConfig): State {
  const record = arbiterRecord(state)
  if (state.role !== 'starting' || record?.claim === arbiterRecord(before)?.claim) return state
  const namesUnknown = record?.inSync.some(
    ({ member, incarnation }) => member !== config.self && incarnation !== state.peer?.incarnation,
  )
  return namesUnknown ? { ...state, draw: drawFrom(event, config) } : state
}

/** Acts on a granted claim. Returns undefined if the grant came too late to be used. */
function useGrant(
  state: State,
  { purpose, record, expected }: Claim,
  config: CoreConfig,
): Transition<State> | undefined {
  // A higher epoch has been seen since, so the member must claim again above it.
  const isForSameEpoch = purpose.type === 'pair' || purpose.type === 'retire'
  if (record.epoch < state.highest && !isForSameEpoch) return undefined
  if ('renounced' in state && record.epoch <= state.renounced) return undefined
  switch (purpose.type) {
    case 'begin':
      if (purpose.cause === 'forced') {
        // The replaced record may be the reason why both members were waiting.
        const kept = expected ?? 'nothing'
        const isDue = isWaiting(state) && mayBeForced({ ...state, kept }, config)
        return isDue ? beginForced(state, record, config) : undefined
      }
      if (state.role === 'fenced') return beginFromState(state, record, config)
      if (state.role !== 'starting' || purpose.cause === 'peer-lost') return undefined
      return unlessRefuted(beginAsFirst(state, record, config, purpose.cause, expected))
    case 'elect':
      return state.role === 'starting' && state.stored?.kind === 'recovered'
        ? beginElected(state, record, expected, config)
        : undefined
    case 'take-over':
      if (state.role !== 'standby') return undefined
      return takeOver(state, purpose.verdict, config, record.epoch)
    case 'take-back':
      return state.role === 'fenced'
        ? resumeAsPrimary(state, config, 'takeover', record.epoch)
        : undefined
    case 'go-solo': {
      if (state.role !== 'primary') return undefined
      if (state.mode === 'paired') return chain(goSolo(state, config, record.epoch), reopen)
      if (record.epoch <= state.epoch) return undefined
      const { isWaived, admits } = purpose
      const solo = goSolo(isWaived ? withWaiver(state) : state, config, record.epoch)
      return admits ? chain(solo, (next) => onAdmitted(next, admits, config)) : solo
    }
    case 'record-solo':
      return undefined
    case 'retire':
      return state.role === 'starting' ? stay({ ...state, retired: record.epoch }) : undefined
    case 'pair':
      if (purpose.mirror === undefined || !isPairing(state, purpose.mirror, record))
        return undefined
      return pair(state, purpose.mirror, config)
    case 'hand-over':
      return state.role === 'primary' ? onHandoverGranted(state, record, config) : undefined
  }
}

/** A peer with a state may have been heard while the claim for a new pair was pending. */
function unlessRefuted(begun: Transition<State>): Transition<State> | undefined {
  return begun.state.role === 'primary' && isPairOlder(begun.state) ? undefined : begun
}

/**
 * Discards an unusable grant. A loading or fenced member steps down from the granted epoch, so that
 * the peer, which may already be primary after this member's step-down, can replace the record.
 * So does a starting member with `storage`, whose peer may have the newer state.
 */
function discardGrant(
  state: State,
  { record, purpose }: Claim,
  event: ArbiterEvent,
  config: CoreConfig,
): Transition<State> {
  const hasDisk = state.role === 'starting' && state.stored !== undefined
  const mayStepDown = state.role === 'loading' || state.role === 'fenced' || hasDisk
  if (!startsEpoch(purpose) || !mayStepDown) return reconsider(state, event, config)
  const renounced = epochOf(Math.max(state.renounced ?? 0, record.epoch))
  return reconsider({ ...state, renounced }, event, config)
}

/** A primary that has not recovered from a stall stays unpaired, as in `onCovered`. */
function isPairing(
  state: State,
  follower: Incarnation,
  { epoch }: PairRecord,
): state is PrimaryState {
  const isSame = state.role === 'primary' && state.mirror === follower && state.epoch === epoch
  return isSame && state.mode === 'pairing' && state.distrustsBefore === undefined
}

/** Decides again whether to claim, now that the record has changed or no claim is pending. */
function reconsider(state: State, event: Event, config: CoreConfig): Transition<State> {
  if ('isForced' in state && state.isForced && !isDiskInTheWay(state)) {
    const forced = claimForced(state, event, config)
    const isOver = forced.state.claim === undefined && !isWaiting(forced.state)
    return isOver ? reconsider(forced.state, event, config) : forced
  }
  switch (state.role) {
    case 'starting': {
      if (state.claim !== undefined) return stay(state)
      const next = decideFromPeer(state, event, config)
      const isUndecided = next.state.role === 'starting' && next.state.claim === undefined
      return isUndecided ? chain(next, (current) => go(current, startTimer(config))) : next
    }
    case 'standby':
      return reconsiderAsStandby(state, event, config)
    case 'primary':
      return reconsiderAsPrimary(state, event, config)
    case 'fenced':
      if (mayResume(state, config)) return resume(state, event, config)
      return mayBeginOnLoss(state, config) ? go(state, startTimer(config)) : stay(state)
    case 'loading':
    case 'stopped':
      return stay(state)
  }
}

function reconsiderAsStandby(
  state: StandbyState,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  const { peer, primary, handover } = state
  // After a hand-over the peer may still decline the role, so its next heartbeat decides.
  if (isSuperseded(state, config)) {
    return handover || isGrantUnused(state, config) ? stay(state) : onSuperseded(state, config)
  }
  if (peer?.incarnation !== primary) return onPrimaryLost(state, 'process-gone', event, config)
  if (peer.condition !== 'alive') return onPrimaryLost(state, peer.condition, event, config)
  return hasPeerSteppedDown(state, peer.presence)
    ? takeOverAfterStepDown(state, event, config)
    : stay(state)
}

/**
 * Whether the primary was granted a solo epoch but still announces the previous one, with this
 * standby in sync. It may be hung and step down from both. If it uses the grant, its heartbeats
 * will show that.
 */
function isGrantUnused(state: StandbyState, config: CoreConfig): boolean {
  const { peer, primary } = state
  const kept = arbiterRecord(state)
  if (kept === undefined || peer?.incarnation !== primary || peer.condition !== 'alive')
    return false
  const { epoch, inSync, claimed } = peer.presence
  return epoch === state.epoch && inSync === config.incarnation && claimed >= kept.epoch
}

function reconsiderAsPrimary(
  state: PrimaryState,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  if (hasForeignRecord(state)) return stay(state)
  if (isSuperseded(state, config)) return stepDownAndFence(state, config, 'higher-epoch')
  const { mode, mirror, peer } = state
  if (isOutranked(state)) return claimSolo(state, event, config)
  if (mode === 'pairing') return go(state, { type: 'begin-pairing' })
  if (mode === 'solo' || mirror === undefined) return stay(state)
  const isStandbyAlive = peer?.incarnation === mirror && peer.condition === 'alive'
  const isLost = !isStandbyAlive || hasSteppedDown(peer.presence, state.epoch)
  if (isLost) return onStandbyLost(state, event, config)
  const isUnused = (arbiterRecord(state)?.epoch ?? 0) > state.epoch
  if (isUnused && state.twoCopies) return reclaimTail(state, event, config)
  const isRecorded = arbiterRecord(state)?.inSync.some(({ incarnation }) => incarnation === mirror)
  return isRecorded || !mayClaim(state, config)
    ? stay(state)
    : claimPair(state, mirror, event, config)
}

/**
 * Only the record's primary can use the tail. After a cancelled switchover the standby stays in sync,
 * because one with `copies: 1` could not take over while it joins again.
 */
function reclaimTail(state: PrimaryState, event: Event, config: CoreConfig): Transition<State> {
  const cancelled = cancelledRecord(state, config)
  if (cancelled === undefined) return claimSolo(state, event, config)
  if (cancelled.primary === config.self || !mayClaim(state, config)) return stay(state)
  const { history, epoch, inSync } = cancelled
  const record = { history, epoch, primary: config.self, inSync }
  return claimRecord(state, { type: 'pair', mirror: undefined }, record, event)
}

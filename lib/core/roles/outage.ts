/**
 * How two members continue while their arbiter cannot grant a claim (docs/PROTOCOL.md#two-of-three).
 *
 * A claim proves that the peer has not continued alone. A restarted peer can prove the same from its
 * disk, and gives its consent in its heartbeats once it can no longer claim by itself.
 */

import { type Epoch, epochOf } from '../../util/branded.js'
import { diskEpochOf } from '../../util/claim-id.js'
import { arbiterRecord, claim, isBoundByPermit, isInSync, partnerOf } from '../claims.js'
import { compareStored, isPermitted } from '../cold-start.js'
import type { Transition } from '../effect.js'
import type { Event } from '../event.js'
import { outageDelay, permitTimer, revokePermit } from '../permits.js'
import { isPaired } from '../presence.js'
import type {
  CoreConfig,
  Presence,
  PrimaryState,
  StandbyState,
  StartingState,
  State,
} from '../state.js'
import { chain, go, stay } from '../transition.js'
import { goSolo, reopen } from './primary.js'
import { stepDownAndResync } from './standby.js'
import { decideFromPeer } from './starting.js'
import { takeOver } from './takeover.js'

export function onArbiterReach(
  state: State,
  isReachable: boolean,
  config: CoreConfig,
): Transition<State> {
  const { outage, ...reached } = state
  if (isReachable === (outage === undefined) || state.role === 'stopped') return stay(state)
  if (isReachable) return go(reached, { type: 'clear-timer', name: 'outage' })
  return go(
    { ...state, outage: 'new' },
    { type: 'set-timer', name: 'outage', delay: outageDelay(config) },
  )
}

export function onOutageLasting(state: State, event: Event, config: CoreConfig): Transition<State> {
  if (state.outage === undefined) return stay(state)
  const next: State = { ...state, outage: 'lasting' }
  return next.role === 'starting' ? decideFromPeer(next, event, config) : stay(next)
}

/** A permit that cannot be removed would prevent a failover. It lapses with its epoch, so end that. */
export function onPermitOverdue(state: State, event: Event, config: CoreConfig): Transition<State> {
  if (!isBoundByPermit(state)) return stay(state)
  if (!partnerOf(state) || state.outage) return go(state, permitTimer(config))
  if (state.role === 'standby') return stepDownAndResync(state, 'dropped', event, config)
  return go({ ...state, hasAsked: true })
}

/**
 * The peer is still in sync with the former process, and perhaps cannot reach the arbiter. A swap of
 * the record by this member proves as much as the former process's permit would.
 */
export function retireFormerProcess(
  state: StartingState,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  const { peer, stored } = state
  const record = arbiterRecord(state)
  if (peer?.condition !== 'alive' || !isPaired(peer.presence) || !mayConsent(state, config))
    return stay(state)
  const { epoch, history } = peer.presence
  if (record?.epoch !== epoch || record.history !== history || hasStayedIn(state, peer.presence))
    return stay(state)
  // The arbiter may have returned to an earlier record.
  const known = Math.max(state.record?.epoch ?? 0, stored && 'epoch' in stored ? stored.epoch : 0)
  const namesPeer = record.inSync.some(({ incarnation }) => incarnation === peer.incarnation)
  if (known > epoch || !namesPeer || stored?.kind === 'recovering') return stay(state)
  return claim(state, { type: 'retire' }, record, event)
}

/** Call after every event. */
export function giveConsent(
  from: StartingState,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  const { consent, ...state } = from
  const epoch = consentEpoch(state, config)
  if (state.claim !== undefined) {
    // It could make this member primary too.
    return epoch && state.outage ? go(from, { type: 'withdraw-claim' }) : stay(from)
  }
  if (state.permit?.kind === 'claim') {
    return isPermitInTheWay(state, epoch, config) ? revokePermit(from, config) : stay(from)
  }
  if (epoch === consent?.epoch) return stay(from)
  // Without a folder, only the clock bounds the epochs that a former process has claimed.
  const highest = epochOf(Math.max(state.highest, Math.floor(event.wall)))
  return stay(epoch ? { ...state, consent: { epoch, highest } } : state)
}

/** The member keeps its permit while it may need it, because its peer hangs or may turn out to. */
function isPermitInTheWay(
  state: StartingState,
  epoch: Epoch | undefined,
  config: CoreConfig,
): boolean {
  const { peer, stored, kept, outage } = state
  if (peer?.condition !== 'alive' || peer.hungIn !== undefined) return false
  if (!isPaired(peer.presence)) return epoch !== undefined
  if (stored?.kind !== 'recovered') return stored?.kind !== 'recovering'
  if (outage !== undefined || peer.presence.claimed > 0) return true
  return kept !== undefined && !isPermitted(state, stored, config)
}

/** The peer's epoch, if the peer has everything that this member has or had. */
function consentEpoch(state: StartingState, config: CoreConfig): Epoch | undefined {
  const { peer, stored } = state
  if (peer?.condition !== 'alive' || !mayConsent(state, config)) return undefined
  const { epoch } = peer.presence
  if (isPaired(peer.presence)) return hasStayedIn(state, peer.presence) ? epoch : undefined
  // Only the arbiter can tell what an empty or unusable disk has held.
  const isBehind = stored?.kind === 'recovered' && compareStored(state, config) === 'loses'
  return isBehind ? epoch : undefined
}

/** An operator or a solo log lets this member claim at any time. */
function mayConsent({ isForced, stored }: StartingState, config: CoreConfig): boolean {
  if (!config.hasArbiter || config.isObserver || config.hasTwoCopies || isForced) return false
  return stored?.kind !== 'recovered' || !stored.isSolo
}

/** Whether the former process was in the peer's epoch, and has accepted nothing in a later one. */
function hasStayedIn(state: StartingState, { epoch, history }: Presence): boolean {
  const { stored, permit } = state
  // An old copy of the disk proves nothing.
  if ((diskEpochOf(arbiterRecord(state)?.claim ?? 0n) ?? 0) > epoch) return false
  if (state.retired === epoch || (permit?.kind === 'consent' && permit.epoch === epoch)) return true
  if (stored?.kind !== 'recovered' || !stored.isComplete || stored.isRestored) return false
  return stored.epoch === epoch && stored.history === history
}

/** Call after every event. An arbiter that can decide is preferred: it also recognizes an old disk. */
export function useConsent(state: State, config: CoreConfig): Transition<State> {
  const consent = state.peer?.presence.consent
  if (!isInSync(state) || consent?.epoch !== state.epoch || state.twoCopies) return stay(state)
  if (state.outage === undefined && state.kept !== 'lost') return stay(state)
  return continueUnclaimed(
    { ...state, highest: epochOf(Math.max(state.highest, consent.highest)) },
    config,
  )
}

/** Whether only the outage blocks this member, and its restarted peer has shown no later epoch. */
export function awaitsConsent(state: State): state is PrimaryState | StandbyState {
  const { peer, outage } = state
  if (!isInSync(state) || state.twoCopies) return false
  if (outage === undefined || peer?.condition !== 'alive') return false
  const { role, epoch, claimed, stored, hasClaimPermit } = peer.presence
  if (role !== 'starting' || stored?.kind === 'recovering') return false
  return epoch <= state.epoch && claimed === 0 && !hasClaimPermit
}

/** `recordSolo` tells the arbiter when it is back. */
export function continueUnclaimed(
  state: PrimaryState | StandbyState,
  config: CoreConfig,
): Transition<State> {
  if (state.role === 'standby') return takeOver(state, 'process-gone', config)
  return chain(goSolo(state, config), reopen)
}

/** Whether closing a member would discard the only current copy of the state. */

import { isForLostPeer } from './claims.js'
import { isFromObserver } from './presence.js'
import { isInSplitBrain } from './roles/split-brain.js'
import type { CoreConfig, Presence, State } from './state.js'

export function holdsLastCopy(state: State): boolean {
  const peer = state.peer?.condition === 'alive' ? state.peer.presence : undefined
  if (state.role === 'primary') return state.mode !== 'paired' || peer?.role !== 'standby'
  if (state.role !== 'standby' && state.role !== 'fenced') return false
  return peer === undefined || peer.isBlank || (state.role === 'fenced' && isInSplitBrain(state))
}

/** Whether a primary with the last copy has a peer that is on its way to becoming the standby. */
export function isPeerJoining(state: State, config: CoreConfig): boolean {
  const { role, peer } = state
  if (role !== 'primary' || peer?.condition !== 'alive' || !holdsLastCopy(state)) return false
  return canHoldState(peer.presence, config)
}

/** Whether this primary's peer could take the state if it were not unreachable. */
export function isPeerCutOff({ role, peer }: State, config: CoreConfig): boolean {
  const isUnreachable = role === 'primary' && peer?.condition === 'unreachable'
  return isUnreachable && canHoldState(peer.presence, config)
}

/** Whether this primary has continued without a peer that could take the state if it were not gone. */
export function isPeerExcluded(state: State, config: CoreConfig): boolean {
  const { peer } = state
  const isSolo = state.role === 'primary' && state.mode === 'solo'
  return isSolo && peer?.condition === 'process-gone' && canHoldState(peer.presence, config)
}

/**
 * Whether a lost peer is back, but a claim or a request to step down from that time is not decided yet,
 * or a split brain in which the peer may already have yielded.
 */
export function isPeerReturning(state: State, config: CoreConfig): boolean {
  const { peer } = state
  if (peer?.condition !== 'alive' || !canHoldState(peer.presence, config)) return false
  if (state.role === 'fenced') return isInSplitBrain(state) && state.weight !== undefined
  if (state.role !== 'primary') return false
  return isForLostPeer(state.claim) || isAskingStandby(state)
}

/** Whether this primary's heartbeats ask its standby to step down. */
export function isAskingStandby(state: State): boolean {
  return state.role === 'primary' && state.mode === 'paired' && state.hasAsked
}

/** For a member that was fenced while it asked. Its standby may step down instead of taking over, and it then resumes. */
export function mayStillResume({ role, peer }: State): boolean {
  return role === 'fenced' && ['standby', 'loading', 'fenced'].includes(`${peer?.presence.role}`)
}

/** Whether this primary is closing without a disk, and its pending claim would exclude the standby. */
export function mayExcludeLastCopy(state: State, { isDiscarding }: CoreConfig): boolean {
  return isDiscarding === true && state.role === 'primary' && isForLostPeer(state.claim)
}

/** Whether this primary has claimed to continue without a standby that seems dead or has restarted. */
export function hasClaimedAfterExit(state: State): boolean {
  if (state.role !== 'primary' || state.mode !== 'paired') return false
  const { peer, mirror, claim } = state
  const hasExited = peer?.condition === 'process-gone' || peer?.incarnation !== mirror
  return hasExited && isForLostPeer(claim)
}

function canHoldState(presence: Presence, { settings }: CoreConfig): boolean {
  return presence.role !== 'stopped' && presence.settings === settings && !isFromObserver(presence)
}

/**
 * A primary gives way to a peer that holds frames which it lacks, whatever the epochs say
 * (docs/PROTOCOL.md#frames-that-the-primary-lacks). It has started on evidence that has turned out to be
 * wrong: an old copy of a disk or of the arbiter's record, or an arbiter without a record.
 */

import { startsEpoch } from '../claims.js'
import { mayKeepTwoCopies } from '../cold-start.js'
import type { Transition } from '../effect.js'
import type { Event } from '../event.js'
import { assumesNewPair, isFromObserver } from '../presence.js'
import type { CoreConfig, PrimaryState, State } from '../state.js'
import { demotion, isAlive } from '../transition.js'
import { startAgain } from './starting.js'

/** Whether this primary took the pair for a new one, and the peer turns out to have a state. */
export function isPairOlder(state: PrimaryState): boolean {
  const presence = state.peer?.condition === 'alive' ? state.peer.presence : undefined
  if (!state.assumesNewPair || presence === undefined || assumesNewPair(presence)) return false
  // A stored state shows in the request for a transfer, which tells whether it has any frames.
  if (presence.isBlank || presence.role === 'starting') return false
  return presence.history !== state.history
}

/** Whether the peer is ahead, and could continue in place of this primary by the rules of a cold start. */
export function mayGiveWay(
  state: PrimaryState,
  { isAhead, isRestored }: Extract<Event, { type: 'load-asked' }>,
  config: CoreConfig,
): boolean {
  const { peer, mode, claim } = state
  if (!isAhead || (isRestored && mayKeepTwoCopies(state))) return false
  if (!config.hasStorage || mode === 'paired' || (claim && startsEpoch(claim.purpose))) return false
  if (peer === undefined || !isAlive(state, peer.incarnation)) return false
  return peer.presence.settings === config.settings && !isFromObserver(peer.presence)
}

/** The state stays in memory and on the disk until the peer's replaces it. */
export function giveWay(state: PrimaryState, event: Event, config: CoreConfig): Transition<State> {
  const next = startAgain(state, event, config)
  return { state: next.state, effects: [...demotion, { type: 'give-way' }, ...next.effects] }
}

/**
 * A member that observes: it follows as one that loads, is never told that it is in sync, and says
 * when a standby in its place would take over, by the same conditions (see `standby.ts`).
 */

import type { Verdict } from '../../api/events.js'
import type { Transition } from '../effect.js'
import type { CoreConfig, LoadingState } from '../state.js'
import { go, isFresh, stay } from '../transition.js'

/** The primary was found so, or has renounced: said once, until it has come round. */
export function wouldTakeOver(
  state: LoadingState,
  verdict: Verdict | 'renounced',
  config: CoreConfig,
): Transition<LoadingState> {
  const { standsIn, epoch, peer } = state
  const isHung = peer?.hungIn !== undefined
  const isHalt = config.onSuspect === 'halt' && isHung && peer.hungIn > 0
  // One that stood still would ask the arbiter, and has no right without one.
  const isTrusted = isFresh(state) || (config.hasArbiter && verdict !== 'renounced')
  if (standsIn !== 'ready' || isHalt || !isTrusted) return stay(state)
  return go({ ...state, standsIn: 'told' }, { type: 'tell-observed', verdict, epoch })
}

/** Its event loop answers again: it has gone on with nobody in its place. */
export function hasComeRound(state: LoadingState): Transition<LoadingState> {
  return state.standsIn === 'told' ? go({ ...state, standsIn: 'ready' }) : stay(state)
}

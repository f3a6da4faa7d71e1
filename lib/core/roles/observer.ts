/**
 * An observer stays in the `loading` role and never receives `in-sync`. It reports when a standby
 * in its place would take over, under the same conditions as in `standby.ts`.
 */

import type { Verdict } from '../../api/events.js'
import type { Transition } from '../effect.js'
import type { CoreConfig, LoadingState } from '../state.js'
import { go, isFresh, stay } from '../transition.js'

/** Reports a verdict or step-down, only once until the primary recovers. */
export function wouldTakeOver(
  state: LoadingState,
  verdict: Verdict | 'renounced',
  config: CoreConfig,
): Transition<LoadingState> {
  const { standsIn, epoch, peer } = state
  const isHung = peer?.hungIn !== undefined
  const isHalt = config.onSuspect === 'halt' && isHung && peer.hungIn > 0
  // After a stall, a standby could act on a verdict only by asking an arbiter.
  const isTrusted = isFresh(state) || (config.hasArbiter && verdict !== 'renounced')
  if (standsIn !== 'ready' || isHalt || !isTrusted) return stay(state)
  return go({ ...state, standsIn: 'told' }, { type: 'emit-observed', verdict, epoch })
}

/** The primary's event loop runs again and nobody replaced it, so a later failure is reported. */
export function onPrimaryRecovered(state: LoadingState): Transition<LoadingState> {
  return state.standsIn === 'told' ? go({ ...state, standsIn: 'ready' }) : stay(state)
}

/**
 * With two copies, a log that `force()` has salvaged may lack committed frames. So it is never elected. It
 * fetches the tail while the force lasts, and is unusable again if that ends without a new history.
 */

import type { Transition } from '../effect.js'
import type { Election, StartingState, State, StoredState, UnusableState } from '../state.js'
import { go, stay } from '../transition.js'

/** Each force tries the tail anew. */
export function withSalvage(state: StartingState, salvaged: UnusableState): StartingState {
  const { twoCopies, election } = state
  if (twoCopies === undefined) return state
  const anew = election && { election: { windows: election.windows, lapse: election.lapse } }
  return { ...state, ...anew, twoCopies: { ...twoCopies, salvaged } }
}

function withoutSalvage<Of extends State>(state: Of): Of {
  if (state.twoCopies?.salvaged === undefined) return state
  const { salvaged: _, ...twoCopies } = state.twoCopies
  return { ...state, twoCopies }
}

/** Call with the log that the member has just read. A force may have found it readable again. */
export function countLog(
  state: StartingState,
  stored: StoredState,
): StartingState & { readonly stored: StoredState } {
  const salvaged = state.twoCopies?.salvaged
  if (!salvaged || !('isSalvaged' in stored)) return { ...withoutSalvage(state), stored }
  return { ...state, stored: state.isForced || state.election?.isForced ? stored : salvaged }
}

/** Call after every event. `awaitsTail`: the tail may still continue the log. */
export function settleSalvage(state: State, awaitsTail: boolean): Transition<State> {
  const salvaged = state.twoCopies?.salvaged
  if (salvaged === undefined) return stay(state)
  if (state.role === 'primary' || state.role === 'standby') return stay(withoutSalvage(state))
  if (state.role !== 'starting' || state.stored?.kind !== 'recovered') return stay(state)
  const { election = { windows: 0 }, isForced, claim, outage } = state
  if (isForced || claim || (election.isForced && awaitsTail)) return stay(state)
  const hasFailed = election.isForced && outage === undefined
  // The operator has repeated the force, after being told that it gives up the tail.
  if (hasFailed && election.lapse === 'tail') return continueForce({ ...state, election })
  const lapse = hasFailed ? 'tail' : election.lapse
  const next = state.election && { election: { windows: election.windows, lapse } }
  return stay({ ...state, stored: salvaged, ...next })
}

/** The tail has nothing more for this log. */
export function continueForce(state: StartingState & { election: Election }): Transition<State> {
  return go({ ...withoutForce(state), isForced: true }, { type: 'read-arbiter' })
}

/** Ends the wait of a force for the tail. */
export function withoutForce(state: StartingState, lapse?: Election['lapse']): StartingState {
  if (!state.election?.isForced) return state
  const { isForced: _, ...election } = state.election
  return { ...state, election: { ...election, lapse } }
}

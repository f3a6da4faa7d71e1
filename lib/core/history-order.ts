/**
 * With two copies, epochs do not order two histories (docs/PROTOCOL.md#order-of-histories). A force on new
 * folders takes its epoch from the clock alone, which may be behind the epochs of a folder that returns later.
 */

import type { HistoryId, MemberId } from '../util/branded.js'
import { arbiterRecord } from './claims.js'
import { isGrantForLog, isOwnLog, storedOfPeer } from './cold-start.js'
import type { Transition } from './effect.js'
import type { StartingState, State } from './state.js'
import { go, stay } from './transition.js'

/** Call after every event, and before `noteFolders`, so that a join which waits for the vote file waits for this too. */
export function noteHistory(state: State): Transition<State> {
  const { twoCopies } = state
  if (twoCopies === undefined) return stay(state)
  const { sharedHistory: known, ...others } = twoCopies
  const history = sharedHistoryOf(state, known)
  if (history === known) return stay(state)
  const next = { ...state, twoCopies: { ...others, ...(history && { sharedHistory: history }) } }
  return go(next, { type: 'store-history', history })
}

function sharedHistoryOf(state: State, known: HistoryId | undefined): HistoryId | undefined {
  if (state.role === 'starting')
    return known ?? (state.stored?.kind === 'recovered' ? state.stored.history : undefined)
  // Its disk may have either history until the join has ended.
  if (state.role === 'loading') return known === state.history ? known : undefined
  const isPeerJoined = state.role === 'primary' && (state.mode === 'paired' || state.admitted)
  return state.role === 'standby' || isPeerJoined ? state.history : known
}

/** Whether a starting peer has its own log, of another history than this member's log. */
export function hasPeerOtherHistory(state: StartingState): boolean {
  const [{ stored, twoCopies, peer }, other] = [state, storedOfPeer(state)]
  if (!twoCopies || !peer?.presence.hasTwoCopies || stored?.kind !== 'recovered') return false
  return isOwnLog(other) && other.history !== stored.history
}

/** Whether nothing shows that this member's history has replaced that of its starting peer. */
export function isPeerUnrelated(state: StartingState): boolean {
  return (
    hasPeerOtherHistory(state) && state.peer?.presence.history !== state.twoCopies?.sharedHistory
  )
}

/** Whether a claim after a comparison of the disks, or without the peer, might give up a later history. */
export function isHistoryInDoubt(state: StartingState, self: MemberId): boolean {
  const [{ stored, twoCopies }, record] = [state, arbiterRecord(state)]
  if (!twoCopies || stored?.kind !== 'recovered') return false
  const isRecorded = record?.history === stored.history
  const other = storedOfPeer(state)
  if (other.kind === 'recovered' && !other.isRestored)
    return isPeerUnrelated(state) && !(isRecorded && stored.isSolo)
  if (record?.folders === undefined || isRecorded) return false
  return record.history !== twoCopies.sharedHistory && !isGrantForLog(record, stored, self)
}

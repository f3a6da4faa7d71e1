/**
 * How members with two copies change their witness (docs/PROTOCOL.md#changing-the-arbiter).
 *
 * A member and the former witness must never elect a primary beside its peer and the new one. So each
 * member's disk names the one witness whose tail may continue its log. A member that starts with another
 * is elected only by a vote, and both members store that they have no witness before they vote.
 */

import { arbiterRecord, isInSync, namesSelf } from '../claims.js'
import type { Transition } from '../effect.js'
import { isVoteFileLost } from '../former-folders.js'
import type { CoreConfig, State } from '../state.js'
import { go, stay } from '../transition.js'

export const noArbiter = 'none'

/** No tail may continue this member's log until `settleWitness` finds the new witness current. */
export function leaveWitness(state: State): Transition<State> {
  if (state.twoCopies === undefined || state.twoCopies.formerWitness === noArbiter)
    return stay(state)
  const twoCopies = { ...state.twoCopies, formerWitness: noArbiter }
  return go({ ...state, twoCopies }, { type: 'store-witness', isCurrent: false })
}

/** Until then, the member can be restarted with the former witness, whose tail may be the only other copy. */
export function prepareVote(state: State): Transition<State> {
  return state.twoCopies?.formerWitness === undefined ? stay(state) : leaveWitness(state)
}

/** Call after every event. */
export function settleWitness(state: State, config: CoreConfig): Transition<State> {
  if (state.twoCopies?.formerWitness === undefined) return stay(state)
  if (hasPaired(state) || isRecorded(state, config) || isNewDisk(state)) {
    const { formerWitness: _, ...twoCopies } = state.twoCopies
    return go({ ...state, twoCopies }, { type: 'store-witness', isCurrent: true })
  }
  const isFollowing = state.role === 'loading' && state.phase === 'catching-up'
  return isFollowing || state.role === 'primary' ? leaveWitness(state) : stay(state)
}

/** A member with a damaged vote file may be in sync before a heartbeat has brought the folder epochs. */
function hasPaired(state: State): boolean {
  return isInSync(state) && !isVoteFileLost(state)
}

/** No tail continues an empty or restored log. */
function isNewDisk(state: State): boolean {
  const stored = state.role === 'starting' ? state.stored : undefined
  return stored?.kind === 'empty' || (stored?.kind === 'recovered' && stored.isRestored === true)
}

function isRecorded(state: State, config: CoreConfig): boolean {
  const record = arbiterRecord(state)
  return state.role === 'primary' && record?.epoch === state.epoch && namesSelf(record, config)
}

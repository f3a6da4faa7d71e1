/** Settings, records and heartbeats of members with `storage.copies: 2`. */

import type { Effect } from '#lib/core/effect.js'
import type { CoreInput, TimerName } from '#lib/core/event.js'
import type {
  ArbiterRecord,
  CoreConfig,
  Presence,
  StartingState,
  State,
  StoredState,
  TailState,
  TwoCopies,
} from '#lib/core/state.js'
import { epochOf, millis } from '#lib/util/branded.js'
import { claimId } from '#lib/util/claim-id.js'
import { recovered, reporting, soloRecord, withStorage } from './disks.js'
import { baseEpoch, decide, entropy, history, noEpoch, recordOf, starting } from './states.js'

const mode = { hasArbiter: true, hasTwoCopies: true }
export const a: CoreConfig = withStorage('a', mode)
export const b: CoreConfig = withStorage('b', mode)
/** No folder has been replaced since the pair began. */
export const folders = { a: 1, b: 1, witness: baseEpoch }
export const twoCopies: TwoCopies = { vote: noEpoch, sharedHistory: history }
export const withTwoCopies = { twoCopies, folders, storedFolders: folders }

export const tailClaim: bigint = claimId(1n, baseEpoch, true)
/** Names both running members. */
export const bothRecord: ArbiterRecord = {
  ...recordOf('a', baseEpoch, true),
  claim: tailClaim,
  folders,
}
/** Names only the running member a. */
export const ownRecord: ArbiterRecord = { ...recordOf('a', baseEpoch), claim: tailClaim, folders }
/** Names only a former process of member a. */
export const formerRecord: ArbiterRecord = {
  ...soloRecord('a', baseEpoch),
  claim: tailClaim,
  folders,
}

export const timer = (name: TimerName): CoreInput => ({ type: 'timer', name })
/** An event that no role acts on, so that only the rules which follow every event apply. */
export const idle: CoreInput = { type: 'force-cancelled' }

/** The answer of a witness whose tail is open and ends where `recovered()` does. */
export function tailChecked(over: Partial<TailState> = {}): CoreInput {
  const [base, end] = [40, 50].map((frames) => ({ epoch: baseEpoch, frames }))
  return { type: 'tail-checked', tail: { base, end, isOpen: true, silenceMs: 500, ...over } }
}

/** A starting member that has recovered its log and listened for a start window. */
export function candidate(over: Partial<StartingState> = {}): StartingState {
  const known = { stored: recovered(), highest: baseEpoch, kept: formerRecord }
  return starting({ ...known, ...withTwoCopies, election: { windows: 2 }, ...over })
}

/** The heartbeat of a starting peer that can vote. */
export function voter(stored: StoredState, vote = 0, highest = Math.max(vote, 101)): Presence {
  const ballot = { highest: epochOf(highest), vote: epochOf(vote), witnessEpoch: folders.witness }
  return { ...reporting(stored), hasTwoCopies: true, ballot }
}

/** The record by which member a claims `epoch`. */
export function claimed(epoch: number, id = claimId(entropy, baseEpoch, true)): ArbiterRecord {
  return { ...recordOf('a', epochOf(epoch)), claim: id, folders }
}

export function claimOf(expected: ArbiterRecord | undefined, next: ArbiterRecord) {
  return { type: 'claim', expected, next, delay: millis(0) } as const
}

/** All effects of one step, except the heartbeats. */
export function actions(from: State, input: CoreInput, config: CoreConfig = a): Effect[] {
  return decide(from, input, config).effects.filter(({ type }) => type !== 'announce')
}

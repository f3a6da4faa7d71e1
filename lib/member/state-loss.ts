/**
 * Notices that the pair has started again from `init()` although this member knew of an earlier
 * history: from its folder, from the arbiter or from heartbeats. Only one of the members may know,
 * so a standby checks too.
 */

import { PairError } from '../api/errors.js'
import type { Status } from '../api/member.js'
import type { ServerCounts } from '../api/status.js'
import { arbiterRecord } from '../core/claims.js'
import {
  isBackupHeld,
  isPeerWithoutLog,
  lacksRecordedState,
  needsVote,
  unusedHistory,
} from '../core/cold-start.js'
import { awaitsTail } from '../core/roles/election.js'
import type { CoreConfig, StartingState, State } from '../core/state.js'
import type { MemberId } from '../util/branded.js'

export class StateLoss {
  status: Status['stateLost']
  /** Histories seen while this member was empty; undefined once it has had a state. */
  #seenHistories: Set<string> | undefined = new Set()
  #unusedHistory: string | undefined
  /** That of this member's disk, and that of a backup which its peer has restored. */
  #storedHistory: string | undefined
  #backupHistory: string | undefined

  /** Called with the core's state after every transition. */
  onTransition(state: State, self: MemberId): void {
    if (this.#seenHistories === undefined) return
    for (const source of [state.record, arbiterRecord(state), state.peer?.presence]) {
      if (source?.history !== undefined) this.#seenHistories.add(source.history)
    }
    this.#unusedHistory = unusedHistory(state, self) ?? this.#unusedHistory
    const [own, other] = [state.role === 'starting' && state.stored, state.peer?.presence.stored]
    if (own && own.kind === 'recovered') this.#storedHistory = own.history
    if (other?.kind === 'recovered' && other.isRestored) this.#backupHistory = other.history
  }

  /** The member has become primary or standby of `history`. Returns the fault to emit, if any. */
  onJoined(history: string | undefined, counts: ServerCounts, at: number): PairError | undefined {
    const unusedBackup = history === this.#storedHistory ? this.#backupHistory : undefined
    const formerHistory = [...(this.#seenHistories ?? [])].findLast(
      (each) => each !== history && each !== this.#unusedHistory && each !== unusedBackup,
    )
    this.#seenHistories = undefined
    const isBuiltOnEarlierState = counts.whole > counts.frameNo + counts.lag
    if (formerHistory === undefined || isBuiltOnEarlierState) return undefined
    this.status = { at, formerHistory }
    return new PairError(
      'ERR_HOTPAIR_STATE_LOST',
      `the pair started with empty state; ` +
        `the state of the earlier history ${formerHistory} is lost`,
    )
  }
}

/** Whether a member with `storage` has just found that only its peer or an operator can help. */
export function hasBegunToWait(from: State, to: State, config: CoreConfig): to is StartingState {
  return isStranded(to, config) && !isStranded(from, config)
}

function isStranded(state: State, config: CoreConfig): boolean {
  if (state.role !== 'starting') return false
  if (isPeerWithoutLog(state) && (isBackupHeld(state) || needsVote(state, config.self))) return true
  if (state.phase !== 'waiting' || awaitsTail(state)) return false
  const { stored, peer } = state
  const theirs = peer?.condition === 'alive' ? peer.presence : undefined
  const isPeerNoHelp = !theirs || theirs.role === 'stopped' || theirs.stored?.kind === 'unusable'
  if (theirs?.role === 'starting' && lacksRecordedState(state, config)) return true
  return isPeerNoHelp && (stored?.kind === 'empty' || stored?.kind === 'recovered')
}

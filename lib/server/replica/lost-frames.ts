/**
 * Finds the frames that a member would lose by loading its primary's state, and whether it may give
 * them up without an operator (docs/PROTOCOL.md#26). Pure.
 */

import { epochOf, type MemberId, nextEpoch } from '../../util/branded.js'
import { commonFrames, type EpochHistory, type EpochStart, maxEpochs } from './epoch-history.js'

/** A sequence of frames, and the history at its end. */
export interface FrameLine extends EpochHistory {
  readonly history: string | undefined
}

/** What a member with `storage` holds, in memory or in its files. */
export interface HeldFrames extends FrameLine {
  readonly member: MemberId
  /**
   * The pair has accepted all of them. Otherwise the last ones may only have been in transit, from
   * a paired primary or to a loading member.
   */
  readonly areAccepted: boolean
  /** Only the end of the files is known. */
  readonly isUnread?: boolean
}

export interface LostFrames {
  readonly count: number
  /** The primary has started from an older state, and nobody has chosen that. */
  readonly needsOperator: boolean
}

/** Returns undefined if the primary has every frame of `own` that may have been accepted. */
export function findLostFrames(own: HeldFrames, primary: FrameLine): LostFrames | undefined {
  // Files that cannot be replayed do not tell where their last epoch began.
  const startOf = (start: EpochStart) =>
    primary.epochs.find(({ epoch }) => epoch === start.epoch) ?? start
  const epochs = own.isUnread ? own.epochs.map(startOf) : own.epochs
  const count = own.frames - commonFrames({ epochs, frames: own.frames }, primary)
  const last = own.epochs.findLast(({ at }) => at < own.frames) ?? own.epochs[0]
  if (count <= 0 || last === undefined || isForgotten(own, primary)) return undefined
  // A pair that has lost a disk may use the number of an epoch again.
  const isSame = (one: EpochStart) => (other: EpochStart) =>
    one.epoch === other.epoch && (own.isUnread === true || one.at === other.at)
  const lastShared = primary.epochs.findLastIndex((start) => own.epochs.some(isSame(start)))
  const since = primary.epochs.slice(lastShared + 1)
  const isLastKnown = primary.epochs.some(isSame(last))
  const isForkKnown = own.isUnread ? isLastKnown : since.length < primary.epochs.length
  const isFailover = isForkKnown && since[0]?.cause === 'failover'
  const isTail = !own.areAccepted && isLastKnown
  // A paired primary accepts only what its standby has, and a cold start keeps the history only then.
  const wasPrimary = nextEpoch(epochOf(last.epoch), own.member) === last.epoch + 2
  // A disk that was not compared with this one may be an old copy, so the frames become orphans.
  const wasCompared = own.history === primary.history && since[0]?.cause !== 'override'
  if (isTail && wasPrimary && (isFailover || wasCompared)) return undefined
  const isChosen = isFailover || since.some(({ cause }) => cause === 'override')
  return { count, needsOperator: !isTail && !isChosen }
}

/** Whether `own` ends before everything that the primary remembers of its epochs. */
function isForgotten(own: EpochHistory, { epochs }: EpochHistory): boolean {
  const [oldest] = epochs
  if (oldest === undefined || epochs.length < maxEpochs) return false
  return own.frames <= oldest.at && own.epochs.every(({ epoch }) => epoch < oldest.epoch)
}

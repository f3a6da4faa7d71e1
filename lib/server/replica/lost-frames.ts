/**
 * Finds the frames that a member would lose by loading its primary's state, and whether it may give
 * them up without an operator (docs/PROTOCOL.md#frames-that-the-primary-lacks). Pure. The primary asks
 * before a transfer, and the follower again before it replaces its state.
 */

import { epochOf, type HistoryId, type MemberId, nextEpoch } from '../../util/branded.js'
import { commonFrames, type EpochHistory, type EpochStart, maxEpochs } from './epoch-history.js'
import type { LoggedFrame } from './frame-log.js'

/** A sequence of frames, and the history at its end. */
export interface FrameLine extends EpochHistory {
  readonly history: HistoryId | undefined
}

/** Its `position` is the number of frames since `init()`, including this one. */
export type UncertainFrame = Pick<LoggedFrame, 'kind' | 'data'> & { readonly position: number }

/** What a member with `storage` holds, in memory or in its files. */
export interface HeldFrames extends FrameLine {
  readonly member: MemberId
  /**
   * The pair has accepted all of them. Otherwise the last ones may only have been in transit, from
   * a paired primary or to a loading member.
   */
  readonly areAccepted: boolean
  /** How many of them are known to be committed. If the log says so, `areAccepted` does not count. */
  readonly committed?: number | undefined
  /** The later ones, as far as a recovery has read them. */
  readonly uncertain?: readonly UncertainFrame[]
  /** Only the end of the files is known. */
  readonly isUnread?: boolean
  /** A failover past committed frames is then no split brain, but shows an old copy of the record. */
  readonly hasArbiter?: boolean
  /** They are those of a restored backup. */
  readonly isRestored?: boolean
}

export interface LostFrames {
  readonly count: number
  /** The primary has started from an older state, and nobody has chosen that. */
  readonly needsOperator: boolean
}

export interface OlderPrimary {
  /** The frames that both have. */
  readonly common: number
  /** The follower is known to have committed frames after these. */
  readonly hasCommitted: boolean
}

/** Where two sequences of frames part. */
interface Fork {
  /** The frames that both have. */
  readonly common: number
  /** The last epoch of the member that has frames, and whether the primary knows it. */
  readonly last: EpochStart
  readonly isLastKnown: boolean
  /** The primary continued from its memory. */
  readonly isFailover: boolean
  /** The primary's state was chosen by an operator, or by the policies `onLoss` and `reunion`. */
  readonly isChosen: boolean
  /** The primary has started without comparing the disks. */
  readonly isUncompared: boolean
}

/** Returns undefined if the primary has every frame of `own` that may have been accepted. */
export function findLostFrames(own: HeldFrames, primary: FrameLine): LostFrames | undefined {
  const fork = findFork(own, primary)
  if (fork === undefined) return undefined
  const { common, last, isLastKnown, isFailover, isChosen, isUncompared } = fork
  const isSameHistory = own.history === primary.history
  const isTail =
    own.committed === undefined ? !own.areAccepted && isLastKnown : own.committed <= common
  // A paired primary accepts only what its standby has, and a cold start keeps the history only then.
  const wasPrimary = nextEpoch(epochOf(last.epoch), own.member) === last.epoch + 2
  const wasCompared = isSameHistory && !isChosen && !isUncompared
  if (isTail && wasPrimary && (isFailover || wasCompared)) return undefined
  // An uncompared disk may be an old copy, and the log of `own` may have missed the last commits.
  if (isTail && own.committed !== undefined && wasCompared) return undefined
  return { count: own.frames - common, needsOperator: !isTail && !isChosen }
}

/** Undefined unless `own` has frames that the primary lacks, and that may have been committed. */
export function findOlderPrimary(own: HeldFrames, primary: FrameLine): OlderPrimary | undefined {
  const fork = findFork(own, primary)
  if (fork === undefined || fork.isChosen) return undefined
  const hasCommitted = findLostFrames(own, primary)?.needsOperator === true
  const isInDoubt = fork.isUncompared && !own.isUnread
  return hasCommitted || isInDoubt ? { common: fork.common, hasCommitted } : undefined
}

/** Undefined unless `own` has frames that the primary lacks. */
function findFork(own: HeldFrames, primary: FrameLine): Fork | undefined {
  // Files that cannot be replayed do not tell where their last epoch began.
  const startOf = (start: EpochStart) =>
    primary.epochs.find(({ epoch }) => epoch === start.epoch) ?? start
  const epochs = own.isUnread ? own.epochs.map(startOf) : own.epochs
  const common = commonFrames({ epochs, frames: own.frames }, primary)
  const last = own.epochs.findLast(({ at }) => at < own.frames) ?? own.epochs[0]
  if (own.frames <= common || last === undefined || isForgotten(own, primary)) return undefined
  // A pair that has lost a disk may use the number of an epoch again.
  const isSame = (one: EpochStart) => (other: EpochStart) =>
    one.epoch === other.epoch && (own.isUnread === true || one.at === other.at)
  const lastShared = primary.epochs.findLastIndex((start) => own.epochs.some(isSame(start)))
  const since = primary.epochs.slice(lastShared + 1)
  const isLastKnown = primary.epochs.some(isSame(last))
  const isForkKnown = own.isUnread ? isLastKnown : since.length < primary.epochs.length
  const isFailover = isForkKnown && since[0]?.cause === 'failover'
  const isOverridden = since.some(
    ({ cause, isUncompared }) => cause === 'override' && !isUncompared,
  )
  const isChosen = isOverridden || (isFailover && !own.hasArbiter)
  const isUncompared = since[0]?.isUncompared === true
  return { common, last, isLastKnown, isFailover, isChosen, isUncompared }
}

/**
 * Whether the committed frames of `own` end before everything that the primary remembers of its
 * epochs. Nothing shows then whether the primary has them.
 */
export function isForgotten(own: HeldFrames, { epochs }: EpochHistory): boolean {
  const [oldest] = epochs
  if (oldest === undefined || epochs.length < maxEpochs) return false
  const committed = own.committed ?? own.frames
  return committed <= oldest.at && own.epochs.every(({ epoch }) => epoch < oldest.epoch)
}

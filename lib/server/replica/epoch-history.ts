/**
 * Records the frame at which each epoch started, to find where two states diverged in a split
 * brain.
 *
 * Positions count frames since `init()`, across all histories that continued the state. Epoch
 * numbers are unique, so two states that share an epoch are identical until one of them leaves it.
 * Kafka's leader epochs (KIP-101) work the same way.
 */

import type { LogPoint } from '../../util/log-point.js'

/**
 * - `failover`: a member that was in sync continued from its memory.
 * - `override`: an operator or a policy chose this state over any other.
 * - `uncompared`: a member continued from its disk without its peer, which was in sync too.
 */
export type EpochCause = 'failover' | 'override' | 'uncompared'

/** Serialized in snapshots. */
export interface EpochStart {
  readonly epoch: number
  /** The number of frames before the epoch's first frame. */
  readonly at: number
  /** Missing after a cold start, and wherever it is unknown: the log does not store it. */
  readonly cause?: 'failover' | 'override'
  /** With `override`: the cause is `uncompared`. Release 0.4.0 then still sets its frames aside. */
  readonly isUncompared?: true
}

export interface EpochHistory {
  /** The most recent epochs, oldest first. */
  readonly epochs: readonly EpochStart[]
  /** The number of frames applied since `init()`. */
  readonly frames: number
}

/**
 * Epochs to remember. Few start during a split brain. Two states without a remembered epoch in
 * common are treated as different from their first frame.
 */
export const maxEpochs = 64

/** Returns `epochs` with `epoch` appended, starting after `frames` frames. */
export function withEpoch(
  { epochs, frames }: EpochHistory,
  epoch: number,
  cause?: EpochCause,
): readonly EpochStart[] {
  if (epochs.at(-1)?.epoch === epoch) return epochs
  const marks =
    cause === 'uncompared'
      ? ({ cause: 'override', isUncompared: true } as const)
      : cause && { cause }
  return [...epochs, { epoch, at: frames, ...marks }].slice(-maxEpochs)
}

/** The length of the common prefix of both frame sequences. */
export function commonFrames(a: EpochHistory, b: EpochHistory): number {
  const isShared = ({ epoch, at }: EpochStart) =>
    b.epochs.some((start) => start.epoch === epoch && start.at === at)
  const last = a.epochs.findLast(isShared)
  if (last === undefined) return 0
  return Math.min(endOf(last, a), endOf(last, b))
}

/** The number of frames up to the end of `epoch`. */
function endOf({ epoch }: EpochStart, { epochs, frames }: EpochHistory): number {
  const index = epochs.findIndex((start) => start.epoch === epoch)
  return epochs[index + 1]?.at ?? frames
}

/** Whether the sequence has once ended at `point`. */
export function hasPoint(history: EpochHistory, { epoch, frames }: LogPoint): boolean {
  const start = history.epochs.find((each) => each.epoch === epoch)
  return start !== undefined && frames >= start.at && frames <= endOf(start, history)
}

/**
 * Where each reign began in the line of frames that has made a state: it tells up to where two
 * members that ruled apart hold the same.
 *
 * Places count from `init()` on, over all histories that were begun over the state since. A reign
 * bears a number of its own, so two lines that have one in common are one line up to the first
 * reign in which they part. The idea is that of Kafka's KIP-101.
 */

/** One reign of a line. */
export interface EpochStart {
  readonly epoch: number
  /** Frames before its first one. */
  readonly at: number
}

/** The frames that have made one state. */
export interface EpochHistory {
  /** The newest reigns, in their order. */
  readonly reigns: readonly EpochStart[]
  /** How many there are. */
  readonly frames: number
}

/**
 * Reigns that are remembered. Members that rule apart begin few; two lines without any in common
 * are taken for different from their first frame on.
 */
const mostReigns = 64

/** `reigns` and the one that begins after `frames` frames. */
export function withEpoch({ reigns, frames }: EpochHistory, epoch: number): readonly EpochStart[] {
  if (reigns.at(-1)?.epoch === epoch) return reigns
  return [...reigns, { epoch, at: frames }].slice(-mostReigns)
}

/** How many frames, from the first one on, both lines have in common. */
export function commonFrames(one: EpochHistory, other: EpochHistory): number {
  const isShared = ({ epoch, at }: EpochStart) =>
    other.reigns.some((reign) => reign.epoch === epoch && reign.at === at)
  const last = one.reigns.findLast(isShared)
  if (last === undefined) return 0
  return Math.min(endOf(last, one), endOf(last, other))
}

/** Up to where `line` follows the reign `epoch`. */
function endOf({ epoch }: EpochStart, { reigns, frames }: EpochHistory): number {
  const index = reigns.findIndex((reign) => reign.epoch === epoch)
  return reigns[index + 1]?.at ?? frames
}

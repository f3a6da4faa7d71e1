/** The end of a log, as far as an election compares it. */
export interface LogPoint {
  /** The last epoch that the log has begun. */
  readonly epoch: number
  /** The number of frames since `init()`. */
  readonly frames: number
}

/** Positive if `one` is the later log. */
export function comparePoints(one: LogPoint, other: LogPoint): number {
  return one.epoch - other.epoch || one.frames - other.frames
}

/**
 * What the roles know of a member's disk (docs/PROTOCOL.md#storage). `lib/storage` implements it with a
 * log, and `memoryOnly` stands in for it in a member without `storage`.
 */

import type { RenumberEntry, SentMark } from '../wire/storage-entries.js'
import type { LoggedFrame } from './replica/frame-log.js'
import type { VerificationMode } from './verification/policy.js'

/** What the roles know of the second disk that `storage.copies: 2` asks for (docs/PROTOCOL.md#two-copies). */
export interface SecondCopy {
  /** The last frame that has a second copy, whatever the follower has. Infinite if that is waived. */
  readonly frameNo: number
  /** Whether inputs must wait for the witness. */
  readonly isCongested: boolean
  /** The tail has used so much of its quota that work which can wait does. */
  readonly isHigh: boolean
  /** The tail is so near its quota that commands are refused. */
  readonly isFull: boolean
  /** The bytes that commands may still add before `isFull`, less those on their way to the tail. */
  readonly roomBytes: number
  /** The size of the requests that may be under way. Each takes room in the tail, even if it is refused. */
  readonly maxSubmittedBytes: number
  /** Calls `onResult` with whether the witness has granted no later epoch than this primary's. */
  confirm(onResult: (isConfirmed: boolean) => void): void
}

export interface Durability {
  /** Undefined with one copy. */
  readonly secondCopy?: SecondCopy | undefined
  /** Whether frames outlast the process. */
  readonly isPersistent: boolean
  /** The last frame that may be accepted or acknowledged. Infinite unless frames wait for the disk. */
  readonly durableFrameNo: number
  /** Whether the disk allows this member to accept and send in its epoch. */
  readonly mayCommit: boolean
  /** The disk says that this member may start alone after a stop, so pairing must wait. */
  readonly isSoloOnDisk: boolean
  /** See `LogFlags.isWithholding`. A recovery restores it. */
  readonly isWithholding: boolean
  /** A recovery would still renumber the withheld outputs, so they must not start. */
  readonly isWithholdingOnDisk: boolean
  /** Whether inputs must wait for the disk. */
  readonly isCongested: boolean
  /** The disk has failed, and no frame can be accepted without it. */
  readonly isBlocked: boolean
  /** Call when the primary numbers a frame, and when a follower receives it. */
  append(frame: LoggedFrame): void
  /** Call on the primary when it answers the inputs up to `frameNo`. */
  onCommitted(frameNo: number): void
  /** Call on the primary when the receiver has confirmed these outputs. */
  onSent(outputs: readonly SentMark[]): void
  /** Call on a follower when it has received a batch of frames. */
  flush(): void
  /** Call on the primary before and after it processes a batch. One of them flushes. */
  beforeBatch(): void
  afterBatch(): void
  /** Logged frames have taken this long to process, as they would in a replay. */
  addWork(ms: number): void
  /** The replica has begun an epoch. A follower gives the `mode` of its stream, and is a `standby` if it begins in sync. */
  beginEpoch(as: 'solo' | 'paired' | 'follower' | 'standby', mode?: VerificationMode): void
  /** Whether this member may start alone after a stop. Only a solo primary may set it. */
  setSolo(isSolo: boolean): void
  /** Takes effect with the next write. */
  setWithholding(isWithholding: boolean): void
  /**
   * - `in-sync`: the member has become the standby.
   * - `differing`: the replica has results that the primary does not give.
   * - `diverged`: the same, but the member remains the standby and acknowledges those frames.
   * - `altered`: a replay would not lead to the replica's state, so the next epoch needs a snapshot.
   *   The replica reports its own such changes, by `onAltered`.
   */
  mark(condition: 'in-sync' | 'differing' | 'diverged' | 'altered'): void
  /** Call before the change. */
  logRenumbering(entry: RenumberEntry): void
  /** Resolves with whether everything so far has reached the disk. */
  checkpoint(): Promise<boolean>
  /**
   * The member becomes primary from its recovered state, under a new history if `hasLoss`. Returns
   * whether the log has every confirmed delivery, as it does after a clean close.
   */
  resume(hasLoss: boolean): boolean
}

export const memoryOnly: Durability = {
  isPersistent: false,
  durableFrameNo: Number.POSITIVE_INFINITY,
  mayCommit: true,
  isSoloOnDisk: false,
  isWithholding: false,
  isWithholdingOnDisk: false,
  isCongested: false,
  isBlocked: false,
  append() {},
  onCommitted() {},
  onSent() {},
  flush() {},
  beforeBatch() {},
  afterBatch() {},
  addWork() {},
  beginEpoch() {},
  setSolo() {},
  setWithholding() {},
  mark() {},
  logRenumbering() {},
  checkpoint: () => Promise.resolve(true),
  resume: () => false,
}

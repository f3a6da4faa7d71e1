/**
 * The flags with which each write of the log ends, and from which a restart learns whether this member
 * may continue without its peer (docs/PROTOCOL.md#storage). No I/O.
 *
 * `current` is what holds now, and `stored` what the disk may say. A member relies on a flag being
 * false only once `stored` agrees.
 */

import { comparesBeforeAck, type VerificationMode } from '../server/verification/policy.js'
import type { LogFlags } from '../wire/storage-entries.js'

export const noFlags: LogFlags = { isSolo: false, isComplete: false, isClosed: false }

/** An empty file can withdraw these when no mark can be written. */
export type RevocableFlag = 'isSolo' | 'isComplete'

/** A change of one of these is worth a write. */
const urgentFlags = ['isSolo', 'isComplete', 'areAccepted', 'isUnmatched', 'isWithholding'] as const

/**
 * The frames with which a log competes in a cold start. If its results have differed, those after
 * `matched` could contradict the primary's answers, so they count only if the member has not crashed and has
 * acknowledged them: the crash of one member must not lose an answered call.
 */
export function countedFrames(flags: LogFlags, frames: number, matched: number): number {
  if (!flags.isUnmatched) return frames
  // It would win a tie, although the primary's log then has the same calls and the right results.
  return flags.hasDiverged && flags.isComplete ? Math.max(matched, frames - 1) : matched
}

export class Flags {
  isWithholding = false
  readonly #isAlways: boolean
  readonly #isCommitted: () => boolean
  #stored: LogFlags = noFlags
  /** Those of the last write that has completed. */
  #written: LogFlags | undefined
  #isSolo = false
  /** The replica has everything that this member has accepted or sent in its history. */
  #isComplete = false
  #isUnmatched = false
  #hasDiverged = false
  /** The pair has accepted every frame in the log, or any successor of its primary must have it. */
  #isInSync = false
  #isDormant = false
  #wasClosed = false
  #isClosing = false

  /** `isCommitted` says whether this member, as primary, has committed every frame of the log. */
  constructor(sync: 'interval' | 'always', isCommitted: () => boolean) {
    this.#isAlways = sync === 'always'
    this.#isCommitted = isCommitted
  }

  /** What a write may say, given all entries so far. */
  get current(): LogFlags {
    return {
      isSolo: this.#isSolo,
      isComplete: this.#isComplete && (this.#isAlways || this.#isClosing),
      isClosed: this.#isClosing && (!this.#isDormant || this.#wasClosed),
      areAccepted: this.#isInSync || this.#isCommitted(),
      isUnmatched: this.#isUnmatched,
      ...(this.isWithholding && { isWithholding: true }),
      ...(this.#hasDiverged && { hasDiverged: true }),
    }
  }

  /** The last flags written, and those of any write since. */
  get stored(): LogFlags {
    return this.#stored
  }

  /** What holds for the state in memory, which lacks nothing that the log has yet to write. */
  get ofReplica(): LogFlags {
    return { ...this.current, isComplete: this.#isComplete, isClosed: this.#wasClosed }
  }

  /** The member has only recovered, and has neither been primary nor followed one. */
  get isDormant(): boolean {
    return this.#isDormant
  }

  get isClosing(): boolean {
    return this.#isClosing
  }

  // Changes of the member

  /** `proven` is what the log would say if its last write turned out not to be on the disk. */
  onRecovered({ isSolo, isComplete, isClosed, ...rest }: LogFlags, proven?: LogFlags): void {
    this.#isSolo = isSolo
    this.#isComplete = isComplete
    this.#wasClosed = isClosed
    this.#isInSync = rest.areAccepted === true
    this.#isUnmatched = rest.isUnmatched === true
    this.#hasDiverged = rest.hasDiverged === true
    this.isWithholding = rest.isWithholding === true
    this.#isDormant = true
    this.#stored = {
      isSolo: isSolo || proven?.isSolo === true,
      isComplete: isComplete || proven?.isComplete === true,
      isClosed,
    }
  }

  /** The log cannot be replayed. Without a last `mark`, it may say anything. */
  onUnusable(mark: LogFlags | undefined): void {
    this.#stored = mark ?? { isSolo: true, isComplete: true, isClosed: false }
  }

  beginEpoch(isSolo: boolean, mode: VerificationMode): void {
    this.beginCatchUp()
    this.#isSolo = isSolo
    this.#isComplete = mode !== 'outputs-may-differ'
    this.#isUnmatched = comparesBeforeAck(mode)
    this.#hasDiverged = false
    this.#wasClosed = false
  }

  beginCatchUp(): void {
    this.#isDormant = false
    this.#isInSync = false
  }

  setSolo(isSolo: boolean): void {
    this.#isSolo = isSolo
  }

  /** See `Durability.mark`. With `'always'`, the primary's disk has every answered call. */
  setCondition(condition: 'in-sync' | 'differing' | 'diverged'): void {
    this.#isInSync = condition === 'in-sync'
    this.#isUnmatched = !this.#isInSync
    this.#hasDiverged = condition === 'diverged' && !this.#isAlways
  }

  /** After an internal failure nothing vouches for the replica, so `isClean` is false. */
  beginClose(isClean: boolean): void {
    this.#isComplete &&= isClean
    this.#isClosing = true
  }

  // Writes

  /** Whether a write is due even without entries. */
  get hasChanged(): boolean {
    const { current } = this
    return urgentFlags.some((key) => current[key] !== this.#written?.[key])
  }

  /** A flag that the disk may have although it no longer holds. */
  get stale(): RevocableFlag | undefined {
    const { current } = this
    return (['isSolo', 'isComplete'] as const).find((key) => this.#stored[key] && !current[key])
  }

  /**
   * Returns the flags for a write whose entries ended under `sealed`. A flag must hold both then and
   * now. A write that is likely to fail does not newly say solo, which would keep the peer from
   * pairing until another write succeeds.
   */
  beginWrite(sealed: LogFlags, isFailing: boolean): LogFlags {
    const { current } = this
    const isSolo = sealed.isSolo && current.isSolo && (!isFailing || this.#stored.isSolo)
    if (isSolo) this.#stored = { ...this.#stored, isSolo }
    return { ...sealed, isSolo, isComplete: sealed.isComplete && current.isComplete }
  }

  /** A write has reached the disk, although the state may have been replaced meanwhile. */
  onStored(flags: LogFlags): void {
    this.#stored = flags
  }

  /** A write of the present state has completed. */
  onWritten(flags: LogFlags): void {
    this.#written = flags
  }

  onRevoked(flag: RevocableFlag): void {
    this.#stored = { ...this.#stored, [flag]: false }
  }
}

/**
 * The port to a journal: where a member writes down what its replica goes through, so that it can
 * be gone through again (docs/REPLAY.md).
 *
 * `lib/store` implements it in files. Nothing waits for it: every call returns at once, and one
 * that comes after the journal has ended does nothing. Must stay types only.
 */

import type { HistoryId } from '../util/branded.js'
import type { FrameOutcome, JournalFrame, JournalOutput, SegmentCause } from '../wire/journal.js'

/** An output that has got its number and its digest. */
export interface NumberedOutput extends JournalOutput {
  readonly owner: { readonly name: string }
}

/** The last number of a channel. */
export interface ChannelNumber {
  readonly name: string
  readonly number: number
}

export interface JournalPort {
  /** It has reached its bound: a new stretch should begin before the next frame. */
  readonly isFull: boolean
  /**
   * A stretch begins behind the frame `at`, with a state that is known as `state` says. The image
   * must not change afterwards.
   */
  begin(
    state: SegmentCause,
    at: { readonly history: HistoryId; readonly frameNo: number },
    image?: Uint8Array,
  ): void
  /** The state goes on under another history, and the outputs behind these numbers. */
  rename(history: HistoryId, channels: readonly ChannelNumber[]): void
  /** Once a frame, in order. Its bytes are copied. */
  frame(frame: JournalFrame, outcome: FrameOutcome): void
  /** In the order in which they were produced. */
  outputs(outputs: readonly NumberedOutput[]): void
  /** Of the state and the timers after `frameNo`, the last frame that was told. */
  digest(frameNo: number, digest: bigint): void
}

/**
 * The port to the journal, in which a member records its frames and outputs for replay
 * (docs/REPLAY.md). Types only; `lib/files` implements it with files.
 *
 * Every call returns at once, and does nothing after the journal has ended.
 */

import type { HistoryId } from '../util/branded.js'
import type { FrameOutcome, JournalOutput, SegmentCause } from '../wire/journal.js'
import type { DigestSlice, LoggedFrame } from '../wire/message.js'

/** An output with its number, digest and channel. */
export interface NumberedOutput extends JournalOutput {
  readonly owner: { readonly name: string }
}

/** The last output number of a channel. */
export interface ChannelNumber {
  readonly name: string
  readonly number: number
}

export interface JournalPort {
  /** The segment has reached its size limit, so a new one should begin before the next frame. */
  readonly isFull: boolean
  /** Begins a segment after the frame `at`. The caller must not modify `snapshot` afterwards. */
  begin(
    cause: SegmentCause,
    at: { readonly history: HistoryId; readonly frameNo: number },
    snapshot?: Uint8Array,
  ): void
  /**
   * Records that the state continues under a new history, with outputs numbered after `channels`.
   */
  rename(history: HistoryId, channels: readonly ChannelNumber[]): void
  /** Records a frame and copies its bytes. Call it once per frame, in order. */
  frame(frame: LoggedFrame, outcome: FrameOutcome): void
  /** Records outputs in the order in which they were produced. */
  outputs(outputs: readonly NumberedOutput[]): void
  /** Records a digest of the state and timers after `frameNo`, the last recorded frame. */
  digest(frameNo: number, digest: bigint, slice?: DigestSlice): void
}

/** What `deliver` and a connector receive. Types only. */

import type { HistoryId } from '../util/branded.js'

/** An outgoing message, identified by `(pair, history, channel, number)`. */
export interface Output {
  readonly pair: string
  readonly history: HistoryId
  /** The sending primary's epoch, usable as a fencing token. */
  readonly epoch: number
  /** This epoch's first number on the channel, by which a receiver tells a gap from a fork. */
  readonly firstOfEpoch: number
  readonly channel: string
  /** Counts from 1 without gaps, per history and channel. */
  readonly number: number
  /** The CRC-32C of `data`. */
  readonly digest: number
  /** Shares its buffer with other outputs: copy it before you modify or transfer it. */
  readonly data: Uint8Array
  /** The frame that produced it. */
  readonly frameNo: number
  /** Whether it may have been sent before, by the former primary or by a failed attempt. */
  readonly isRepeat: boolean
}

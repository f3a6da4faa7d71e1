/**
 * Messages from a primary to a follower that runs another application version
 * (docs/PROTOCOL.md#mixed-versions).
 *
 * The versions may produce different outputs for one frame, so their output numbers are unrelated.
 * Progress is therefore reported in frames: which ones have all their outputs delivered, and a
 * digest of those outputs.
 */

import { type Epoch, epochOf, type HistoryId } from '../util/branded.js'
import type { BodyReader } from './body.js'
import { historyToBytes, readHistory } from './fields.js'
import type { PacketWriter } from './packet.js'

/** 64 UTF-16 code units of up to 3 bytes each in UTF-8. */
const maxChannelNameBytes = 192

/** Frame digests per message: 40 KiB, well below the packet limit. */
export const maxDigestFrames = 4_096
/** Channels per message: at most 202 KiB. */
export const maxNamedChannels = 1_000

/** A digest of one frame's outputs. Equal outputs in the same order give equal digests. */
export interface FrameDigest {
  readonly frameNo: number
  readonly digest: number
}

/** The largest frame number, used for "no upper bound". */
export const anyFrame: number = 2 ** 48 - 1

/** The delivery progress of one channel. */
export interface ChannelProgress {
  readonly name: string
  /** All of the channel's outputs from earlier frames are delivered. */
  readonly before: number
  /** No delivery for a later frame has started, or will start before the next report. */
  readonly begun: number
}

/** Precedes a progress message, and covers the frames up to that message's `done`. */
export interface MixedProgressMessage {
  readonly type: 'said'
  readonly epoch: Epoch
  /** Frames up to this one were reported earlier, or their digests are no longer available. */
  readonly from: number
  /** The frames after `from` that produced outputs, in order. */
  readonly frames: readonly FrameDigest[]
  /** Channels that are ahead of `before`, or have more pending outputs than may be in flight. */
  readonly channels: readonly ChannelProgress[]
  /** All outputs from earlier frames are delivered, in every channel. */
  readonly before: number
}

/** Each channel's last output number. Sent before a hand-over, once all outputs are delivered. */
export interface NumbersMessage {
  readonly type: 'numbers'
  /** The epoch that ends. */
  readonly epoch: Epoch
  /** The series in which the outputs are numbered (`Output.history`). */
  readonly series: HistoryId
  /** In index order. The list may continue in another message. */
  readonly channels: readonly { readonly name: string; readonly sent: number }[]
}

export type MixedMessage = MixedProgressMessage | NumbersMessage

/** Writes the fields that follow the type byte. */
export function writeMixed(writer: PacketWriter, message: MixedMessage): void {
  writer.u48(message.epoch)
  if (message.type === 'numbers') return writeNumbers(writer, message)
  writer.u48(message.from).u48(message.before).u16(message.frames.length)
  for (const { frameNo, digest } of message.frames) writer.u48(frameNo).u32(digest)
  writer.u16(message.channels.length)
  for (const { name, before, begun } of message.channels) writer.string(name).u48(before).u48(begun)
}

function writeNumbers(writer: PacketWriter, { series, channels }: NumbersMessage): void {
  writer.raw(historyToBytes(series)).u16(channels.length)
  for (const { name, sent } of channels) writer.string(name).u48(sent)
}

/** The caller must check `reader.isComplete`. */
export function readMixedProgress(reader: BodyReader): MixedProgressMessage {
  const epoch = epochOf(reader.u48())
  const from = reader.u48()
  const before = reader.u48()
  const frames = reader.list(reader.u16(), () => ({ frameNo: reader.u48(), digest: reader.u32() }))
  const channels = reader.list(reader.u16(), () => {
    return { name: reader.string(maxChannelNameBytes), before: reader.u48(), begun: reader.u48() }
  })
  return { type: 'said', epoch, from, frames, channels, before }
}

/** Returns undefined if the series is missing. The caller must check `reader.isComplete`. */
export function readNumbers(reader: BodyReader): NumbersMessage | undefined {
  const epoch = epochOf(reader.u48())
  const series = readHistory(reader)
  const channels = reader.list(reader.u16(), () => ({
    name: reader.string(maxChannelNameBytes),
    sent: reader.u48(),
  }))
  return series && { type: 'numbers', epoch, series, channels }
}

/**
 * What a primary tells a mirror that runs another version of the application (docs/PROTOCOL.md#24).
 *
 * The two may say different things on the same frame, so output numbers mean nothing between them.
 * Frames do: which of them the primary has answered in full, and by what digest. Pure: values to
 * bytes and back.
 */

import { type Epoch, epochOf, type HistoryId } from '../util/branded.js'
import type { BodyReader } from './body.js'
import type { PacketWriter } from './packet.js'
import { historyFromBytes, historyToBytes } from './presence.js'

/** Longest channel name in UTF-8 bytes: 64 characters of up to 3 bytes a UTF-16 unit. */
const channelBytes = 192

/** Frames told of in one message: 40 KiB of them, well below the longest packet. */
export const maxDigestFrames = 4_096
/** Channels named in one message: 202 KiB at most. */
export const maxNamedChannels = 1_000

/** What one frame has said, in a number: equal where the outputs are, in their order. */
export interface FrameWords {
  readonly frameNo: number
  readonly digest: number
}

/** Stands for a frame that is yet to come, whichever that will be. */
export const anyFrame: number = 2 ** 48 - 1

/** How far one channel is. */
export interface ChannelSaid {
  readonly name: string
  /** Everything that frames before this one have said in it is sent. */
  readonly before: number
  /** Of later frames nothing has been begun, nor will be until more is told. */
  readonly begun: number
}

/** Said before a progress, and of the frames up to the `done` of that one. */
export interface SaidMessage {
  readonly type: 'said'
  readonly epoch: Epoch
  /** Frames up to here were told of before, or are not known any more. */
  readonly from: number
  /** Those behind `from` that have produced outputs, in order. */
  readonly frames: readonly FrameWords[]
  /** Those that are further than the others, or have more to send than may be under way. */
  readonly channels: readonly ChannelSaid[]
  /** Everything that frames before this one have said, in whatever channel, is sent. */
  readonly before: number
}

/** The last number of each channel, before the hand-over of a reign in which every one is sent. */
export interface NumbersMessage {
  readonly type: 'numbers'
  /** The reign that ends. */
  readonly epoch: Epoch
  /** What the numbers count in. */
  readonly series: HistoryId
  /** In the order of their indexes; more may follow in another message. */
  readonly channels: readonly { readonly name: string; readonly sent: number }[]
}

export type MixedMessage = SaidMessage | NumbersMessage

/** The fields of `message`, behind its type byte. */
export function writeMixed(to: PacketWriter, message: MixedMessage): void {
  to.u48(message.epoch)
  if (message.type === 'numbers') return writeNumbers(to, message)
  to.u48(message.from).u48(message.before).u16(message.frames.length)
  for (const { frameNo, digest } of message.frames) to.u48(frameNo).u32(digest)
  to.u16(message.channels.length)
  for (const { name, before, begun } of message.channels) to.string(name).u48(before).u48(begun)
}

function writeNumbers(to: PacketWriter, { series, channels }: NumbersMessage): void {
  to.raw(historyToBytes(series)).u16(channels.length)
  for (const { name, sent } of channels) to.string(name).u48(sent)
}

/** Whether it was whole the reader knows. */
export function readSaid(from: BodyReader): SaidMessage {
  const epoch = epochOf(from.u48())
  const began = from.u48()
  const before = from.u48()
  const frames = listOf(from, () => ({ frameNo: from.u48(), digest: from.u32() }))
  const channels = listOf(from, () => {
    return { name: from.string(channelBytes), before: from.u48(), begun: from.u48() }
  })
  return { type: 'said', epoch, from: began, frames, channels, before }
}

/** Undefined: it names no series. */
export function readNumbers(from: BodyReader): NumbersMessage | undefined {
  const epoch = epochOf(from.u48())
  const bytes = from.raw(16)
  const channels = listOf(from, () => ({ name: from.string(channelBytes), sent: from.u48() }))
  const series = bytes.length === 16 ? historyFromBytes(bytes) : undefined
  return series && { type: 'numbers', epoch, series, channels }
}

/** The count is a claim: reading stops with the bytes, so a made-up one costs nothing. */
function listOf<Item>(from: BodyReader, read: () => Item): readonly Item[] {
  const count = from.u16()
  const items: Item[] = []
  while (items.length < count && from.isSound) items.push(read())
  return items
}

/**
 * The data link's messages between members whose code or settings differ (docs/PROTOCOL.md#comparing-results). All
 * need protocol version 3.
 */

import { type Epoch, epochOf } from '../util/branded.js'
import type { BodyReader } from './body.js'
import { maxSettingValueBytes } from './limits.js'
import type { PacketWriter } from './packet.js'

const messageType = { results: 41, differs: 42, names: 43, arbiter: 44, relay: 45 } as const

/** The most digests that one frame has. */
export const maxFrameResults = 255
/** A prefix and 256 UTF-16 code units of up to 3 bytes each in UTF-8. */
const maxNameBytes = 800
/** Names per message: at most 200 KiB. */
export const maxNames = 256

/** What a `relay` message does to the relayed connection, indexed by the byte on the wire. */
const relayActions = ['open', 'part', 'last-part', 'close'] as const

/** The digests of what one frame has answered, published and sent, in order. */
export interface FrameResults {
  readonly frameNo: number
  readonly digests: readonly number[]
}

/**
 * Precedes the progress message that covers these frames. Between differing programs, frames without
 * results are omitted.
 */
export interface ResultsMessage {
  readonly type: 'results'
  readonly epoch: Epoch
  readonly frames: readonly FrameResults[]
}

/** Carries the calls of a member that is not in sync to its primary, and the responses back. */
export interface RelayMessage {
  readonly type: 'relay'
  /** Whether it is a request. The calling member numbers its connections. */
  readonly isRequest: boolean
  readonly connection: number
  readonly action: (typeof relayActions)[number]
  /** A view of the packet. */
  readonly bytes: Uint8Array
}

export type UpgradeMessage =
  | ResultsMessage
  | RelayMessage
  /** Precedes `ask-load`: the follower's results have differed, so it waits for a switchover. */
  | { readonly type: 'differs'; readonly ask: number }
  /** Some of the sender's `Program.names`. `isLast` ends the list. */
  | { readonly type: 'names'; readonly names: readonly string[]; readonly isLast: boolean }
  /** The arbiter that the sender uses in place of the one in its hello. */
  | { readonly type: 'arbiter'; readonly identity: string }

export function isUpgradeMessage(message: { readonly type: string }): message is UpgradeMessage {
  return Object.hasOwn(messageType, message.type)
}

export function writeUpgradeMessage(writer: PacketWriter, message: UpgradeMessage): void {
  if (message.type === 'results') beginResults(writer, message.epoch, message.frames.length)
  else writer.begin(messageType[message.type])
  switch (message.type) {
    case 'results':
      for (const frame of message.frames) writeFrameResults(writer, frame)
      break
    case 'differs':
      writer.u48(message.ask)
      break
    case 'names':
      writer.u8(Number(message.isLast)).u16(message.names.length)
      for (const name of message.names) writer.string(name)
      break
    case 'arbiter':
      writer.string(message.identity)
      break
    case 'relay':
      writer.u8(Number(message.isRequest)).u48(message.connection)
      writer.u8(relayActions.indexOf(message.action)).raw(message.bytes)
  }
  writer.end()
}

/** Returns undefined for another type. The caller must check `reader.isComplete`. */
export function readUpgradeMessage(type: number, reader: BodyReader): UpgradeMessage | undefined {
  switch (type) {
    case messageType.results:
      return { type: 'results', epoch: epochOf(reader.u48()), frames: readFrameResults(reader) }
    case messageType.differs:
      return { type: 'differs', ask: reader.u48() }
    case messageType.names: {
      const isLast = reader.u8() === 1
      const names = reader.list(reader.u16(), () => reader.string(maxNameBytes))
      return { type: 'names', names, isLast }
    }
    case messageType.arbiter:
      return { type: 'arbiter', identity: reader.string(maxSettingValueBytes) }
    case messageType.relay: {
      const [isRequest, connection] = [reader.u8() === 1, reader.u48()]
      const action = relayActions[reader.u8()]
      return action && { type: 'relay', isRequest, connection, action, bytes: reader.rest() }
    }
    default:
      return undefined
  }
}

/** Opens a `results` message. Call `writeFrameResults` for each of its frames, then `writer.end`. */
export function beginResults(writer: PacketWriter, epoch: Epoch, frameCount: number): void {
  writer.begin(messageType.results).u48(epoch).u16(frameCount)
}

export function writeFrameResults(writer: PacketWriter, { frameNo, digests }: FrameResults): void {
  writer.u48(frameNo).u8(digests.length)
  for (let at = 0; at < digests.length; at += 1) writer.u32(digests[at] as number)
}

function readFrameResults(reader: BodyReader): readonly FrameResults[] {
  return reader.list(reader.u16(), () => ({
    frameNo: reader.u48(),
    digests: reader.list(reader.u8(), () => reader.u32()),
  }))
}

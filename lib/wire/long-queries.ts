/** The message that lists a member's running long queries (docs/PROTOCOL.md#long-queries). It needs protocol version 6. */

import type { BodyReader } from './body.js'
import type { PacketWriter } from './packet.js'

const messageType = 57
export const maxListed = 255

/** Replaces the sender's earlier list. */
export interface LongQueriesMessage {
  readonly type: 'long-queries'
  readonly isHeapHigh: boolean
  /** As in a call's mark. At most `maxListed`. */
  readonly digests: readonly number[]
}

export function writeLongQueries(writer: PacketWriter, message: LongQueriesMessage): void {
  writer.begin(messageType).u8(Number(message.isHeapHigh)).u8(message.digests.length)
  for (const digest of message.digests) writer.u32(digest)
  writer.end()
}

/** Returns undefined for another type. The caller must check `reader.isComplete`. */
export function readLongQueries(type: number, reader: BodyReader): LongQueriesMessage | undefined {
  if (type !== messageType) return undefined
  const isHeapHigh = reader.u8() === 1
  return { type: 'long-queries', isHeapHigh, digests: reader.list(reader.u8(), () => reader.u32()) }
}

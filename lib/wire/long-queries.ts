/** The message that lists a member's running long queries (docs/PROTOCOL.md#long-queries). It needs protocol version 6. */

import type { BodyReader } from './body.js'
import type { PacketWriter } from './packet.js'

const messageType = 57
export const maxListed = 255

/** Replaces the sender's earlier list. */
export interface LongQueriesMessage {
  readonly type: 'long-queries'
  /** Its heap is nearly full, or it has had an uncaught exception during one of these queries. */
  readonly isAtRisk: boolean
  /** As in a call's mark. Each list has at most `maxListed`. */
  readonly digests: readonly number[]
  /** Those whose caller has long gone, while their code still runs. */
  readonly forgotten: readonly number[]
}

export function writeLongQueries(writer: PacketWriter, message: LongQueriesMessage): void {
  writer.begin(messageType).u8(Number(message.isAtRisk))
  for (const digests of [message.digests, message.forgotten]) {
    writer.u8(digests.length)
    for (const digest of digests) writer.u32(digest)
  }
  writer.end()
}

/** Returns undefined for another type. The caller must check `reader.isComplete`. */
export function readLongQueries(type: number, reader: BodyReader): LongQueriesMessage | undefined {
  if (type !== messageType) return undefined
  const list = () => reader.list(reader.u8(), () => reader.u32())
  return { type: 'long-queries', isAtRisk: reader.u8() === 1, digests: list(), forgotten: list() }
}

/** The messages about long queries (docs/PROTOCOL.md#long-queries). They need protocol version 6. */

import type { ClaimMessage } from '../api/program.js'
import type { BodyReader } from './body.js'
import { chunkBytes } from './limits.js'
import type { PacketWriter } from './packet.js'

const messageType = { list: 57, claim: 58 } as const
/** Indexed by the byte on the wire. */
const claimActions = ['claim', 'claim-any', 'release', 'part', 'answer', 'refuse', 'moved'] as const
const maxTextBytes = 2_048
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

export type LongMessage = LongQueriesMessage | ClaimMessage

export function isLongMessage(message: { readonly type: string }): message is LongMessage {
  return message.type === 'long-queries' || message.type === 'long-claim'
}

export function writeLongMessage(writer: PacketWriter, message: LongMessage): void {
  if (message.type === 'long-claim') writeClaim(writer, message)
  else writeList(writer, message)
}

function writeList(writer: PacketWriter, message: LongQueriesMessage): void {
  writer.begin(messageType.list).u8(Number(message.isAtRisk))
  for (const digests of [message.digests, message.forgotten]) {
    writer.u8(digests.length)
    for (const digest of digests) writer.u32(digest)
  }
  writer.end()
}

function writeClaim(writer: PacketWriter, { id, action, text, bytes }: ClaimMessage): void {
  writer.begin(messageType.claim).u48(id).u8(claimActions.indexOf(action))
  writer.string(text).bytes(bytes).end()
}

/** Returns undefined for another type. The caller must check `reader.isComplete`. */
export function readLongMessage(type: number, reader: BodyReader): LongMessage | undefined {
  if (type === messageType.claim) {
    const [id, action] = [reader.u48(), claimActions[reader.u8()]]
    const [text, bytes] = [reader.string(maxTextBytes), reader.bytes(chunkBytes)]
    return action && { type: 'long-claim', id, action, text, bytes }
  }
  if (type !== messageType.list) return undefined
  const list = () => reader.list(reader.u8(), () => reader.u32())
  return { type: 'long-queries', isAtRisk: reader.u8() === 1, digests: list(), forgotten: list() }
}

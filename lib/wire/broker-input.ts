/**
 * How a connector's inputs appear in frames. The core unpacks them, so that a replay or a compaction
 * needs no connector. Journals and storage contain both formats, which must not change.
 *
 * A source name that begins with `$hotpair/` belongs to a connector:
 *
 *     $hotpair/stream/FIRST/…   a broker's stream, which must begin at seq FIRST and is never evicted
 *     $hotpair/message/ID       one message, with seq 1; the newest `limits.sources` are remembered
 *
 * The data of its frames, with big-endian numbers:
 *
 *     0       1               5       7
 *     +-------+---------------+-------+-------+---------+
 *     | flags | tag           | n     | topic | payload |
 *     +-------+---------------+-------+-------+---------+
 *
 *     flags   bit 0: retained; bit 1: skipped, and the payload gives the reason
 *     tag     tells apart messages that a broker has stored under the same sequence number
 *     n       the length of the topic in UTF-8
 */

export const streamSourcePrefix = '$hotpair/stream/'
export const messageSourcePrefix = '$hotpair/message/'

const headerBytes = 7
const retainedFlag = 1
const skippedFlag = 2
const maxTopicBytes = 65_535
/** Keeps a skipped message within the smallest `limits.inputBytes` that a connector allows. */
const maxReasonLength = 600

export type SourceKind = 'sender' | 'stream' | 'message'

export interface BrokerMessage {
  readonly topic: string
  readonly payload: Uint8Array
  readonly isRetained?: boolean
  readonly tag?: number
}

export function sourceKindOf(source: string): SourceKind {
  if (source.charCodeAt(0) !== 36) return 'sender'
  if (source.startsWith(streamSourcePrefix)) return 'stream'
  return source.startsWith(messageSourcePrefix) ? 'message' : 'sender'
}

/** The sequence number with which a stream source must begin. */
export function firstSeqOf(source: string): number {
  return Number.parseInt(source.slice(streamSourcePrefix.length), 10) || 1
}

/**
 * Whether a member that is not primary may keep this input and forward it. A broker sends a message
 * to the new primary by itself, so a copy would arrive late. Only a primary decides where a stream
 * begins.
 */
export function isForwardable(source: string, seq: number): boolean {
  const kind = sourceKindOf(source)
  return kind === 'sender' || (kind === 'stream' && seq !== firstSeqOf(source))
}

/** Returns undefined if the result would exceed `maxBytes`. */
export function packMessage(message: BrokerMessage, maxBytes: number): Uint8Array | undefined {
  const { topic, payload, isRetained = false, tag = 0 } = message
  const topicBytes = Buffer.byteLength(topic)
  const length = headerBytes + topicBytes + payload.length
  if (length > maxBytes || topicBytes > maxTopicBytes) return undefined
  const data = Buffer.allocUnsafe(length)
  data[0] = isRetained ? retainedFlag : 0
  data.writeUInt32BE(tag, 1)
  data.writeUInt16BE(topicBytes, 5)
  data.write(topic, headerBytes)
  data.set(payload, headerBytes + topicBytes)
  return data
}

/** A placeholder for a message that cannot be processed. It keeps the sequence without a gap. */
export function packSkipped(reason: string): Uint8Array {
  const data = Buffer.concat([
    Buffer.alloc(headerBytes),
    Buffer.from(reason.slice(0, maxReasonLength)),
  ])
  data[0] = skippedFlag
  return data
}

/** Returns the reason instead if the message was skipped. */
export function unpackMessage(bytes: Uint8Array): BrokerMessage | string {
  const data = Buffer.isBuffer(bytes)
    ? bytes
    : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const end = headerBytes + 256 * (data[5] ?? 0) + (data[6] ?? 0)
  if (end > data.length) return 'source names that begin with $hotpair/ are reserved for connectors'
  const flags = data.readUInt8(0)
  if (flags & skippedFlag) return data.toString('utf8', end)
  const topic = data.toString('utf8', headerBytes, end)
  return { topic, payload: data.subarray(end), isRetained: (flags & retainedFlag) !== 0 }
}

/** The part of a message that is the same in its live copy and its retained one. */
export function withoutFlags(data: Uint8Array): Uint8Array {
  return data.subarray(1)
}

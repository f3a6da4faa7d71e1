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
 *
 * A stream's message may be preceded by its metadata. That is left out of checksums, and is not sent
 * to a peer of protocol version 2, which packs the same message without it.
 *
 *     0       1               9               17      21
 *     +-------+---------------+---------------+-------+---------+
 *     | 6     | time          | previous      | n     | headers |
 *     +-------+---------------+---------------+-------+---------+
 *
 *     time      when the broker stored the message, in microseconds since 1970, as a double
 *     previous  the time of the message before it; 0 if that is unknown
 *     n         the length of the headers, a JSON object; 0 if there are none
 */

import type { MessageHeaders } from '../api/options.js'

export const streamSourcePrefix = '$hotpair/stream/'
export const messageSourcePrefix = '$hotpair/message/'

const headerBytes = 7
const retainedFlag = 1
const skippedFlag = 2
/** Includes `skippedFlag`, so that 0.2.0 reports such a frame in a file instead of misreading it. */
const metadataMark = 6
const metadataBytes = 21
const maxTopicBytes = 65_535
/** Keeps a skipped message within the smallest `limits.inputBytes` that a connector allows. */
const maxReasonLength = 600
const malformed = 'source names that begin with $hotpair/ are reserved for connectors'

export type SourceKind = 'sender' | 'stream' | 'message'

export interface BrokerMessage {
  readonly topic: string
  readonly payload: Uint8Array
  readonly isRetained?: boolean
  readonly tag?: number
}

export interface Metadata {
  /** When the broker stored the message, in microseconds since 1970. */
  readonly time: number
  /** The `time` of the message before it in the stream, if that is known. */
  readonly previousTime?: number | undefined
  readonly headers?: MessageHeaders | undefined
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
export function packMessage(
  message: BrokerMessage,
  maxBytes: number,
  metadata?: Metadata,
): Uint8Array | undefined {
  const { topic, payload, isRetained = false, tag = 0 } = message
  const topicBytes = Buffer.byteLength(topic)
  const length = headerBytes + topicBytes + payload.length
  if (length > maxBytes || topicBytes > maxTopicBytes) return undefined
  const data = allocate(length, metadata)
  if (data.length > maxBytes) return undefined
  const start = data.length - length
  data[start] = isRetained ? retainedFlag : 0
  data.writeUInt32BE(tag, start + 1)
  data.writeUInt16BE(topicBytes, start + 5)
  data.write(topic, start + headerBytes)
  data.set(payload, start + headerBytes + topicBytes)
  return data
}

/** A placeholder for a message that cannot be processed. It keeps the sequence without a gap. */
export function packSkipped(reason: string, metadata?: Metadata): Uint8Array {
  const header = Buffer.alloc(headerBytes)
  header[0] = skippedFlag
  return Buffer.concat([
    allocate(0, metadata),
    header,
    Buffer.from(reason.slice(0, maxReasonLength)),
  ])
}

/** The metadata, if any, followed by `length` bytes that the caller must fill. */
function allocate(length: number, metadata: Metadata | undefined): Buffer {
  if (metadata === undefined) return Buffer.allocUnsafe(length)
  const json = metadata.headers && JSON.stringify(metadata.headers)
  const jsonBytes = json ? Buffer.byteLength(json) : 0
  const data = Buffer.allocUnsafe(metadataBytes + jsonBytes + length)
  data[0] = metadataMark
  data.writeDoubleBE(metadata.time, 1)
  data.writeDoubleBE(metadata.previousTime ?? 0, 9)
  data.writeUInt32BE(jsonBytes, 17)
  if (json) data.write(json, metadataBytes)
  return data
}

/** Returns the reason instead if the message was skipped. */
export function unpackMessage(
  bytes: Uint8Array,
): (BrokerMessage & Pick<Metadata, 'headers'>) | string {
  const data = bufferOf(bytes)
  const start = startOf(data)
  const end = start + headerBytes + 256 * (data[start + 5] ?? 0) + (data[start + 6] ?? 0)
  if (end > data.length) return malformed
  const flags = data.readUInt8(start)
  if (flags & skippedFlag) return data.toString('utf8', end)
  const topic = data.toString('utf8', start + headerBytes, end)
  const message = { topic, payload: data.subarray(end), isRetained: (flags & retainedFlag) !== 0 }
  if (start <= metadataBytes) return message
  try {
    return Object.assign(message, {
      headers: JSON.parse(data.toString('utf8', metadataBytes, start)),
    })
  } catch {
    return malformed
  }
}

/** The `time` in the metadata of a stream's message, if it has any. */
export function brokerTimeOf(data: Uint8Array): number | undefined {
  return startOf(data) === 0 ? undefined : bufferOf(data).readDoubleBE(1)
}

/** The `previousTime` in the metadata of a stream's message, if it has any. */
export function previousTimeOf(data: Uint8Array): number | undefined {
  return (startOf(data) !== 0 && bufferOf(data).readDoubleBE(9)) || undefined
}

/** Returns the data of any other source than a stream unchanged. */
export function withoutMetadata(source: string, data: Uint8Array): Uint8Array {
  return sourceKindOf(source) === 'stream' ? data.subarray(startOf(data)) : data
}

/** Where the message begins after its metadata. */
function startOf(data: Uint8Array): number {
  if (data[0] !== metadataMark || data.length < metadataBytes) return 0
  return metadataBytes + bufferOf(data).readUInt32BE(17)
}

function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}

/** The part of a message that is the same in its live copy and its retained one. */
export function withoutFlags(data: Uint8Array): Uint8Array {
  return data.subarray(1)
}

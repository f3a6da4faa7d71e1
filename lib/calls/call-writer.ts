/**
 * Writes the two messages of every call, `calls` and `replies`, in one pass. The bytes are those of
 * the MessagePack library, which still encodes a message that may not fit into the buffer here.
 *
 * Each `write` function takes an offset into that buffer, and returns the next.
 */

import { Buffer } from 'node:buffer'
import type { Codec } from './codec.js'
import {
  type CallsRequest,
  fieldsOfCalls,
  maxSharedMessageBytes,
  maxUtf8Bytes,
  packTexts,
  type Response,
  requestTypes,
  responseTypes,
  textOfCallers,
} from './messages.js'

const memory = new ArrayBuffer(2 * maxSharedMessageBytes)
const buffer = Buffer.from(memory)
/** Of all texts in a message. The rest of the buffer holds the numbers and headers of its calls. */
const maxLength = (buffer.length - 4_096) / maxUtf8Bytes
/** Up to this length, a loop is faster than a call into Node.js. */
const maxCopiedLength = 48

/** The result is valid until the next message is encoded. */
export function encodeCalls(codec: Codec, request: Omit<CallsRequest, 'type'>): Uint8Array {
  const { client, calls } = request
  const callers = textOfCallers(calls)
  let argsLength = 0
  let otherLength = client.length + (callers?.length ?? 0)
  for (const { name, key, args } of calls) {
    argsLength += args.length
    otherLength += name.length + key.length
  }
  if (argsLength + otherLength > maxLength) return codec.messages.encode(fieldsOfCalls(request))
  let at = writeList(0, callers === undefined ? 8 : 9)
  buffer[at++] = requestTypes.calls
  at = writeText(at, client, codec)
  at = writeCount(at, request.session)
  at = writeCount(at, request.unanswered)
  at = writeCount(at, request.first)
  at = writeList(at, 3 * calls.length)
  for (const { kind, name, key } of calls) {
    buffer[at++] = kind
    at = writeText(writeText(at, name, codec), key, codec)
  }
  at = writeList(at, calls.length)
  for (const { args } of calls) at = writeCount(at, args.length)
  let end = at + binaryHeadBytes(argsLength)
  for (const { args } of calls) end = writeUtf8(end, args)
  at = endBinary(at, argsLength, end)
  if (callers !== undefined) at = writeText(at, callers, codec)
  return new Uint8Array(memory, 0, at)
}

/** The result is valid until the next message is encoded. */
export function encodeReplies(
  codec: Codec,
  response: Omit<Extract<Response, { type: 'replies' }>, 'type'>,
): Uint8Array {
  const { session, first, replies, waitedMs } = response
  const cheap = response.isCheap ? 1 : 0
  let length = 0
  for (const reply of replies) length += reply.length
  if (length > maxLength) {
    const texts = packTexts(replies)
    return codec.messages.encode([responseTypes.replies, session, first, cheap, ...texts, waitedMs])
  }
  let at = writeList(0, 7)
  buffer[at++] = responseTypes.replies
  at = writeCount(writeCount(at, session), first)
  buffer[at++] = cheap
  at = writeList(at, replies.length)
  for (const reply of replies) at = writeCount(at, reply.length)
  let end = at + binaryHeadBytes(length)
  for (const reply of replies) end = writeUtf8(end, reply)
  return new Uint8Array(memory, 0, writeCount(endBinary(at, length, end), waitedMs))
}

function writeList(at: number, length: number): number {
  buffer[at] = length < 16 ? 0x90 + length : 0xdc
  return length < 16 ? at + 1 : writeUint(at + 1, length, 2)
}

function writeCount(at: number, value: number): number {
  if (value < 0x80) return writeUint(at, value, 1)
  const size = value < 0x100 ? 0 : value < 0x1_0000 ? 1 : value < 2 ** 32 ? 2 : 3
  buffer[at] = 0xcc + size
  if (size < 3) return writeUint(at + 1, value, 1 << size)
  return writeUint(writeUint(at + 1, (value / 2 ** 32) | 0, 4), value | 0, 4)
}

/** Big-endian, in up to four bytes. */
function writeUint(at: number, value: number, length: number): number {
  for (let index = 0; index < length; index += 1)
    buffer[at + index] = value >> (8 * (length - 1 - index))
  return at + length
}

function writeText(at: number, text: string, codec: Codec): number {
  const { length } = text
  const start = length < 32 ? at + 1 : at + 2
  if (length < 0x100 && copyAscii(start, text)) {
    buffer[start - 1] = length
    buffer[at] = length < 32 ? 0xa0 + length : 0xd9
    return start + length
  }
  const bytes = codec.messages.encode(text)
  buffer.set(bytes, at)
  return at + bytes.length
}

function writeUtf8(at: number, text: string): number {
  const isCopied = text.length <= maxCopiedLength && copyAscii(at, text)
  return at + (isCopied ? text.length : buffer.write(text, at))
}

/** Returns false if `text` is not ASCII. */
function copyAscii(at: number, text: string): boolean {
  for (let index = 0; index < text.length; index += 1) {
    const code = text.charCodeAt(index)
    if (code > 0x7f) return false
    buffer[at + index] = code
  }
  return true
}

function binaryHeadBytes(length: number): number {
  return length < 0x100 ? 2 : length < 0x1_0000 ? 3 : 5
}

/** Writes the header at `at`, where room was left for that of `expected` bytes. They run up to `end`. */
function endBinary(at: number, expected: number, end: number): number {
  const start = at + binaryHeadBytes(expected)
  const length = end - start
  const headBytes = binaryHeadBytes(length)
  if (at + headBytes !== start) buffer.copyWithin(at + headBytes, start, end)
  buffer[at] = 0xc4 + ((headBytes - 1) >> 1)
  return writeUint(at + 1, length, headBytes - 1) + length
}

/**
 * Names a service's running call in the 64 bits that a heartbeat has for the current frame
 * (docs/PROTOCOL.md#suspect-calls). A plain frame number never has the top bit.
 *
 *     high   bit 31: set; bit 30: a read; bits 24 to 29: the call's index in its frame;
 *            bits 0 to 23: a query's digest, or 0 for a command
 *     low    the frame number modulo 2³², or a hash of a read's name
 *
 * With tables, any mark but a read's is that of a handler, whose frame no other process has:
 *
 *     high   bit 31: set; bits 24 to 29: a counter; bits 21 to 23: its kind; bits 0 to 20: a digest
 *     low    32 more bits of that digest
 */

import type { HandlerRun, NamedCall } from '../api/program.js'

export interface CallMark {
  readonly high: number
  readonly low: number
}

const callBit = 0x8000_0000
const readBit = 0x4000_0000
const indexShift = 24
const indexMask = 0x3f
const digestMask = 0xff_ffff
const kindShift = 21

/** A mark has 1 + the index. */
export const handlerKinds: readonly HandlerRun['kind'][] = [
  'command',
  'onTimer',
  'onMessage',
  'done',
  'migrate',
  'onExpire',
]

/** FNV-1a over UTF-16 code units. */
export function hashOf(text: string, seed = 0x811c_9dc5): number {
  let hash = seed | 0
  for (let at = 0; at < text.length; at += 1) {
    hash = Math.imul(hash ^ text.charCodeAt(at), 0x0100_0193)
  }
  return hash >>> 0
}

/** Never 0. */
export function digestOf({ name, args }: Pick<NamedCall, 'name' | 'args'>): number {
  return 1 + (hashOf(args, hashOf(name) + name.length) % digestMask)
}

/** A command has no digest, which saves hashing its arguments. */
export function markOfCall(call: NamedCall, index: number, frameNo: number): CallMark {
  const digest = call.kind === 'query' ? digestOf(call) : 0
  const high = (callBit | ((index & indexMask) << indexShift) | digest) >>> 0
  return { high, low: frameNo >>> 0 }
}

/** `count` tells equal reads apart, so that a series of them is not taken for a hang. */
export function markOfRead(call: NamedCall, count: number): CallMark {
  const { high, low } = markOfCall(call, count, hashOf(call.name))
  return { high: high + readBit, low }
}

/** Of a text that comes with a checksum, only this many characters at each end are hashed. */
const sampleLength = 32

/** `text` and `checksum` stand for the handler's input. A query's 24 bits would soon match an innocent command. */
export function markOfHandler(
  { kind, name }: HandlerRun,
  text: string,
  count: number,
  checksum?: number,
): CallMark {
  const { length } = text
  const gapAt = checksum === undefined ? -1 : sampleLength
  let more = (hashOf(name) + name.length + length) | 0
  let low = Math.imul(more ^ (checksum ?? 0), 0x9e37_79b1)
  for (let at = 0; at < length; at += 1) {
    if (at === gapAt) at = Math.max(at, length - sampleLength)
    const unit = text.charCodeAt(at)
    low = Math.imul(low ^ unit, 0x0100_0193)
    more = Math.imul(more ^ (more >>> 15) ^ unit, 0x9e37_79b1)
  }
  const digest = ((1 + handlerKinds.indexOf(kind)) << kindShift) | (more >>> (32 - kindShift))
  return { high: (callBit | ((count & indexMask) << indexShift) | digest) >>> 0, low: low >>> 0 }
}

export function handlerKindOf({ high }: CallMark): HandlerRun['kind'] | undefined {
  return handlerKinds[((high & digestMask) >>> kindShift) - 1]
}

export function isSameHandler(one: CallMark, other: CallMark): boolean {
  return one.low === other.low && ((one.high ^ other.high) & digestMask) === 0
}

export function partsOf({ high }: CallMark): { isRead: boolean; index: number; digest: number } {
  const index = (high >>> indexShift) & indexMask
  return { isRead: (high & readBit) !== 0, index, digest: high & digestMask }
}

/** The call's frame, which is within 2³¹ of `near`, or 0 for a read. */
export function frameOf(mark: CallMark, near: number): number {
  return partsOf(mark).isRead ? 0 : Math.max(0, near + ((mark.low - near) | 0))
}

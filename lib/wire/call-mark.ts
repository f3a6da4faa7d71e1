/**
 * Names a service's running call in the 64 bits that a heartbeat has for the current frame
 * (docs/PROTOCOL.md#suspect-calls). A plain frame number never has the top bit.
 *
 *     high   bit 31: set; bit 30: a read; bits 24 to 29: the call's index in its frame;
 *            bits 0 to 23: a query's digest, or 0 for a command
 *     low    the frame number modulo 2³², or a hash of a read's name
 */

import type { NamedCall } from '../api/program.js'

export interface CallMark {
  readonly high: number
  readonly low: number
}

const callBit = 0x8000_0000
const readBit = 0x4000_0000
const indexShift = 24
const indexMask = 0x3f
const digestMask = 0xff_ffff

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

export function partsOf({ high }: CallMark): { isRead: boolean; index: number; digest: number } {
  const index = (high >>> indexShift) & indexMask
  return { isRead: (high & readBit) !== 0, index, digest: high & digestMask }
}

/** The call's frame, which is within 2³¹ of `near`, or 0 for a read. */
export function frameOf(mark: CallMark, near: number): number {
  return partsOf(mark).isRead ? 0 : Math.max(0, near + ((mark.low - near) | 0))
}

/**
 * The messages between a member and a witness (docs/PROTOCOL.md#arbiter-record-and-messages).
 *
 * Each response repeats the number of its request. Number 0 marks an unsolicited change
 * notification. Records are sent as canonical bytes (`record.ts`), and an absent record as zero
 * bytes. Decoding never throws.
 *
 *     ask      u8 1 │ 8 bytes magic │ u16 protocol │ string pair │ u8 member
 *     welcome  u8 2
 *     refuse   u8 3 │ string code │ string message          closes the connection
 *     read     u8 4 │ u32 number
 *     swap     u8 5 │ u32 number │ bytes expected │ bytes next
 *     record   u8 6 │ u32 number │ bytes                    also answers a swap that did not apply
 *     swapped  u8 7 │ u32 number
 *     failed   u8 8 │ u32 number │ string code │ string message
 *     ping     u8 9 │ u32 number                            forwarded to the other member
 *     pong     u8 10 │ u32 number                           answers a ping, and is forwarded too
 *     pinged   u8 11 │ u32 number                           the witness has forwarded the ping
 *     claim    u8 12 │ u32 number │ bytes expected │ bytes next │ point     a swap that the tail may forbid
 *     tail     u8 13 │ u32 number │ request or reply                         see `tail.ts`
 *
 * Pings are sent only over connections that have negotiated `pingProtocol`. The last two messages need
 * `tailProtocol`.
 */

import { type ErrorCode, errorCodes } from '../api/errors.js'
import type { MemberId } from '../util/branded.js'
import type { LogPoint } from '../util/log-point.js'
import { BodyReader } from './body.js'
import { members } from './fields.js'
import type { Refusal } from './hello.js'
import { maxPairNameBytes } from './limits.js'
import { PacketWriter } from './packet.js'
import { maxRecordBytes } from './record.js'
import {
  maxReadBytes,
  readPoint,
  readTailReply,
  readTailRequest,
  type TailReply,
  type TailRequest,
  writePoint,
  writeTailReply,
  writeTailRequest,
} from './tail.js'

/** The version that a member asks for, unless it needs the next. A witness refuses one that it lacks. */
export const witnessProtocol = 1
export const tailProtocol = 2

/** Offered by ALPN, which releases before 0.4.0 ignore. They would refuse another version. */
export const pingProtocol = 'hotpair-witness-ping/1'

/**
 * The maximum packet body in either direction. It fits two records, a pair name or an error
 * message, and bounds what an unauthenticated client can make the witness buffer.
 */
export const maxWitnessPacketBytes = 1_024
/** The same after a handshake with `tailProtocol`. */
export const maxTailPacketBytes: number = maxReadBytes + maxWitnessPacketBytes

const maxMessageBytes = 512
const maxCodeBytes = 64
const magic = Buffer.from('hotpairw')
const types = {
  ask: 1,
  welcome: 2,
  refuse: 3,
  read: 4,
  swap: 5,
  record: 6,
  swapped: 7,
  failed: 8,
  ping: 9,
  pong: 10,
  pinged: 11,
  claim: 12,
  tail: 13,
}

/** Between the members, by way of the witness. */
export type Ping =
  | { readonly type: 'ping'; readonly number: number }
  | { readonly type: 'pong'; readonly number: number }

/** From member to witness. Byte arrays are views of the packet; copy them to keep them. */
export type WitnessRequest =
  | Ping
  | {
      readonly type: 'ask'
      readonly protocol: number
      readonly pair: string
      readonly member: MemberId
    }
  | { readonly type: 'read'; readonly number: number }
  | {
      readonly type: 'swap'
      readonly number: number
      readonly expected: Uint8Array
      readonly next: Uint8Array
      readonly log?: LogPoint | undefined
    }
  | { readonly type: 'tail'; readonly number: number; readonly request: TailRequest }

/** From witness to member. */
export type WitnessResponse =
  | Ping
  | { readonly type: 'pinged'; readonly number: number }
  | { readonly type: 'welcome' }
  | ({ readonly type: 'refuse' } & Refusal)
  | { readonly type: 'record'; readonly number: number; readonly record: Uint8Array }
  | { readonly type: 'swapped'; readonly number: number }
  | { readonly type: 'tail'; readonly number: number; readonly reply: TailReply }
  | ({ readonly type: 'failed'; readonly number: number } & Refusal)

/** Reused, because each writer allocates a slab. One that has thrown inside a packet is dropped. */
let idleWriter: PacketWriter | undefined

export function encodeWitness(message: WitnessRequest | WitnessResponse): Uint8Array {
  const writer = idleWriter ?? new PacketWriter(maxTailPacketBytes)
  idleWriter = undefined
  writer.begin(message.type === 'swap' && message.log ? types.claim : types[message.type])
  switch (message.type) {
    case 'ask':
      writer
        .raw(magic)
        .u16(message.protocol)
        .string(message.pair)
        .u8(members.indexOf(message.member))
      break
    case 'welcome':
      break
    case 'refuse':
      writer.string(message.code).string(truncate(message.message))
      break
    case 'read':
    case 'swapped':
    case 'ping':
    case 'pong':
    case 'pinged':
      writer.u32(message.number)
      break
    case 'swap':
      writer.u32(message.number).bytes(message.expected).bytes(message.next)
      if (message.log) writePoint(writer, message.log)
      break
    case 'tail':
      if ('reply' in message) writeTailReply(writer.u32(message.number), message.reply)
      else writeTailRequest(writer.u32(message.number), message.request)
      break
    case 'record':
      writer.u32(message.number).bytes(message.record)
      break
    case 'failed':
      writer.u32(message.number).string(message.code).string(truncate(message.message))
      break
  }
  idleWriter = writer.end()
  return writer.take()
}

/** Returns undefined if `body` is not a valid request. */
export function decodeWitnessRequest(body: Uint8Array): WitnessRequest | undefined {
  const reader = new BodyReader().of(body)
  const type = reader.u8()
  let message: WitnessRequest | undefined
  if (type === types.ask) message = readAsk(reader)
  else if (type === types.read) message = { type: 'read', number: reader.u32() }
  else if (type === types.swap || type === types.claim) {
    const number = reader.u32()
    const expected = reader.bytes(maxRecordBytes)
    message = { type: 'swap', number, expected, next: reader.bytes(maxRecordBytes) }
    if (type === types.claim) message = { ...message, log: readPoint(reader) }
  } else if (type === types.tail) {
    const [number, request] = [reader.u32(), readTailRequest(reader)]
    message = request && { type: 'tail', number, request }
  } else message = readPing(type, reader)
  return reader.isComplete ? message : undefined
}

/** Returns undefined if `body` is not a valid response. */
export function decodeWitnessResponse(body: Uint8Array): WitnessResponse | undefined {
  const reader = new BodyReader().of(body)
  const type = reader.u8()
  let message: WitnessResponse | undefined
  if (type === types.welcome) message = { type: 'welcome' }
  else if (type === types.swapped) message = { type: 'swapped', number: reader.u32() }
  else if (type === types.record) {
    message = { type: 'record', number: reader.u32(), record: reader.bytes(maxRecordBytes) }
  } else if (type === types.refuse) {
    const failure = readFailure(reader)
    message = failure && { type: 'refuse', ...failure }
  } else if (type === types.failed) {
    const number = reader.u32()
    const failure = readFailure(reader)
    message = failure && { type: 'failed', number, ...failure }
  } else if (type === types.tail) {
    message = { type: 'tail', number: reader.u32(), reply: readTailReply(reader) }
  } else if (type === types.pinged) message = { type: 'pinged', number: reader.u32() }
  else message = readPing(type, reader)
  return reader.isComplete ? message : undefined
}

function readPing(type: number, reader: BodyReader): Ping | undefined {
  if (type !== types.ping && type !== types.pong) return undefined
  return { type: type === types.ping ? 'ping' : 'pong', number: reader.u32() }
}

function readAsk(reader: BodyReader): WitnessRequest | undefined {
  if (!magic.equals(reader.raw(magic.length))) return undefined
  const protocol = reader.u16()
  const pair = reader.string(maxPairNameBytes)
  const member = members[reader.u8()]
  return member && { type: 'ask', protocol, pair, member }
}

function readFailure(reader: BodyReader): Refusal | undefined {
  const code = reader.string(maxCodeBytes)
  const message = reader.string(maxMessageBytes)
  return isCode(code) ? { code, message } : undefined
}

function isCode(code: string): code is ErrorCode {
  return /^ERR_HOTPAIR_(ARBITER|PEER)_/.test(code) && Object.hasOwn(errorCodes, code)
}

function truncate(message: string): string {
  const bytes = Buffer.from(message).subarray(0, maxMessageBytes - 2)
  return bytes.toString().replace(/\uFFFD+$/, '')
}

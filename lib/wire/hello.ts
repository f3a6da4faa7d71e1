/**
 * The handshake packets, and the compatibility check between two hellos.
 *
 * Each member sends its identity and settings and checks those of its peer. Both reach the same
 * result and operators read it on both, so messages name the members and never say "we" or "they".
 * Secrets are checked earlier, by TLS.
 *
 *     hello        u8 1 │ 8 bytes magic │ u16 protocol │ u16 oldest │ string pair │ u8 member
 *                  │ u64 incarnation │ u16 count │ count × (string key, string value)
 *                  │ since version 2: a second such list, of settings that version 1 lacks
 *                  │ further fields, in later versions only
 *     refusal      u8 2 │ string code │ string message
 *     accept       u8 3                  the connection is the data link
 *     side         u8 4 │ u48 ask        it is the side connection for that transfer request
 *     ready        u8 5                  the sender of the transfer has stopped reading packets
 *     certificate  u8 6 │ bytes          a fragment of the TLS handshake with certificates
 *     proof        u8 7 │ 32 bytes       binds that handshake to this connection
 *     upgrade      u8 8                  it is the data link, and continues in the addon
 *
 * A later protocol version may only append to the hello, so that any two versions can at least
 * report that they are incompatible.
 */

import { type ErrorCode, errorCodes } from '../api/errors.js'
import { type Incarnation, incarnationOf, type MemberId } from '../util/branded.js'
import { BodyReader } from './body.js'
import { supports } from './capabilities.js'
import { members } from './fields.js'
import {
  maxHandshakeBytes,
  maxPairNameBytes,
  maxRefusalBytes,
  maxSettingKeyBytes,
  maxSettings,
  maxSettingValueBytes,
} from './limits.js'
import { PacketWriter } from './packet.js'
import { describeDifferences, hasTwoCopies, laterKeys, quote } from './settings.js'

/** The newest and the oldest protocol version that this library supports. */
export const protocolVersion = 6
export const oldestProtocolVersion = 1

const helloType = 1
const refusalType = 2
const acceptType = 3
const sideType = 4
const readyType = 5
const certificateDataType = 6
const proofType = 7
const upgradeType = 8

/** The length of a channel binding proof: 256 bits. */
export const proofBytes = 32

/** A member's identity and settings. */
export interface Hello {
  readonly protocol: number
  readonly oldestProtocol: number
  readonly pair: string
  readonly member: MemberId
  readonly incarnation: Incarnation
  readonly settings: Readonly<Record<string, string>>
}

/** Why a handshake was refused. */
export interface Refusal {
  readonly code: ErrorCode
  readonly message: string
}

const magic = Buffer.from('hotpair\0')

/** @throws RangeError if `hello` exceeds a limit in `limits.ts`. */
export function encodeHello(hello: Hello): Uint8Array {
  const settings = Object.entries(hello.settings)
  if (settings.length > maxSettings) {
    throw new RangeError(`a hello has at most ${maxSettings} settings, not ${settings.length}`)
  }
  const writer = new PacketWriter(maxHandshakeBytes).begin(helloType).raw(magic)
  writer.u16(hello.protocol).u16(hello.oldestProtocol)
  writer.string(checkLength(hello.pair, maxPairNameBytes))
  writer.u8(members.indexOf(hello.member)).u64(hello.incarnation)
  for (const isVersion2 of hello.protocol < 2 ? [false] : [false, true]) {
    const list = settings.filter(([key]) => laterKeys.includes(key) === isVersion2)
    writer.u16(list.length)
    for (const [key, value] of list) {
      writer
        .string(checkLength(key, maxSettingKeyBytes))
        .string(checkLength(value, maxSettingValueBytes))
    }
  }
  return writer.end().take()
}

function checkLength(text: string, limit: number): string {
  if (Buffer.byteLength(text) <= limit) return text
  throw new RangeError(`${JSON.stringify(text)} is longer than ${limit} bytes in UTF-8`)
}

/** Returns undefined if `body` is not a valid hello. */
export function decodeHello(body: Uint8Array): Hello | undefined {
  const reader = new BodyReader().of(body)
  if (reader.u8() !== helloType || !magic.equals(reader.raw(magic.length))) return undefined
  const protocol = reader.u16()
  const oldestProtocol = reader.u16()
  const pair = reader.string(maxPairNameBytes)
  const member = members[reader.u8()]
  const incarnation = reader.u64()
  const version1 = decodeSettings(reader)
  const version2 = protocol < 2 ? {} : decodeSettings(reader)
  const known = Object.entries(version2 ?? {}).filter(([key]) => laterKeys.includes(key))
  const settings = version1 && version2 && { ...version1, ...Object.fromEntries(known) }
  const isValid = protocol > protocolVersion ? reader.isValid : reader.isComplete
  if (!isValid || settings === undefined || member === undefined || incarnation === 0n) {
    return undefined
  }
  if (oldestProtocol > protocol) return undefined
  return {
    protocol,
    oldestProtocol,
    pair,
    member,
    incarnation: incarnationOf(incarnation),
    settings,
  }
}

function decodeSettings(reader: BodyReader): Readonly<Record<string, string>> | undefined {
  const count = reader.u16()
  if (count > maxSettings) return undefined
  const settings = new Map<string, string>()
  for (let i = 0; i < count; i++) {
    settings.set(reader.string(maxSettingKeyBytes), reader.string(maxSettingValueBytes))
  }
  return settings.size === count ? Object.fromEntries(settings) : undefined
}

/** The newest version that both support, or undefined. */
export function commonProtocol(one: Hello, other: Hello): number | undefined {
  const newest = Math.min(one.protocol, other.protocol)
  return newest >= Math.max(one.oldestProtocol, other.oldestProtocol) ? newest : undefined
}

/**
 * Returns the refusal, or undefined if the members are compatible. Swapping the arguments changes
 * at most the order in which the message names them.
 */
export function checkCompatibility(one: Hello, other: Hello): Refusal | undefined {
  if (one.pair !== other.pair) {
    return {
      code: 'ERR_HOTPAIR_PEER_PAIR',
      message:
        `members of different pairs connected: ${quote(one.pair)} and ${quote(other.pair)}; ` +
        'check the addresses and pair names',
    }
  }
  if (commonProtocol(one, other) === undefined) {
    return {
      code: 'ERR_HOTPAIR_PEER_VERSION',
      message:
        `no common protocol version: ${versionsOf(one)}, ${versionsOf(other)}; ` +
        'upgrade the older member',
    }
  }
  if (one.member === other.member) {
    return {
      code: 'ERR_HOTPAIR_PEER_MEMBER',
      message:
        `two members of pair ${quote(one.pair)} are both named ${quote(one.member)}; ` +
        'one must be "a" and the other "b"',
    }
  }
  const older = [one, other].find((hello) => !supports(hello, 'twoCopies'))
  if (older && [one, other].some(hasTwoCopies)) {
    return {
      code: 'ERR_HOTPAIR_PEER_VERSION',
      message: `storage.copies: 2 needs hotpair 0.6.0 on both members; upgrade member ${quote(older.member)} first`,
    }
  }
  const differences = describeDifferences(one, other)
  if (differences.length === 0) return undefined
  return { code: 'ERR_HOTPAIR_PEER_SETTINGS', message: differences.join('; ') }
}

function versionsOf({ member, oldestProtocol, protocol }: Hello): string {
  return `member ${quote(member)} supports ${oldestProtocol} to ${protocol}`
}

/** Truncates a long message at a character boundary. */
export function encodeRefusal({ code, message }: Refusal): Uint8Array {
  const bytes = Buffer.from(message).subarray(0, maxRefusalBytes)
  const truncated = bytes.toString().replace(/\uFFFD+$/, '')
  return new PacketWriter(maxHandshakeBytes)
    .begin(refusalType)
    .string(code)
    .string(truncated)
    .end()
    .take()
}

/** Returns undefined if `body` is not a valid refusal. */
export function decodeRefusal(body: Uint8Array): Refusal | undefined {
  const reader = new BodyReader().of(body)
  if (reader.u8() !== refusalType) return undefined
  const code = reader.string(maxSettingKeyBytes)
  const message = reader.string(maxRefusalBytes)
  return reader.isComplete && isRefusalCode(code) ? { code, message } : undefined
}

function isRefusalCode(code: string): code is ErrorCode {
  return code.startsWith('ERR_HOTPAIR_PEER_') && Object.hasOwn(errorCodes, code)
}

/** The dialer's last handshake packet on a connection that is to be the link. */
export function encodeAccept(): Uint8Array {
  return new PacketWriter(maxHandshakeBytes).begin(acceptType).end().take()
}

export function isAccept(body: Uint8Array): boolean {
  return body.length === 1 && body[0] === acceptType
}

/** Replaces the dialer's `accept`. The listener then sends that, through the addon. */
export function encodeUpgrade(): Uint8Array {
  return new PacketWriter(maxHandshakeBytes).begin(upgradeType).end().take()
}

export function isUpgrade(body: Uint8Array): boolean {
  return body.length === 1 && body[0] === upgradeType
}

/** Replaces `accept` on the side connection for a state transfer request. */
export function encodeSide(requestNo: number): Uint8Array {
  return new PacketWriter(maxHandshakeBytes).begin(sideType).u48(requestNo).end().take()
}

/** The request number, or undefined if `body` is not a valid `side` packet. */
export function decodeSide(body: Uint8Array): number | undefined {
  const reader = new BodyReader().of(body)
  const isSide = reader.u8() === sideType
  const requestNo = reader.u48()
  return isSide && reader.isComplete ? requestNo : undefined
}

/** The last packet on a side connection. The raw bytes of the transfer follow. */
export function encodeReady(): Uint8Array {
  return new PacketWriter(maxHandshakeBytes).begin(readyType).end().take()
}

export function isReady(body: Uint8Array): boolean {
  return body.length === 1 && body[0] === readyType
}

export function encodeCertificateData(bytes: Uint8Array): Uint8Array {
  return new PacketWriter(maxHandshakeBytes).begin(certificateDataType).raw(bytes).end().take()
}

/** The TLS bytes as a view of `body`, or undefined for any other packet. */
export function decodeCertificateData(body: Uint8Array): Uint8Array | undefined {
  return body[0] === certificateDataType ? body.subarray(1) : undefined
}

export function encodeProof(proof: Uint8Array): Uint8Array {
  return new PacketWriter(maxHandshakeBytes).begin(proofType).raw(proof).end().take()
}

/** The proof as a view of `body`, or undefined if it is not a valid proof packet. */
export function decodeProof(body: Uint8Array): Uint8Array | undefined {
  return body[0] === proofType && body.length === 1 + proofBytes ? body.subarray(1) : undefined
}

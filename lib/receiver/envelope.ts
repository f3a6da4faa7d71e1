/**
 * An optional binary encoding of outputs, for receivers that have no format of their own.
 *
 * An envelope states its own length, so envelopes can be concatenated on a stream. Two CRC-32C
 * checksums cover every byte. They detect corruption, but not forgery.
 *
 * Numbers are big-endian, and lengths are in bytes.
 *
 *       0               4               8               12              16
 *       +---------------+---------------+-------------------------------+
 *    0  | "HPE" 0x01    | total length  | epoch                         |
 *       +---------------+---------------+-------------------------------+
 *   16  | first number of this epoch    | number                        |
 *       +-------------------------------+-------------------------------+
 *   32  | history, 128 bits                                             |
 *       +---------------+---+---+-------+---------------+---------------+
 *   48  | data digest   | p | c | flags | header check  | pair, channel, data …
 *       +---------------+---+---+-------+---------------+
 *
 *   p, c    lengths of the pair and channel names in UTF-8, 1 to 255 each
 *   flags   bit 0: may have been sent before; all other bits are 0
 *   digest  CRC-32C of the data
 *   check   CRC-32C of bytes 0 to 55 and both names
 */

import { PairError } from '../api/errors.js'

/** An output with its identity. The `Output` passed to `deliver` is a valid envelope. */
export interface Envelope {
  /** The name of the pair: 1 to 255 bytes of UTF-8. */
  readonly pair: string
  /** The ID within which outputs are numbered: 32 lower-case hexadecimal digits. */
  readonly history: string
  /** The epoch of the primary that sent the output. */
  readonly epoch: number
  /** The first number that this epoch sends on this channel: 1 to `number`. */
  readonly firstOfEpoch: number
  /** The name of the channel: 1 to 255 bytes of UTF-8. */
  readonly channel: string
  /** Counts from 1, without gaps, within a history and channel. */
  readonly number: number
  /** CRC-32C of `data`. */
  readonly digest: number
  readonly data: Uint8Array
  /** Whether the output may have been sent before. Informational: no verdict depends on it. */
  readonly isRepeat?: boolean
}

const magic = 0x48504501
const headerBytes = 60
const checkOffset = 56

/**
 * Encodes an envelope in the binary format.
 * @throws PairError `ERR_HOTPAIR_ENVELOPE` if a field is out of range or the digest does not match
 * the data.
 */
export function encodeEnvelope(envelope: Envelope): Uint8Array {
  checkEnvelope(envelope)
  const { history, data, digest } = envelope
  if (checksum(data) !== digest) throw malformed('its digest does not match its data')
  const pair = new TextEncoder().encode(envelope.pair)
  const channel = new TextEncoder().encode(envelope.channel)
  const namesEnd = headerBytes + pair.length + channel.length
  const bytes = new Uint8Array(namesEnd + data.length)
  const view = new DataView(bytes.buffer)
  view.setUint32(0, magic)
  view.setUint32(4, bytes.length)
  view.setBigUint64(8, BigInt(envelope.epoch))
  view.setBigUint64(16, BigInt(envelope.firstOfEpoch))
  view.setBigUint64(24, BigInt(envelope.number))
  view.setBigUint64(32, BigInt(`0x${history.slice(0, 16)}`))
  view.setBigUint64(40, BigInt(`0x${history.slice(16)}`))
  view.setUint32(48, digest)
  view.setUint8(52, pair.length)
  view.setUint8(53, channel.length)
  view.setUint16(54, envelope.isRepeat === true ? 1 : 0)
  bytes.set(pair, headerBytes)
  bytes.set(channel, headerBytes + pair.length)
  bytes.set(data, namesEnd)
  view.setUint32(checkOffset, headerChecksum(bytes, namesEnd))
  return bytes
}

/**
 * Decodes exactly one envelope. The result's `data` is a view of `bytes`, so copy it if you reuse
 * the buffer.
 * @throws PairError `ERR_HOTPAIR_ENVELOPE` if the bytes are not an envelope or are corrupt.
 */
export function decodeEnvelope(bytes: Uint8Array): Envelope {
  const length = envelopeBytes(bytes)
  if (length !== bytes.length) {
    throw malformed(`expected ${length ?? 'at least 60'} bytes, got ${bytes.length}`)
  }
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  const channelStart = headerBytes + view.getUint8(52)
  const namesEnd = channelStart + view.getUint8(53)
  if (namesEnd > bytes.length) throw malformed('its names extend past its end')
  if (headerChecksum(bytes, namesEnd) !== view.getUint32(checkOffset)) {
    throw malformed('header checksum mismatch')
  }
  const flags = view.getUint16(54)
  if (flags > 1)
    throw malformed(`its flags 0x${flags.toString(16)} require a later version of hotpair`)
  const envelope = {
    pair: text(bytes.subarray(headerBytes, channelStart)),
    history: hex(view.getBigUint64(32)) + hex(view.getBigUint64(40)),
    epoch: Number(view.getBigUint64(8)),
    firstOfEpoch: Number(view.getBigUint64(16)),
    channel: text(bytes.subarray(channelStart, namesEnd)),
    number: Number(view.getBigUint64(24)),
    digest: view.getUint32(48),
    data: bytes.subarray(namesEnd),
    isRepeat: flags === 1,
  }
  checkEnvelope(envelope)
  if (checksum(envelope.data) !== envelope.digest) throw malformed('data checksum mismatch')
  return envelope
}

/**
 * Returns the total length of the envelope at the start of `bytes`, for splitting a stream, or
 * undefined if fewer than 8 bytes are available. The length has not been verified by a checksum
 * yet, so limit it before you allocate or wait for that much.
 * @throws PairError `ERR_HOTPAIR_ENVELOPE` if the bytes cannot be the start of an envelope.
 */
export function envelopeBytes(bytes: Uint8Array): number | undefined {
  if (bytes.length < 8) return undefined
  const view = new DataView(bytes.buffer, bytes.byteOffset, 8)
  if (view.getUint32(0) !== magic) throw malformed('it does not begin with "HPE" and version 1')
  const length = view.getUint32(4)
  if (length < headerBytes) throw malformed(`its length of ${length} bytes is less than a header`)
  return length
}

/** The CRC-32C (Castagnoli) of `bytes`. To continue a checksum, pass it as `seed`. Default 0. */
export function checksum(bytes: Uint8Array, seed = 0): number {
  let crc = ~seed
  for (const byte of bytes) crc = (crcTable[(crc ^ byte) & 0xff] ?? 0) ^ (crc >>> 8)
  return ~crc >>> 0
}

/** Throws `ERR_HOTPAIR_ENVELOPE` if a field is out of range. Does not verify the digest. */
export function checkEnvelope(envelope: Envelope): void {
  const { pair, history, epoch, firstOfEpoch, channel, number, digest, data } = envelope
  if (!isName(pair)) throw malformed('its pair must be a string of 1 to 255 bytes')
  if (!isName(channel)) throw malformed('its channel must be a string of 1 to 255 bytes')
  if (typeof history !== 'string' || !/^[0-9a-f]{32}$/.test(history)) {
    throw malformed(`its history must be 32 hexadecimal digits, not ${JSON.stringify(history)}`)
  }
  if (!isWhole(epoch, 0)) throw malformed(`its epoch must be a whole number, not ${epoch}`)
  if (!isWhole(number, 1))
    throw malformed(`its number must be a whole number from 1, not ${number}`)
  if (!isWhole(firstOfEpoch, 1) || firstOfEpoch > number) {
    throw malformed(`its firstOfEpoch must be 1 to ${number}, not ${firstOfEpoch}`)
  }
  if (!isWhole(digest, 0) || digest > 0xffff_ffff) {
    throw malformed(`its digest must be a whole number below 2^32, not ${digest}`)
  }
  if (!(data instanceof Uint8Array)) throw malformed('its data must be a Uint8Array')
}

/** Whether `value` is a safe integer of at least `min`. */
export function isWhole(value: number, min: number): boolean {
  return Number.isSafeInteger(value) && value >= min
}

function isName(value: string): boolean {
  if (typeof value !== 'string' || value.length === 0 || /\p{Surrogate}/u.test(value)) {
    return false
  }
  // A UTF-16 code unit takes at most three bytes, so short names need not be encoded.
  return value.length * 3 <= 255 || new TextEncoder().encode(value).length <= 255
}

function headerChecksum(bytes: Uint8Array, namesEnd: number): number {
  return checksum(bytes.subarray(headerBytes, namesEnd), checksum(bytes.subarray(0, checkOffset)))
}

function text(bytes: Uint8Array): string {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes)
  } catch (cause) {
    throw malformed('a name is not valid UTF-8', cause)
  }
}

function hex(value: bigint): string {
  return value.toString(16).padStart(16, '0')
}

function malformed(reason: string, cause?: unknown): PairError {
  const message = `invalid envelope: ${reason}`
  return new PairError('ERR_HOTPAIR_ENVELOPE', message, cause === undefined ? {} : { cause })
}

/** The byte-wise lookup table for the polynomial 0x1EDC6F41, reflected. */
const crcTable = Uint32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte
  for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0x82f6_3b78 : crc >>> 1
  return crc
})

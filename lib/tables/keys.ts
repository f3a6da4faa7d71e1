/**
 * Encodes keys so that their bytes sort as their values do (docs/PROTOCOL.md#table-formats). No encoded
 * value is the start of another, so values can be joined. Stored data has this format.
 */

import { types } from 'node:util'
import type { TableKey } from '../api/tables.js'
import type { ByteString } from '../ports/rows.js'
import { maxKeyBytes } from './records.js'
import { TableError } from './table-error.js'

/** An index entry holds the values of its fields and the row's key, each of up to this size. */
export const maxEncodedBytes: number = maxKeyBytes / 2
const maxDepth = 8

const tags = {
  end: '\x00',
  null: '\x02',
  false: '\x03',
  true: '\x04',
  number: '\x10',
  negativeBigint: '\x20',
  bigint: '\x21',
  date: '\x30',
  string: '\x40',
  array: '\x50',
} as const

export const encodedNull: ByteString = tags.null
/** Sorts after every tag and every byte of UTF-8. */
export const afterAll: ByteString = '\xff'

const notPlainAscii = /[^ -~]/
const float = Buffer.alloc(8)

export function keyError(problem: string): TableError {
  return new TableError('ERR_HOTPAIR_TABLE_KEY', problem)
}

/** Throws `ERR_HOTPAIR_TABLE_KEY`. */
export function encodeKey(key: unknown): ByteString {
  return checkLength(encode(key, false, 0))
}

/** The same for the value of an indexed field, which may also be null or a boolean. */
export function encodeField(value: unknown): ByteString {
  return checkLength(encode(value, true, 0))
}

export function checkLength(encoded: ByteString): ByteString {
  if (encoded.length <= maxEncodedBytes) return encoded
  throw keyError(`a key may take ${maxEncodedBytes} bytes, but this one takes ${encoded.length}`)
}

/** The first possible key after `key`. */
export function successorOf(key: ByteString): ByteString {
  return key + tags.end
}

function encode(value: unknown, isField: boolean, depth: number): ByteString {
  if (typeof value === 'string') return tags.string + encodeText(value) + tags.end
  if (typeof value === 'number') return tags.number + encodeFloat(value, 'NaN')
  if (typeof value === 'bigint') return encodeBigint(value)
  if (Array.isArray(value)) {
    if (depth === maxDepth) throw keyError(`a key may have ${maxDepth} levels of arrays`)
    let encoded: ByteString = tags.array
    for (const item of value) encoded = checkLength(encoded + encode(item, isField, depth + 1))
    return encoded + tags.end
  }
  if (isField && (value === null || typeof value === 'boolean')) return tags[`${value}`]
  if (types.isDate(value)) return tags.date + encodeFloat(value.getTime(), 'an invalid date')
  const kind = value === null ? 'null' : typeof value
  throw keyError(`a key must be a string, number, bigint, date or an array of them, not ${kind}`)
}

function encodeText(text: string): ByteString {
  if (!notPlainAscii.test(text)) return text
  // UTF-8 would turn different keys into the same one.
  if (/\p{Surrogate}/u.test(text)) throw keyError('a key must be well-formed text')
  const bytes = Buffer.from(text).toString('latin1')
  return bytes.replaceAll('\x01', '\x01\x03').replaceAll('\x00', '\x01\x02')
}

function decodeText(escaped: ByteString): string {
  if (!notPlainAscii.test(escaped)) return escaped
  const bytes = escaped.replaceAll('\x01\x02', '\x00').replaceAll('\x01\x03', '\x01')
  return Buffer.from(bytes, 'latin1').toString()
}

/** IEEE 754 with the sign bit flipped, or all bits of a negative number. */
function encodeFloat(value: number, invalid: string): ByteString {
  if (Number.isNaN(value)) throw keyError(`a key cannot be ${invalid}`)
  // Adding 0 turns -0 into 0.
  float.writeDoubleBE(value + 0)
  const high = float.readInt32BE(0) ^ (value < 0 ? -1 : 1 << 31)
  const low = float.readInt32BE(4) ^ (value < 0 ? -1 : 0)
  return bytesOfWord(high) + bytesOfWord(low)
}

function bytesOfWord(word: number): ByteString {
  return String.fromCharCode(word >>> 24, (word >>> 16) & 0xff, (word >>> 8) & 0xff, word & 0xff)
}

function decodeFloat(bytes: ByteString): number {
  const isNegative = bytes.charCodeAt(0) < 0x80
  for (let at = 0; at < 8; at += 1) float[at] = bytes.charCodeAt(at) ^ (isNegative ? 0xff : 0)
  return isNegative ? float.readDoubleBE() : -float.readDoubleBE()
}

/** The length and the bytes of the magnitude, all inverted if the value is negative. */
function encodeBigint(value: bigint): ByteString {
  const digits = (value < 0n ? -value : value).toString(16)
  const bytes = Buffer.from((digits.length % 2 === 0 ? '00' : '000') + digits, 'hex')
  if (bytes.length > 256) throw keyError('a bigint in a key may have 2,040 bits')
  bytes[0] = bytes.length - 1
  return value < 0n
    ? tags.negativeBigint + inverted(bytes).toString('latin1')
    : tags.bigint + bytes.toString('latin1')
}

function inverted(bytes: Buffer): Buffer {
  return Buffer.from(bytes.map((byte) => ~byte))
}

/** Where the value that begins at `at` ends. */
export function endOfValue(bytes: ByteString, at: number): number {
  const tag = bytes[at]
  if (tag === tags.string) return bytes.indexOf(tags.end, at) + 1 || bytes.length
  if (tag === tags.number || tag === tags.date) return at + 9
  if (tag === tags.bigint) return at + 2 + bytes.charCodeAt(at + 1)
  if (tag === tags.negativeBigint) return at + 2 + (0xff - bytes.charCodeAt(at + 1))
  let end = at + 1
  if (tag !== tags.array) return end
  while (end < bytes.length && bytes[end] !== tags.end) end = endOfValue(bytes, end)
  return end + 1
}

export function decodeKey(bytes: ByteString): TableKey {
  const tag = bytes[0]
  if (tag === tags.string) return decodeText(bytes.slice(1, -1))
  if (tag === tags.number) return decodeFloat(bytes.slice(1))
  if (tag === tags.date) return new Date(decodeFloat(bytes.slice(1)))
  if (tag !== tags.array) {
    const magnitude = Buffer.from(bytes.slice(2), 'latin1')
    if (tag === tags.bigint) return BigInt(`0x${magnitude.toString('hex')}`)
    return -BigInt(`0x${inverted(magnitude).toString('hex')}`)
  }
  const items: TableKey[] = []
  for (let at = 1, end = 1; at < bytes.length - 1; at = end) {
    end = endOfValue(bytes, at)
    items.push(decodeKey(bytes.slice(at, end)))
  }
  return items
}

const typeNames = new Map<string | undefined, string>([
  [tags.null, 'null'],
  [tags.false, 'boolean'],
  [tags.true, 'boolean'],
  [tags.number, 'number'],
  [tags.negativeBigint, 'bigint'],
  [tags.bigint, 'bigint'],
  [tags.date, 'date'],
  [tags.string, 'string'],
  [tags.array, 'array'],
])

/** The type of the value that begins at `at`. */
export function typeAt(bytes: ByteString, at: number): string {
  return typeNames.get(bytes[at]) ?? 'null'
}

/** The lowest and the highest first byte of a value of this type. */
export function tagsOfType(type: string): readonly [first: ByteString, last: ByteString] {
  const own = [...typeNames].filter(([, name]) => name === type).map(([tag]) => tag)
  return [own[0] ?? '', own.at(-1) ?? '']
}

/** Where each of the joined values begins, and each element of an array among them. */
export function valueOffsetsOf(bytes: ByteString): number[] {
  const offsets: number[] = []
  for (let at = 0; at < bytes.length;) {
    if (bytes[at] !== tags.end) offsets.push(at)
    at = bytes[at] === tags.array ? at + 1 : endOfValue(bytes, at)
  }
  return offsets
}

/**
 * Encodes rows (docs/PROTOCOL.md#table-formats): one byte for the table's version, and then JSON in
 * ASCII, or a mark and either JSON in UTF-8 or MessagePack. Stored data has this format.
 */

import { types } from 'node:util'
import { reasonOf } from '../api/errors.js'
import { isJson } from '../calls/codec.js'
import { MessagePack } from '../calls/msgpack.js'
import type { ByteString } from '../ports/rows.js'
import { TableError } from './table-error.js'

const utf8Mark = '\x01'
const packedMark = '\x02'
const maxExactDigits = 15
const packer = new MessagePack()

/** Throws `ERR_HOTPAIR_STATE`. */
export function encodeRow(row: unknown, version: number): ByteString {
  const head = String.fromCharCode(version)
  // A plain conversion would fill V8's cache of number strings, and keep them alive.
  if (Number.isFinite(row)) return head + JSON.stringify(row)
  try {
    if (row === undefined) throw new Error('it is undefined')
    if (isJson(row)) {
      const json = JSON.stringify(row)
      const isAscii = Buffer.byteLength(json) === json.length
      return head + (isAscii ? json : utf8Mark + Buffer.from(json).toString('latin1'))
    }
    const { buffer, byteOffset, length } = packer.encode(row)
    return head + packedMark + Buffer.from(buffer, byteOffset, length).toString('latin1')
  } catch (cause) {
    throw new TableError('ERR_HOTPAIR_STATE', `the row cannot be stored: ${reasonOf(cause)}`)
  }
}

export function resetRowEncoder(): void {
  packer.reset()
}

export function versionOfRow(bytes: ByteString): number {
  return bytes.charCodeAt(0)
}

/** Each call returns a new copy. */
export function decodeRow(bytes: ByteString): unknown {
  const mark = bytes[1]
  if (mark !== utf8Mark && mark !== packedMark)
    return integerIn(bytes) ?? JSON.parse(bytes.slice(1))
  const body = Buffer.from(bytes.slice(2), 'latin1')
  return mark === utf8Mark ? JSON.parse(body.toString()) : packer.decode(body)
}

/** The row as JSON, if it is stored as that in ASCII. */
export function asciiJsonOf(bytes: ByteString): string | undefined {
  return bytes[1] === utf8Mark || bytes[1] === packedMark ? undefined : bytes.slice(1)
}

/**
 * Decodes the values of a scan in one call of the parser, which takes half the time. It leaves null for
 * those of another version or encoding.
 */
export function decodeScan(found: readonly ByteString[], version: number): unknown[] {
  const texts: string[] = []
  for (let at = 1; at < found.length; at += 2) {
    const bytes = found[at] ?? ''
    texts.push((versionOfRow(bytes) === version && asciiJsonOf(bytes)) || 'null')
  }
  return JSON.parse(`[${texts.join()}]`)
}

/** Spares a counter the JSON parser. Undefined unless the row is a short whole number. */
function integerIn(bytes: ByteString): number | undefined {
  const start = bytes[1] === '-' ? 2 : 1
  if (bytes.length <= start || bytes.length > start + maxExactDigits) return undefined
  let value = 0
  for (let at = start; at < bytes.length; at += 1) {
    const digit = bytes.charCodeAt(at) - 0x30
    if (digit < 0 || digit > 9) return undefined
    value = 10 * value + digit
  }
  return start === 1 ? value : -value
}

/** Whether an encoded row holds NaN or an invalid date, which JSON cannot. */
export function hasNaN(bytes: ByteString): boolean {
  const holds = (value: unknown): boolean => {
    if (typeof value !== 'object' || value === null) return Number.isNaN(value)
    if (types.isDate(value)) return Number.isNaN(value.getTime())
    if (ArrayBuffer.isView(value)) return false
    return (value instanceof Map || value instanceof Set ? [...value] : Object.values(value)).some(
      holds,
    )
  }
  return bytes[1] === packedMark && holds(decodeRow(bytes))
}

const refusal = {
  value(): never {
    throw new TypeError('a row is read-only; change a copy, and store that with set()')
  },
}
const readOnlyMethods = { set: refusal, add: refusal, delete: refusal, clear: refusal }

/** Freezes a decoded row at every level. JavaScript cannot freeze dates and bytes. */
export function freeze(value: unknown): unknown {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value
  if (Array.isArray(value)) value.forEach(freeze)
  else if (value instanceof Map || value instanceof Set) {
    for (const item of value) freeze(item)
    Object.defineProperties(value, readOnlyMethods)
  } else {
    // Any object can be indexed by its own keys.
    const fields = value as Record<string, unknown>
    for (const key in fields) if (typeof fields[key] === 'object') freeze(fields[key])
  }
  return Object.freeze(value)
}

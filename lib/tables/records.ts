/** Writes and parses the records that changes and pages consist of. `ports/rows.ts` has the layout. */
import type { ByteString } from '../ports/rows.js'

export const recordHeaderBytes = 8
export const maxKeyBytes = 2048
export const maxValueBytes: number = 16 * 1024 * 1024

const deletion = 0xffff_ffff

export interface RowRecord {
  readonly space: number
  readonly key: ByteString
  /** Undefined in a deletion. */
  readonly value: ByteString | undefined
}

/** The caller checks the lengths. */
export function recordOf(
  space: number,
  key: ByteString,
  value: ByteString | undefined,
): ByteString {
  const length = value === undefined ? deletion | 0 : value.length
  const header = String.fromCharCode(
    space & 0xff,
    space >>> 8,
    key.length & 0xff,
    key.length >>> 8,
    length & 0xff,
    (length >>> 8) & 0xff,
    (length >>> 16) & 0xff,
    length >>> 24,
  )
  return value === undefined ? header + key : header + key + value
}

/** Returns undefined if a record is incomplete or exceeds a limit. */
export function parseRecords(bytes: Uint8Array): RowRecord[] | undefined {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const records: RowRecord[] = []
  for (let at = 0; at < buffer.length;) {
    const keyAt = at + recordHeaderBytes
    if (keyAt > buffer.length) return undefined
    const valueAt = keyAt + buffer.readUInt16LE(at + 2)
    const length = buffer.readUInt32LE(at + 4)
    const end = length === deletion ? valueAt : valueAt + length
    if (valueAt - keyAt > maxKeyBytes || end - valueAt > maxValueBytes) return undefined
    if (end > buffer.length) return undefined
    records.push({
      space: buffer.readUInt16LE(at),
      key: buffer.toString('latin1', keyAt, valueAt),
      value: length === deletion ? undefined : buffer.toString('latin1', valueAt, end),
    })
    at = end
  }
  return records
}

/** `records` must be well-formed. */
export function forEachKey(
  records: ByteString,
  visit: (space: number, key: ByteString) => void,
): void {
  const u16At = (at: number) => records.charCodeAt(at) | (records.charCodeAt(at + 1) << 8)
  for (let at = 0; at < records.length;) {
    const valueAt = at + recordHeaderBytes + u16At(at + 2)
    const length = u16At(at + 4) + 0x1_0000 * u16At(at + 6)
    visit(u16At(at), records.slice(at + recordHeaderBytes, valueAt))
    at = length === deletion ? valueAt : valueAt + length
  }
}

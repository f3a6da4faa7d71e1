/**
 * The cursor of a page, in base64url. It has no secret, because it can only narrow a range.
 *
 *     u8 version │ u32 checksum of the order and the entry │ the last entry of the page
 */

import { crc32 } from 'node:zlib'
import type { ByteString, ScanRange } from '../ports/rows.js'
import { keyError, successorOf } from './keys.js'
import { maxKeyBytes } from './records.js'

const cursorVersion = 1
const headBytes = 5

/** Unlike names, these outlast a renaming. */
export interface Order {
  /** Of the table. */
  readonly space: number | undefined
  readonly fields: readonly string[] | undefined
  readonly reverse: boolean
  /** See `StoredIndex`. */
  readonly changedIn: number | undefined
}

export function cursorAt(entry: ByteString, { space, fields, reverse, changedIn }: Order): string {
  const order = [space, fields, reverse, ...(changedIn === undefined ? [] : [changedIn])]
  const bytes = Buffer.alloc(headBytes + entry.length, cursorVersion)
  bytes.writeUInt32LE(crc32(JSON.stringify(order) + entry), 1)
  bytes.write(entry, headBytes, 'latin1')
  return bytes.toString('base64url')
}

/** The part of `range` that follows the cursor. Throws `ERR_HOTPAIR_TABLE_KEY`. */
export function afterCursor<Range extends ScanRange>(
  range: Range,
  cursor: unknown,
  order: Order,
): Range {
  if (cursor === undefined || cursor === null || cursor === '') return range
  const text = typeof cursor === 'string' ? cursor.slice(0, 2 * maxKeyBytes) : ''
  const entry = Buffer.from(text, 'base64url').toString('latin1', headBytes)
  if (cursorAt(entry, order) !== cursor)
    throw keyError(
      'the cursor is damaged, belongs to another table, index or direction, or is from before a rewrite of the index; start again without it',
    )
  if (order.reverse) return entry < range.to ? { ...range, to: entry } : range
  return entry >= range.from ? { ...range, from: successorOf(entry) } : range
}

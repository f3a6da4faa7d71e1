/**
 * An index has one entry for each row. Its key is the encoded values of the fields and then the row's key,
 * and its value is empty. It follows from the stored row alone, so any code can maintain it.
 */

import { reasonOf } from '../api/errors.js'
import type { ByteString, RowStore } from '../ports/rows.js'
import { attempt } from '../util/attempt.js'
import type { StoredIndex, Writer } from './catalog.js'
import {
  afterAll,
  checkLength,
  encodedNull,
  encodeField,
  endOfValue,
  keyError,
  maxEncodedBytes,
} from './keys.js'

type Fields = Pick<StoredIndex, 'fields'>

/** Throws `ERR_HOTPAIR_TABLE_KEY` if a field cannot be part of a key. */
export function checkedValuesOf(index: Fields & { name: string }, row: unknown): ByteString {
  try {
    let values = ''
    for (const field of index.fields) values += encodedFieldOf(row, field)
    return checkLength(values)
  } catch (cause) {
    const name = JSON.stringify(index.name)
    throw keyError(`the row does not fit the index ${name}: ${reasonOf(cause)}`)
  }
}

/** Undefined if a field cannot be part of a key. */
export function fitValuesOf({ fields }: Fields, row: unknown): ByteString | undefined {
  try {
    let values = ''
    for (const field of fields) values += encodedFieldOf(row, field)
    return values.length <= maxEncodedBytes ? values : undefined
  } catch {
    return undefined
  }
}

/**
 * A row that code without this index has stored may not fit it. Each unfit field then counts as null,
 * or in format 1 all fields.
 */
export function valuesOf(index: Fields, row: unknown, format: Writer['format']): ByteString {
  const values = fitValuesOf(index, row)
  if (values !== undefined) return values
  if (format === 1) return encodedNull.repeat(index.fields.length)
  return fitPartsOf(index, row)
    .map((part) => part ?? encodedNull)
    .join('')
}

export function unfitFieldsOf(index: Fields, row: unknown): readonly string[] {
  const parts = fitPartsOf(index, row)
  return index.fields.filter((_, at) => parts[at] === undefined)
}

/** A field is also unfit if the earlier ones leave no room for it. */
function fitPartsOf({ fields }: Fields, row: unknown): (ByteString | undefined)[] {
  let room = maxEncodedBytes - fields.length
  return fields.map((field) => {
    const part = attempt(() => encodedFieldOf(row, field))
    if (part === undefined || part.length - 1 > room) return undefined
    room -= part.length - 1
    return part
  })
}

function encodedFieldOf(row: unknown, field: string): ByteString {
  const hasField = typeof row === 'object' && row !== null && Object.hasOwn(row, field)
  return hasField ? encodeField(Reflect.get(row, field)) : encodedNull
}

/** Where the row's key begins in an entry. */
export function endOfValues({ fields }: Fields, entry: ByteString): number {
  let end = 0
  for (let count = fields.length; count > 0; count -= 1) end = endOfValue(entry, end)
  return end
}

/** As in SQL, any number of rows may have null in a unique index. */
export function hasNull(values: ByteString): boolean {
  for (let at = 0; at < values.length; at = endOfValue(values, at)) {
    if (values[at] === encodedNull) return true
  }
  return false
}

/** The keys of the first two rows that have `values`. */
export function keysWith(
  store: RowStore,
  { space }: StoredIndex,
  values: ByteString,
): ByteString[] {
  const found = store.scan(space, { from: values, to: values + afterAll, reverse: false, limit: 2 })
  return found.filter((_, at) => at % 2 === 0).map((entry) => entry.slice(values.length))
}

/**
 * An index has one entry for each row. Its key is the encoded values of the fields and then the row's key,
 * and its value is empty. It follows from the stored row alone, so any code can maintain it.
 */

import { reasonOf } from '../api/errors.js'
import type { ByteString, RowStore } from '../ports/rows.js'
import type { StoredIndex } from './catalog.js'
import { afterAll, checkLength, encodedNull, encodeField, endOfValue, keyError } from './keys.js'

/** Throws `ERR_HOTPAIR_TABLE_KEY` if a field cannot be part of a key. */
export function checkedValuesOf({ name, fields }: StoredIndex, row: unknown): ByteString {
  try {
    let values = ''
    for (const field of fields) {
      const hasField = typeof row === 'object' && row !== null && Object.hasOwn(row, field)
      values += hasField ? encodeField(Reflect.get(row, field)) : encodedNull
    }
    return checkLength(values)
  } catch (cause) {
    throw keyError(`the row does not fit the index ${JSON.stringify(name)}: ${reasonOf(cause)}`)
  }
}

/** A row that code without this index has stored may not fit it. Its fields then count as null. */
export function valuesOf(index: StoredIndex, row: unknown): ByteString {
  try {
    return checkedValuesOf(index, row)
  } catch {
    return encodedNull.repeat(index.fields.length)
  }
}

/** Where the row's key begins in an entry. */
export function endOfValues({ fields }: Pick<StoredIndex, 'fields'>, entry: ByteString): number {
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

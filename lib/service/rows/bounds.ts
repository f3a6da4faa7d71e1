/**
 * Turns what an operator has typed into a range. A command line has only text, so each value takes the
 * type of the stored values in its place.
 */

import type { RowQuery } from '../../api/rows.js'
import type { ByteString, ScanRange } from '../../ports/rows.js'
import { BoundTypes } from '../../tables/bound-types.js'
import type { StoredIndex } from '../../tables/catalog.js'
import { describeKey } from '../../tables/checks.js'
import type { Database } from '../../tables/database.js'
import { keyError, valueOffsetsOf } from '../../tables/keys.js'
import { encodeBound, parseRange } from '../../tables/ranges.js'
import { attempt } from '../../util/attempt.js'
import { fromTagged } from '../../web/values.js'
import { parseJson } from '../http/json.js'

interface Target {
  readonly database: Database
  readonly space: number
  readonly index: StoredIndex | undefined
}

/** Throws `ERR_HOTPAIR_TABLE_KEY`. */
export function rangeOf(
  { key, prefix = key, from, to, reverse }: RowQuery,
  target: Target,
): ScanRange {
  const { index } = target
  const encodePrefix = (text: unknown): ByteString => {
    const value = typedValueOf(String(text), target)
    const isOpen = typeof value === 'string' || (Array.isArray(value) && !index)
    return encodeBound(value, index).slice(0, isOpen && key === undefined ? -1 : undefined)
  }
  const bound = (text: unknown) => encodeBound(typedValueOf(String(text), target), index)
  return parseRange(
    { prefix, from, to, reverse },
    { bound, prefix: encodePrefix, onUndefinedPrefix() {} },
  )
}

function typedValueOf(text: string, { database, space, index }: Target): unknown {
  const types = new BoundTypes(database)
  const parsed = attempt(() => [fromTagged(parseJson(text))])
  if (parsed === undefined && /^\s*["[{]/.test(text))
    throw keyError(
      `${describeKey(text)} is no exact JSON, such as ["c7", 3]; did the shell remove its quotes?`,
    )
  let value = parsed?.[0]
  // A key cannot be a boolean or null.
  if (parsed === undefined || (!index && (value === null || typeof value === 'boolean')))
    value = text
  for (;;) {
    const bound = encodeBound(value, index)
    const mismatch = types.findMismatch(space, bound)
    if (mismatch === undefined) return value
    // In an index, the outer array only lists the fields.
    if (index && !Array.isArray(value) && mismatch.stored === 'array') value = [value]
    let left =
      valueOffsetsOf(bound).indexOf(mismatch.offset) +
      Number(index !== undefined && Array.isArray(value))
    const visit = (item: unknown): unknown => {
      if (left-- === 0) return convert(item, mismatch.stored)
      return Array.isArray(item) ? item.map(visit) : item
    }
    value = typeof value === 'number' && mismatch.stored === 'string' ? text : visit(value)
  }
}

function convert(value: unknown, type: string): unknown {
  const text = typeof value === 'object' ? undefined : String(value)
  if (type === 'array') return [value]
  if (text !== undefined) {
    if (type === 'string') return text
    if (type === 'bigint' && /^-?\d+$/.test(text)) return BigInt(text)
    if (type === 'number' && String(Number(text)) === text) return Number(text)
    if (type === 'date' && /^\d{4}(-|$)/.test(text)) return new Date(text)
  }
  throw keyError(
    `${describeKey(value)} cannot be compared with the stored values, whose type is ${type}`,
  )
}

/**
 * Lends the `initial` of `update` to its function in a table without a schema. The function gets the
 * object itself, so it can recognize it, but a change to it must not reach the next key.
 */

import { types } from 'node:util'
import { attempt } from '../util/attempt.js'
import { isThenable } from '../util/thenable.js'
import { decodeRow, encodeRow } from './rows.js'

type Change = (row: unknown) => unknown

/** What is no row is returned as it is, for `set` to refuse. */
export function copyOfRow(row: unknown): unknown {
  if (typeof row !== 'object') return row
  return attempt(() => decodeRow(encodeRow(row, 1))) ?? row
}

/**
 * Returns `change(initial)`, and leaves `initial` as it was. `activity` changes whenever the handler
 * writes, starts or sends something.
 */
export function changeInitial(initial: unknown, change: Change, activity: () => number): unknown {
  const before = typeof initial === 'object' ? attempt(() => encodeRow(initial, 1)) : undefined
  if (before === undefined) return change(initial)
  const parts = new Map<object, () => void>()
  collect(initial, parts)
  const isChanged = () => attempt(() => encodeRow(initial, 1)) !== before
  const undo = () => {
    for (const restore of parts.values()) restore()
  }
  const activityBefore = activity()
  try {
    const row = change(initial)
    if (!isChanged()) return row
    const copy = isThenable(row) ? row : decodeRow(encodeRow(row, 1))
    undo()
    return copy
  } catch (error) {
    if (isChanged()) undo()
    const mayBeFrozen = error instanceof TypeError && ![...parts.keys()].every(Object.isExtensible)
    if (mayBeFrozen && activity() === activityBefore) return change(decodeRow(before))
    throw error
  }
}

/** Adds each object in `value`, with a function that gives it back its present contents. */
function collect(value: unknown, parts: Map<object, () => void>): void {
  if (typeof value !== 'object' || value === null || parts.has(value)) return
  if (types.isDate(value)) {
    const time = value.getTime()
    parts.set(value, () => void value.setTime(time))
  } else if (ArrayBuffer.isView(value)) {
    const bytes = new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
    const copy = bytes.slice()
    parts.set(value, () => bytes.set(copy))
  } else if (types.isMap(value) || types.isSet(value)) {
    const entries = [...value.entries()]
    parts.set(value, () => refill(value, entries))
    for (const item of entries.flat()) collect(item, parts)
  } else {
    const fields = Object.getOwnPropertyDescriptors(value)
    parts.set(value, () => redefine(value, fields))
    for (const field of Object.values(fields)) collect(field.value, parts)
  }
}

function refill(
  target: Map<unknown, unknown> | Set<unknown>,
  entries: readonly (readonly [unknown, unknown])[],
): void {
  // Those of a row that was read refuse changes.
  if (Object.hasOwn(target, 'clear')) return
  target.clear()
  for (const [key, value] of entries) {
    if (types.isMap(target)) target.set(key, value)
    else target.add(key)
  }
}

/** Removes all fields first, so that their order returns too. */
function redefine(target: object, fields: PropertyDescriptorMap): void {
  if (Object.isExtensible(target))
    for (const name of Object.keys(target)) Reflect.deleteProperty(target, name)
  for (const [name, field] of Object.entries(fields)) Reflect.defineProperty(target, name, field)
}

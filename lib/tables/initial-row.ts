/**
 * Lends the `initial` of `update` to its function in a table without a schema. The function gets the
 * object itself, so it can recognize it, but a change to it must not reach the next key.
 */

import { types } from 'node:util'
import { attempt } from '../util/attempt.js'
import { isThenable } from '../util/thenable.js'
import { decodeRow, encodeRow } from './rows.js'

/** What one object holds directly. */
interface Contents {
  /** The keys and values of a map or set in turn, the time of a date, an array's length, or bytes as text. */
  readonly inner: readonly unknown[]
  readonly fields: readonly (readonly [string, unknown])[]
}

/** What is no row is returned as it is, for `set` to refuse. */
export function copyOfRow(row: unknown): unknown {
  if (typeof row !== 'object') return row
  return attempt(() => decodeRow(encodeRow(row, 1))) ?? row
}

/**
 * Returns `change(initial)`, and leaves `initial` as it was. `activity` changes whenever the handler
 * writes, starts or sends something.
 */
export function changeInitial(
  initial: unknown,
  change: (row: unknown) => unknown,
  activity: () => number,
): unknown {
  const encoded = typeof initial === 'object' ? attempt(() => encodeRow(initial, 1)) : undefined
  if (encoded === undefined) return change(initial)
  const parts = [...collect(initial, new Map())]
  const changed = () => parts.filter(([part, former]) => !areEqual(contentsOf(part), former))
  const activityBefore = activity()
  try {
    const row = change(initial)
    return changed().length === 0 || isThenable(row) ? row : decodeRow(encodeRow(row, 1))
  } catch (error) {
    // A function that changes a frozen row needs a copy, if running it again repeats nothing.
    const mayBeFrozen = error instanceof TypeError && parts.some(([part]) => Object.isFrozen(part))
    if (mayBeFrozen && activity() === activityBefore) return change(decodeRow(encoded))
    throw error
  } finally {
    for (const [part, former] of changed()) restore(part, former)
  }
}

function collect(value: unknown, parts: Map<object, Contents>): Map<object, Contents> {
  if (typeof value !== 'object' || value === null || parts.has(value)) return parts
  const contents = contentsOf(value)
  parts.set(value, contents)
  for (const item of contents.inner) collect(item, parts)
  for (const [, item] of contents.fields) collect(item, parts)
  return parts
}

function contentsOf(part: object): Contents {
  if (ArrayBuffer.isView(part)) return { inner: [bytesOf(part).toString('latin1')], fields: [] }
  const fields = Object.entries(part)
  if (types.isMap(part) || types.isSet(part)) return { inner: [...part.entries()].flat(), fields }
  if (types.isDate(part)) return { inner: [part.getTime()], fields }
  return { inner: Array.isArray(part) ? [part.length] : [], fields }
}

function areEqual(one: Contents, other: Contents): boolean {
  const agree = (own: readonly unknown[], given: readonly unknown[] = []) =>
    own.length === given.length && own.every((item, at) => Object.is(item, given[at]))
  if (one.fields.length !== other.fields.length) return false
  return (
    agree(one.inner, other.inner) && one.fields.every((each, at) => agree(each, other.fields[at]))
  )
}

function restore(part: object, { inner, fields }: Contents): void {
  if (ArrayBuffer.isView(part)) return void bytesOf(part).write(String(inner[0]), 'latin1')
  // All fields go first, so that their order returns too.
  if (Object.isExtensible(part))
    for (const name of Object.keys(part)) Reflect.deleteProperty(part, name)
  for (const [name, value] of fields) Reflect.set(part, name, value)
  if (Array.isArray(part)) Reflect.set(part, 'length', inner[0])
  else if (types.isDate(part)) part.setTime(Number(inner[0]))
  else if (types.isMap(part) || types.isSet(part)) {
    part.clear()
    for (let at = 0; at < inner.length; at += 2) {
      if (types.isMap(part)) part.set(inner[at], inner[at + 1])
      else part.add(inner[at])
    }
  }
}

function bytesOf({ buffer, byteOffset, byteLength }: ArrayBufferView): Buffer {
  return Buffer.from(buffer, byteOffset, byteLength)
}

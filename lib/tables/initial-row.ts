/**
 * Decides whether the function of `update` gets `initial` or a copy, in a table without a schema.
 *
 * Only the object itself can be recognized, but a change to it must not reach the next key. Stored
 * rows are frozen, so little code modifies a row. Code that seems to do so gets a copy.
 */

import type { ByteString } from '../ports/rows.js'
import { attempt } from '../util/attempt.js'
import { isThenable } from '../util/thenable.js'
import { ObjectParts } from './object-parts.js'
import { decodeRow, encodeRow } from './rows.js'
import { type AnyFunction, scanSource } from './source-scan.js'

type Change = (row: unknown) => unknown

/** The former contents of the objects that running functions have got, for a nested `update`. */
const inUse = new Map<object, ByteString>()

/** What is no row is returned as it is, for `set` to refuse. */
export function copyOfRow(row: unknown): unknown {
  const encoded = typeof row === 'object' ? encodingOf(row) : undefined
  return encoded === undefined ? row : decodeRow(encoded)
}

/** Calls `change` once, and returns its result. */
export function changeInitial(initial: unknown, change: Change, handler?: AnyFunction): unknown {
  if (typeof initial !== 'object' || initial === null) return change(initial)
  const former = inUse.get(initial)
  const encoded = encodingOf(initial)
  if (former !== undefined && former !== encoded) return change(decodeRow(former))
  if (encoded === undefined) return change(initial)
  const inner = scanSource(change)
  const outer = scanSource(handler ?? change)
  const parts = new ObjectParts(initial)
  // An assignment to a frozen object fails, and in non-strict code leaves no trace.
  const { isFrozen } = parts
  const mayReturn = isFrozen
    ? outer.comparesVariables && !outer.modifies
    : outer.comparesVariables || !outer.modifies
  const mayPass = inner.comparesParameter
    ? !(isFrozen && inner.modifiesParameter)
    : mayReturn && !isFrozen && !inner.modifies
  if (mayPass) return passItself(parts, encoded, change)
  const copy = decodeRow(encoded)
  const row = change(copy)
  const isCompared = mayReturn && outer.comparesVariables
  return isCompared && row === copy && encodingOf(row) === encoded ? initial : row
}

function passItself(parts: ObjectParts, encoded: ByteString, change: Change): unknown {
  const initial = parts.root
  const isNested = inUse.has(initial)
  let isChanged = true
  inUse.set(initial, encoded)
  try {
    const row = change(initial)
    isChanged = encodingOf(initial) !== encoded
    return isChanged && !isThenable(row) ? decodeRow(encodeRow(row, 1)) : row
  } finally {
    if (!isNested) inUse.delete(initial)
    if (isChanged && encodingOf(initial) !== encoded) parts.restore()
  }
}

function encodingOf(row: unknown): ByteString | undefined {
  return attempt(() => encodeRow(row, 1))
}

/**
 * Decides whether `update` hands out `initial` or a copy, in a table without a schema.
 *
 * Only the object itself can be recognized, but a change to it must not reach the next key. So code
 * gets a copy unless it compares the object, or may leave that to a helper and modifies nothing.
 */

import type { ByteString } from '../ports/rows.js'
import { attempt } from '../util/attempt.js'
import { isThenable } from '../util/thenable.js'
import { ObjectParts } from './object-parts.js'
import { decodeRow, encodeRow } from './rows.js'
import { scanSource } from './source-scan.js'
import { TableError } from './table-error.js'
import type { TableRows } from './table-rows.js'

type Change = (row: unknown) => unknown

/** Returns a value that cannot be encoded as it is, for `set` to refuse. */
export function copyOfRow(row: unknown): unknown {
  const encoded = typeof row === 'object' ? encodingOf(row) : undefined
  return encoded === undefined ? row : decodeRow(encoded)
}

/** The former contents of the objects passed to running functions, for a nested `update`. */
const inUse = new Map<object, ByteString>()

export class InitialRows {
  readonly #rows: TableRows
  /** The contents of the objects that `update` has returned. Unset after the one warning. */
  #returned: WeakMap<object, ByteString> | undefined = new WeakMap()

  constructor(rows: TableRows) {
    this.#rows = rows
  }

  /** Calls `change` once, and returns its result. */
  change(initial: unknown, change: Change): unknown {
    if (typeof initial !== 'object' || initial === null) return change(initial)
    const former = inUse.get(initial)
    const encoded = encodingOf(initial)
    if (former !== undefined && former !== encoded) return change(decodeRow(former))
    if (encoded === undefined) return change(initial)
    if ((this.#returned?.get(initial) ?? encoded) !== encoded) this.#warnOfChange()
    const row = this.#run(initial, encoded, change)
    if (row === initial) this.#returned?.set(initial, encoded)
    return row
  }

  #run(initial: object, encoded: ByteString, change: Change): unknown {
    const inner = scanSource(change)
    const outer = scanSource(this.#rows.database.handler ?? change)
    if (inner.comparesParameter || (outer.comparesInitial && !inner.modifiesParameter)) {
      const parts = new ObjectParts(initial)
      // Non-strict code assigns to a frozen object without any error, and no scan can rule that out.
      if (!parts.isFrozen) return passItself(parts, encoded, change)
    }
    const isReading = !inner.modifies && !outer.modifies
    if (isReading && inner.delegates) {
      const parts = new ObjectParts(initial)
      if (parts.isLikeCopy) return passItself(parts, encoded, change)
    }
    const copy = decodeRow(encoded)
    const row = change(copy)
    const mayBeCompared = isReading && !outer.callsUpdate && row === copy
    return mayBeCompared && encodingOf(row) === encoded && new ObjectParts(initial).isLikeCopy
      ? initial
      : row
  }

  #warnOfChange(): void {
    this.#returned = undefined
    const { database, label } = this.#rows
    const text = `in ${label}, update() has returned its initial row, which has changed since and is used again. Unless that is intended, pass structuredClone(initial)`
    database.warn(new TableError('ERR_HOTPAIR_STATE', text))
  }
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

/**
 * How far each running import has got (docs/PROTOCOL.md#imports). The entries are in the store, and
 * change in the frame that has the rows. Keep the field names.
 */

import type { ImportCounts } from '../api/rows.js'
import type { ByteString } from '../ports/rows.js'
import { importSpace } from './catalog.js'
import type { Database } from './database.js'
import { afterAll, encodeKey } from './keys.js'
import { decodeRow, encodeRow } from './rows.js'

const progressVersion = 1
/** An import that has ended removes its entry, so nearly all of these belong to interrupted ones. */
const maxEntries = 64

export interface ImportProgress extends ImportCounts {
  /** The pair time of its last frame. */
  readonly at: number
}

export function progressOf({ store }: Database, id: string): ImportProgress | undefined {
  const value = store.get(importSpace, encodeKey(id))
  return value === undefined ? undefined : Object(decodeRow(value))
}

/** Returns the changes, and must not run within a handler. No limit of the tables applies. */
export function setProgress(
  database: Database,
  id: string,
  progress: ImportProgress | undefined,
): ByteString {
  const { store } = database
  const key = encodeKey(id)
  const before = store.get(importSpace, key)
  const after = progress && encodeRow(progress, progressVersion)
  if (before === after) return ''
  const isFull = before === undefined && store.count(importSpace) >= maxEntries
  const evicted = isFull ? [{ ...longestIdleIn(database), after: undefined }] : []
  database.begin('maintenance')
  database.write([...evicted, { space: importSpace, key, before, after }])
  return database.end(true)
}

function longestIdleIn({ store }: Database) {
  const found = store.scan(importSpace, {
    from: '',
    to: afterAll,
    reverse: false,
    limit: maxEntries,
  })
  let idlest = { space: importSpace, key: '', before: '', at: Infinity }
  for (let index = 0; index < found.length; index += 2) {
    const [key = '', before = ''] = found.slice(index, index + 2)
    const { at } = Object(decodeRow(before))
    if (at < idlest.at) idlest = { space: importSpace, key, before, at }
  }
  return idlest
}

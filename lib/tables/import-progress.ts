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
/** Of each kind. An import that has ended removes its entry, so nearly all of those belong to interrupted ones. */
const maxEntries = 64

export interface ImportProgress extends ImportCounts {
  /** The pair time of its last frame. */
  readonly at: number
  /** The entry stands for one batch from the command of release 0.5.0. */
  readonly isBatch?: boolean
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
  const evicted = before === undefined && progress ? evictionsFor(database, progress) : []
  database.begin('maintenance')
  database.write([...evicted, { space: importSpace, key, before, after }])
  return database.end(true)
}

/** Empty while there is room. The many entries of batches must not displace that of a running import. */
function evictionsFor({ store }: Database, { isBatch = false }: ImportProgress) {
  const range = { from: '', to: afterAll, reverse: false, limit: 2 * maxEntries }
  const found = store.scan(importSpace, range)
  let [idlest, count] = [{ key: '', before: '', at: Infinity }, 0]
  for (let index = 0; index < found.length; index += 2) {
    const [key = '', before = ''] = found.slice(index, index + 2)
    const entry: ImportProgress = Object(decodeRow(before))
    if ((entry.isBatch ?? false) !== isBatch) continue
    count += 1
    if (entry.at < idlest.at) idlest = { key, before, at: entry.at }
  }
  return count < maxEntries ? [] : [{ ...idlest, space: importSpace, after: undefined }]
}

/** Reads from stored frames and pages what happened to tables, without their store (docs/PROTOCOL.md#table-formats). */

import { catalogSpace, importSpace, limitsKey, type StoredTable } from '../tables/catalog.js'
import { decodeKey } from '../tables/keys.js'
import { parseRecords, type RowRecord } from '../tables/records.js'
import { decodeRow } from '../tables/rows.js'
import type { StorageEntry } from '../wire/storage-entries.js'

/** An outcome begins with its version and the length of its records. */
const outcomeHeadBytes = 5
/** The first byte of a page that has no bookkeeping. */
const recordsPage = 2

/** The records of a frame's outcome or of a page. Other entries have none. */
export function recordsOf(entry: StorageEntry): readonly RowRecord[] {
  if (entry.type === 'rows' && entry.bytes[0] === recordsPage)
    return parseRecords(entry.bytes.subarray(1)) ?? []
  const outcome = entry.type === 'input' ? entry.outcome : undefined
  if (outcome === undefined || outcome.length < outcomeHeadBytes) return []
  const length = new DataView(outcome.buffer, outcome.byteOffset).getUint32(1, true)
  return parseRecords(outcome.subarray(outcomeHeadBytes, outcomeHeadBytes + length)) ?? []
}

/** The entries of the catalog that `records` write. */
function tablesIn(records: readonly RowRecord[]): StoredTable[] {
  return records.flatMap(({ space, key, value }) =>
    space === catalogSpace && key !== limitsKey && value ? Object(decodeRow(value)) : [],
  )
}

export interface TableNames {
  /** By the table's space. */
  readonly names: ReadonlyMap<number, string>
  /** Some records are not of the catalog. */
  readonly hasRows: boolean
}

export function namesIn(records: readonly RowRecord[]): TableNames {
  const names = new Map(tablesIn(records).map(({ space, name }) => [space, name]))
  return { names, hasRows: records.some(({ space }) => space !== catalogSpace) }
}

/** The tables whose rewrite may run, and is at its first row. Each is named once. */
export function rewritesIn(records: readonly RowRecord[]): StoredTable[] {
  const begun = tablesIn(records).filter(({ rewrite }) => rewrite?.from === '' && rewrite.by !== '')
  return [...new Map(begun.map((table) => [table.space, table])).values()]
}

export interface ImportedBatch {
  /** That of the table. */
  readonly space: number
  /** That of the import. Empty if release 0.5.0 took part in it. */
  readonly id: string
}

/** For the frame of an import. Undefined if it has written no row. */
export function batchIn(records: readonly RowRecord[]): ImportedBatch | undefined {
  // The entries of indexes have no value.
  const row = records.find(({ space, value }) => value && space !== importSpace)
  const progress = records.find(({ space, value }) => value && space === importSpace)
  const id = progress && decodeKey(progress.key)
  return row && { space: row.space, id: typeof id === 'string' ? id : '' }
}

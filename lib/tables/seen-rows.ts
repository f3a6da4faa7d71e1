/** The rows of checked tables that the running handler has read, and may therefore pass on. */

import type { StandardSchema } from '../api/service.js'
import type { ByteString } from '../ports/rows.js'
import { digestOf, leavesOf, rootOf } from './places.js'
import { decodeRow } from './rows.js'
import { SourceRow } from './source-row.js'

/** Bounds what a handler keeps on the heap while it scans a large table. */
const maxBytes = 4 * 1_048_576

export interface SeenRow {
  readonly table: object
  readonly schema: StandardSchema
  readonly key: ByteString
  readonly value: ByteString
  source?: SourceRow
}

export function sourceOf(seen: SeenRow): SourceRow {
  seen.source ??= new SourceRow(decodeRow(seen.value), seen.schema)
  return seen.source
}

export class SeenRows {
  /** Earlier reads were dropped. */
  isIncomplete = false
  #rows: SeenRow[] = []
  #bytes = 0
  // Most handlers need neither index, so each is extended when it is used.
  #byKey: { readonly rows: Map<ByteString, SeenRow[]>; count: number } | undefined
  #byValue: { readonly rows: Map<string, SeenRow>; count: number } | undefined

  add(row: SeenRow): void {
    this.#rows.push(row)
    this.#bytes += sizeOf(row)
    if (this.#bytes <= maxBytes || this.#rows.length === 1) return
    this.isIncomplete = true
    this.#rows = this.#rows.slice(this.#rows.length >> 1)
    this.#bytes = this.#rows.reduce((sum, each) => sum + sizeOf(each), 0)
    this.#byKey = undefined
    this.#byValue = undefined
  }

  /** The last read of a row. */
  lastOf(table: object, key: ByteString): SeenRow | undefined {
    const last = this.#rows.at(-1)
    if (last === undefined || (last.table === table && last.key === key)) return last
    this.#byKey ??= { rows: new Map(), count: 0 }
    const index = this.#byKey
    for (const row of this.#rows.slice(index.count)) {
      const others = index.rows.get(row.key)?.filter((each) => each.table !== row.table) ?? []
      index.rows.set(row.key, [...others, row])
    }
    index.count = this.#rows.length
    return index.rows.get(key)?.find((each) => each.table === table)
  }

  hasOtherThan(row: SeenRow | undefined): boolean {
    return this.#rows.length > (row ? 1 : 0)
  }

  /** The last row that has this value in a field of this name, or else in any. */
  holderOf(field: string, value: unknown): SeenRow | undefined {
    this.#byValue ??= { rows: new Map(), count: 0 }
    const index = this.#byValue
    for (const row of this.#rows.slice(index.count)) {
      for (const leaf of leavesOf(rootOf(decodeRow(row.value)))) {
        const digest = digestOf(leaf.value)
        index.rows.set(digest, row).set(`:${leaf.field}:${digest}`, row)
      }
    }
    index.count = this.#rows.length
    const digest = digestOf(value)
    return index.rows.get(`:${field}:${digest}`) ?? index.rows.get(digest)
  }
}

function sizeOf({ key, value }: SeenRow): number {
  return 64 + key.length + value.length
}

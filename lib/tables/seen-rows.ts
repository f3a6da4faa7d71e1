/** The rows of checked tables that the running handler has read, and may therefore pass on. */

import type { StandardSchema } from '../api/service.js'
import type { ByteString } from '../ports/rows.js'
import { digestOf, leavesOf, type Place, rootOf, signatureOf } from './places.js'
import { asciiJsonOf, decodeRow } from './rows.js'
import { SourceRow } from './source-row.js'

/** Bounds what a handler keeps on the heap while it scans a large table. */
const maxBytes = 16 * 1_048_576
/** Once searches have read so many bytes, an index is cheaper. Decoding a byte costs as much as 200. */
const maxSearchedBytes = 256 * 1_048_576
const decodingCost = 200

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

/** Of several rows with one name, it keeps the last of each table. It is extended when it is used. */
class LastRows {
  readonly #rows = new Map<string, readonly SeenRow[]>()
  readonly #namesOf: (row: SeenRow) => readonly string[]
  #count = 0

  constructor(namesOf: (row: SeenRow) => readonly string[]) {
    this.#namesOf = namesOf
  }

  find(all: readonly SeenRow[], name: string): readonly SeenRow[] {
    for (const row of all.slice(this.#count)) {
      for (const each of this.#namesOf(row)) {
        const others = this.#rows.get(each)?.filter(({ table }) => table !== row.table) ?? []
        this.#rows.set(each, [row, ...others])
      }
    }
    this.#count = all.length
    return this.#rows.get(name) ?? []
  }
}

export class SeenRows {
  /** One row of each table of which reads were dropped. */
  readonly #dropped = new Map<object, SeenRow>()
  readonly #rows: SeenRow[] = []
  #bytes = 0
  #searchedBytes = 0
  #byKey: LastRows | undefined
  #byValue: LastRows | undefined

  add(row: SeenRow): void {
    this.#rows.push(row)
    this.#bytes += sizeOf(row)
    if (this.#bytes <= maxBytes || this.#rows.length === 1) return
    for (const each of this.#rows.splice(0, this.#rows.length >> 1))
      this.#dropped.set(each.table, each)
    this.#bytes = this.#rows.reduce((sum, each) => sum + sizeOf(each), 0)
    this.#byKey = undefined
    this.#byValue = undefined
  }

  hasDropped(table: object): boolean {
    return this.#dropped.has(table)
  }

  /** Whether a dropped read may have had a value that `schema` has converted. */
  mayHaveDropped(schema: StandardSchema | undefined): boolean {
    return [...this.#dropped.values()].some(
      (row) => row.schema === schema || sourceOf(row).isChanged,
    )
  }

  /** The last read of a row. */
  lastOf(table: object, key: ByteString): SeenRow | undefined {
    const isIt = (row: SeenRow) => row.key === key && row.table === table
    const last = this.#rows.at(-1)
    if (last === undefined || isIt(last)) return last
    if (this.#maySearch()) return this.#rows.findLast(isIt)
    this.#byKey ??= new LastRows((row) => [row.key])
    return this.#byKey.find(this.#rows, key).find(isIt)
  }

  hasOtherThan(row: SeenRow | undefined): boolean {
    return this.#rows.length > (row ? 1 : 0)
  }

  /** For each table, the last row that has this value in a field of this name, and the last that has it at all. */
  holdersOf(leaf: Place, { isInPlace }: { readonly isInPlace: boolean }): readonly SeenRow[] {
    const names = [
      signatureOf(leaf.field, leaf.value),
      ...(isInPlace ? [] : [digestOf(leaf.value)]),
    ]
    if (!this.#maySearch()) {
      this.#byValue ??= new LastRows(namesIn)
      return names.flatMap((name) => this.#byValue?.find(this.#rows, name) ?? [])
    }
    const found = names.map(() => new Map<object, SeenRow>())
    for (const row of this.#rows.toReversed()) {
      if (found[0]?.has(row.table) || !mayHold(row.value, leaf.value)) continue
      if ((isInPlace || found[1]?.has(row.table)) && !mayHold(row.value, leaf.field)) continue
      if (row.source === undefined) this.#searchedBytes += decodingCost * row.value.length
      const source = row.value.length > 1_024 ? sourceOf(row) : sourceOf({ ...row })
      if (source.placesLike(leaf).length > 0) found[0]?.set(row.table, row)
      else if (found[1]?.has(row.table) === false && source.leavesWith(leaf.value).length > 0)
        found[1].set(row.table, row)
    }
    return found.flatMap((rows) => [...rows.values()])
  }

  #maySearch(): boolean {
    this.#searchedBytes += this.#bytes
    return this.#searchedBytes < maxSearchedBytes
  }
}

/** False only if the encoded row lacks the value. That spares most writes its decoding. */
export function mayHold(bytes: ByteString, value: unknown): boolean {
  if (typeof value === 'string' && /^[\w .:@+-]*$/.test(value)) return bytes.includes(value)
  const isNumber = Number.isFinite(value) && asciiJsonOf(bytes) !== undefined
  return !isNumber || bytes.includes(JSON.stringify(value))
}

function namesIn(row: SeenRow): string[] {
  const leaves = leavesOf(rootOf(decodeRow(row.value)))
  return leaves.flatMap(({ field, value }) => [signatureOf(field, value), digestOf(value)])
}

function sizeOf({ key, value }: SeenRow): number {
  return 64 + key.length + value.length
}

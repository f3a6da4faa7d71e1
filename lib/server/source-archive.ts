/**
 * The last input of each source that no longer fits `limits.sources`, so that a late copy of it is
 * still recognized. Sources are kept by a 64-bit hash of their name, outside the JavaScript heap.
 *
 * The archive is a queue of fixed-size hash tables. When the newest is full another is added and
 * the oldest dropped, so nothing is ever rehashed.
 */

import { Hash64 } from '../util/hash64.js'

export interface ArchivedSource {
  readonly seq: number
  /** Of that input; 0: unknown. */
  readonly checksum: number
}

/** A row: upper half of the hash + 1 (0: the row is free), lower half, seq, checksum. */
const rowLength = 4
const maxTables = 9
const minTableSources = 4_096
const maxTableSources = 131_072

export class SourceArchive {
  readonly #tableSources: number
  readonly #onForgotten: (count: number) => void
  /** Newest first. */
  #tables: Float64Array[] = []
  #newestCount = 0

  /** Keeps at least 32 × `activeSources`, within 32,768 and 1,048,576. */
  constructor(activeSources: number, onForgotten: (count: number) => void) {
    this.#tableSources = Math.min(maxTableSources, Math.max(minTableSources, 4 * activeSources))
    this.#onForgotten = onForgotten
  }

  get(source: string): ArchivedSource | undefined {
    if (this.#tables.length === 0) return undefined
    const key = keyOf(source)
    for (const table of this.#tables) {
      const at = rowOf(table, key)
      if (table[at] !== 0) return { seq: table[at + 2] ?? 0, checksum: table[at + 3] ?? 0 }
    }
    return undefined
  }

  set(source: string, { seq, checksum }: ArchivedSource): void {
    this.#put([...keyOf(source), seq, checksum])
  }

  /** For a snapshot: the rows in use, oldest table first. */
  rows(): Float64Array {
    const rows = new Float64Array(this.#tables.length * this.#tableSources * rowLength)
    let length = 0
    for (const table of this.#tables.toReversed()) {
      for (let at = 0; at < table.length; at += 1) {
        if (table[at - (at % rowLength)] !== 0) rows[length++] = table[at] ?? 0
      }
    }
    return rows.subarray(0, length)
  }

  reset(rows: Float64Array = new Float64Array()): void {
    this.#tables = []
    for (let at = 0; at < rows.length; at += rowLength) this.#put(rows.subarray(at, at + rowLength))
  }

  #put(row: ArrayLike<number>): void {
    let table = this.#tables[0]
    if (table === undefined || this.#newestCount === this.#tableSources) {
      table = new Float64Array(1.5 * this.#tableSources * rowLength)
      this.#tables.unshift(table)
      this.#newestCount = 0
    }
    const at = rowOf(table, row)
    if (table[at] === 0) this.#newestCount += 1
    table.set(row, at)
    if (this.#tables.length <= maxTables) return
    this.#tables.pop()
    this.#onForgotten(this.#tableSources)
  }
}

function keyOf(source: string): readonly [number, number] {
  const hash = new Hash64()
  hash.text(source)
  const digest = hash.digest()
  return [Number(digest >> 32n) + 1, Number(BigInt.asUintN(32, digest))]
}

/** The offset of the row with `key`, or of the free row where it belongs. */
function rowOf(table: Float64Array, key: ArrayLike<number>): number {
  let at = (((key[1] ?? 0) >>> 0) * rowLength) % table.length
  while (table[at] !== 0 && (table[at] !== key[0] || table[at + 1] !== key[1])) {
    at = (at + rowLength) % table.length
  }
  return at
}

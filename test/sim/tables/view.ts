/** Reads a member's tables from its store, whichever code the member runs. */

import type { ByteString, RowStore } from '#lib/ports/rows.js'
import type { Database } from '#lib/tables/database.js'
import { KeptWork } from '#lib/tables/kept.js'
import { afterAll, decodeKey, encodeKey, successorOf } from '#lib/tables/keys.js'
import { decodeRow } from '#lib/tables/rows.js'
import { noTotals } from './service.js'

export function entriesOf(store: RowStore, space: number): [ByteString, ByteString][] {
  const entries = []
  for (let from = ''; ; from = successorOf(entries.at(-1)[0])) {
    const found = store.scan(space, { from, to: afterAll, reverse: false, limit: 10_000 })
    if (found.length === 0) return entries
    for (let at = 0; at < found.length; at += 2) entries.push([found[at], found[at + 1]])
  }
}

/** Has the fields of the service with `init`, for the checkers of that. Valid until the next frame. */
export class TableView {
  readonly #database: Database
  #fees: number[] | undefined

  constructor(database: Database) {
    const totals = database.catalog.tables.get('totals')
    const row = totals && database.store.get(totals.space, encodeKey('all'))
    this.#database = database
    Object.assign(this, row ? decodeRow(row) : noTotals)
  }

  get fees(): readonly number[] {
    if (this.#fees) return this.#fees
    this.#fees = []
    for (const [position, { fee }] of this.rowsOf('entries')) this.#fees[position - 1] = fee
    return this.#fees
  }

  get keptMessage(): string | undefined {
    return new KeptWork(this.#database).message?.message.topic
  }

  get orders(): ReadonlyMap<number, unknown> {
    return new Map(this.rowsOf('orders'))
  }

  rowsOf(name: string) {
    const { store, catalog } = this.#database
    const table = catalog.tables.get(name)
    const entries = table ? entriesOf(store, table.space) : []
    return entries.map(([key, value]) => [decodeKey(key), decodeRow(value)])
  }
}

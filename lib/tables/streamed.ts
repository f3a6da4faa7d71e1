/** The tables that a long query gets: those of a snapshot, with ranges that pause for other work. */

import type * as Api from '../api/tables.js'
import type { Database } from './database.js'
import { tablesOf } from './table.js'

/** Both methods throw once the query has ended. */
export interface Pace {
  /** Call before each row. If it returns a promise, wait for that, and call it again. */
  pause(): Promise<void> | undefined
  /** Call before a read that cannot wait. */
  check(): void
}

type Rows = Api.OrderedRows<unknown, Api.TableKey, never> & { get(key: never): unknown }
type Options = Api.RangeOptions<never>

export function streamedTablesOf(database: Database, pace: Pace): object {
  const tables = Object.entries(tablesOf(database))
  return Object.freeze(
    Object.fromEntries(tables.map(([name, table]) => [name, streamedTable(table, pace)])),
  )
}

function streamedTable(table: Api.Table, pace: Pace): object {
  const { has, set, update, delete: remove } = table
  return Object.freeze({
    ...streamedRows(table, pace),
    get size() {
      pace.check()
      return table.size
    },
    has: checked(has.bind(table), pace),
    by: (name: string) => streamedRows(table.by(name), pace),
    // These fail as in any query.
    set: checked(set.bind(table), pace),
    update: checked(update.bind(table), pace),
    delete: checked(remove.bind(table), pace),
  })
}

function streamedRows(rows: Rows, pace: Pace): object {
  const stream = (method: 'range' | 'keys' | 'values') =>
    checked((options?: Options) => new RowStream(rows[method](options), pace), pace)
  return {
    get: checked(rows.get.bind(rows), pace),
    page: checked(rows.page.bind(rows), pace),
    count: checked(rows.count.bind(rows), pace),
    range: stream('range'),
    keys: stream('keys'),
    values: stream('values'),
    [Symbol.asyncIterator]: stream('range'),
    [Symbol.iterator]: refuseIteration,
  }
}

function checked<Args extends unknown[]>(read: (...args: Args) => unknown, pace: Pace) {
  return (...args: Args): unknown => {
    pace.check()
    return read(...args)
  }
}

function refuseIteration(): never {
  throw new TypeError('a long query reads a range with "for await"')
}

/** An async generator would cost several promises for each row. */
class RowStream implements AsyncIterableIterator<unknown> {
  readonly #rows: Iterator<unknown>
  readonly #pace: Pace

  constructor(rows: Iterator<unknown>, pace: Pace) {
    this.#rows = rows
    this.#pace = pace
  }

  next(): Promise<IteratorResult<unknown>> {
    try {
      return this.#pace.pause()?.then(this.#resume) ?? Promise.resolve(this.#rows.next())
    } catch (error) {
      return Promise.reject(error)
    }
  }

  readonly #resume = (): Promise<IteratorResult<unknown>> => this.next();

  [Symbol.asyncIterator](): this {
    return this
  }

  [Symbol.iterator](): never {
    return refuseIteration()
  }
}

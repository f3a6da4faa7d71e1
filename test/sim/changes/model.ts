/**
 * A plain model of the tables, which shares no code with the library.
 *
 * Each run of a handler makes a new state of the model, and stores its number in the table `head`. That
 * write is kept or undone together with the others, so any copy of the tables names the state it must equal.
 */

import { failsFor, type Releases, type Row, type TableRelease, tableCount } from './releases.js'

export interface ModelState {
  readonly number: number
  readonly parent: ModelState | undefined
  /** The call, timer, message or effect whose handler has made this state. */
  readonly job: string
  /** The timers and effects that it has started. */
  readonly started: string[]
  /** The rows as their last handler has written them. A map is shared until it changes. */
  readonly tables: Map<number, Row>[]
}

type Value = number | string | null

export interface Range {
  readonly prefix?: readonly Value[]
  readonly from?: readonly Value[]
  readonly to?: readonly Value[]
  readonly reverse?: boolean
  readonly limit?: number
}

/** All numbers have the same length, so that a change of `head` needs no room. */
const firstNumber = 1_000_000

export const isUnfit = (value: unknown) => typeof value === 'object'
export const valueIn = (row: Row, field: string): Value =>
  isUnfit(row[field]) ? null : (row[field] ?? null)

/** Compares only as many values as `bound` has. */
function compare(values: readonly Value[], bound: readonly Value[]): number {
  for (const [at, other] of bound.entries()) {
    const own = values[at]
    if (own !== other) return own === null || (other !== null && own < other) ? -1 : 1
  }
  return 0
}

export class Model {
  readonly #releases: Releases
  readonly #states: ModelState[]
  /** Each row in its next version. */
  readonly #converted = new WeakMap<Row, Row>()

  constructor(releases: Releases) {
    const tables = Array.from({ length: tableCount }, () => new Map())
    this.#releases = releases
    this.#states = [{ number: firstNumber, parent: undefined, job: '', started: [], tables }]
  }

  at(number = firstNumber): ModelState {
    return this.#states[number - firstNumber]
  }

  after(parent: ModelState, job: string): ModelState {
    const number = firstNumber + this.#states.length
    this.#states.push({ number, parent, job, started: [], tables: [...parent.tables] })
    return this.at(number)
  }

  /** The states that have led to `last`, in order. */
  historyOf(last: ModelState): ModelState[] {
    const history = []
    for (let state = last; state.parent; state = state.parent) history.push(state)
    return history.reverse()
  }

  convert(id: number, row: Row, key: number): Row {
    if (!this.#converted.has(row)) this.#converted.set(row, this.#releases.step(id, row, key))
    return this.#converted.get(row)
  }
}

/** One table in one state, as the code of one release must see it. */
export class ModelTable {
  readonly #model: Model
  readonly #state: ModelState
  readonly #release: TableRelease

  constructor(model: Model, state: ModelState, release: TableRelease) {
    this.#model = model
    this.#state = state
    this.#release = release
  }

  get keys(): number[] {
    return [...this.#rows.keys()]
  }

  get(key: number): Row | undefined {
    const { id, version } = this.#release
    let row = this.#rows.get(key)
    while (row?.format < version) row = this.#model.convert(id, row, key)
    return row
  }

  set(key: number, row: Row | undefined): void {
    const { tables, parent } = this.#state
    const { id } = this.#release
    if (tables[id] === parent.tables[id]) tables[id] = new Map(tables[id])
    if (row) tables[id].set(key, row)
    else tables[id].delete(key)
  }

  /** Whether `migrate` fails for this row, unless other code has converted it. */
  mayFail(key: number): boolean {
    const { version, schema, fault } = this.#release
    const format = this.#rows.get(key)?.format ?? version
    if (format >= version) return false
    if (fault?.version > format && failsFor(this.#release, fault.version, key)) return true
    return schema === 'strict' && isUnfit(this.get(key).tag)
  }

  /** The keys in `range` of an index on `fields`, without its limit. */
  select(fields: readonly string[], { prefix = [], from = [], to, reverse }: Range): number[] {
    const found = []
    for (const key of this.#rows.keys()) {
      const row = this.get(key)
      const values = fields.map((field) => valueIn(row, field))
      values.push(key)
      if (compare(values, prefix) !== 0 || compare(values, from) < 0) continue
      if (to === undefined || compare(values, to) < 0) found.push(values)
    }
    const keys = found.sort(compare).map((values) => values.at(-1))
    return reverse ? keys.reverse() : keys
  }

  get #rows(): Map<number, Row> {
    return this.#state.tables[this.#release.id]
  }
}

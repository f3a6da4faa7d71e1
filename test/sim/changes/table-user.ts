/** Reads and writes one table in a handler, and compares each result and each error with the model. */

import { isDeepStrictEqual } from 'node:util'
import type { Database } from '#lib/tables/database.js'
import type { Promised } from '../check/violation.js'
import type { Dice } from '../storage/dice.js'
import { isUnfit, type ModelTable, type Range, valueIn } from './model.js'
import type { Index, Row, TableRelease } from './releases.js'
import type { Stored } from './stored.js'

/** What all handlers of a seed share. */
export interface Checks {
  readonly stored: Stored
  /** The tables for which a release has declared a unique index. */
  readonly everUnique: ReadonlySet<number>
  count(name: string): void
  report(promise: Promised, text: string): void
}

interface Parts {
  readonly checks: Checks
  readonly dice: Dice
  readonly table
  readonly model: ModelTable
  readonly release: TableRelease
  readonly database: Database
  /** The size up to which this handler may fill the tables. */
  readonly maxBytes: number
}

/** The errors that an access may end with, each with a test of whether it has a cause. */
type Causes = Readonly<Record<string, (error: Error) => boolean>>

const keyCount = 1_200
/** Of a row's key and entries in every index. */
const maxOverheadBytes = 300

/** What the schemas do to a `secret`. A second pass would show. */
export const converted = (secret: string) => `#${secret}`
const asStored = (row: Row): Row =>
  row.secret?.startsWith('new') ? { ...row, secret: converted(row.secret) } : row

export class TableUser {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  read(): void {
    const { dice, table, model } = this.#parts
    const [name, index] = dice.oneOf(...this.#indexes) ?? []
    const key = this.#someKey()
    if (index && dice.upTo(4) > 1) return this.#readIndex(name, index)
    if (dice.oneOf(false, true)) return void this.#get(key)
    const options = { from: key, reverse: dice.oneOf(false, true), limit: dice.oneOf(1, 5, 20) }
    const keys = model.select([], { ...options, from: [key] }).slice(0, options.limit)
    const causes = { MIGRATE: () => keys.some((each) => model.mayFail(each)) }
    const found = this.#try('a range', causes, () => [...table.range(options)])
    this.#expect('S2', 'a range', [found, keys.map((each) => [each, model.get(each)])])
  }

  /** Reads all rows, and all of each index. */
  readAll(): void {
    const { table, model } = this.#parts
    const rows = model.select([], {}).map((key) => [key, model.get(key)])
    this.#expect('S2', 'all rows', [[...table.range()], rows])
    for (const [name, { fields }] of this.#indexes)
      this.#expect('S5', `all of ${name}`, [[...table.by(name).keys()], model.select(fields, {})])
  }

  write(): void {
    const { dice } = this.#parts
    const key = this.#someKey()
    const kind = dice.oneOf('add', 'add', 'change', 'change', 'change', 'delete')
    if (kind === 'delete') return this.delete(key)
    const row = kind === 'change' && this.#get(key)
    if (row) return this.set(key, { ...row, ...this.#someChange(row) })
    const added = this.#newRow(key)
    this.set(dice.oneOf(key, key + 1, key + 1), { ...added, ...this.#someChange(added) })
  }

  /** For an empty table. It stops just before the tables are full. */
  fill(count: number): void {
    const { table, model, database, maxBytes } = this.#parts
    const hasRoom = () => database.store.bytes + 2 * maxOverheadBytes < maxBytes
    for (let key = 0; key < 2 * count && hasRoom(); key += 2) {
      const row = this.#newRow(key)
      table.set(key, row)
      model.set(key, asStored(row))
    }
  }

  #newRow(key: number): Row {
    const { dice, release } = this.#parts
    return {
      ...{ format: release.version, trail: 1_000 + key, shelf: Math.floor(dice.upTo(40)) },
      ...{ group: `g${key % 5}`, serial: 10_000 + key, pad: '-'.repeat(dice.upTo(40)) },
      ...(key % 3 > 0 && { tag: `t${key % 11}` }),
      ...(key % 4 === 0 && release.schema !== 'narrow' && { note: 'kept' }),
      ...(key % 8 === 0 && release.schema && { secret: `new ${key}` }),
    }
  }

  set(key: number, row: Row): void {
    const { checks, table, model, release, database, maxBytes } = this.#parts
    const before = model.get(key)
    const isNewSerial = row.serial !== undefined && row.serial !== before?.serial
    const hasTwin = () => model.select(['serial'], { prefix: [row.serial] }).some((k) => k !== key)
    const isIndexed = this.#indexes.some(([, { fields }]) => fields.includes('tag'))
    const isBadKey = isIndexed && isUnfit(row.tag) && !isDeepStrictEqual(row.tag, before?.tag)
    const isInvalid = release.schema === 'strict' && isUnfit(row.tag)
    const { serial } = release.indexes
    const mayBeUnique = serial === undefined ? checks.everUnique.has(release.id) : serial?.unique
    const growth = JSON.stringify(row).length + maxOverheadBytes
    const causes = {
      ...this.#waits,
      MIGRATE: () => model.mayFail(key) || this.#hasFailedRehearsal,
      TABLES_FULL: ({ message }) =>
        message.includes('have reached')
          ? checks.stored.ownBytes(database) + growth > maxBytes
          : mayBeUnique && this.#isTight,
      // A row that cannot be converted keeps its former values.
      DUPLICATE: () => mayBeUnique && (hasTwin() || this.#hasFailingRow),
      TABLE_KEY: () => isBadKey,
      ROW_INVALID: () => isInvalid,
    }
    checks.stored.onWrite(release)
    this.#try(`a write of ${key}`, causes, () => table.set(key, row))
    if (isBadKey || isInvalid) this.#report('S5', `the unfit row ${key} was stored`)
    if (serial?.unique && isNewSerial && !model.mayFail(key)) {
      const twins = model.select(['serial'], { prefix: [row.serial] })
      if (twins.some((each) => !model.mayFail(each)))
        this.#report('S5', `row ${key} has got the unique serial of ${twins}`)
    }
    model.set(key, asStored(row))
  }

  /** Nothing but newer rows can prevent it. */
  delete(key: number): void {
    const { table, model } = this.#parts
    const wasThere = this.#try(`a deletion of ${key}`, {}, () => table.delete(key))
    this.#expect('S2', `a deletion of ${key}`, [wasThere, model.get(key) !== undefined])
    model.set(key, undefined)
  }

  /** Adds rows that no unique index concerns, and then frees as much. */
  addThenFree(): void {
    const keys = [1, 2, 3].map((at) => keyCount + 10 + at)
    for (const key of keys) {
      const { serial: _, ...row } = this.#newRow(key)
      this.set(key, row)
    }
    for (const key of keys) this.delete(key)
  }

  #get(key: number): Row | undefined {
    const { table, model } = this.#parts
    const row = this.#try(`row ${key}`, { MIGRATE: () => model.mayFail(key) }, () => table.get(key))
    this.#expect('S2', `row ${key}`, [row, model.get(key)])
    return model.get(key)
  }

  #readIndex(name: string, { fields }: Index): void {
    const { checks, dice, table, model } = this.#parts
    const chosen = this.#someRange(fields)
    const canGet = chosen.prefix !== undefined && !chosen.prefix.includes(null)
    const method = dice.oneOf('keys', 'values', 'range', canGet ? 'get' : 'keys')
    const range = method === 'get' ? { prefix: chosen.prefix, limit: 1 } : chosen
    const what = `${method}(${JSON.stringify(range)}) of the index ${name}`
    const causes = {
      ...this.#waits,
      MIGRATE: () => this.#hasFailingRow || this.#hasFailedRehearsal,
      TABLES_FULL: () => this.#isTight,
    }
    const index = table.by(name)
    const [found, foundKeys] = this.#try(what, causes, () => [
      method === 'get' ? [index.get(range.prefix) ?? []].flat() : [...index[method](range)],
      [...index.keys(range)],
    ])
    // A row that cannot be converted has no values by which it could be found.
    const keys = model
      .select(fields, range)
      .filter((key) => !model.mayFail(key) || foundKeys.includes(key))
      .slice(0, range.limit)
    const itemOf = (key) => ({ keys: key, range: [key, model.get(key)] })[method] ?? model.get(key)
    checks.count('indexReads')
    this.#expect('S5', what, [foundKeys, keys])
    this.#expect('S5', what, [found, keys.map(itemOf)])
  }

  #someRange(fields: readonly string[]): Range {
    const { dice, model } = this.#parts
    const bound = (maxLength: number) => {
      const key = this.#someKey()
      const row = model.get(key) ?? this.#newRow(key)
      const values = [...fields.map((field) => valueIn(row, field)), key]
      return values.slice(0, 1 + Math.floor(dice.upTo(maxLength)))
    }
    const [prefix, from, to] = [0, 1, 1].map((more) => bound(fields.length + more))
    const bounds = dice.oneOf({ prefix }, { prefix }, { prefix, from }, { from }, { from, to }, {})
    return { ...bounds, reverse: dice.oneOf(false, true), limit: dice.oneOf(1, 3, 12, 40) }
  }

  #someChange(row: Row): Partial<Row> {
    const { dice } = this.#parts
    const number = Math.floor(dice.upTo(keyCount))
    return dice.oneOf(
      { shelf: number % 40 },
      { shelf: number % 40, group: `g${number % 7}` },
      { pad: '='.repeat(dice.upTo(20, 400)) },
      { tag: dice.oneOf(`t${number % 11}`, `t${number % 11}`, { number }) },
      // It may be another row's, or that of this one before its conversion.
      { serial: dice.oneOf(20_000 + number, 20_000 + number, (row.serial ?? 12) - 2) },
    )
  }

  /** Usually that of a row. */
  #someKey(): number {
    const { dice, model } = this.#parts
    const { keys } = model
    const key = keys[Math.floor(dice.upTo(1.05 * keys.length))]
    return key < keyCount ? key : Math.floor(dice.upTo(keyCount))
  }

  get #indexes(): [string, Index][] {
    return Object.entries(this.#parts.release.indexes).filter(([, index]) => index)
  }

  /** The final checks find a wait that never ends. */
  get #waits(): Causes {
    return { INDEX_PENDING: () => true }
  }

  get #hasFailingRow(): boolean {
    const { model } = this.#parts
    return model.keys.some((key) => model.mayFail(key))
  }

  get #hasFailedRehearsal(): boolean {
    return this.#parts.database.rehearsal.status?.findings[0]?.isFailure === true
  }

  /** No index or rewrite doubles the tables. */
  get #isTight(): boolean {
    const { store, limits } = this.#parts.database
    return 2 * store.bytes > limits.tableBytes
  }

  #isOutdated(): boolean {
    const { checks, release } = this.#parts
    if (checks.stored.hasNewerRow(release)) return true
    checks.count('early')
    return checks.stored.hasBegunNewerVersion(release)
  }

  #try<Result>(what: string, causes: Causes, run: () => Result): Result {
    const { checks } = this.#parts
    try {
      return run()
    } catch (error) {
      const code = String(error.code).replace('ERR_HOTPAIR_', '')
      const hasCause = code === 'TABLE_VERSION' ? this.#isOutdated() : causes[code]?.(error)
      checks.count(code)
      if (!hasCause) this.#report('S6', `${what} has failed without cause: ${error.message}`)
      throw error
    }
  }

  #expect(promise: Promised, what: string, [found, expected]: readonly unknown[]): void {
    if (isDeepStrictEqual(found, expected)) return
    const [one, other] = [found, expected].map((each) => JSON.stringify(each)?.slice(0, 300))
    this.#report(promise, `${what} gives ${one} instead of ${other}`)
  }

  #report(promise: Promised, text: string): void {
    this.#parts.checks.report(promise, `in ${this.#parts.release.name}, ${text}`)
  }
}

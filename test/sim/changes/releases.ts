/** Random releases of a service with several tables, as plain data. `service.ts` turns them into code. */

import type { Dice } from '../storage/dice.js'

export interface Row {
  /** The table's version. */
  readonly format: number
  /** Every step changes it, so it shows one that has run twice or not at all. */
  readonly trail: number
  readonly shelf: number
  readonly group: string
  readonly serial?: number
  /** An object is unfit for an index. */
  readonly tag?: string | object
  readonly note?: string
  /** Checked tables convert it. */
  readonly secret?: string
  readonly pad: string
}

/** What a step of `migrate` may change. */
const stepChanges = {
  nothing: () => ({}),
  shelves: ({ shelf }) => ({ shelf: (3 * shelf + 1) % 40 }),
  fewShelves: ({ shelf }, key) => (key % 97 === 96 ? { shelf: shelf + 1 } : {}),
  groups: ({ group, shelf }) => ({ group: shelf % 2 === 0 ? group : `g${shelf % 7}` }),
  serials: ({ serial }) => serial && { serial: serial + 2 },
  equalSerials: ({ serial }, key) => serial && key % 50 === 0 && { serial: serial + 2 },
  unfitTags: (_, key) => key % 60 === 0 && { tag: { key } },
  grow: ({ pad }) => ({ pad: pad + '+'.repeat(30) }),
  shrink: ({ pad }) => ({ pad: pad.slice(20) }),
}

const faultyKeys = {
  all: () => true,
  most: (key) => key % 10 !== 0,
  some: (key) => key % 7 === 0,
  few: (key) => key % 101 === 100,
}

const indexChoices = {
  shelf: [['shelf']],
  place: [
    ['group', 'shelf'],
    ['shelf', 'group'],
  ],
  tag: [['tag'], ['group', 'tag'], ['tag', 'shelf']],
  serial: [['serial']],
}

export interface Index {
  readonly fields: readonly string[]
  readonly unique: boolean
}

export interface TableRelease {
  /** Its place in the model, whatever its name. */
  readonly id: number
  readonly name: string
  readonly formerNames: readonly string[]
  readonly version: number
  readonly style: 'steps' | 'function'
  /** `narrow` lacks the field `note`, and `strict` refuses an unfit `tag`. */
  readonly schema: 'full' | 'narrow' | 'strict' | undefined
  readonly indexes: Readonly<Record<string, Index | null>>
  /** The step to `version` throws for these keys. */
  readonly fault?: { readonly version: number; readonly keys: keyof typeof faultyKeys }
}

export interface Release {
  readonly number: number
  readonly tables: readonly TableRelease[]
  readonly tableBytes: number
}

export const tableCount = 3
export const ampleBytes = 10_000_000
/** About the mean size of a first row, and of an entry in an index. */
const rowBytes = 122
const entryBytes = 27

export function failsFor({ fault }: TableRelease, version: number, key: number): boolean {
  return fault?.version === version && faultyKeys[fault.keys](key)
}

export class Releases {
  readonly #dice: Dice
  /** By table and version. All releases agree on what a version means. */
  readonly #steps: (keyof typeof stepChanges)[][] = Array.from({ length: tableCount }, () => [])
  /** A seed that often does one thing tries its combinations. */
  readonly #renameShare: number
  readonly #usualStep: keyof typeof stepChanges
  #count = 0

  constructor(dice: Dice) {
    this.#dice = dice
    this.#renameShare = dice.oneOf(0, 0.1, 0.6)
    this.#usualStep = dice.oneOf('shelves', 'serials', 'grow')
  }

  /** The correct conversion of a row to the next version. */
  step(id: number, row: Row, key: number): Row {
    const format = row.format + 1
    const trail = 1_000 + ((7 * row.trail + format) % 9_000)
    return { ...row, ...stepChanges[this.#steps[id][format]](row, key), format, trail }
  }

  describe({ number, tables, tableBytes }: Release): string {
    const steps = this.#steps.map((each) => each.slice(2))
    return JSON.stringify({ number, tableBytes, tables, steps })
  }

  /** `rowCounts` has the rows with which each table will be filled. */
  first(rowCounts: readonly number[]): Release {
    const dice = this.#dice
    const tables = rowCounts.map((_, id) => this.#newTable(id))
    const bytesOf = ({ id, indexes }) =>
      rowCounts[id] * (rowBytes + entryBytes * Object.values(indexes).filter(Boolean).length)
    const bytes = tables.reduce((sum, table) => sum + bytesOf(table), 0)
    const tableBytes = dice.oneOf(ampleBytes, Math.round(bytes / dice.oneOf(0.8, 0.88, 0.93, 1)))
    return { number: ++this.#count, tables, tableBytes }
  }

  /** `usedBytes` is the present size of the tables. */
  next(former: Release, usedBytes: number): Release {
    const dice = this.#dice
    const raisesAll = dice.oneOf(false, false, true)
    const tables = former.tables.map((table) => this.#change(table, raisesAll))
    if (tables.length < tableCount && dice.oneOf(false, true)) tables.push(this.#newTable(2))
    const { tableBytes } = dice.oneOf(
      former,
      former,
      { tableBytes: ampleBytes },
      {
        tableBytes: this.#tightLimit(usedBytes),
      },
    )
    return { number: ++this.#count, tables, tableBytes }
  }

  #tightLimit(usedBytes: number): number {
    return Math.round(usedBytes / this.#dice.oneOf(0.7, 0.8, 0.88, 0.93, 0.97, 1, 1.1, 1.3))
  }

  /** Every row can be converted again. */
  fixed(former: Release, tableBytes = former.tableBytes): Release {
    const tables = former.tables.map(({ fault: _, schema, ...table }) => ({
      ...table,
      schema: schema === 'strict' ? 'full' : schema,
    }))
    return { number: ++this.#count, tables, tableBytes }
  }

  #newTable(id: number): TableRelease {
    const schema = this.#dice.oneOf(undefined, undefined, 'full')
    const table = { id, name: `table ${id}`, formerNames: [], version: 1, schema, indexes: {} }
    return this.#changeIndex(this.#changeIndex(table))
  }

  #change(former: TableRelease, isRaised: boolean): TableRelease {
    const dice = this.#dice
    let table = dice.oneOf(false, true, true) ? { ...former, fault: undefined } : former
    if (isRaised || dice.oneOf(false, false, true)) table = this.#raise(table)
    for (let left = dice.oneOf(0, 0, 1, 2); left > 0; left -= 1) table = this.#changeIndex(table)
    if (dice.upTo(4) < 1)
      table = { ...table, schema: dice.oneOf(undefined, 'full', 'narrow', 'strict') }
    if (dice.upTo(1) >= this.#renameShare) return table
    const name = `table ${table.id} of release ${this.#count + 1}`
    return { ...table, name, formerNames: [...table.formerNames, table.name] }
  }

  #raise(table: TableRelease): TableRelease {
    const dice = this.#dice
    const version = table.version + dice.oneOf(1, 1, 1, 2)
    const anyStep = () => dice.oneOf(...Object.keys(stepChanges))
    for (let at = 2; at <= version; at += 1)
      this.#steps[table.id][at] ??= dice.oneOf(this.#usualStep, anyStep(), anyStep())
    const fault = dice.upTo(4) < 1 && { version, keys: dice.oneOf(...Object.keys(faultyKeys)) }
    return { ...table, version, style: dice.oneOf('steps', 'function'), ...(fault && { fault }) }
  }

  /** Adds an index, changes it, removes it, or only ceases to declare it. */
  #changeIndex(table: TableRelease): TableRelease {
    const dice = this.#dice
    const name = dice.oneOf(...Object.keys(indexChoices))
    const { [name]: former, ...others } = table.indexes
    const unique = name === 'serial' && dice.oneOf(false, true, true)
    const index = { [name]: { fields: dice.oneOf(...indexChoices[name]), unique } }
    const change = former ? dice.oneOf(index, { [name]: null }, {}) : index
    return { ...table, indexes: { ...others, ...change } }
  }
}

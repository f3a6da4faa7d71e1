/** Checks or writes one batch of an import. */

import { asPairError } from '../../api/errors.js'
import type { HandlerRun } from '../../api/program.js'
import type {
  CheckAnswer,
  ImportAnswer,
  ImportBatch,
  ImportCounts,
  RowFailure,
  UniqueValues,
} from '../../api/rows.js'
import type { ByteString } from '../../ports/rows.js'
import { isRecord } from '../../tables/checks.js'
import type { Database } from '../../tables/database.js'
import { fitValuesOf, hasNull, keysWith, valuesOf } from '../../tables/index-entries.js'
import { differencesOf, pathOf } from '../../tables/places.js'
import { decodeRow } from '../../tables/rows.js'
import { type DeclaredIndex, hasFields, indexesOf } from '../../tables/schema.js'
import type { Pace } from '../../tables/streamed.js'
import { TableError } from '../../tables/table-error.js'
import { isCurrent, TableRows } from '../../tables/table-rows.js'
import { type ImportedRow, RecordReader } from './records.js'
import { unknownName } from './selection.js'

const maxFrameBytes = 262_144
const maxIgnoredFields = 20

export class RowImport {
  /** Names the schema and `migrate`, if they hang or crash. */
  readonly identity: HandlerRun
  readonly #rows: TableRows
  readonly #indexes: readonly DeclaredIndex[]
  readonly #batch: ImportBatch
  readonly #reader: RecordReader

  /** Throws ConfigError. */
  constructor(database: Database, batch: ImportBatch) {
    const declared = database.schema.get(batch.table)
    if (declared === undefined) throw unknownName('table', batch.table, database.schema.keys())
    this.identity = { kind: 'command', name: '(import)', input: batch.table }
    this.#rows = new TableRows(database, declared)
    this.#indexes = indexesOf(declared)
    this.#batch = batch
    this.#reader = new RecordReader(this.#rows, batch)
  }

  /** For a snapshot. */
  async check(pace: Pace): Promise<CheckAnswer> {
    const rows = this.#rows
    const [keys, unique, ignored]: [string[], UniqueValues[], Set<string>] = [[], [], new Set()]
    const counts = { added: 0, replaced: 0, unchanged: 0 }
    const refusal = rows.database.guard?.refusalOf(this.identity)
    if (refusal) throw new TableError('ERR_HOTPAIR_SUSPECT', refusal)
    let failure: RowFailure | undefined
    for (const record of this.#batch.records) {
      for (let rest = pace.pause(); rest; rest = pace.pause()) await rest
      try {
        const found = rows.database.runGuarded(this.identity, () => this.#reader.read(record))
        const before = rows.find(found.key)
        this.#checkIndexes(found, keys.length, unique)
        keys.push(found.key)
        counts[kindOf(before, found.value)] += 1
        this.#noteIgnored(found, ignored)
      } catch (error) {
        failure = failureOf(error)
        break
      }
    }
    return { count: keys.length, failure, keys, unique, ignored: [...ignored], ...counts }
  }

  /** Runs as a handler. It writes the records from `first` on until one fails, or `hasTime` is false. */
  write(first: number, hasTime: () => boolean): ImportAnswer & ImportCounts {
    const { database } = this.#rows
    const transaction = database.checkWritable()
    const counts = { added: 0, replaced: 0, unchanged: 0 }
    let count = 0
    try {
      for (const record of this.#batch.records.slice(first)) {
        const { key, value } = this.#reader.read(record)
        const before = this.#rows.find(key)
        this.#rows.put(key, value)
        counts[kindOf(before, value)] += 1
        count += 1
        if (transaction.records.length >= maxFrameBytes || !hasTime()) break
      }
      return { count, ...counts }
    } catch (error) {
      // The next frame tries that record again, with all of `limits.transactionBytes`.
      return { count, ...counts, ...(count === 0 && { failure: failureOf(error) }) }
    }
  }

  #checkIndexes({ key, value, row }: ImportedRow, at: number, unique: UniqueValues[]): void {
    const { database, declared, stored: table } = this.#rows
    for (const own of this.#indexes) {
      // An undefined field is not stored.
      if (fitValuesOf(own, row) === undefined)
        this.#rows.checkFields(own, { key, before: this.#rows.find(key) }, decodeRow(value))
      const values = own.isUnique ? valuesOf(own, row, 2) : undefined
      if (values === undefined || hasNull(values)) continue
      const index = table?.indexes.find((each) => hasFields(each, own))
      const isUsable = table && index && isCurrent(database, { table, declared }, index)
      const holders = isUsable ? keysWith(database.store, index, values) : []
      unique.push([at, own.name, values, holders.includes(key) ? '' : (holders[0] ?? '')])
    }
  }

  #noteIgnored({ input, row }: ImportedRow, ignored: Set<string>): void {
    if (input === row || !isRecord(input)) return
    for (const field in input) {
      const [value, stored] = [input[field], Object(row)[field]]
      const isBlank = typeof value === 'string' && value.trim() === ''
      const isLost = stored === undefined && !isBlank && !this.#batch.keys.includes(field)
      const inner = typeof value === 'object' && stored ? differencesOf(value, stored) : []
      const lost = inner.flatMap(({ place, output }) =>
        output === undefined ? `${field}.${pathOf(place)}` : [],
      )
      for (const name of isLost ? [field] : lost)
        if (ignored.size < maxIgnoredFields) ignored.add(name)
    }
  }
}

function kindOf(before: ByteString | undefined, after: ByteString): keyof ImportCounts {
  if (before === undefined) return 'added'
  return before === after ? 'unchanged' : 'replaced'
}

function failureOf(error: unknown): RowFailure {
  const { code, message } = asPairError(error, 'ERR_HOTPAIR_ROW_INVALID')
  return { code, message }
}

/** Checks or writes one batch of an import. */

import { asPairError, PairError } from '../../api/errors.js'
import type { HandlerRun, ReadGuard } from '../../api/program.js'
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
import { Doubts } from './doubts.js'
import { type ImportedRow, RecordReader } from './records.js'
import { unknownName } from './selection.js'

const maxFrameBytes = 262_144
const maxIgnoredFields = 20
const longRecord = 16_384

export class RowImport {
  /** Names the schema and `migrate`, if they hang or crash. */
  readonly identity: HandlerRun
  readonly #rows: TableRows
  readonly #indexes: readonly DeclaredIndex[]
  readonly #batch: ImportBatch
  readonly #reader: RecordReader
  readonly #doubts: Doubts

  /** Throws ConfigError. */
  constructor(database: Database, batch: ImportBatch) {
    const declared = database.schema.get(batch.table)
    if (declared === undefined) throw unknownName('table', batch.table, database.schema.keys())
    this.identity = { kind: 'command', name: '(import)', input: batch.table }
    this.#rows = new TableRows(database, declared)
    this.#indexes = indexesOf(declared)
    this.#batch = batch
    this.#doubts = new Doubts(batch)
    this.#reader = new RecordReader(this.#rows, batch, batch.isDryRun ? this.#doubts : undefined)
  }

  /** For a snapshot. */
  async check(pace: Pace, guard?: ReadGuard): Promise<CheckAnswer> {
    const rows = this.#rows
    const [keys, unique, ignored]: [string[], UniqueValues[], Set<string>] = [[], [], new Set()]
    const counts = { added: 0, replaced: 0, unchanged: 0 }
    const refusal = rows.database.guard?.refusalOf(this.identity)
    if (refusal) throw new TableError('ERR_HOTPAIR_SUSPECT', refusal)
    let failure: RowFailure | undefined
    for (let at = 0; at < this.#batch.records.length; at += 1) {
      for (let rest = pace.pause(); rest; rest = pace.pause()) await rest
      try {
        const found = this.#try(at, guard)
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
    const found = { keys, unique, ignored: [...ignored], doubts: this.#doubts.found }
    return { count: keys.length, failure, ...found, ...counts }
  }

  /** A schema can take seconds to list the faults of a long record, so that is interrupted like a query. */
  #try(at: number, guard: ReadGuard | undefined): ImportedRow {
    const { database } = this.#rows
    const args = this.#batch.records[at] ?? ''
    const read = () => this.#reader.read(at)
    this.#doubts.at = at
    if (guard === undefined || args.length < longRecord)
      return database.runGuarded(this.identity, read)
    const found: ImportedRow[] = []
    const call = { kind: 'query', name: this.identity.name, args } as const
    if (guard.read(call, () => void found.push(read())) === 'done' && found[0]) return found[0]
    database.onInterrupt()
    const text =
      'its check takes over 3/4 of hangAfterMs; make the row smaller, or raise hangAfterMs'
    throw new TableError('ERR_HOTPAIR_ROW_TOO_LARGE', text)
  }

  /**
   * Runs as a handler. It writes the records from `first` on until one fails, or `hasTime` is false.
   * With `mayBeWritten`, a record fails unless it equals the stored row, since it could undo a call.
   */
  write(first: number, hasTime: () => boolean, mayBeWritten = false): ImportAnswer & ImportCounts {
    const { database } = this.#rows
    const transaction = database.checkWritable()
    const counts = { added: 0, replaced: 0, unchanged: 0 }
    let count = 0
    try {
      while (first + count < this.#batch.records.length) {
        const { key, value } = this.#reader.read(first + count)
        const before = this.#rows.find(key)
        if (mayBeWritten && before !== value) throw uncertainError()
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
      if (stored !== undefined && typeof value !== 'object') continue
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

function uncertainError(): PairError {
  const text =
    'this line and some that follow may be written already, which the command of release 0.5.0 cannot tell; ' +
    'look at their rows, and import the rest with a later release of the command, or after 2 minutes'
  return new PairError('ERR_HOTPAIR_IMPORT', text)
}

function failureOf(error: unknown): RowFailure {
  const { code, message } = asPairError(error, 'ERR_HOTPAIR_ROW_INVALID')
  return { code, message }
}

/**
 * Tries this code on the rows of one table, without writing. It reads the live store in slices, and
 * tries a row again if another member changes it afterwards.
 */

import { isDeepStrictEqual } from 'node:util'
import { reasonOf } from '../api/errors.js'
import type { RehearsalFinding } from '../api/service-status.js'
import type { ByteString, RowStore } from '../ports/rows.js'
import { type Catalog, hasMixedRows, type StoredIndex, type StoredTable } from './catalog.js'
import { describeKey, fieldOf } from './checks.js'
import type { Contents } from './contents.js'
import { RowConversion } from './conversion.js'
import { mistakeIn } from './expiry-time.js'
import { checkedValuesOf, fitValuesOf, hasNull, valuesOf } from './index-entries.js'
import { afterAll, decodeKey, successorOf } from './keys.js'
import { type Difference, isEqual, pathOf } from './places.js'
import { recordHeaderBytes } from './records.js'
import { decodeRow, hasNaN, versionOfRow } from './rows.js'
import {
  type DeclaredIndex,
  type DeclaredTable,
  hasFields,
  indexesOf,
  labelOfTable,
  migrationOf,
} from './schema.js'
import { storedOrigin } from './stored-values.js'

const maxShownKeys = 5
const maxMessageLength = 400
/** Bounds the findings of a table whose rows each have other fields. */
const maxFindings = 20
/** The failed rows whose change is noticed. */
const maxWatchedKeys = 1_000
/** Beyond this, another pass over all rows is cheaper. */
const maxChangedKeys = 100_000

/** Rows that lack a default or never expire mislead the new code for as long as they exist. */
const lastingNames = ['schema output', 'schema new expiry']

type Fields = Pick<StoredIndex, 'fields'>
type Finding = RehearsalFinding & { rows: number; keys: string[] }
type Note = Pick<RehearsalFinding, 'kind' | 'isFailure' | 'message'> & { readonly subject?: string }

/** What one pass over the rows has found. */
class Pass {
  /** The next key. Undefined at the end. */
  from: ByteString | undefined
  rows = 0
  converted = 0
  unconverted = 0
  /** Of `converted`, those that have gained a NaN. */
  spoiled = 0
  /** By how much the converted rows grow. */
  rowGrowth = 0
  /** For each of `TableTrial.#indexes`, the size of its entries before and after the conversion. */
  readonly entryBytes: { before: number; after: number }[]
  readonly findings = new Map<string, Finding>()
  /** The keys of failed rows. */
  readonly watched = new Set<ByteString>()
  /** The first row's key by its values, in a space for each unique index. Only during the pass. */
  seen: RowStore | undefined

  constructor(indexCount: number, from: ByteString | undefined) {
    this.from = from
    this.entryBytes = Array.from({ length: indexCount }, () => ({ before: 0, after: 0 }))
  }

  hasReached(key: ByteString): boolean {
    return this.from === undefined || key < this.from
  }
}

export class TableTrial {
  readonly space: number
  readonly #database: Contents
  readonly #declared: DeclaredTable
  readonly #conversion: RowConversion
  /** The stored indexes, and the declared ones. */
  readonly #indexes: readonly Fields[]
  /** The declared indexes that no primary has, or whose entries may change. */
  readonly #examined: readonly DeclaredIndex[]
  /** Whether rows that have the declared version are examined too. */
  readonly #readsAll: boolean
  /** Rows that the last rewrite has left behind cannot be read now either. */
  readonly #isRetry: boolean
  /** A `migrate` without `fromVersion` may be right for the rows of one version, but hardly for several. */
  readonly #isMixed: boolean
  /** Those of `#indexes` in which the conversion changes an entry. */
  readonly #changed = new Set<Fields>()
  readonly #hasNewExpiry: boolean
  /** How many rows the new `expires` has found overdue on this primary. */
  #expiredAtOnce: number | undefined
  #pass: Pass
  /** The last complete pass, which holds while another one runs. */
  #complete: Pass | undefined
  /** Rows that have changed since they were tried. */
  readonly #changedKeys = new Set<ByteString>()
  #needsPass = false

  constructor(database: Contents, declared: DeclaredTable, stored: StoredTable) {
    const own = indexesOf(declared)
    const isConverted = stored.version < declared.version || stored.rewrite !== undefined
    const unique = own.filter((index) => index.isUnique || declared.row)
    const added = newIndexesOf(declared, stored)
    this.space = stored.space
    this.#database = database
    this.#declared = declared
    this.#conversion = new RowConversion(declared, database)
    this.#indexes = [
      ...own,
      ...stored.indexes.filter((each) => !own.some((one) => hasFields(one, each))),
    ]
    this.#hasNewExpiry = hasNewExpiry(database.catalog, declared, stored)
    this.#examined = isConverted ? own : added
    this.#readsAll =
      Boolean(declared.row ?? declared.key) ||
      added.length > 0 ||
      this.#hasNewExpiry ||
      (isConverted && unique.length > 0)
    this.#isRetry = stored.version === declared.version && stored.rewrite?.from === undefined
    this.#isMixed = hasMixedRows(stored, declared)
    this.#pass = new Pass(
      this.#indexes.length,
      database.store.count(stored.space) > 0 ? '' : undefined,
    )
    if (this.#pass.from === undefined) this.#complete = this.#pass
  }

  get hasWork(): boolean {
    return this.#pass.from !== undefined || this.#changedKeys.size > 0
  }

  /** Every row has been tried once. */
  get isComplete(): boolean {
    return this.#complete !== undefined
  }

  /** Every row has been tried as it is now. */
  get isSettled(): boolean {
    return this.isComplete && this.#changedKeys.size === 0
  }

  get rows(): number {
    return this.#result.rows
  }

  get findings(): readonly RehearsalFinding[] {
    const found = [...this.#expiryFindings, ...this.#result.findings.values()]
    return found.map((each) => ({ ...each, keys: [...each.keys] }))
  }

  /** The warnings that still hold once the change serves. */
  get lastingFindings(): readonly RehearsalFinding[] {
    const found = lastingNames.flatMap((name) => this.#result.findings.get(name) ?? [])
    return [...this.#expiryFindings, ...found]
  }

  get #expiryFindings(): readonly RehearsalFinding[] {
    const { name: table, expires } = this.#declared
    const rows = this.#expiredAtOnce
    const message = `the new expires has deleted them at once, because the time in their field ${JSON.stringify(expires?.field)} had passed`
    return rows ? [{ table, kind: 'schema', isFailure: false, rows, keys: [], message }] : []
  }

  onExpiryBegun(countOverdue: () => number): void {
    if (this.#hasNewExpiry) this.#expiredAtOnce ??= countOverdue()
  }

  get hasFailed(): boolean {
    for (const { isFailure } of this.#result.findings.values()) if (isFailure) return true
    return false
  }

  get hasConvertedRow(): boolean {
    return this.#result.converted > 0
  }

  /** Undefined until a row has been tried. */
  get convertsMostRows(): boolean | undefined {
    const { converted, unconverted, spoiled, rows } = this.#result
    const failed = unconverted + spoiled
    if (this.#isRetry || this.#declared.behavesAs04) return true
    return rows === 0 && !this.isComplete ? undefined : failed === 0 || converted - spoiled > failed
  }

  get #result(): Pass {
    return this.#complete ?? this.#pass
  }

  leavesAlone(index: Fields): boolean {
    const known = this.#indexes.find((each) => hasFields(each, index))
    return this.isSettled && known !== undefined && !this.#changed.has(known)
  }

  /** An estimate of the bytes that the declared indexes and, if it is due, the rewrite will add. */
  growthOf(stored: StoredTable, isRewritten: boolean): number {
    const { store } = this.#database
    const { rows, rowGrowth, entryBytes } = this.#result
    const count = store.count(stored.space)
    if (count === 0 || rows === 0) return 0
    let growth = isRewritten ? rowGrowth : 0
    for (const [at, { before, after }] of entryBytes.entries()) {
      const index = stored.indexes.find((each) => hasFields(each, this.#indexes[at] ?? each))
      if (at >= indexesOf(this.#declared).length && index === undefined) continue
      const builtShare = index ? store.count(index.space) / count : 0
      growth += (isRewritten ? after : before) - builtShare * before
    }
    return Math.round((growth * count) / rows)
  }

  /** A row that this code has written itself need not be tried. */
  onChange(key: ByteString, isOwn: boolean): void {
    this.#needsPass ||= this.#pass.watched.has(key) || this.#result.watched.has(key)
    if (isOwn || (!this.isComplete && !this.#pass.hasReached(key))) return
    if (this.#changedKeys.add(key).size <= maxChangedKeys) return
    this.#changedKeys.clear()
    this.#complete = undefined
    this.#beginPass()
  }

  /** Begins another pass if a failed row has changed. Returns whether it has. */
  repeatIfDue(): boolean {
    if (!this.#needsPass || this.#pass.from !== undefined) return false
    this.#beginPass()
    return true
  }

  #beginPass(): void {
    this.close()
    this.#needsPass = false
    this.#pass = new Pass(this.#indexes.length, '')
  }

  /** Tries up to `limit` rows that have changed, and as many further ones. */
  advance(limit: number): void {
    const { store } = this.#database
    let isSpent = this.#database.guard?.beginSlice?.()
    let remaining = limit
    for (const key of this.#changedKeys) {
      if (remaining-- === 0) break
      this.#changedKeys.delete(key)
      const value = store.get(this.space, key)
      if (value !== undefined) this.#try({ key, value, isRepeat: true })
      if (isSpent?.()) break
    }
    const pass = this.#pass
    if (pass.from === undefined) return
    const range = { from: pass.from, to: afterAll, reverse: false }
    const rows = store.scan(this.space, { ...range, limit })
    // Frequent changes must not use up the time of the pass.
    isSpent = this.#database.guard?.beginSlice?.()
    for (let at = 0; at < rows.length; at += 2) {
      const [key = '', value = ''] = [rows[at], rows[at + 1]]
      this.#try({ key, value, isRepeat: false })
      range.from = successorOf(key)
      if (isSpent?.()) break
    }
    pass.from = store.scan(this.space, { ...range, limit: 1 }).length > 0 ? range.from : undefined
    if (pass.from !== undefined) return
    this.#complete = pass
    this.close()
  }

  close(): void {
    this.#pass.seen?.close()
    this.#pass.seen = undefined
  }

  #try(row: TriedRow): void {
    const { version } = this.#declared
    const from = versionOfRow(row.value)
    if (!row.isRepeat) this.#pass.rows += 1
    if (from > version || (from === version && !this.#readsAll)) return
    const migration = migrationOf(this.#declared)
    const refusal = this.#database.guard?.refusalOf(migration)
    if (refusal) return this.#noteUnconverted(row, refusal)
    this.#database.runGuarded(migration, () => {
      const after = from < version ? this.#convert(row) : row.value
      if (after === undefined) return
      if (from === version && this.#declared.row) this.#checkRow(row)
      if (this.#declared.key) this.#checkKey(row)
      if (this.#declared.expires) this.#checkExpiry(row, after)
      if (this.#indexes.length > 0) this.#tryIndexes(row, after)
    })
  }

  #convert(row: TriedRow): ByteString | undefined {
    const { key, value, isRepeat } = row
    try {
      const after = this.#conversion.migrate(key, value, this.#keptNoterOf(row))
      const message = this.#conversion.ambiguityOf(value)
      if (message)
        this.#note(row, { kind: 'migrate', subject: 'version', isFailure: this.#isMixed, message })
      if (hasNaN(after) && !hasNaN(value)) this.#noteNaN(row)
      if (!isRepeat) this.#pass.rowGrowth += after.length - value.length
      if (!isRepeat || !this.hasConvertedRow) this.#pass.converted += 1
      return after
    } catch (error) {
      return void this.#noteUnconverted(row, reasonOf(error))
    }
  }

  /** Arithmetic on a misspelt or missing field throws nothing, and would replace the data for good. */
  #noteNaN(row: TriedRow): void {
    const message = `migrate() of ${labelOfTable(this.#declared)} has returned NaN or an invalid date, which the stored row does not have`
    if (!row.isRepeat) this.#pass.spoiled += 1
    this.#note(row, { kind: 'migrate', subject: 'NaN', isFailure: true, message })
  }

  #noteUnconverted(row: TriedRow, message: string): void {
    const pass = this.#pass
    // In doubt the row counts again, which keeps the former code usable.
    if (!row.isRepeat || (pass.hasReached(row.key) && !pass.watched.has(row.key)))
      pass.unconverted += 1
    this.#note(row, { kind: 'migrate', isFailure: !this.#isRetry, message })
  }

  #checkRow(row: TriedRow): void {
    const { key, value: before } = row
    try {
      const onKept = this.#keptNoterOf(row)
      const after = this.#conversion.encode(
        this.#conversion.checkRow(decodeRow(before), { key, origin: storedOrigin, onKept }),
      )
      if (after === before || isDeepStrictEqual(decodeRow(after), decodeRow(before))) return
      const message =
        "the schema's output differs from the stored row, which handlers get as it is; to store the output, raise the version"
      this.#note(row, { kind: 'schema', subject: 'output', isFailure: false, message })
    } catch (error) {
      const message = `${reasonOf(error)}; allow that in the schema, or raise the version and add a migrate`
      this.#note(row, { kind: 'schema', isFailure: true, message })
    }
  }

  #checkKey(row: TriedRow): void {
    const key = decodeKey(row.key)
    try {
      if (this.#conversion.fitsKey(key)) return
      this.#conversion.checkKey(key)
      throw new Error('the schema changes the stored key, so a write would add another row')
    } catch (error) {
      this.#note(row, { kind: 'schema', subject: 'key', isFailure: true, message: reasonOf(error) })
    }
  }

  /** Older mistakes do not hold every later deployment. */
  #checkExpiry(row: TriedRow, converted: ByteString): void {
    const { expires, row: schema } = this.#declared
    const timeIn = (value: ByteString) => fieldOf(decodeRow(value), expires?.field ?? '')
    const time = timeIn(converted)
    const mistake = mistakeIn(time)
    if (mistake === undefined) return
    const isNew = this.#hasNewExpiry || !isEqual(time, timeIn(row.value))
    const message = `the row would never expire, because its field ${JSON.stringify(expires?.field)} ${mistake}`
    const [subject, isFailure] = [isNew ? 'new expiry' : 'expiry', isNew && schema !== undefined]
    this.#note(row, { kind: 'schema', subject, isFailure, message })
  }

  /** The items of a list count as one row. */
  #keptNoterOf(row: TriedRow): (kept: Difference) => void {
    const noted = new Set<string>()
    return ({ place, output }) => {
      const path = pathOf(place)
      if (!noted.has(path)) this.#noteKept(row, path, output)
      noted.add(path)
    }
  }

  #noteKept(row: TriedRow, path: string, output: unknown): void {
    const field = JSON.stringify(path)
    const message =
      output === undefined
        ? `the schema lacks the stored field ${field}, which is kept; declare it, or remove it in migrate`
        : `the schema would change the stored values of ${path.length > 0 ? `field ${field}` : 'the rows'}, which stay as they are; if they need that, convert them in migrate`
    this.#note(row, { kind: 'schema', subject: `field ${field}`, isFailure: false, message })
  }

  #tryIndexes(row: TriedRow, converted: ByteString): void {
    const oldRow = decodeRow(row.value)
    const newRow = converted === row.value ? oldRow : decodeRow(converted)
    for (const [at, index] of this.#indexes.entries()) {
      const before = valuesOf(index, oldRow, 2)
      const after = newRow === oldRow ? before : valuesOf(index, newRow, 2)
      const sizes = row.isRepeat ? undefined : this.#pass.entryBytes[at]
      if (before !== after) this.#changed.add(index)
      if (sizes === undefined) continue
      sizes.before += recordHeaderBytes + before.length + row.key.length
      sizes.after += recordHeaderBytes + after.length + row.key.length
    }
    const isFailure = this.#declared.row !== undefined
    for (const [at, index] of this.#examined.entries()) {
      try {
        const values = checkedValuesOf(index, newRow)
        if (index.isUnique && !hasNull(values)) this.#checkUnique(row, { index, space: at, values })
      } catch (error) {
        this.#note(row, { kind: 'index', subject: index.name, isFailure, message: reasonOf(error) })
      }
    }
  }

  /** A duplicate that arises after the pass is left to the check of the built index. */
  #checkUnique(
    row: TriedRow,
    { index, space, values }: { index: DeclaredIndex; space: number; values: ByteString },
  ): void {
    const pass = this.#pass
    if (pass.from === undefined) return
    pass.seen ??= this.#database.openStore()
    const other = pass.seen.get(space, values)
    if (other === undefined || other === row.key || this.#valuesNow(index, other) !== values)
      return pass.seen.set(space, values, row.key)
    const isFailure = this.#declared.row !== undefined
    const message = `the row has the values of row ${describeKey(decodeKey(other))} in the unique index ${JSON.stringify(index.name)}`
    if (isFailure && pass.watched.size < maxWatchedKeys) pass.watched.add(other)
    this.#note(row, { kind: 'duplicate', subject: index.name, isFailure, message })
  }

  #valuesNow(index: DeclaredIndex, key: ByteString): ByteString | undefined {
    const value = this.#database.store.get(this.space, key)
    if (value === undefined) return undefined
    const isOld = versionOfRow(value) < this.#declared.version
    try {
      return fitValuesOf(index, decodeRow(isOld ? this.#conversion.migrate(key, value) : value))
    } catch {
      return undefined
    }
  }

  /** A changed row counts only if it is known not to have failed before. Another pass makes that exact. */
  #note({ key, isRepeat }: TriedRow, { subject, message, ...found }: Note): void {
    const note =
      this.#declared.behavesAs04 && found.kind === 'migrate'
        ? { ...found, isFailure: false }
        : found
    const name = `${note.kind} ${subject}`
    for (const pass of new Set([this.#pass, ...(isRepeat ? [this.#result] : [])])) {
      if (isRepeat && !pass.hasReached(key)) continue
      const { findings, watched } = pass
      const known = findings.get(name)
      const isInDoubt = isRepeat && note.isFailure && watched.size >= maxWatchedKeys
      this.#needsPass ||= isInDoubt
      if (
        known
          ? isRepeat && (!note.isFailure || watched.has(key) || isInDoubt)
          : !note.isFailure && findings.size >= maxFindings
      )
        continue
      const finding: Finding = known ?? {
        ...{ table: this.#declared.name, ...note, message: message.slice(0, maxMessageLength) },
        ...{ rows: 0, keys: [] },
      }
      findings.set(name, finding)
      finding.rows += 1
      if (finding.keys.length < maxShownKeys) finding.keys.push(describeKey(decodeKey(key)))
      if (note.isFailure && watched.size < maxWatchedKeys) watched.add(copyOf(key))
    }
  }
}

/** A scanned key is a slice of its whole batch, and would keep that alive. */
function copyOf(key: ByteString): ByteString {
  return Buffer.from(key, 'latin1').toString('latin1')
}

interface TriedRow {
  readonly key: ByteString
  readonly value: ByteString
  /** It has changed since the pass went by. */
  readonly isRepeat: boolean
}

/** The declared indexes that no primary has, or not with their constraint. */
export function newIndexesOf(
  declared: DeclaredTable,
  stored: StoredTable,
): readonly DeclaredIndex[] {
  return indexesOf(declared).filter((own) => {
    const index = stored.indexes.find((each) => hasFields(each, own))
    return !index?.isAdopted || (own.isUnique && !index.isUnique)
  })
}

/** Whether the last primary has not had this `expires`. Before release 0.6.0, only its index shows that. */
export function hasNewExpiry(
  { writer }: Catalog,
  { name, expires }: DeclaredTable,
  stored: StoredTable,
): boolean {
  if (expires === undefined) return false
  const known = writer?.expires
  if (known) return ![name, stored.name].some((each) => fieldOf(known, each) === expires.field)
  return !stored.indexes.some((index) => index.isAdopted && hasFields(index, expires.index))
}

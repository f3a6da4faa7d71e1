/** Converts the rows and keys of one batch with their table's schemas, and words its refusals and doubts. */

import type { ImportBatch } from '../../api/rows.js'
import type { StandardSchema } from '../../api/service.js'
import { type Checked, check, copyOf, fieldOf, isRecord } from '../../tables/checks.js'
import { keyError } from '../../tables/keys.js'
import { isEqual } from '../../tables/places.js'
import { TableError } from '../../tables/table-error.js'
import type { TableRows } from '../../tables/table-rows.js'
import { attempt } from '../../util/attempt.js'
import { type CsvRecord, valueColumnOf } from './cells.js'
import { type Doubts, mayBeDoubted, type Source } from './doubts.js'
import { FieldNames } from './field-names.js'
import { areAllPlain, Fitting, type FittingRules } from './fitting.js'
import { describeUnfit } from './refusals.js'
import { type TypedCells, TypedColumns } from './typed-columns.js'

export interface RowInput extends Pick<FittingRules, 'length' | 'kept' | 'literal'> {
  /** It is changed. */
  readonly input: unknown
  /** Replaces a run of the schema. */
  readonly check?: ((input: unknown) => Checked) | undefined
  /** The values to offer for an empty cell. */
  optionsFor?(cell: string, field: string): readonly unknown[]
}

export class Conversions {
  /** Undefined without a `row` schema. */
  readonly names: FieldNames | undefined
  /** Only a dry run has them. */
  readonly doubts: Doubts | undefined
  readonly #rows: TableRows
  readonly #batch: ImportBatch
  /** Only for CSV. */
  readonly #typed: TypedColumns | undefined

  constructor(rows: TableRows, batch: ImportBatch, doubts: Doubts | undefined) {
    const { row } = rows.declared
    this.names = row && new FieldNames(row)
    this.#typed = row && batch.columns && new TypedColumns(row, batch.decimal)
    this.doubts = doubts
    this.#rows = rows
    this.#batch = batch
  }

  /** Throws `ERR_HOTPAIR_ROW_INVALID`. */
  row(schema: StandardSchema, given: RowInput): Pick<Fitting, 'input' | 'output'> {
    const typed = given.kept ? undefined : this.#typed?.convert(Object(given.input))
    const fitted = typed && attempt(() => this.#fitTyped(schema, given, typed))
    return fitted ?? this.#fit(schema, given)
  }

  /** Throws, or returns undefined, unless the schema takes the converted cells as they are. */
  #fitTyped(schema: StandardSchema, given: RowInput, { input, kept }: TypedCells) {
    let isRefused = false
    const run = (each: unknown) => {
      const checked = check(schema, each)
      isRefused ||= checked.problem !== undefined && checked.fields.some((name) => kept.has(name))
      return checked
    }
    const fitted = this.#fit(schema, { ...given, input, kept, check: run })
    const isStored = (field: string) => isEqual(fieldOf(fitted.output, field), input[field])
    return !isRefused && [...kept].every(isStored) ? fitted : undefined
  }

  #fit(schema: StandardSchema, given: RowInput): Pick<Fitting, 'input' | 'output'> {
    const { input, length, kept, literal, optionsFor } = given
    const empty = optionsFor ? emptyFieldsOf(Object(input), kept) : []
    const run = (each: unknown) => given.check?.(copyOf(each)) ?? check(schema, copyOf(each))
    const first = empty.length > 0 ? undefined : run(input)
    if (first && this.#isPlain(input, first)) return { input, output: first.value }
    const mark = this.#batch.decimal
    const fitting = new Fitting(run, input, {
      schema,
      mark,
      length,
      kept,
      literal,
      isRead: (field) => this.names?.has(field) ?? true,
    })
    for (const field of empty) fitting.offer(field, optionsFor?.(Object(input)[field], field) ?? [])
    const unfit = fitting.run(first)
    if (unfit) {
      const unused = Object.keys(isRecord(input) ? input : {}).filter(
        (each) => !this.names?.has(each),
      )
      const { path } = unfit
      const isLiteral = path.length === 1 && literal?.has(path[0] ?? '')
      const text = describeUnfit(unfit, { label: this.#labelOf(path), mark, unused, isLiteral })
      throw new TableError(
        'ERR_HOTPAIR_ROW_INVALID',
        `the row does not fit ${this.#rows.label}: ${text}`,
      )
    }
    this.#noteDoubts(fitting, (path) => this.sourceOf(path, literal?.has(path[0] ?? '')))
    return fitting
  }

  /** Throws `ERR_HOTPAIR_TABLE_KEY`. */
  key(schema: StandardSchema, input: unknown): unknown {
    const run = (each: unknown) => check(schema, copyOf(each))
    const first = run(input)
    if (this.#isPlain(input, first)) return first.value
    const { decimal: mark } = this.#batch
    const rules = {
      schema,
      mark,
      length: typeof input === 'string' ? input.length : 0,
    }
    const fitting = new Fitting(run, input, rules)
    const unfit = fitting.run(first)
    if (unfit) {
      const text = describeUnfit(unfit, {
        label: this.keySource(unfit.path).label,
        mark,
        unused: [],
      })
      throw keyError(`the key does not fit ${this.#rows.label}: ${text}`)
    }
    this.#noteDoubts(fitting, (path) => this.keySource(path))
    return fitting.output
  }

  /** Notes the doubts of a record whose table has no `row` schema. */
  onUnchecked({ cells, literal, key }: CsvRecord, kept: ReadonlySet<string> | undefined): void {
    const valueColumn = key === undefined ? undefined : valueColumnOf(cells)
    for (const name in cells) {
      const [cell, source] = [cells[name], () => this.sourceOf([name], literal.has(name))]
      if (kept?.has(name)) continue
      if (name === valueColumn) this.doubts?.onValueColumn(cell, source())
      if (typeof cell === 'string') this.doubts?.onText(cell, source)
    }
  }

  sourceOf(path: readonly string[], isLiteral = false): Source {
    const { columns, nulls, quoted, quotesAll = false } = this.#batch
    const quotesText = nulls !== undefined || Boolean(quoted?.length)
    const isCell = columns !== undefined && path.length === 1
    return { label: this.#labelOf(path), isCell, isLiteral, quotesText, quotesAll }
  }

  keySource([part]: readonly string[] = []): Source {
    const { keys, columns } = this.#batch
    return this.sourceOf([keys[Number(part ?? 0)] ?? columns?.[0] ?? 'key'], true)
  }

  #isPlain(input: unknown, checked: Checked): checked is { readonly value: unknown } {
    const selects = this.doubts && mayBeDoubted
    return checked.problem === undefined && areAllPlain(input, checked.value, selects)
  }

  #noteDoubts(fitting: Fitting, sourceOf: (path: readonly string[]) => Source): void {
    const { doubts } = this
    if (doubts)
      fitting.visit((each, path) => doubts.onConversion(each, () => sourceOf(path)), mayBeDoubted)
  }

  #labelOf(path: readonly string[]): string {
    const kind = this.#batch.columns ? 'column' : 'field'
    return path.length === 0 ? '' : `${kind} ${JSON.stringify(nameOfPath(path).slice(0, 200))}`
  }
}

function emptyFieldsOf(cells: Record<string, unknown>, kept: RowInput['kept']): string[] {
  const empty: string[] = []
  for (const field in cells) {
    const cell = cells[field]
    // Only a character outside visible ASCII can be a space.
    if (typeof cell !== 'string' || (cell.charCodeAt(0) > 32 && cell.charCodeAt(0) < 127)) continue
    if (cell.trim() === '' && !kept?.has(field)) empty.push(field)
  }
  return empty
}

/** The items of a list have the same, and so cause one warning. */
function nameOfPath(path: readonly string[]): string {
  if (path.length === 1) return path[0] ?? ''
  return path.map((step, at) => (at > 0 && /^\d+$/.test(step) ? '*' : step)).join('.')
}

/**
 * Encodes the bounds of one table's or index's ranges, and catches the lookups that select other rows
 * than their author has meant. A checked table refuses those, and any other reports each kind once.
 */

import type { RangeOptions } from '../api/tables.js'
import type { ByteString, ScanRange } from '../ports/rows.js'
import { attempt } from '../util/attempt.js'
import { BoundTypes, type Mismatch } from './bound-types.js'
import { check, fieldOf } from './checks.js'
import { endOfValues } from './index-entries.js'
import { encodeField, endOfValue, keyError, typeAt } from './keys.js'
import { type BoundCodec, encodeBound, parseRange } from './ranges.js'
import { type DeclaredIndex, labelOfIndex } from './schema.js'
import type { TableRows } from './table-rows.js'

type Mistake = 'prefix' | 'null' | 'type'

export class RangeRules implements BoundCodec {
  readonly #rows: TableRows
  readonly #index: DeclaredIndex | undefined
  /** Shared by a table and its indexes. */
  readonly #reported: Set<Mistake>
  readonly #types: BoundTypes
  /** Of the range that is being parsed. */
  #space: number | undefined

  constructor(rows: TableRows, index: DeclaredIndex | undefined, reported: Set<Mistake>) {
    this.#rows = rows
    this.#index = index
    this.#reported = reported
    this.#types = new BoundTypes(rows.database)
  }

  forIndex(index: DeclaredIndex): RangeRules {
    return new RangeRules(this.#rows, index, this.#reported)
  }

  /** Throws `ERR_HOTPAIR_TABLE_KEY`. */
  parse(options: RangeOptions<unknown>, space: number | undefined): ScanRange {
    this.#space = space
    return parseRange(options, this)
  }

  bound(value: unknown): ByteString {
    return this.#checkTypes(encodeBound(value, this.#index), value)
  }

  /** Without its last byte, a string or an array is the start of all that continue it. */
  prefix(value: string | readonly unknown[]): ByteString {
    const bound = this.bound(value)
    return this.#index && Array.isArray(value) ? bound : bound.slice(0, -1)
  }

  onUndefinedPrefix(): void {
    this.#onMistake(
      'prefix',
      'prefix is undefined, which selects every row; leave it out to mean that',
    )
  }

  /** Whether a null in `get` finds a row without the field. Those are exempt from `unique`, so none is the one. */
  findsMissingField(): boolean {
    const { row, behavesAs04 } = this.#rows.declared
    if (behavesAs04) return true
    if (this.#index?.isUnique && !row) return false
    this.#onMistake(
      'null',
      'get() has a null, which finds a row that lacks the field; use range() for those',
    )
    return true
  }

  onEndlessNull(count: number): void {
    this.#onMistake(
      'null',
      `get() has a null, and has given up after ${count} rows that lack the field; use range() to go on`,
    )
  }

  #checkTypes(bound: ByteString, value: unknown): ByteString {
    if (this.#space === undefined || this.#reported.has('type')) return bound
    const mismatch = this.#types.findMismatch(this.#space, bound)
    if (mismatch === undefined || this.#isDeclared(mismatch, { bound, value })) return bound
    const { given, stored } = mismatch
    this.#onMistake('type', `a bound has the type ${given}, but the stored values have ${stored}`)
    return bound
  }

  /** Whether the schema would store the value as it is, as in a union of types. */
  #isDeclared(
    { offset, given, example }: Mismatch,
    { bound, value }: { readonly bound: ByteString; readonly value: unknown },
  ): boolean {
    const { key: keySchema, row: rowSchema } = this.#rows.declared
    const index = this.#index
    const values = Array.isArray(value) ? value : [value]
    let place = 0
    for (let end = endOfValue(bound, 0); end <= offset; end = endOfValue(bound, end)) place += 1
    const field = index?.fields[place]
    const schema = field === undefined ? keySchema : rowSchema
    if (schema === undefined) return false
    const tried = index ? values[place] : value
    const row = () => this.#rows.get(example.slice(index ? endOfValues(index, example) : 0))
    const result = check(schema, field === undefined ? tried : { ...Object(row()), [field]: tried })
    if (result.problem !== undefined) return field !== undefined && !result.fields.includes(field)
    const output = field === undefined ? result.value : fieldOf(result.value, field)
    const start = index ? Array.from(values.slice(0, place), encodeField).join('').length : 0
    return attempt(() => typeAt(encodeField(output), offset - start)) === given
  }

  #onMistake(kind: Mistake, problem: string): void {
    const { declared, database, label } = this.#rows
    if (this.#reported.has(kind)) return
    const place = this.#index ? labelOfIndex(declared, this.#index) : label
    const error = keyError(`in ${place}, ${problem}`)
    if (declared.row) throw error
    this.#reported.add(kind)
    database.warn(error)
  }
}

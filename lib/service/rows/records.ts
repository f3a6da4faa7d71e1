/** Turns the records of an imported file into the keys and rows of one table. It writes nothing. */

import { reasonOf } from '../../api/errors.js'
import type { ImportBatch } from '../../api/rows.js'
import type { StandardSchema } from '../../api/service.js'
import type { ByteString } from '../../ports/rows.js'
import { BoundTypes } from '../../tables/bound-types.js'
import { check, describeKey, fieldOf, isRecord } from '../../tables/checks.js'
import { encodeKey, keyError } from '../../tables/keys.js'
import { type Place, stepsOf } from '../../tables/places.js'
import { decodeRow, encodeRow, versionOfRow } from '../../tables/rows.js'
import { runSchema } from '../../tables/stand-ins.js'
import { type Origin, storedOrigin } from '../../tables/stored-values.js'
import { TableError } from '../../tables/table-error.js'
import type { TableRows } from '../../tables/table-rows.js'
import { attempt } from '../../util/attempt.js'
import { fromTagged, tagKey } from '../../web/values.js'
import { InexactJson, parseJson } from '../http/json.js'
import { type CsvRecord, CsvRecords, uneditedColumnsOf } from './cells.js'
import { Conversions, type RowInput } from './conversions.js'
import type { Doubts } from './doubts.js'
import type { FieldNames } from './field-names.js'
import type { Fitting } from './fitting.js'

const lineFields = ['key', 'row', 'version', 'error']

export interface ImportedRow {
  readonly key: ByteString
  readonly value: ByteString
  readonly row: unknown
  /** What the schema was given. */
  readonly input: unknown
}

type Converted = Omit<ImportedRow, 'value'>

export class RecordReader {
  readonly #rows: TableRows
  readonly #batch: ImportBatch
  readonly #types: BoundTypes
  readonly #csv: CsvRecords | undefined
  readonly #conversions: Conversions

  /** Throws ConfigError. */
  constructor(rows: TableRows, batch: ImportBatch, doubts?: Doubts) {
    this.#rows = rows
    this.#batch = batch
    this.#types = new BoundTypes(rows.database)
    this.#csv = batch.columns && new CsvRecords(batch, batch.columns)
    this.#conversions = new Conversions(rows, batch, doubts)
  }

  /** Throws what `set` throws for an invalid row, or `ERR_HOTPAIR_IMPORT`. */
  read(index: number): ImportedRow {
    const rows = this.#rows
    const text = this.#batch.records[index] ?? ''
    const { key, row, input } = this.#csv
      ? this.#ofCells(this.#csv, index, text)
      : this.#ofLine(text)
    if (rows.declared.expires)
      rows.conversion.checkExpiry(row, { key, before: rows.find(key), input })
    return { key, row, input, value: rows.conversion.encode(row) }
  }

  #ofCells(csv: CsvRecords, index: number, { length }: string): Converted {
    const record = csv.at(index)
    if (record === undefined) throw badRecord('its cells do not match the columns')
    const { cells } = record
    const { names } = this.#conversions
    const input = names?.rename(cells) ?? cells
    const literal = input === cells ? record.literal : renamed(record, names)
    const optionsFor = (cell: string, field: string) => csv.optionsFor(cell, literal.has(field))
    const given = { input, length, literal, optionsFor }
    if (record.key === undefined) {
      const converted = this.#withKey(cells, given)
      if (names === undefined) this.#checkStaysText(converted.key, record)
      return converted
    }
    const key = this.#exportedKey(record.key)
    const stored = this.#storedRow(key)
    const kept = stored && uneditedColumnsOf(cells, stored.row)
    if (names === undefined) this.#checkStaysText(key, record, kept)
    if (stored && kept?.size)
      return { key, ...this.#withStored(key, { ...given, kept }, stored.row) }
    const { input: offered, output } = this.#convert(given)
    return { key, row: output, input: offered }
  }

  #convert(given: RowInput): Pick<Fitting, 'input' | 'output'> {
    const schema = this.#rows.declared.row
    return schema ? this.#conversions.row(schema, given) : { ...given, output: given.input }
  }

  /** For a row that has its key in fields. `named` is the row under the file's own names. */
  #withKey(named: unknown, given: RowInput): Converted {
    const { keys } = this.#batch
    const { names } = this.#conversions
    const fields = keys.map((name) =>
      fieldOf(given.input, name) === undefined
        ? (names?.fieldOf(name, Object(named)) ?? name)
        : name,
    )
    const schema = this.#csv ? undefined : this.#rows.declared.row
    const inFile = fields.map((field) => fieldOf(given.input, field))
    let isFirst = true
    // A `preprocess` may set the key in the line itself.
    const run =
      schema &&
      ((line: unknown) => {
        const checked = check(schema, line)
        for (const [at, field] of isFirst ? fields.entries() : [])
          inFile[at] = fieldOf(line, field) ?? inFile[at]
        isFirst = false
        return checked
      })
    const isText = inFile.map((each) => typeof each === 'string')
    const { input, output } = this.#convert(run ? { ...given, check: run } : given)
    // The text of NULL is no key once the schema has got null, or no field, in its place.
    if (fields.some((field, at) => isText[at] && (fieldOf(input, field) ?? null) === null))
      throw keyError('the key is empty or missing')
    const converted = fields.map((field, at) => fieldOf(output, field) ?? inFile[at])
    return { key: this.#keyOf(converted, inFile), row: output, input }
  }

  /** CSV drops types, and holds the schema's output. So a cell that is as exported keeps its stored value. */
  #withStored(key: ByteString, given: RowInput, stored: unknown): Omit<Converted, 'key'> {
    const { conversion, declared } = this.#rows
    const { kept = new Set<string>() } = given
    const cells = Object.entries(Object(given.input))
    if (!isRecord(stored)) {
      const row =
        kept.size === cells.length ? stored : this.#convert({ ...given, kept: undefined }).output
      return { row, input: row }
    }
    // The stored order of the fields makes an unedited row an unchanged one.
    const input = Object.fromEntries([
      ...Object.entries(stored).filter(([field]) => kept.has(field)),
      ...cells.filter(([field]) => !kept.has(field)),
    ])
    const schema = declared.row
    if (schema === undefined) return { row: input, input }
    const has = (place: Place) => kept.has(String(stepsOf(place)[0])) || kept.size === cells.length
    if (kept.size < cells.length)
      this.#convert({ ...given, input, check: checkerOf(schema, { has }) })
    const judge: Origin['judge'] = (differences) =>
      differences.map(({ place }) => (has(place) ? 'stored or unconverted' : 'new'))
    return { row: conversion.checkRow(input, { key, origin: { has, judge } }), input }
  }

  /** Undefined if there is none, or `migrate` fails on it. */
  #storedRow(key: ByteString): { readonly row: unknown } | undefined {
    const { conversion, declared } = this.#rows
    const value = this.#rows.find(key)
    if (value === undefined) return undefined
    const isCurrent = versionOfRow(value) === declared.version
    return attempt(() => ({ row: decodeRow(isCurrent ? value : conversion.migrate(key, value)) }))
  }

  /** For the column `key` of a CSV file. */
  #exportedKey(text: string | null): ByteString {
    const rows = this.#rows
    // A key that the schema has normalized or hashed must not go through it again.
    const schema = rows.declared.key
    const conversions = this.#conversions
    if (schema && text) {
      const asText = attempt(() => encodeKey(text))
      if (asText && rows.find(asText) !== undefined) return asText
      const converted = conversions.key(schema, text)
      return (converted === text && asText) || encodeKey(converted)
    }
    const key = this.#keyOf([text], [text])
    if (text && conversions.doubts && rows.find(key) === undefined)
      conversions.doubts.onText(text, () => conversions.keySource())
    return key
  }

  #ofLine(text: string): Converted {
    const { conversion, declared, label } = this.#rows
    const json = readJson(() => parseJson(text))
    const untag = (value: unknown) =>
      text.includes(tagKey) ? readJson(() => fromTagged(value)) : value
    const { length } = text
    const rename = (row: unknown) => (isRecord(row) && this.#conversions.names?.rename(row)) || row
    if (this.#batch.keys.length > 0) {
      const named = untag(json)
      return this.#withKey(named, { input: rename(named), length })
    }
    if (
      !isRecord(json) ||
      !('key' in json && 'row' in json) ||
      Object.keys(json).some((each) => !lineFields.includes(each))
    )
      throw badRecord(
        'it is not of the form {"key": …, "row": …}; if it is a plain row, name the key\'s field with --key',
      )
    const { version = declared.version } = json
    // Only an export states a version, and its values have been through the schemas.
    const isExported = 'version' in json
    const [given, input] = [untag(json['key']), untag(json['row'])]
    const isStored = !declared.key || (isExported && conversion.fitsKey(given))
    const key = encodeKey(isStored ? given : this.#conversions.key(declared.key, given))
    if (!isExported) return { key, ...this.#replacing(key, { input: rename(input), length }) }
    if (version === declared.version) {
      const origin = exportedOrigin(this.#rows.originOf(key))
      return { key, input, row: conversion.checkRow(input, { key, origin }) }
    }
    if (
      typeof version !== 'number' ||
      !Number.isInteger(version) ||
      version < 1 ||
      version > declared.version
    )
      throw badRecord(
        `its version is ${describeKey(version)}, but that of ${label} is ${declared.version}`,
      )
    const row = decodeRow(conversion.migrate(key, encodeRow(input, version)))
    return { key, row, input: row }
  }

  /** As in `set`, a value that equals that of the replaced row may be a stored one. */
  #replacing(key: ByteString, given: RowInput): Omit<Converted, 'key'> {
    const rows = this.#rows
    const schema = rows.declared.row
    if (schema === undefined || rows.find(key) === undefined) {
      const { input, output } = this.#convert(given)
      return { input, row: output }
    }
    const origin = rows.originOf(key)
    const { input } = this.#convert({ ...given, check: checkerOf(schema, origin) })
    return { input, row: rows.conversion.checkRow(input, { key, origin: rows.originOf(key) }) }
  }

  /** The `key` schema gets the values that the `row` schema has converted, or else those in the file. */
  #keyOf(converted: readonly unknown[], given: readonly unknown[]): ByteString {
    const { declared, stored, label } = this.#rows
    if (given.includes('') || given.includes(undefined) || (this.#csv && given.includes(null)))
      throw keyError('the key is empty or missing')
    const [first, second] = given.length === 1 ? [converted[0], given[0]] : [converted, given]
    const schema = declared.key
    if (schema) {
      const isSame = converted.every((each, at) => each === given[at])
      const found = isSame ? undefined : attempt(() => this.#conversions.key(schema, first))
      return encodeKey(found ?? this.#conversions.key(schema, second))
    }
    const key = encodeKey(first)
    const mismatch = stored && this.#types.findMismatch(stored.space, key)
    if (mismatch === undefined) return key
    throw keyError(
      `the key ${describeKey(first)} has the type ${mismatch.given}, but those of ${label} have ${mismatch.stored}; convert it with the table's key schema`,
    )
  }

  /** Importing an exported CSV file would otherwise turn each number into text. */
  #checkStaysText(key: ByteString, record: CsvRecord, kept?: ReadonlySet<string>): void {
    const { cells } = record
    if (this.#conversions.doubts) this.#conversions.onUnchecked(record, kept)
    const before = this.#rows.find(key)
    if (before === undefined) return
    const row = decodeRow(before)
    if (
      isRecord(row) &&
      Object.keys(cells).every((field) => typeof (fieldOf(row, field) ?? '') === 'string')
    )
      return
    throw badRecord(
      `its cells would replace stored values of other types by text; use JSON Lines, or give ${this.#rows.label} a row schema that converts them`,
    )
  }
}

/** A run of the schema that accepts the stored values which it refuses. */
function checkerOf(schema: StandardSchema, origin: Pick<Origin, 'has'>): RowInput['check'] {
  return (input) => {
    const run = runSchema(schema, input, (place) => origin.has(place))
    return run.problem === undefined ? { value: run.output } : run
  }
}

function renamed(
  { cells, literal }: CsvRecord,
  names: FieldNames | undefined,
): CsvRecord['literal'] {
  const columns = Object.keys(cells).filter((name) => literal.has(name))
  return new Set(columns.map((name) => names?.fieldOf(name, cells) ?? name))
}

/** A field that the schema lacks stays only if the replaced row has it. Otherwise the import warns of it. */
function exportedOrigin(ofReplaced: Origin): Origin {
  return {
    ...storedOrigin,
    judge(differences, trial) {
      const removed = differences.filter(({ output }) => output === undefined)
      const verdicts = ofReplaced.judge(removed, trial).values()
      return differences.map(({ output }) =>
        output === undefined ? (verdicts.next().value ?? 'new') : 'stored or unconverted',
      )
    },
  }
}

function readJson(read: () => unknown): unknown {
  try {
    return read()
  } catch (error) {
    const reason = reasonOf(error).replace(/^are not JSON in UTF-8: /, '')
    throw badRecord(
      error instanceof InexactJson
        ? `its values ${reason}`
        : `it is not one valid JSON value: ${reason}`,
    )
  }
}

function badRecord(problem: string): TableError {
  return new TableError('ERR_HOTPAIR_IMPORT', problem)
}

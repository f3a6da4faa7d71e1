/** Turns the records of an imported file into the keys and rows of one table. It writes nothing. */

import { reasonOf } from '../../api/errors.js'
import type { ImportBatch } from '../../api/rows.js'
import type { ByteString } from '../../ports/rows.js'
import { BoundTypes } from '../../tables/bound-types.js'
import { check, describeKey, fieldOf, isRecord } from '../../tables/checks.js'
import { encodeKey, keyError } from '../../tables/keys.js'
import { decodeRow, encodeRow } from '../../tables/rows.js'
import { type Origin, storedOrigin } from '../../tables/stored-values.js'
import { TableError } from '../../tables/table-error.js'
import type { TableRows } from '../../tables/table-rows.js'
import { fromTagged, tagKey } from '../../web/values.js'
import { InexactJson, parseJson } from '../http/json.js'
import { type Cells, rowOfCells } from './cells.js'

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

  constructor(rows: TableRows, batch: ImportBatch) {
    this.#rows = rows
    this.#batch = batch
    this.#types = new BoundTypes(rows.database)
  }

  /** Throws what `set` throws for an invalid row, or `ERR_HOTPAIR_IMPORT`. */
  read(record: string): ImportedRow {
    const rows = this.#rows
    const { columns, separator = '' } = this.#batch
    const { key, row, input } = columns
      ? this.#ofCells(columns, record.split(separator))
      : this.#ofLine(record)
    if (rows.declared.expires)
      rows.conversion.checkExpiry(row, { key, before: rows.find(key), input })
    return { key, row, input, value: rows.conversion.encode(row) }
  }

  /** Without `keys`, the first column has the key. */
  #ofCells(columns: readonly string[], record: readonly string[]): Converted {
    const { keys } = this.#batch
    if (record.length !== columns.length) throw badRecord('its cells do not match the columns')
    const input: Record<string, string> = {}
    for (let at = keys.length === 0 ? 1 : 0; at < columns.length; at += 1)
      input[columns[at] ?? ''] = record[at] ?? ''
    const schema = this.#rows.declared.row
    const row = schema ? rowOfCells(schema, input) : input
    const key = keys.length === 0 ? this.#keyOf([record[0]], [record[0]]) : this.#keyIn(row, input)
    if (schema === undefined) this.#checkStaysText(key, input)
    return { key, row, input }
  }

  #ofLine(text: string): Converted {
    const { conversion, declared, label } = this.#rows
    const json = readJson(() => parseJson(text))
    const untag = (value: unknown) =>
      text.includes(tagKey) ? readJson(() => fromTagged(value)) : value
    if (this.#batch.keys.length > 0) {
      const input = untag(json)
      const checked = declared.row ? check(declared.row, input) : { value: input }
      if ('value' in checked)
        return { key: this.#keyIn(checked.value, input), row: checked.value, input }
      throw new TableError(
        'ERR_HOTPAIR_ROW_INVALID',
        `the row does not fit ${label}: ${checked.problem}`,
      )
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
    const key = encodeKey(
      isExported && conversion.fitsKey(given) ? given : conversion.checkKey(given),
    )
    if (version === declared.version) {
      const origin = isExported
        ? exportedOrigin(this.#rows.originOf(key))
        : this.#rows.originOf(key)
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

  #keyIn(row: unknown, input: unknown): ByteString {
    const { keys } = this.#batch
    const given = keys.map((field) => fieldOf(input, field))
    return this.#keyOf(
      keys.map((field, at) => fieldOf(row, field) ?? given[at]),
      given,
    )
  }

  /** The `key` schema gets the values that the `row` schema has converted, or else those in the file. */
  #keyOf(converted: readonly unknown[], given: readonly unknown[]): ByteString {
    const { conversion, declared, stored, label } = this.#rows
    if (given.includes('') || given.includes(undefined))
      throw keyError('the key is empty or missing')
    const [first, second] = given.length === 1 ? [converted[0], given[0]] : [converted, given]
    if (declared.key) {
      const checked = check(declared.key, first)
      return encodeKey(checked.problem === undefined ? checked.value : conversion.checkKey(second))
    }
    const key = encodeKey(first)
    const mismatch = stored && this.#types.findMismatch(stored.space, key)
    if (mismatch === undefined) return key
    throw keyError(
      `the key ${describeKey(first)} has the type ${mismatch.given}, but those of ${label} have ${mismatch.stored}; convert it with the table's key schema`,
    )
  }

  /** Importing an exported CSV file would otherwise turn each number into text. */
  #checkStaysText(key: ByteString, cells: Cells): void {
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

/** A field that the schema lacks stays only if the replaced row has it. Otherwise the import warns of it. */
function exportedOrigin(ofReplaced: Origin): Origin {
  return {
    has: storedOrigin.has,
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

/** Turns what a handler or `migrate` gives into the stored bytes of a row. It reads no store. */

import { isDeepStrictEqual, types } from 'node:util'
import { reasonOf } from '../api/errors.js'
import type { ByteString } from '../ports/rows.js'
import { isThenable } from '../util/thenable.js'
import { check, describeKey, fieldOf, withStoredFields } from './checks.js'
import { decodeKey, keyError } from './keys.js'
import { decodeRow, encodeRow, versionOfRow } from './rows.js'
import { type DeclaredTable, labelOfTable } from './schema.js'
import { TableError } from './table-error.js'

interface Target {
  readonly key: ByteString
  /** The row that is replaced. */
  readonly before: ByteString | undefined
  readonly onRestored?: ((field: string) => void) | undefined
}

export class RowConversion {
  readonly #declared: DeclaredTable
  readonly #label: string
  readonly #rowBytes: number

  constructor(declared: DeclaredTable, rowBytes: number) {
    this.#declared = declared
    this.#label = labelOfTable(declared)
    this.#rowBytes = rowBytes
  }

  /** The output of the `key` schema. Throws `ERR_HOTPAIR_TABLE_KEY`. */
  checkKey(key: unknown): unknown {
    const schema = this.#declared.key
    const checked = schema && check(schema, key)
    if (checked?.problem === undefined) return checked ? checked.value : key
    throw keyError(`the key ${describeKey(key)} does not fit ${this.#label}: ${checked.problem}`)
  }

  /** The output of the `row` schema. Throws `ERR_HOTPAIR_ROW_INVALID`. */
  checkRow(input: unknown, { key, before, onRestored }: Target): unknown {
    const schema = this.#declared.row
    if (schema === undefined) return input
    const checked = check(schema, input)
    if (checked.problem !== undefined) {
      const text = `the row ${describeKey(decodeKey(key))} does not fit ${this.#label}: ${checked.problem}`
      throw new TableError('ERR_HOTPAIR_ROW_INVALID', text)
    }
    const stored = () => before && decodeRow(before)
    return withStoredFields(checked.value, { input, stored, onRestored })
  }

  /** A time of another type, such as a date that HTTP has turned into a string, would never expire. */
  checkExpiry(row: unknown, { key, before }: Target): void {
    const field = this.#declared.expires?.field
    if (field === undefined) return
    const time = fieldOf(row, field) ?? 0
    if (typeof time === 'number' || types.isDate(time)) return
    if (before && isDeepStrictEqual(time, fieldOf(decodeRow(before), field))) return
    throw keyError(
      `the row ${describeKey(decodeKey(key))} of ${this.#label} could never expire: its field ${JSON.stringify(field)} must be a date, milliseconds or null, but has the type ${typeof time}`,
    )
  }

  encode(row: unknown): ByteString {
    const value = encodeRow(row, this.#declared.version)
    if (value.length <= this.#rowBytes) return value
    const text = `a row of ${value.length} bytes in ${this.#label} exceeds limits.rowBytes (${this.#rowBytes})`
    throw new TableError('ERR_HOTPAIR_ROW_TOO_LARGE', text)
  }

  /** Set if `migrate` would take this row for one of the previous version. */
  ambiguityOf(value: ByteString): string | undefined {
    const { version, ignoresVersion } = this.#declared
    const from = versionOfRow(value)
    if (!ignoresVersion || from >= version - 1) return undefined
    return `migrate() of ${this.#label} takes no fromVersion, so it cannot tell a row of version ${from} from one of version ${version - 1}; write it as { 2: …, 3: … }`
  }

  /** A row of an earlier version in the declared one. Throws `ERR_HOTPAIR_MIGRATE`. */
  migrate(key: ByteString, before: ByteString, onRestored?: Target['onRestored']): ByteString {
    const { migrate, row: schema } = this.#declared
    const from = versionOfRow(before)
    const ambiguity = schema && this.ambiguityOf(before)
    if (ambiguity) throw new TableError('ERR_HOTPAIR_MIGRATE', ambiguity)
    try {
      const row = migrate?.(decodeRow(before), from, decodeKey(key))
      // An unhandled rejection would end the process.
      if (isThenable(row)) row.then(undefined, () => {})
      return this.encode(this.checkRow(row, { key, before, onRestored }))
    } catch (cause) {
      const text = `migrate() of ${this.#label} failed for a row of version ${from}: ${reasonOf(cause)}`
      throw new TableError('ERR_HOTPAIR_MIGRATE', text, { cause })
    }
  }
}

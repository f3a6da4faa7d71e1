/** Finds the stored key for a method's argument, in a table with a `key` schema (docs/TABLES.md#checked-tables). */

import type { ByteString } from '../ports/rows.js'
import { attempt } from '../util/attempt.js'
import { check, describeKey } from './checks.js'
import type { KnownKeys } from './database.js'
import { encodeKey, keyError } from './keys.js'
import { isEqual } from './places.js'
import type { TableRows } from './table-rows.js'

export class KeyRules {
  readonly #rows: TableRows
  /** The last key that the schema has left alone, since a write usually follows a read of its row. */
  #plainKey: unknown = Number.NaN
  #hasWarned = false

  constructor(rows: TableRows) {
    this.#rows = rows
  }

  forLookup(key: unknown, method: 'get' | 'has' | 'delete'): ByteString {
    const rows = this.#rows
    const { declared, database } = rows
    if (declared.key === undefined) return rows.encodeKey(key)
    if (declared.convertLookups) return this.#forConvertedLookup(key)
    const given = rows.encodeKey(key)
    if (rows.find(given) !== undefined) {
      database.keysOf(declared).lastKey = given
      rows.missedRows?.onKnown(given)
    } else if (declared.convertLookups === undefined) this.#onMiss(key, method)
    return given
  }

  /** Reports a lookup that has missed the row which `set` stores under the same argument. */
  #onMiss(key: unknown, method: 'get' | 'has' | 'delete'): void {
    const rows = this.#rows
    const output = this.#conversionOf(key)
    const converted = output && attempt(() => encodeKey(output.value))
    const value = converted && rows.find(converted)
    if (output === undefined || converted === undefined || value === undefined) return
    const { missedRows } = rows
    if (method !== 'delete' && missedRows?.isWritten(converted)) return
    const error = () =>
      keyError(
        `in ${rows.label}, ${method}() has missed the row that set() stores under the same argument, because only set() and update() convert their key; give the table convertLookups: true, or false if you pass stored keys`,
      )
    const isChanged = () => rows.find(converted) !== value
    if (missedRows && !this.#mayBeStored(key, output.value))
      missedRows.onMissed(converted, method, { error, isChanged })
    if (this.#hasWarned) return
    this.#hasWarned = true
    rows.database.warn(error())
  }

  /** After a change of units, the stored key of one row is often the argument for another. */
  #mayBeStored(key: unknown, output: unknown): boolean {
    if (typeof key === 'string' || typeof key !== typeof output) return false
    return typeof key !== 'object' || !this.#staysAs(output)
  }

  /** A key that the schema refuses finds only a row that is stored under it. */
  #forConvertedLookup(key: unknown): ByteString {
    const rows = this.#rows
    const output = this.#conversionOf(key)
    if (output === undefined) return this.#asStored(rows.encodeKey(key))
    const converted = attempt(() => encodeKey(output.value)) ?? rows.encodeKey(key)
    const given = this.#storedKey(key)
    if (given === undefined) return converted
    if (rows.find(converted) === undefined) return this.#asStored(given)
    // That row is older than the schema, and only this key leads to it.
    if (this.#staysAs(output.value)) return this.#asStored(given)
    if (this.#isListed) throw this.#ambiguityOf(key)
    return converted
  }

  /** Undefined unless the schema makes another key of a lookup's argument. */
  #conversionOf(key: unknown): { readonly value: unknown } | undefined {
    const schema = this.#rows.declared.key
    if (schema === undefined || key === this.#plainKey) return undefined
    const checked = attempt(() => check(schema, key))
    if (checked === undefined || checked.problem !== undefined) return undefined
    // A coercion would turn a caller's missing argument into the key 0.
    const isInvented = key === null || (key === '' && typeof checked.value !== 'string')
    return isInvented || this.#isPlain(key, checked.value) ? undefined : checked
  }

  /** Throws `ERR_HOTPAIR_TABLE_KEY`. */
  forWrite(key: unknown, method: 'set' | 'update'): ByteString {
    const rows = this.#rows
    if (rows.declared.key === undefined) return rows.encodeKey(key)
    const encoded = this.#forCheckedWrite(key)
    if (method === 'set') rows.missedRows?.onSet(encoded)
    else rows.missedRows?.onKnown(encoded)
    return encoded
  }

  #forCheckedWrite(key: unknown): ByteString {
    const rows = this.#rows
    if (key === this.#plainKey) return rows.encodeKey(key)
    let output: unknown
    try {
      output = rows.conversion.checkKey(key)
    } catch (error) {
      const given = this.#storedKey(key)
      if (given !== undefined && rows.conversion.fitsKey(key)) return given
      throw error
    }
    if (this.#isPlain(key, output)) return rows.encodeKey(key)
    const converted = rows.encodeKey(output)
    if (rows.declared.convertLookups === false) return converted
    const given = this.#isListed || this.#foundKey !== undefined ? this.#storedKey(key) : undefined
    if (given === undefined || this.#staysAs(output)) return converted
    // A new number often equals a stored one.
    const isPassedOn = this.#isListed && typeof key !== 'number' && typeof key !== 'bigint'
    if (isPassedOn && rows.find(converted) === undefined) return given
    if (this.#isListed || given === this.#foundKey) throw this.#ambiguityOf(key)
    return converted
  }

  get #isListed(): boolean {
    return this.#known?.isListed === true
  }

  get #foundKey(): ByteString | undefined {
    return this.#known?.lastKey
  }

  get #known(): KnownKeys | undefined {
    return this.#rows.database.knownKeys?.get(this.#rows.declared)
  }

  #isPlain(key: unknown, output: unknown): boolean {
    if (!isEqual(key, output)) return false
    if (typeof key !== 'object') this.#plainKey = key
    return true
  }

  /** Set if a row has `key` as it is, or had it when the handler last found one so. */
  #storedKey(key: unknown): ByteString | undefined {
    const given = attempt(() => encodeKey(key))
    if (given === undefined || given === this.#foundKey) return given
    return this.#rows.find(given) === undefined ? undefined : given
  }

  #asStored(key: ByteString): ByteString {
    const { database, declared } = this.#rows
    if (this.#rows.find(key) !== undefined) database.keysOf(declared).lastKey = key
    return key
  }

  #staysAs(output: unknown): boolean {
    return isEqual(
      output,
      attempt(() => this.#rows.conversion.checkKey(output)),
    )
  }

  #ambiguityOf(key: unknown): Error {
    return keyError(
      `the key ${describeKey(key)} is stored in ${this.#rows.label}, but its schema would change it, so it may mean either row; convert keys in the handler, or set convertLookups: false to look up stored keys and convert every written one`,
    )
  }
}

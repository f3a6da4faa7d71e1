/** Turns what a handler or `migrate` gives into the stored bytes of a row. It reads no store. */

import { reasonOf } from '../api/errors.js'
import type { ByteString } from '../ports/rows.js'
import { attempt } from '../util/attempt.js'
import { isThenable } from '../util/thenable.js'
import { check, checkCopy, describeKey, fieldOf } from './checks.js'
import type { Contents } from './contents.js'
import { inventionIn, mistakeIn } from './expiry-time.js'
import { decodeKey, keyError } from './keys.js'
import { MigrationOrigin } from './migration-origin.js'
import { type Difference, differencesOf, isEqual, labelOfPlace } from './places.js'
import { decodeRow, encodeRow, versionOfRow } from './rows.js'
import { type DeclaredTable, labelOfTable } from './schema.js'
import { isSameTime } from './schema-trial.js'
import { applySchema, type Origin, storedOrigin } from './stored-values.js'
import { TableError } from './table-error.js'

interface Target {
  readonly key: ByteString
  /** The row that is replaced. */
  readonly before: ByteString | undefined
  /** What the schema was given. */
  readonly input: unknown
}

interface Source {
  readonly key: ByteString
  readonly origin: Origin
  /** Gets each stored value that the schema would have changed or removed. */
  readonly onKept?: ((difference: Difference) => void) | undefined
}

export class RowConversion {
  /** How many rows `checkRow` has got that the schema did not take as they were. */
  conversions = 0
  readonly #declared: DeclaredTable
  readonly #label: string
  readonly #database: Pick<Contents, 'limits' | 'guard'>

  constructor(declared: DeclaredTable, database: Pick<Contents, 'limits' | 'guard'>) {
    this.#declared = declared
    this.#label = labelOfTable(declared)
    this.#database = database
  }

  /** The output of the `key` schema. Throws `ERR_HOTPAIR_TABLE_KEY`. */
  checkKey(key: unknown): unknown {
    const schema = this.#declared.key
    const checked = schema && check(schema, key)
    if (checked?.problem === undefined) return checked ? checked.value : key
    throw keyError(`the key ${describeKey(key)} does not fit ${this.#label}: ${checked.problem}`)
  }

  /** Whether a stored key can be an output of the `key` schema. */
  fitsKey(key: unknown): boolean {
    const schema = this.#declared.key
    if (schema === undefined) return true
    const checked = attempt(() => applySchema(schema, key, storedOrigin))
    return checked !== undefined && 'value' in checked && isEqual(checked.value, key)
  }

  /** The output of the `row` schema, with the stored values of `input`. Throws `ERR_HOTPAIR_ROW_INVALID`. */
  checkRow(input: unknown, { key, origin, onKept }: Source): unknown {
    const schema = this.#declared.row
    if (schema === undefined) return input
    const checked = applySchema(schema, input, origin, this.#database.guard)
    if (!('value' in checked)) {
      const text = `the row ${describeKey(decodeKey(key))} does not fit ${this.#label}: ${checked.problem}`
      throw new TableError('ERR_HOTPAIR_ROW_INVALID', text)
    }
    if (!checked.isAsGiven) this.conversions += 1
    if (onKept) for (const difference of checked.kept) onKept(difference)
    return checked.value
  }

  /** Describes the first value of a stored row or key that its schema would refuse or change, except a time stamp. */
  repeatedChangeOf(name: 'key' | 'row', bytes: ByteString): string | undefined {
    const schema = this.#declared[name]
    if (schema === undefined) return undefined
    const stored = name === 'key' ? decodeKey(bytes) : decodeRow(bytes)
    const checked = checkCopy(schema, stored)
    if (checked === undefined) return undefined
    const found = checked.problem === undefined ? differencesOf(stored, checked.value) : []
    const changed = found.find(
      ({ place, output }) => output !== undefined && !isSameTime(place.value, output),
    )
    const detail = checked.problem ?? (changed && labelOfPlace(changed.place))
    if (detail === undefined) return undefined
    return `the ${name} schema of ${this.#label} ${changed ? 'changes' : 'refuses'} its own output (${detail}). A write may then convert a stored value again, and does convert one that you compute from it. Convert values in the handler instead`
  }

  /** Refuses a time that can only be a mistake, unless the row has had it. Throws `ERR_HOTPAIR_TABLE_KEY`. */
  checkExpiry(row: unknown, { key, before, input }: Target): void {
    const field = this.#declared.expires?.field
    if (field === undefined) return
    const time = fieldOf(row, field)
    const mistake = mistakeIn(time)
    if (mistake && !(before && isEqual(time, fieldOf(decodeRow(before), field))))
      throw this.#expiryError(key, mistake)
    this.#checkInvention(row, { key, input })
  }

  #checkInvention(row: unknown, { key, input }: Omit<Target, 'before'>): void {
    const field = this.#declared.expires?.field
    const invention = field && inventionIn(fieldOf(input, field), fieldOf(row, field))
    if (invention) throw this.#expiryError(key, invention)
  }

  #expiryError(key: ByteString, mistake: string): TableError {
    const field = JSON.stringify(this.#declared.expires?.field)
    return keyError(
      `the row ${describeKey(decodeKey(key))} of ${this.#label} has no valid expiry: its field ${field} ${mistake}`,
    )
  }

  encode(row: unknown): ByteString {
    const value = encodeRow(row, this.#declared.version)
    const { rowBytes } = this.#database.limits
    if (value.length <= rowBytes) return value
    const text = `a row of ${value.length} bytes in ${this.#label} exceeds limits.rowBytes (${rowBytes})`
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
  migrate(key: ByteString, before: ByteString, onKept?: Source['onKept']): ByteString {
    const { migrate, row: schema } = this.#declared
    const from = versionOfRow(before)
    const ambiguity = schema && this.ambiguityOf(before)
    if (ambiguity) throw new TableError('ERR_HOTPAIR_MIGRATE', ambiguity)
    const stored = () => decodeRow(before)
    const convert = (row: unknown) => {
      const result = migrate?.(row, from, decodeKey(key))
      // An unhandled rejection would end the process.
      if (isThenable(result)) result.then(undefined, () => {})
      return result
    }
    try {
      const result = convert(stored())
      if (schema === undefined) return this.encode(result)
      const origin = new MigrationOrigin({ schema, result, stored, migrate: convert })
      const row = this.checkRow(result, { key, origin, onKept })
      this.#checkInvention(row, { key, input: result })
      return this.encode(row)
    } catch (cause) {
      const text = `migrate() of ${this.#label} failed for a row of version ${from}: ${reasonOf(cause)}`
      throw new TableError('ERR_HOTPAIR_MIGRATE', text, { cause })
    }
  }
}

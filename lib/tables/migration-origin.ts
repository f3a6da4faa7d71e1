/** Tells which values `migrate` has passed on. It may run several times, so it is tried with other values. */

import { types } from 'node:util'
import type { StandardSchema } from '../api/service.js'
import { attempt } from '../util/attempt.js'
import { isRecord } from './checks.js'
import {
  type Difference,
  type Finder,
  finderOf,
  isEqual,
  isReform,
  type Place,
  withValues,
} from './places.js'
import type { SchemaTrial } from './schema-trial.js'
import { SourceRow } from './source-row.js'
import type { Origin, Verdict } from './stored-values.js'

interface Migration {
  readonly schema: StandardSchema
  /** What `migrate` has returned. */
  readonly result: unknown
  /** A new copy of the stored row. */
  stored(): unknown
  migrate(row: unknown): unknown
}

export class MigrationOrigin implements Origin {
  readonly #migration: Migration
  #known: SourceRow | undefined

  constructor(migration: Migration) {
    this.#migration = migration
  }

  has(place: Place): boolean {
    return (
      this.#source.placesLike(place).length > 0 || this.#source.leavesWith(place.value).length > 0
    )
  }

  passesOn(input: Place): boolean {
    // An equal flag in another field is no sign of a rename.
    return typeof input.value === 'boolean'
      ? this.#source.placesLike(input).length > 0
      : this.has(input)
  }

  judge(differences: readonly Difference[], trial: SchemaTrial): Verdict[] {
    let find: Finder | undefined
    const probe: Finder = (place) => {
      find ??= finderOf(this.#probe(differences))
      return find(place)
    }
    return differences.map((difference) => this.#verdictOf(difference, trial, probe))
  }

  #verdictOf(difference: Difference, trial: SchemaTrial, probe: Finder): Verdict {
    const { place, output } = difference
    const source = this.#source
    const [stored] = source.placesLike(place)
    const isInPlace = stored !== undefined
    if (isInPlace && source.outputsFor(place) === undefined) return 'new'
    if (output === undefined) return stored && source.removes(stored) ? 'stored' : 'new'
    if (!isInPlace && source.leavesWith(place.value).length === 0)
      return source.holdsChangedPartOf(place) ? 'entangled' : 'new'
    // A coercion is the usual case, and needs no further run of `migrate`.
    if (isReform(place.value, output) && trial.isUnconverted(difference)) return 'new'
    if (isInPlace && source.dependsOnOthers(difference, trial)) return 'entangled'
    const other = otherThan(place.value)
    const found = other === undefined ? undefined : probe(place)
    if (isEqual(found, place.value)) return isInPlace ? 'ambiguous' : 'new'
    // Nothing shows whether the former schema has converted the value in its former field.
    return isInPlace ? 'stored or unconverted' : 'ambiguous'
  }

  /** The result of `migrate` for a row that has other values wherever it had one of these. */
  #probe(differences: readonly Difference[]): unknown {
    const source = this.#source
    const groups = differences.flatMap(({ place: { value }, output }) =>
      output === undefined || otherThan(value) === undefined ? [] : [source.leavesWith(value)],
    )
    const values = [...new Set(groups)].flat().map((leaf) => [leaf, otherThan(leaf.value)] as const)
    const { stored, migrate } = this.#migration
    return attempt(() => migrate(withValues(stored(), values)))
  }

  /** The stored row has an earlier format, so the schema is tried on its values in the new one. */
  get #source(): SourceRow {
    if (this.#known) return this.#known
    const { schema, result, stored } = this.#migration
    const row = stored()
    const tried = isRecord(row) && isRecord(result) ? { ...result, ...row } : row
    this.#known = new SourceRow(row, schema, tried)
    return this.#known
  }
}

function otherThan(value: unknown): unknown {
  if (typeof value === 'number') return value + 1 === value ? undefined : value + 1
  if (typeof value === 'bigint') return value + 1n
  if (typeof value === 'string') return `${value}0`
  if (typeof value === 'boolean') return !value
  return types.isDate(value) && value.getTime() ? new Date(value.getTime() + 1) : undefined
}

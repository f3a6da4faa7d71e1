/** Tells which values `migrate` has passed on. It may run several times, so it is tried with other values. */

import { types } from 'node:util'
import type { StandardSchema } from '../api/service.js'
import { attempt } from '../util/attempt.js'
import { isRecord } from './checks.js'
import { type Difference, isEqual, type Place, valueAt, withValues } from './places.js'
import { SourceRow } from './source-row.js'
import type { Origin, Trial, Verdict } from './stored-values.js'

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

  judge(differences: readonly Difference[], trial: Trial): Verdict[] {
    let probed: { readonly row: unknown } | undefined
    const probe = (place: Place) => {
      probed ??= { row: this.#probe(differences) }
      return valueAt(probed.row, place)
    }
    return differences.map((difference) => this.#verdictOf(difference, trial, probe))
  }

  #verdictOf(difference: Difference, trial: Trial, probe: (place: Place) => unknown): Verdict {
    const { place, output } = difference
    const source = this.#source
    const isInPlace = source.placesLike(place).length > 0
    if (isInPlace && source.outputsFor(place) === undefined) return 'new'
    if (output === undefined) return isInPlace ? 'stored' : 'new'
    if (!isInPlace && source.leavesWith(place.value).length === 0)
      return source.holdsChangedPartOf(place) ? 'entangled' : 'new'
    if (trial.onlyReforms(difference)) return 'new'
    if (isInPlace && source.isComputed(difference, trial)) return 'entangled'
    const other = otherThan(place.value)
    const found = other === undefined ? undefined : probe(place)
    if (isEqual(found, place.value)) return isInPlace ? 'ambiguous' : 'new'
    return isInPlace || other === undefined || isEqual(found, other) ? 'stored' : 'ambiguous'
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

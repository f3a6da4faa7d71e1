/** A stored row from which values may have been passed on, and what its own schema would do to them. */

import type { StandardSchema } from '../api/service.js'
import { attempt } from '../util/attempt.js'
import { checkCopy, type Issue, snapshotOf } from './checks.js'
import {
  type Difference,
  descendantsOf,
  digestOf,
  type Finder,
  finderOf,
  isEqual,
  leavesOf,
  type Place,
  rootOf,
  signatureOf,
  withValues,
} from './places.js'
import type { SchemaTrial } from './schema-trial.js'
import { runSchema } from './stand-ins.js'

const maxProbedFields = 32

interface Changes {
  /** By the signature of a value, the digests of what the schema makes of it. */
  readonly outputs: ReadonlyMap<string, ReadonlySet<string>>
  /** The signatures of the values that it refuses, and of the objects in which it misses a field. */
  readonly refused: ReadonlySet<string>
}

export class SourceRow {
  readonly row: unknown
  readonly schema: StandardSchema
  /** The row as the schema gets it, to find out what it changes. */
  readonly #tried: unknown
  #byField: Map<string, Place[]> | undefined
  readonly #byValue = new Map<string, Map<string, Place[]>>()
  readonly #known = new Map<string, boolean>()
  #repeated: SourceRow | undefined
  #find: Finder | undefined
  #leaves: Map<string, Place[]> | undefined
  #changes: Changes | 'unknown' | undefined

  constructor(row: unknown, schema: StandardSchema, tried: unknown = row) {
    this.row = row
    this.schema = schema
    this.#tried = tried
  }

  /** The places with this value, in fields of the same name. */
  placesLike({ field, value }: Place): readonly Place[] {
    this.#byField ??= groupBy(descendantsOf(rootOf(this.row)), (each) => each.field)
    const found =
      this.#byValue.get(field) ??
      groupBy(this.#byField.get(field) ?? [], (each) => digestOf(each.value))
    this.#byValue.set(field, found)
    return found.get(digestOf(value)) ?? []
  }

  /** Whether the row has this value at the very same place. */
  has(place: Place): boolean {
    this.#find ??= finderOf(this.row)
    return isEqual(this.#find(place), place.value)
  }

  /** Whether the schema would change or refuse any of its values. */
  get isChanged(): boolean {
    this.#changes ??= changesOf(this.schema, this.#tried)
    if (this.#changes === 'unknown' || this.#changes.refused.size > 0) return true
    return [...this.#changes.outputs.values()].some((outputs) => !outputs.has(digestOf(undefined)))
  }

  /** The places with this value in any field. It finds no container that has items. */
  leavesWith(value: unknown): readonly Place[] {
    this.#leaves ??= groupBy(leavesOf(rootOf(this.row)), (each) => digestOf(each.value))
    return this.#leaves.get(digestOf(value)) ?? []
  }

  /**
   * The digests of the schema's outputs for a value that it changes or removes, and undefined for one
   * that it leaves alone. They are `unknown` if the row does not fit.
   */
  outputsFor({ field, value }: Place): ReadonlySet<string> | 'unknown' | undefined {
    this.#changes ??= changesOf(this.schema, this.#tried)
    if (this.#changes === 'unknown') return 'unknown'
    return this.#changes.outputs.get(signatureOf(field, value))
  }

  /** Whether the schema removes the stored field at `place`, which it therefore does not know. */
  removes(place: Place): boolean {
    const outputs = this.outputsFor(place)
    if (outputs !== 'unknown') return outputs !== undefined
    // The row no longer fits, but the schema still refuses a symbol in a field that it knows.
    const { field } = place
    if (!this.#known.has(field) && this.#known.size < maxProbedFields) {
      const checked = checkCopy(this.schema, withValues(this.#tried, [[place, Symbol()]]))
      const names = ({ path, branches }: Issue): boolean =>
        path.at(-1) === field || branches.flat().some(names)
      this.#known.set(field, checked?.problem !== undefined && checked.issues.some(names))
    }
    return this.#known.get(field) !== true
  }

  /** Whether the row has this value, and fits its schema although that refuses the value. */
  hasRefused({ field, value }: Place): boolean {
    this.#changes ??= changesOf(this.schema, this.#tried)
    return this.#changes !== 'unknown' && this.#changes.refused.has(signatureOf(field, value))
  }

  /** Whether the schema makes something else of a value in the written row than of the one `here`. */
  dependsOnOthers(
    difference: Difference,
    trial: SchemaTrial,
    here: Place = difference.place,
  ): boolean {
    const outputs = this.outputsFor(here)
    if (typeof outputs !== 'object' || outputs.has(digestOf(difference.output))) return false
    if (!trial.isRandom(difference)) return true
    if (this.schema === trial.schema && here.field === difference.place.field) return false
    // Two random conversions may be the same one.
    this.#repeated ??= new SourceRow(this.row, this.schema, this.#tried)
    const again = this.#repeated.outputsFor(here)
    return typeof again !== 'object' || [...again].some((digest) => outputs.has(digest))
  }

  /** Whether a container has stored values that the schema changes. */
  holdsChangedPartOf(place: Place): boolean {
    return leavesOf(place).some(
      (leaf) =>
        leaf !== place &&
        this.placesLike(leaf).length > 0 &&
        typeof this.outputsFor(leaf) === 'object',
    )
  }
}

function changesOf(schema: StandardSchema, row: unknown): Changes | 'unknown' {
  const run = attempt(() => runSchema(schema, snapshotOf(row), () => true))
  if (run === undefined || run.problem !== undefined) return 'unknown'
  const changes = new Map<string, Set<string>>()
  const note = ({ field, value }: Place, output: unknown) => {
    const signature = signatureOf(field, value)
    changes.set(signature, (changes.get(signature) ?? new Set<string>()).add(digestOf(output)))
  }
  for (const { place, output } of run.differences) {
    note(place, output)
    if (typeof place.value !== 'object' || output === undefined) continue
    // The items of a list that is only sorted stay as they are.
    const outputs = leavesOf({ ...place, value: output })
    const kept = new Set(outputs.map(({ field, value }) => signatureOf(field, value)))
    for (const leaf of leavesOf(place))
      if (!kept.has(signatureOf(leaf.field, leaf.value))) note(leaf, null)
  }
  const refused = run.replaced.map((place) => (place.value === undefined && place.parent) || place)
  return {
    outputs: changes,
    refused: new Set(refused.map(({ field, value }) => signatureOf(field, value))),
  }
}

function groupBy(places: readonly Place[], nameOf: (place: Place) => string): Map<string, Place[]> {
  const groups = new Map<string, Place[]>()
  for (const place of places) {
    const name = nameOf(place)
    const group = groups.get(name) ?? []
    if (group.push(place) === 1) groups.set(name, group)
  }
  return groups
}

/** A stored row from which values may have been passed on, and what its own schema would do to them. */

import type { StandardSchema } from '../api/service.js'
import { attempt } from '../util/attempt.js'
import {
  type Difference,
  descendantsOf,
  digestOf,
  leavesOf,
  type Place,
  rootOf,
  signatureOf,
} from './places.js'
import { runSchema } from './stand-ins.js'
import type { Trial } from './stored-values.js'

interface Changes {
  /** By the signature of a value, the digests of what the schema makes of it. */
  readonly outputs: ReadonlyMap<string, ReadonlySet<string>>
  /** The digests of the values that it refuses, and of the objects in which it misses a field. */
  readonly refused: ReadonlySet<string>
}

export class SourceRow {
  readonly row: unknown
  readonly schema: StandardSchema
  /** The row as the schema gets it, to find out what it changes. */
  readonly #tried: unknown
  #byField: Map<string, Place[]> | undefined
  readonly #byValue = new Map<string, Map<string, Place[]>>()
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

  /** Whether the row has this value, and fits its schema although that refuses the value. */
  hasRefused({ value }: Place): boolean {
    this.#changes ??= changesOf(this.schema, this.#tried)
    return this.#changes !== 'unknown' && this.#changes.refused.has(digestOf(value))
  }

  /** Whether the schema makes something else of a value in the written row than of the one `here`. */
  isComputed(difference: Difference, trial: Trial, here: Place = difference.place): boolean {
    const outputs = this.outputsFor(here)
    if (typeof outputs !== 'object' || outputs.has(digestOf(difference.output))) return false
    return !trial.isRandom(difference)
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
  const run = attempt(() => runSchema(schema, row, () => true))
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
  const refused = run.replaced.map(({ value, parent }) =>
    value === undefined ? parent?.value : value,
  )
  return { outputs: changes, refused: new Set(refused.map(digestOf)) }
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

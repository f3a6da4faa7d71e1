/**
 * Finds the field for a column whose name differs in case or spacing. A Standard Schema does not list
 * its fields, so it is given an object that notes which ones it reads.
 */

import type { StandardSchema } from '../../api/service.js'
import { looseNameOf } from '../../operator/text/cells.js'
import { check, copyOf } from '../../tables/checks.js'
import { attempt } from '../../util/attempt.js'

/** A library reads these to learn what kind of object it has. */
const builtIn: readonly string[] = ['then', 'catch', 'constructor', 'toJSON', '__proto__']

type Row = Record<string, unknown>

export class FieldNames {
  readonly #schema: StandardSchema
  readonly #fields = new Set<string>()
  /** Null if several fields have that form. */
  readonly #byLooseName = new Map<string, string | null>()
  /** The schema may choose its fields by the value of one. */
  readonly #mayBeUnion: boolean

  constructor(schema: StandardSchema) {
    this.#schema = schema
    this.#learn({})
    this.#mayBeUnion = this.#fields.size === 1
  }

  /** Whether the schema is known to read the field `name`. */
  has(name: string): boolean {
    return this.#fields.has(name)
  }

  /** The name under which the schema gets the column `name` of `row`. */
  fieldOf(name: string, row: Row): string {
    const field = this.#fields.has(name) ? undefined : this.#byLooseName.get(looseNameOf(name))
    return field && !Object.hasOwn(row, field) ? field : name
  }

  /** Returns `row` itself if it has no such column. */
  rename(row: Row): Row {
    let isKnown = true
    for (const name in row) isKnown &&= this.#fields.has(name)
    if (isKnown) return row
    if (this.#mayBeUnion) this.#learn(Object(copyOf(this.#renamed(row))))
    return this.#renamed(row)
  }

  #renamed(row: Row): Row {
    const entries = new Map<string, unknown>()
    for (const name in row) {
      const field = this.fieldOf(name, row)
      entries.set(entries.has(field) ? name : field, row[name])
    }
    return Object.fromEntries(entries)
  }

  #learn(row: Row): void {
    // A schema may list the row's own keys, so reading those says nothing.
    const note = (name: string | symbol) => {
      if (typeof name !== 'string' || Object.hasOwn(row, name) || builtIn.includes(name)) return
      if (this.#fields.has(name)) return
      const loose = looseNameOf(name)
      this.#fields.add(name)
      this.#byLooseName.set(loose, this.#byLooseName.has(loose) ? null : name)
    }
    const watched = new Proxy(row, {
      get: (_, name) => note(name) ?? Reflect.get(row, name),
      has: (_, name) => note(name) ?? Reflect.has(row, name),
    })
    attempt(() => check(this.#schema, watched))
  }
}

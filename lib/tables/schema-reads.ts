/** Finds out which fields of a row a schema reads, and which it only sets. See `schema-trial.ts`. */

import type { StandardSchema } from '../api/service.js'
import { attempt } from '../util/attempt.js'
import { check, checkCopy, isRecord, snapshotOf } from './checks.js'
import {
  childOf,
  childrenOf,
  finderOf,
  idOf,
  isEqual,
  type Place,
  pathOf,
  rootOf,
  typeOf,
  withValues,
} from './places.js'
import { commonInputs, hintsIn } from './stand-in-guesses.js'

/** The IDs of those fields that the schema sets without asking for them by name, and so does not convert. */
export function unreadOf(
  schema: StandardSchema,
  row: unknown,
  places: readonly Place[],
): ReadonlySet<string> {
  const fields = places.filter(({ step, parent }) => parent && typeof step === 'string')
  const values = fields.map((place) => [place, place.value] as const)
  const copy = snapshotOf(withValues(row, values))
  const find = finderOf(copy)
  const owners = fields.map(({ parent }) => parent && find(parent))
  const unread = new Set(fields.map(idOf))
  const checked = attempt(() => {
    for (const [at, place] of fields.entries()) {
      const get = () => {
        unread.delete(idOf(place))
        return snapshotOf(place.value)
      }
      const set = (value: unknown) =>
        Object.defineProperty(owners[at], place.step, { value, enumerable: true, writable: true })
      // A schema that copies unknown fields must not find it.
      Object.defineProperty(owners[at], place.step, { get, set, enumerable: false })
    }
    return check(schema, copy)
  })
  if (checked === undefined || checked.problem !== undefined) return new Set()
  const findOutput = finderOf(checked.value)
  // This reads a field that the schema has only passed on.
  const set = fields.filter((place) => findOutput(place) !== undefined)
  return new Set(set.map(idOf).filter((id) => unread.has(id)))
}

export interface Reads {
  /** The fields that the schema asks for, and that the row lacks. */
  readonly missing: readonly Place[]
  /** What the schema reads in a copy of an object does not show. */
  mayCopy(place: Place): boolean
  /** Whether it takes this object and asks for none of its fields, as when it replaces it by a default. */
  ignores(place: Place): boolean
}

export function readsOf(schema: StandardSchema, row: unknown): Reads {
  const missing = new Map<string, Place>()
  const copied = new Set<string>()
  const [taken, read] = [new Set<string>(), new Set<string>()]
  // ArkType copies every object, but with its getters.
  const keepsGetters = Reflect.get(schema['~standard'], 'vendor') === 'arktype'
  const watch = (place: Place): unknown => {
    const { value } = place
    if (typeof value !== 'object') return value
    const parts = childrenOf(place).map(
      (child) => [childOf(rootOf(value), child.step, child.value), watch(child)] as const,
    )
    const copy = withValues(value, parts)
    if (!isRecord(copy)) return copy
    const note = (field: string | symbol) => {
      // Libraries ask for `then` to recognize a promise.
      if (typeof field !== 'string' || field === 'then') return field
      read.add(pathOf(place))
      if (typeof copy[field] === 'object') taken.add(pathOf(childOf(place, field, undefined)))
      if (copy[field] !== undefined) return field
      const child = childOf(place, field, undefined)
      missing.set(idOf(child), child)
      return field
    }
    return new Proxy(copy, {
      get: (target, field) => Reflect.get(target, note(field)),
      has: (target, field) => Reflect.has(target, note(field)),
      ownKeys: (target) => {
        if (!keepsGetters) copied.add(pathOf(place))
        return Reflect.ownKeys(target)
      },
    })
  }
  // `structuredClone` throws for a proxy.
  const checked = attempt(() => check(schema, watch(rootOf(snapshotOf(row)))))
  const hasFailed = checked === undefined || checked.problem !== undefined
  return {
    missing: [...missing.values()],
    mayCopy: (place) => hasFailed || copied.has(pathOf(place)),
    ignores: (place) => taken.has(pathOf(place)) && !read.has(pathOf(place)),
  }
}

/**
 * Whether the schema takes one of the `missing` fields and leaves it out, so that no stored row shows if it was given.
 * `inDoubt` is the answer for a field in which it accepts no sample.
 */
export function dropsAny(
  schema: StandardSchema,
  row: unknown,
  { missing, inDoubt = true }: { readonly missing: readonly Place[]; readonly inDoubt?: boolean },
): boolean {
  const kinds = new Map(missing.map((place) => [pathOf(place), place]))
  return [...kinds.values()].some((place) => {
    const [run] = runsWith(schema, row, place)
    return run ? (finderOf(run.output)(place) ?? undefined) === undefined : inDoubt
  })
}

/** Whether the schema gives a field one value, whatever it accepts there. If `isRead`, that must be one type or nothing. */
export function overwrites(
  schema: StandardSchema,
  row: unknown,
  { place, isRead }: { readonly place: Place; readonly isRead: boolean },
): boolean {
  const outputWith = (value: unknown) =>
    finderOf(Object(checkCopy(schema, withValues(row, [[place, value]]))).value)(place)
  const set = outputWith(place.value)
  if (typeof place.value !== 'boolean' && !isEqual(set, outputWith(undefined))) return false
  const types = new Set(place.value === null ? [] : [typeOf(place.value)])
  for (const { input, output } of runsWith(schema, row, place)) {
    types.add(typeOf(input))
    if (!isEqual(set, finderOf(output)(place)) || (isRead && types.size > 1)) return false
  }
  return true
}

/** The runs with some values that the schema accepts at `place`. */
function* runsWith(
  schema: StandardSchema,
  row: unknown,
  place: Place,
): Generator<{ readonly input: unknown; readonly output: unknown }> {
  const inputs = new Set([...commonInputs, 'on', 'yes', 'true', false, new Date(0), [], {}])
  let hasHints = false
  for (const input of inputs) {
    const checked = checkCopy(schema, withValues(row, [[place, input]]))
    if (checked === undefined) continue
    if (checked.problem === undefined) yield { input, output: checked.value }
    else if (!hasHints)
      for (const hint of hintsIn(checked.issues[0]?.message ?? '')) inputs.add(hint)
    hasHints ||= checked.problem !== undefined
  }
}

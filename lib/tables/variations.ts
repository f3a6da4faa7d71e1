/** Other values for the fields of a row, to show what a schema computes from them. See `schema-trial.ts`. */

import { types } from 'node:util'
import type { StandardSchema } from '../api/service.js'
import { attempt } from '../util/attempt.js'
import { check, isRecord } from './checks.js'
import { childOf, childrenOf, finderOf, idOf, type Place, rootOf, withValues } from './places.js'
import { type Patch, wordsIn } from './stand-in-guesses.js'

/** A schema may count up to a number, or through the days up to a date. */
const far = 100_000
const farDate = new Date('2100-01-01')
const maxChoices = 8

/** Patches that cross a threshold, remove or fill a value, empty a list, or choose another word of an enum. */
export function* variationsOf(
  schema: StandardSchema,
  row: unknown,
  leaves: readonly Place[],
): Generator<Patch> {
  const patchOf = (otherFor: (leaf: Place) => unknown): Patch =>
    leaves.map((leaf) => [leaf, otherFor(leaf)] as const).filter(([, other]) => other !== undefined)
  for (const bound of [0, 1, far, -1]) yield patchOf(({ value }) => boundFor(value, bound))
  for (const digit of '019') yield patchOf(({ value }) => withDigits(value, digit))
  for (const blank of [undefined, null]) yield leaves.map((leaf) => [leaf, blank])
  const lists = new Set(leaves.map(listAround))
  yield [...lists].flatMap((list) => (list ? [[list, []] as const] : []))

  const refused = withValues(
    row,
    patchOf(({ value }) => (typeof value === 'string' ? '\0' : undefined)),
  )
  const checked = attempt(() => check(schema, refused))
  const issues = checked?.problem === undefined ? [] : checked.issues
  const choices = new Map(issues.map(({ path, message }) => [path.at(-1), wordsIn(message)]))
  for (let at = 0; at < maxChoices; at += 1) yield patchOf(({ field }) => choices.get(field)?.[at])
}

/** Another value of the same format, for a schema that refuses a distant one. */
export function shifted(value: unknown): unknown {
  if (typeof value === 'number') return value + 1
  if (typeof value !== 'string') return undefined
  return value.replace(/[a-e1-8]/i, (found) => String.fromCharCode(found.charCodeAt(0) + 1))
}

/** Text that has more items, whichever separator a schema splits it at. */
export function withMoreItems(value: unknown): unknown {
  return typeof value === 'string' ? `${value},1;2 3|4\n5\t6/7:8` : undefined
}

/** The IDs of those fields that the schema sets without asking for them by name, and so does not convert. */
export function unreadOf(
  schema: StandardSchema,
  row: unknown,
  places: readonly Place[],
): ReadonlySet<string> {
  const fields = places.filter(({ step, parent }) => parent && typeof step === 'string')
  const copy = withValues(
    row,
    fields.map((place) => [place, place.value]),
  )
  const find = finderOf(copy)
  const owners = fields.map(({ parent }) => parent && find(parent))
  const unread = new Set(fields.map(idOf))
  const checked = attempt(() => {
    for (const [at, place] of fields.entries()) {
      const get = () => {
        unread.delete(idOf(place))
        return place.value
      }
      // A schema that copies unknown fields must not find it.
      Object.defineProperty(owners[at], place.step, { get, enumerable: false })
    }
    return check(schema, copy)
  })
  if (checked === undefined || checked.problem !== undefined) return new Set()
  const isSet = finderOf(checked.value)
  return new Set(
    fields.flatMap((place) =>
      unread.has(idOf(place)) && isSet(place) !== undefined ? [idOf(place)] : [],
    ),
  )
}

export interface Reads {
  /** The IDs of the fields that the schema asks for, and that the row lacks. */
  readonly missing: ReadonlySet<string>
  /** False if the schema lists an object's fields, after which it may read any in a copy. */
  readonly isComplete: boolean
}

export function readsOf(schema: StandardSchema, row: unknown): Reads {
  const missing = new Set<string>()
  let isListed = false
  const watch = (place: Place): unknown => {
    const { value } = place
    if (typeof value !== 'object') return value
    const parts = childrenOf(place).map(
      (child) => [childOf(rootOf(value), child.step, child.value), watch(child)] as const,
    )
    const copy = withValues(value, parts)
    if (!isRecord(copy)) return copy
    const note = (field: string | symbol) => {
      if (typeof field === 'string' && copy[field] === undefined)
        missing.add(idOf(childOf(place, field, undefined)))
      return field
    }
    return new Proxy(copy, {
      get: (target, field) => Reflect.get(target, note(field)),
      has: (target, field) => Reflect.has(target, note(field)),
      getOwnPropertyDescriptor: (target, field) =>
        Reflect.getOwnPropertyDescriptor(target, note(field)),
      ownKeys: (target) => {
        isListed = true
        return Reflect.ownKeys(target)
      },
    })
  }
  const checked = attempt(() => check(schema, watch(rootOf(row))))
  return { missing, isComplete: !isListed && checked !== undefined && !checked.problem }
}

function boundFor(value: unknown, bound: number): unknown {
  if (typeof value === 'bigint') return BigInt(bound)
  if (types.isDate(value)) return new Date(bound === far ? farDate : bound)
  if (typeof value === 'number') return bound
  if (value === null && bound === 1) return bound
  const isText = typeof value === 'string' || value === null
  return isText && bound <= 1 ? (bound < 0 ? 'a' : '') : undefined
}

/** Text that a schema parses mostly stays valid with other numbers. */
function withDigits(value: unknown, digit: string): string | undefined {
  if (typeof value !== 'string' || !/\d/.test(value)) return undefined
  return value.replace(/\d+/g, ({ length }) => (length > 4 ? digit : digit.repeat(length)))
}

function listAround({ parent }: Place): Place | undefined {
  return parent && (Array.isArray(parent.value) ? parent : listAround(parent))
}

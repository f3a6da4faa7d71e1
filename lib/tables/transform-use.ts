/** Finds out whether one function of a schema uses a value. In doubt, it does. See `schema-stages.ts`. */

import type { StandardSchema } from '../api/service.js'
import { attempt } from '../util/attempt.js'
import { check, copyOf, isRecord } from './checks.js'
import { type FormulaNames, namesInFormula } from './formula-source.js'
import {
  childrenOf,
  finderOf,
  idOf,
  isEqual,
  outermostOf,
  type Place,
  pathOf,
  stepsOf,
  withValues,
} from './places.js'
import { overwrites, unreadOf } from './schema-reads.js'
import { tokensOf } from './source-scan.js'

const normalizing = /^\(?(\w+)\)?\s*=>\s*\1(\.(trim|toLowerCase|toUpperCase|normalize)\(\w*\))+$/

/** A function in a schema's definition, as a schema of its own. */
export class Transform implements StandardSchema {
  readonly '~standard': StandardSchema['~standard']
  /** It only changes the case or spacing of text. */
  readonly isNormalizer: boolean
  readonly source: string
  readonly #names = new Map<string, FormulaNames | undefined>()

  constructor(written: unknown, run: (value: unknown) => unknown, isNormalizer = false) {
    this.source = String(written)
    this.isNormalizer = isNormalizer || normalizing.test(this.source)
    this['~standard'] = { validate: (value) => ({ value: run(value) }) }
  }

  /** See `namesInFormula`. */
  namesFor(field: Place): FormulaNames | undefined {
    const name = String(outermostOf(field).step)
    if (!this.#names.has(name)) this.#names.set(name, namesInFormula(this.source, name))
    return this.#names.get(name)
  }

  /** Whether it may compute `field` from `input`. Both are places in `value`, where `input` may be missing. */
  mayUse(value: unknown, input: Place, field: Place): boolean {
    const [name] = stepsOf(input)
    if (this.source === '' || name === undefined) return true
    const possible = this.namesFor(field)?.possible
    if (possible && !possible.has(String(name))) return false
    const usual = finderOf(outputOf(this, copyOf(value)))(field)
    const givesSame = (other: unknown) => isEqual(usual, finderOf(outputOf(this, other))(field))
    const filled = withValues(value, [[input, input.value ?? null]])
    return !attempt(() => isUnread(this, { value: filled, places: [input] }, givesSame))
  }

  /** Whether it asks for this field by name. */
  reads(value: unknown, field: Place): boolean {
    if (this.source === '' || field.value === undefined || typeof field.step !== 'string')
      return false
    return !discards(this.source, field) && !unreadOf(this, value, [field]).has(idOf(field))
  }

  /** Whether its source gives the field another value than `row.field`. */
  maySet(field: string): boolean {
    const tokens = tokensOf(this.source)
    return tokens.some(
      (each, at) =>
        each === field && /^[:=]$/.test(tokens[at + 1] ?? '') && tokens[at + 4] !== field,
    )
  }
}

/** Whether it passes each place on without reading it, or sets it whatever it holds. */
export function ignoresAll(
  transform: Transform,
  value: unknown,
  places: readonly Place[],
): boolean {
  if (places.some(({ parent }) => !parent)) return /^\(\s*\)\s*=>/.test(transform.source)
  const find = finderOf(outputOf(transform, copyOf(value)))
  const stays = (place: Place) => isEqual(place.value, find(place))
  const given = places.filter((place) => place.value !== undefined)
  const [passed, set] = [given.filter(stays), given.filter((place) => !stays(place))]
  const passesOn = (input: unknown) => outputOf(transform, input) !== undefined
  if (passed.length > 0 && !isUnread(transform, { value, places: passed }, passesOn)) return false
  if (passed.length === places.length) return true
  return [set.map(outermostOf), set].some((each) => attempt(() => setsAll(transform, value, each)))
}

function setsAll(transform: Transform, value: unknown, places: readonly Place[]): boolean {
  const find = finderOf(outputOf(transform, copyOf(value)))
  const givesSame = (input: unknown) => {
    const other = finderOf(outputOf(transform, input))
    return places.every((place) => isEqual(find(place), other(place)))
  }
  const byPath = new Map(places.map((place) => [pathOf(place), place]))
  // This value shows most uses in a copy of the row, which no getter sees.
  const opaque = new Proxy({}, { get: () => fail() })
  const opaqueValues = places.map((place) => [place, opaque] as const)
  return (
    isUnread(transform, { value, places }, givesSame) &&
    givesSame(withValues(copyOf(value), opaqueValues)) &&
    [...byPath.values()].every((place) =>
      overwrites(transform, copyOf(value), { place, isRead: false }),
    )
  )
}

/** `run` gets a value that hides the places. A function that reads no other field has replaced the whole object, as by a default. */
function isUnread(
  { source }: Transform,
  { value, places }: { readonly value: unknown; readonly places: readonly Place[] },
  run: (input: unknown) => boolean,
): boolean {
  if (places.some(({ step }) => typeof step !== 'string' || mentionsRead(source, step)))
    return false
  const copy = copyOf(value)
  const find = finderOf(copy)
  const mayRead = new Map(places.map((place) => [idOf(place), discards(source, place)]))
  const owners = new Map(places.map(({ parent }) => [parent && find(parent), parent]))
  const unread = new Set(owners.keys())
  for (const [owner, parent] of owners) {
    if (!isRecord(owner) || parent === undefined) return false
    for (const place of childrenOf({ ...parent, value: owner })) {
      const isHidden = mayRead.has(idOf(place))
      const get = () => {
        if (isHidden) return mayRead.get(idOf(place)) ? undefined : fail()
        unread.delete(owner)
        return place.value
      }
      const set = (next: unknown) =>
        Object.defineProperty(owner, place.step, { value: next, enumerable: true, writable: true })
      Object.defineProperty(owner, place.step, { get, set, enumerable: !isHidden })
    }
  }
  return run(copy) && unread.size === 0
}

/** `.field` or `['field']`, unless it is assigned to. */
function mentionsRead(source: string, field: string): boolean {
  return [`.${field}`, `['${field}']`, `["${field}"]`].some((access) =>
    source
      .split(access)
      .slice(1)
      .some((after) => !/^([\w$]|\s*=[^=])/.test(after)),
  )
}

/** As `({ total, ...rest }) =>` does, if it never uses `total`. */
function discards(source: string, { parent, step }: Place): boolean {
  const [, names = '', body = ''] = /^\(\s*\{([\w$\s,:.]*)\}(.*)/s.exec(source) ?? []
  const pairs = names.split(',').map((each) => each.split(':').map((name) => name.trim()))
  const variable = pairs.find(([name]) => name === step)?.at(-1)
  const words: string[] = body.replace(/[{,]\s*[\w$]+:/g, ' ').match(/[\w$]+/g) ?? []
  return parent?.parent === undefined && variable !== undefined && !words.includes(variable)
}

function fail(): never {
  throw new Error('the schema has used the value')
}

export function outputOf(schema: StandardSchema, value: unknown): unknown {
  const checked = check(schema, value)
  if (checked.problem !== undefined) throw new Error(checked.problem)
  return checked.value
}

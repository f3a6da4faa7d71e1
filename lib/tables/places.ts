/** Walks the values in a row, compares them with a schema's output, and replaces them. */

import { isDeepStrictEqual, types } from 'node:util'
import { attempt } from '../util/attempt.js'
import { fieldOf, isRecord } from './checks.js'
import { encodeRow } from './rows.js'

/** A field's name, or a position among `itemsOf`. */
export type Step = string | number

/** A value, and where it is in a row. */
export interface Place {
  readonly value: unknown
  /** The nearest field's name, which the items of a list share. Empty for the row itself. */
  readonly field: string
  readonly step: Step
  readonly parent: Place | undefined
  /** Remembered by `idOf`. */
  id: string | undefined
}

export interface Difference {
  readonly place: Place
  /** Undefined if the schema has removed the value. */
  readonly output: unknown
}

const maxFields = 64
const maxRepeats = 4
const dictionaries = new WeakMap<object, boolean>()

export function rootOf(value: unknown): Place {
  return { value, field: '', step: '', parent: undefined, id: '' }
}

export function childOf(parent: Place, step: Step, value: unknown): Place {
  return {
    value,
    field: typeof step === 'string' ? step : parent.field,
    step,
    parent,
    id: undefined,
  }
}

export function stepsOf({ parent, step }: Place): Step[] {
  if (parent === undefined) return []
  const steps = stepsOf(parent)
  steps.push(step)
  return steps
}

export function placeAt(row: unknown, steps: readonly Step[], find: Finder = finderOf(row)): Place {
  return steps.reduce(
    (parent, step) => childOf(parent, step, find(childOf(parent, step, undefined))),
    rootOf(row),
  )
}

/** The field of the row itself that holds this place. */
export function outermostOf(place: Place): Place {
  return place.parent?.parent ? outermostOf(place.parent) : place
}

/** The fields that lead to a place. It is the same for all items of a list. */
export function pathOf(place: Place): string {
  return stepsOf(place)
    .filter((step) => typeof step === 'string')
    .join('.')
}

/** Like `pathOf`, but also the same for all entries of a large dictionary. */
export function kindOfPlace({ parent, step }: Place): string {
  return parent ? `${kindOfPlace(parent)}.${isCollection(parent.value) ? '' : step}` : ''
}

/** Whether its parts are alike, as are those of an object with very many fields, or with several objects of one shape. */
export function isCollection(value: unknown): boolean {
  if (!isRecord(value)) return value !== undefined
  if (!dictionaries.has(value)) {
    const parts = Object.values(value)
    const shapes = new Set(
      parts.map((part, at) => (isRecord(part) ? Object.keys(part).join() : at)),
    )
    dictionaries.set(value, parts.length > maxFields || parts.length > maxRepeats * shapes.size)
  }
  return dictionaries.get(value) === true
}

/** Names a place in a message. */
export function labelOfPlace(place: Place): string {
  return place.parent ? `field ${JSON.stringify(stepsOf(place).join('.'))}` : 'its value'
}

export function typeOf(value: unknown): string {
  if (typeof value !== 'object') return typeof value
  return types.isUint8Array(value) ? 'bytes' : Object.prototype.toString.call(value)
}

/** Equal for equal values. */
export function digestOf(value: unknown): string {
  if (typeof value !== 'object') return `${typeof value} ${String(value)}`
  return attempt(() => encodeRow(value, 0)) ?? ''
}

/** Equal for equal values in fields of one name. */
export function signatureOf(field: string, value: unknown): string {
  return `${field.length} ${field}${digestOf(value)}`
}

/** The keys and values of a map alternate. */
export function itemsOf(value: unknown): readonly unknown[] | undefined {
  if (Array.isArray(value)) return value
  if (value instanceof Set) return [...value]
  return value instanceof Map ? [...value].flat() : undefined
}

export function childrenOf(place: Place): Place[] {
  const { value } = place
  const entries = isRecord(value) ? Object.entries(value) : [...(itemsOf(value)?.entries() ?? [])]
  const children: Place[] = []
  for (const [step, item] of entries)
    if (item !== undefined) children.push(childOf(place, step, item))
  return children
}

/** The place itself comes first. */
export function descendantsOf(place: Place, found: Place[] = []): Place[] {
  found.push(place)
  if (typeof place.value === 'object')
    for (const child of childrenOf(place)) descendantsOf(child, found)
  return found
}

/** The values that hold no others. Throws a RangeError for a cycle. */
export function leavesOf(place: Place, found: Place[] = []): Place[] {
  const children = typeof place.value === 'object' ? childrenOf(place) : []
  if (children.length === 0) found.push(place)
  for (const child of children) leavesOf(child, found)
  return found
}

export function idOf(place: Place): string {
  const { parent, step } = place
  place.id ??= `${parent && idOf(parent)}${typeof step === 'string' ? `.${step.length}:` : '/'}${step}`
  return place.id
}

/** Whether the place, or one around it, has one of these IDs. */
export function isWithin(place: Place | undefined, ids: ReadonlySet<string>): boolean {
  return place !== undefined && (ids.has(idOf(place)) || isWithin(place.parent, ids))
}

/** Returns what a row has at the place of another row. */
export type Finder = (place: Place) => unknown

export function finderOf(row: unknown): Finder {
  const lists = new Map<unknown, readonly unknown[] | undefined>()
  const find: Finder = ({ parent, step }) => {
    if (parent === undefined) return row
    const outer = find(parent)
    if (typeof step === 'string') return fieldOf(outer, step)
    if (!lists.has(outer)) lists.set(outer, itemsOf(outer))
    return lists.get(outer)?.[step]
  }
  return find
}

/** Also true for a field that is set to undefined. */
export function hasPlace(find: Finder, place: Place): boolean {
  const { parent, step } = place
  return find(place) !== undefined || Object.hasOwn(Object(parent && find(parent)), step)
}

/** Decides the usual write without any allocation. If it is false, `differencesOf` may still find none. */
export function hasAllOf(output: unknown, input: unknown): boolean {
  if (output === input) return true
  if (typeof input !== 'object' || typeof output !== 'object' || !input || !output) return false
  if (Array.isArray(input)) {
    const isAlike = Array.isArray(output) && output.length === input.length
    return isAlike && input.every((item, at) => hasAllOf(output[at], item))
  }
  if (input.constructor !== Object || output.constructor !== Object)
    return types.isDate(input) && isEqual(input, output)
  // Any object can be indexed by its own keys.
  const given = input as Record<string, unknown>
  // The same holds for the output.
  const returned = output as Record<string, unknown>
  for (const field in given) {
    const value = given[field]
    const other = returned[field]
    if (value !== other && value !== undefined && !hasAllOf(other, value)) return false
  }
  return true
}

/**
 * The values of `input` that `output` does not have. A container counts as one value if `isWhole` says
 * so, or if the schema has moved, renamed, added or dropped its items.
 */
export function differencesOf(
  input: unknown,
  output: unknown,
  isWhole?: (place: Place) => boolean,
): Difference[] {
  const found: Difference[] = []
  const compare = (place: Place, other: unknown): void => {
    const { value } = place
    const start = found.length
    if (typeof value === 'object' && !isWhole?.(place) && compareParts(place, other, start)) return
    found.length = start
    if (!isEqual(value, other)) found.push({ place, output: other })
  }
  const compareParts = (place: Place, other: unknown, start: number): boolean => {
    const { value } = place
    if (isRecord(value) && isRecord(other)) {
      for (const field in value) {
        const [one, two] = [value[field], Object.hasOwn(other, field) ? other[field] : undefined]
        if (one !== two && one !== undefined) compare(childOf(place, field, one), two)
      }
      return found.length === start || !hasRenamedField(value, other)
    }
    const [items, others] = [itemsOf(value), itemsOf(other)]
    if (!items || !others || items.length !== others.length || typeOf(value) !== typeOf(other))
      return false
    for (const [at, item] of items.entries())
      if (item !== others[at] && item !== undefined) compare(childOf(place, at, item), others[at])
    return found.length < start + 2 || !isReordering(found.slice(start))
  }
  if (input !== output) compare(rootOf(input), output)
  return found
}

export function isEqual(one: unknown, other: unknown): boolean {
  if (typeof one !== 'object' || typeof other !== 'object') return Object.is(one, other)
  if (types.isDate(one) && types.isDate(other)) return Object.is(+one, +other)
  return isDeepStrictEqual(one, other)
}

/** Another type, case, spacing, rounding or order. Null and 0 are also what a schema falls back to. */
export function isReform(value: unknown, output: unknown): boolean {
  if (output === undefined || output === null) return false
  if (typeOf(value) !== typeOf(output)) return true
  if (typeof value === 'number' && typeof output === 'number')
    return output !== 0 && Math.abs(output - value) < 1
  if (typeof value === 'string') return bareText(value) === bareText(String(output))
  if (!Array.isArray(value) || !Array.isArray(output)) return false
  const [given, returned] = [new Set(value.map(digestOf)), new Set(output.map(digestOf))]
  return given.size === returned.size && [...given].every((each) => returned.has(each))
}

function bareText(text: string): string {
  return text.normalize('NFKC').toUpperCase().replace(/\s/g, '')
}

/** As by a schema that adds a prefix to the keys of a dictionary, or changes their case. */
function hasRenamedField(input: object, output: object): boolean {
  const others = Object.keys(output)
  return Object.keys(input).some((field, at) => {
    const other = others[at]
    if (other === undefined || Object.hasOwn(output, field) || Object.hasOwn(input, other))
      return false
    return other.toLowerCase().includes(field.trim().toLowerCase())
  })
}

/** Whether the values of some field have only changed places. */
function isReordering(differences: readonly Difference[]): boolean {
  const balances = new Map<string, Map<string, number>>()
  for (const { place, output } of differences) {
    if (output === undefined) continue
    const balance = balances.get(place.field) ?? new Map<string, number>()
    const [given, returned] = [digestOf(place.value), digestOf(output)]
    balance.set(given, (balance.get(given) ?? 0) + 1)
    balances.set(place.field, balance.set(returned, (balance.get(returned) ?? 0) - 1))
  }
  return [...balances.values()].some((balance) => [...balance.values()].every((sum) => sum === 0))
}

interface Edit {
  value?: unknown
  readonly inner: Map<Step, Edit>
}

/** A copy of `row` with other values at some places. It shares the parts that stay. */
export function withValues(row: unknown, values: Iterable<readonly [Place, unknown]>): unknown {
  const root: Edit = { inner: new Map() }
  const editAt = ({ parent, step }: Place): Edit => {
    if (parent === undefined) return root
    const { inner } = editAt(parent)
    const edit = inner.get(step) ?? { inner: new Map() }
    inner.set(step, edit)
    return edit
  }
  for (const [place, value] of values) editAt(place).value = value
  return applyEdit(row, root)
}

function applyEdit(former: unknown, edit: Edit): unknown {
  const value = 'value' in edit ? edit.value : former
  if (edit.inner.size === 0) return value
  const items = itemsOf(value)?.map((item, at) => {
    const inner = edit.inner.get(at)
    return inner ? applyEdit(item, inner) : item
  })
  if (items && value instanceof Map)
    return new Map(items.flatMap((key, at) => (at % 2 === 0 ? [[key, items[at + 1]]] : [])))
  if (items) return value instanceof Set ? new Set(items) : items
  const changed = Array.from(edit.inner, ([field, inner]) => [
    field,
    applyEdit(fieldOf(value, String(field)), inner),
  ])
  return { ...Object(value), ...Object.fromEntries(changed) }
}

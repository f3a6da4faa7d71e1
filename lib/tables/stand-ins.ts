/**
 * Runs a schema that refuses its own output on a row with stored values.
 *
 * A Standard Schema gives no output if it refuses any value. So each refused stored value is replaced
 * by a *stand-in*, an input that the schema accepts there. The stored value fits if the stand-in
 * converts to it, or to a value of its type that the schema refuses or changes too.
 */

import { types } from 'node:util'
import type { StandardSchema } from '../api/service.js'
import { attempt } from '../util/attempt.js'
import {
  type Checked,
  check,
  fieldOf,
  type Issue,
  isRecord,
  type Refusal,
  refusalOf,
} from './checks.js'
import {
  childOf,
  childrenOf,
  type Difference,
  descendantsOf,
  differencesOf,
  isEqual,
  leavesOf,
  type Place,
  pathOf,
  rootOf,
  signatureOf,
  stepsOf,
  typeOf,
  valueAt,
  withValues,
} from './places.js'

const maxRounds = 100
const maxSubsetFields = 5
const maxHintLength = 256
const commonInputs = [
  ...['1', 1, 'a', true, 'aA1!aA1!aA1!', 'a@example.com', 'https://example.com/'],
  ...['2000-01-01T00:00:00.000Z', '2000-01-01', '00000000-0000-4000-8000-000000000000'],
]

export interface SchemaRun {
  /** The row with its stand-ins. */
  readonly accepted: unknown
  readonly output: unknown
  readonly differences: readonly Difference[]
  readonly replaced: readonly Place[]
  /** Those of `differences` whose value has had a stand-in. */
  readonly refused: ReadonlySet<Difference>
  readonly problem?: undefined
}

/** Inputs that replace one refused value, or some values in it. */
type Patch = readonly (readonly [Place, unknown])[]

interface Search {
  readonly place: Place
  readonly patches: Patch[]
  /** Those from which guesses have been made. Absent if none are. */
  readonly messages?: Set<string>
  /** The patch that is being tried. */
  at: number
}

const thrown: Refusal = { problem: 'the schema has thrown', fields: [], issues: [] }
const none: ReadonlySet<Difference> = new Set()
const idOf = (place: Place) => JSON.stringify(stepsOf(place))

/** Only a value for which `isStored` holds gets a stand-in. */
export function runSchema(
  schema: StandardSchema,
  row: unknown,
  isStored: (place: Place) => boolean,
): SchemaRun | Refusal {
  let first: Checked
  try {
    first = check(schema, row)
  } catch (error) {
    const found = new StandIns({ schema, row, isStored, aim: 'container' }).run(thrown)
    if (found.problem === undefined) return found
    throw error
  }
  if (first.problem === undefined) {
    const differences = differencesOf(row, first.value)
    return { accepted: row, output: first.value, differences, replaced: [], refused: none }
  }
  const run = (aim: Aim) => new StandIns({ schema, row, isStored, aim }).run(first)
  const hasUnion = first.issues.some(({ branches }) => branches.length > 0)
  const found = run(hasUnion ? 'branch' : 'place')
  const mayHideUnion = Reflect.get(schema['~standard'], 'vendor') === 'arktype'
  const aims: Aim[] = [
    ...(hasUnion ? ['place' as const] : []),
    ...(mayHideUnion ? ['container' as const] : []),
  ]
  for (const aim of found.problem === undefined ? [] : aims) {
    const other = run(aim)
    if (other.problem === undefined) return other
  }
  return found
}

/**
 * Where stand-ins go: where a union's branch has its issues, where the issue itself is, or anywhere in
 * an object of the wrong branch. ArkType may choose a branch by a value's type, and then blame other fields.
 */
type Aim = 'branch' | 'place' | 'container'

interface StandInOptions {
  readonly schema: StandardSchema
  readonly row: unknown
  readonly isStored: (place: Place) => boolean
  readonly aim: Aim
}

class StandIns {
  readonly #schema: StandardSchema
  readonly #row: unknown
  readonly #isStored: (place: Place) => boolean
  readonly #aim: Aim
  readonly #searches = new Map<string, Search>()

  constructor({ schema, row, isStored, aim }: StandInOptions) {
    this.#schema = schema
    this.#row = row
    this.#isStored = isStored
    this.#aim = aim
  }

  run(first: Refusal): SchemaRun | Refusal {
    let checked: Checked = first
    let moved: readonly Search[] = []
    for (let round = 0; round < maxRounds; round += 1) {
      if (checked.problem === undefined) {
        const output = checked.value
        const unfit = this.#unfitPlaces(output)
        if (unfit.length === 0) return this.#resultOf(output)
        // No other stand-in would fit where the schema converts nothing.
        if (unfit.some(([place, input]) => isEqual(input, valueAt(output, place)))) return first
        const places = new Set(unfit.map(([place]) => place))
        moved = advance(
          [...this.#searches.values()].filter((each) =>
            patchOf(each).some(([place]) => places.has(place)),
          ),
        )
      } else if (checked.issues.length > 0) {
        const issues = this.#causesOf(checked.issues)
        const searches = issues.map((issue) => this.#searchFor(issue))
        const own = issues.filter((_, at) => searches[at] === undefined)
        if (own.length > 0) return refusalOf(own)
        moved = advance([...new Set(searches)].filter((each) => each !== undefined))
      } else {
        const whole = round === 0 && this.#searchFor({ path: [], message: '', branches: [] })
        moved = afterThrow(whole ? [whole] : moved)
      }
      if (moved.length === 0 || moved.some(({ at, patches }) => at >= patches.length)) break
      checked = this.#try(this.#patch)
    }
    return first
  }

  get #patch(): Patch {
    const all = [...this.#searches.values()].flatMap(patchOf)
    return [...new Map(all.map((each) => [idOf(each[0]), each])).values()]
  }

  #try(patch: Patch): Checked {
    return attempt(() => check(this.#schema, withValues(this.#row, patch))) ?? thrown
  }

  #causesOf(issues: readonly Issue[]): readonly Issue[] {
    if (this.#aim === 'place') return issues
    const causes = issues.flatMap((issue) => this.#branchOf(issue))
    if (this.#aim === 'branch') return causes
    const containers = causes
      .filter((issue) => this.#isOfOtherBranch(issue))
      .map((issue) => ({ ...issue, path: issue.path.slice(0, -1) }))
    const ids = new Set(containers.map(({ path }) => idOf(this.#placeAt(path))))
    return [...containers, ...causes.filter(({ path }) => !isWithin(this.#placeAt(path), ids))]
  }

  /** For a union, the issues of the first branch that has the row's fields and discriminator. */
  #branchOf(issue: Issue): readonly Issue[] {
    const branch = issue.branches
      .map((issues) => issues.flatMap((each) => this.#branchOf(each)))
      .find((issues) =>
        issues.every(
          (each) => each.path.length > issue.path.length && !this.#isOfOtherBranch(each),
        ),
      )
    return branch?.length ? branch : [issue]
  }

  #isOfOtherBranch({ path, message }: Issue): boolean {
    const { value } = this.#placeAt(path)
    return value === undefined || (typeof value === 'string' && wordIn(message) !== undefined)
  }

  /** Undefined if the issue is with a new value. */
  #searchFor({ path, message }: Issue): Search | undefined {
    const place = this.#placeAt(path)
    const id = idOf(place)
    const search = this.#searches.get(id) ?? this.#begin(place)
    if (search.patches.length === 0) return undefined
    this.#searches.set(id, search)
    if (search.messages === undefined || search.messages.has(message)) return search
    const isFirst = search.messages.size === 0
    const inputs = [...hintsIn(message), ...(isFirst ? commonInputs : [])]
    search.messages.add(message)
    const guesses = inputs.map((input): Patch => [[place, input]])
    const rest = search.patches.splice(search.at + 1)
    // A bound in a later message is a better guess than the remaining common inputs.
    const patches = isFirst ? [...rest, ...guesses] : [...guesses, ...rest]
    const type = typeExpectedBy(message) ?? typeof place.value
    const hasType = ([first]: Patch) => typeof first?.[1] === type
    search.patches.push(...patches.filter(hasType), ...patches.filter((each) => !hasType(each)))
    return search
  }

  #begin(place: Place): Search {
    const { value } = place
    const search = { place, at: -1 }
    const inner = typeof value === 'object' ? innerPatchesOf(place, this.#isStored) : []
    if (!this.#mayReplace(place)) return { ...search, patches: inner }
    const patches = [...inversesOf(value).map((input): Patch => [[place, input]]), ...inner]
    if (isRecord(value)) return { ...search, patches }
    return { ...search, patches: [...patches, [[place, emptyRecord]]], messages: new Set() }
  }

  /** A missing field belongs to an input of another shape, so its whole object must be a stored one. */
  #mayReplace(place: Place): boolean {
    const { value, parent } = place
    if (value !== undefined) return this.#isStored(place)
    return parent !== undefined && (parent.value === undefined || this.#isStored(parent))
  }

  /** Ends at a stand-in, unless that is an object which is being filled. */
  #placeAt(path: readonly unknown[]): Place {
    let place = rootOf(this.#row)
    for (const key of path) {
      const { value } = place
      const search = this.#searches.get(idOf(place))
      const [[replaced, standIn] = []] = search ? patchOf(search) : []
      const isReplaced = replaced !== undefined && replaced === search?.place
      if (isReplaced && standIn !== emptyRecord) break
      if (isReplaced || isRecord(value))
        place = childOf(place, String(key), fieldOf(value, String(key)))
      else {
        const at = value instanceof Map ? 2 * positionOf(value, key) + 1 : key
        if (typeof at !== 'number' || at < 0 || !(Array.isArray(value) || value instanceof Map))
          break
        place = childOf(place, at, value instanceof Map ? value.get(key) : value[at])
      }
    }
    return place
  }

  /** The stand-ins that do not show that their stored value can be an output of the schema. */
  #unfitPlaces(output: unknown): Patch {
    const leaves = leavesOf(rootOf(output))
    // The schema may have sorted a list.
    const outputs = new Set(leaves.map(({ field, value }) => signatureOf(field, value)))
    const others = this.#patch.filter(
      ([place]) =>
        !isEqual(place.value, valueAt(output, place)) &&
        !outputs.has(signatureOf(place.field, place.value)),
    )
    const unlike = others.filter(
      ([place]) => typeOf(place.value) !== typeOf(valueAt(output, place)),
    )
    return unlike.length > 0 ? unlike : this.#stableOf(output, others)
  }

  /** Those of `standIns` whose output the schema neither refuses nor changes. */
  #stableOf(output: unknown, standIns: Patch): Patch {
    let open = standIns
    while (open.length > 0) {
      const ids = new Set(open.map(([place]) => idOf(place)))
      const again = this.#try([
        ...this.#patch.filter(([place]) => !isWithin(place, ids)),
        ...open.map(([place]) => [place, valueAt(output, place)] as const),
      ])
      if (again.problem === undefined)
        return open.filter(([place]) =>
          isEqual(valueAt(output, place), valueAt(again.value, place)),
        )
      const refused = new Set(
        this.#causesOf(again.issues).map(({ path }) => idOf(this.#placeAt(path))),
      )
      const rest = open.filter(([place]) => !refused.has(idOf(place)))
      if (rest.length === open.length) break
      open = rest
    }
    return open
  }

  #resultOf(output: unknown): SchemaRun {
    const patch = this.#patch
    const ids = new Set(patch.map(([place]) => idOf(place)))
    const hasStandIn = (place: Place) => ids.has(idOf(place))
    const differences = differencesOf(this.#row, output, hasStandIn)
    const refused = new Set(differences.filter(({ place }) => hasStandIn(place)))
    const replaced = patch.map(([place]) => place)
    return { accepted: withValues(this.#row, patch), output, differences, replaced, refused }
  }
}

function isWithin(place: Place | undefined, ids: ReadonlySet<string>): boolean {
  return place !== undefined && (ids.has(idOf(place)) || isWithin(place.parent, ids))
}

function patchOf({ patches, at }: Search): Patch {
  return patches[at] ?? []
}

function advance(searches: readonly Search[]): readonly Search[] {
  for (const search of searches) search.at += 1
  return searches
}

/** An exception names no place, so the last stand-ins are tried again, one field at a time. */
function afterThrow(moved: readonly Search[]): readonly Search[] {
  const fieldOfSearch = ({ place }: Search) => pathOf(place)
  const [field] = moved.map(fieldOfSearch)
  const same = moved.filter((each) => fieldOfSearch(each) === field)
  if (same.length === moved.length) return advance(moved)
  for (const search of moved) if (fieldOfSearch(search) !== field) search.at -= 1
  return same
}

const emptyRecord = Object.freeze({})
const positions = new WeakMap<object, Map<unknown, number>>()

function positionOf(map: ReadonlyMap<unknown, unknown>, key: unknown): number {
  const known = positions.get(map) ?? new Map(Array.from(map.keys(), (each, at) => [each, at]))
  positions.set(map, known)
  return known.get(key) ?? -1
}

/** A union, a set or an exception names no item, so the stored values in a container are tried too. */
function innerPatchesOf(place: Place, isStored: (place: Place) => boolean): Patch[] {
  const byPath = new Map<string, Place[]>()
  for (const part of descendantsOf(place).slice(1)) {
    if (typeof part.value === 'string' || !isStored(part)) continue
    // A list and its items have one path.
    const path = Array.isArray(part.value) ? `${pathOf(part)}[]` : pathOf(part)
    const group = byPath.get(path) ?? []
    if (group.push(part) === 1) byPath.set(path, group)
  }
  const patchFor = (parts: readonly Place[], rank: number): Patch =>
    parts.flatMap((part) => {
      const input = inversesOf(part.value)[rank]
      return input === undefined ? [] : [[part, input] as const]
    })
  const groups = [...byPath.values()].slice(0, maxRounds)
  const singles = [0, 1, 2].flatMap((rank) => groups.map((parts) => patchFor(parts, rank)))
  const plain = groups.filter(([part]) => part && childrenOf(part).length === 0)
  const count = plain.length > maxSubsetFields ? 0 : 2 ** plain.length
  const subsets = Array.from({ length: count }, (_, bits) =>
    plain.filter((_, at) => bits & (1 << at)),
  ).filter(({ length }) => length > 1 && length < plain.length)
  const several = [plain, ...subsets].map((chosen) => patchFor(chosen.flat(), 0))
  return [...singles, ...several].filter(({ length }) => length > 0)
}

/** The inputs from which schemas usually make such a value. */
function inversesOf(value: unknown): unknown[] {
  const json = () => attempt(() => JSON.stringify(value))
  const defined = (...inputs: unknown[]) => inputs.filter((input) => input !== undefined)
  if (typeof value === 'boolean') return [String(value), Number(value), value ? 'yes' : 'no']
  if (typeof value === 'number') return [String(value), value / 100]
  if (typeof value === 'bigint') return [String(value), Number(value)]
  if (typeof value === 'string') return Number.isFinite(Number(value)) ? [Number(value)] : []
  if (value === null) return ['']
  if (types.isDate(value))
    return defined(value.toJSON(), value.getTime(), value.toJSON()?.slice(0, 10))
  if (types.isUint8Array(value))
    return (['base64', 'hex'] as const).map((encoding) => Buffer.from(value).toString(encoding))
  if (value instanceof Map) return [Object.fromEntries(value), [...value]]
  if (value instanceof Set) return [[...value]]
  return defined(Array.isArray(value) ? attempt(() => value.join()) : undefined, json())
}

/** The allowed words, bounds and lengths that a message names. */
function hintsIn(message: string): unknown[] {
  const word = wordIn(message)
  const numbers = (expectationIn(message).match(/\d+(\.\d+)?/g) ?? []).slice(0, 2).map(Number)
  const lengths = numbers.filter((each) => Number.isInteger(each) && each <= maxHintLength)
  const texts = lengths.flatMap((length) => ['1'.repeat(length), 'a'.repeat(length)])
  return [...(word === undefined ? [] : [word]), ...numbers, ...texts]
}

function typeExpectedBy(message: string): string | undefined {
  const named = /\b(string|number|boolean)\b/.exec(expectationIn(message))?.[1]
  return named ?? (wordIn(message) && 'string')
}

function wordIn(message: string): string | undefined {
  return /["']([^"']+)["']/.exec(expectationIn(message))?.[1]
}

function expectationIn(message: string): string {
  return message.split(/received|\(was /)[0] ?? ''
}

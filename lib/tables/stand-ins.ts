/**
 * Runs a schema that refuses its own output on a row with stored values.
 *
 * A Standard Schema gives no output if it refuses any value. So each refused stored value is replaced
 * by a *stand-in*, an input that the schema accepts there. The stored value fits if the stand-in
 * converts to it, or to a value of its type that the schema refuses or changes too.
 */

import type { StandardSchema } from '../api/service.js'
import {
  type Checked,
  check,
  checkCopy,
  fieldOf,
  type Issue,
  isRecord,
  type Refusal,
  refusalOf,
  snapshotOf,
} from './checks.js'
import {
  childOf,
  type Difference,
  differencesOf,
  type Finder,
  finderOf,
  hasAllOf,
  idOf,
  isEqual,
  isWithin,
  kindOfPlace,
  leavesOf,
  type Place,
  pathOf,
  rootOf,
  signatureOf,
  withValues,
} from './places.js'
import { mayModifyInput } from './schema-definitions.js'
import {
  commonInputs,
  extrapolate,
  hintsIn,
  innerPatchesOf,
  inversesOf,
  isClose,
  isLikeDigest,
  type Patch,
  typeExpectedBy,
  wordsIn,
} from './stand-in-guesses.js'

const maxRounds = 100
const unknownKey = 'zz0'

export interface SchemaRun {
  /** The row as it was before the schema ran, which may have modified it. */
  readonly input: unknown
  /** That with its stand-ins. */
  readonly accepted: unknown
  readonly output: unknown
  readonly differences: readonly Difference[]
  readonly replaced: readonly Place[]
  /** Those of `differences` whose value has had a stand-in. */
  readonly refused: ReadonlySet<Difference>
  readonly problem?: undefined
}

interface Search {
  readonly place: Place
  readonly patches: Patch[]
  /** Those from which guesses have been made. Absent if none are. */
  readonly messages?: Set<string>
  /** The schema takes one of a list of words, so one of those must give the value itself. */
  hasChoices?: boolean
  isExtrapolated?: boolean
  /** The patch that is being tried. */
  at: number
}

const thrown: Refusal = { problem: 'the schema has thrown', fields: [], issues: [] }
const nothing: readonly never[] = []
const none: ReadonlySet<Difference> = new Set()

/** The only run that most rows need. */
export interface FirstRun {
  /** The row as it was before the schema ran. */
  readonly row: unknown
  readonly checked: Checked
  /** What the schema has thrown, if `checked` says so. */
  readonly error?: unknown
}

export function runOnce(schema: StandardSchema, given: unknown): FirstRun {
  const row = mayModifyInput(schema) ? snapshotOf(given) : given
  try {
    return { row, checked: check(schema, given) }
  } catch (error) {
    return { row, checked: thrown, error }
  }
}

/** Only a value for which `isStored` holds gets a stand-in. */
export function runSchema(
  schema: StandardSchema,
  given: unknown,
  isStored: (place: Place) => boolean,
): SchemaRun | Refusal {
  return completeRun(schema, runOnce(schema, given), isStored)
}

export function completeRun(
  schema: StandardSchema,
  { row, checked: first, error }: FirstRun,
  isStored: (place: Place) => boolean,
): SchemaRun | Refusal {
  if (first === thrown) {
    const found = new StandIns({ schema, row, isStored, aim: 'container' }).run(thrown)
    if (found.problem === undefined) return found
    throw error
  }
  if (first.problem === undefined) {
    const differences = hasAllOf(first.value, row) ? nothing : changesOf(schema, row, first.value)
    const output = first.value
    return { input: row, accepted: row, output, differences, replaced: nothing, refused: none }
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

/** A dictionary whose keys the schema converts counts as one value. */
function changesOf(
  schema: StandardSchema,
  row: unknown,
  output: unknown,
  isWhole?: (place: Place) => boolean,
): Difference[] {
  const differences = differencesOf(row, output, isWhole)
  const find = finderOf(output)
  const kinds = new Map<string, boolean>()
  for (const { place, output: other } of differences) {
    const { parent, value } = place
    if (other !== undefined || parent === undefined || kinds.has(kindOfPlace(parent))) continue
    const keys = Object.keys(Object(find(parent)))
    if (keys.every((key) => fieldOf(parent.value, key) !== undefined)) continue
    const keysFor = (more: object) => {
      const checked = checkCopy(schema, withValues(row, [[parent, more]]))
      return Object.keys(Object(finderOf(Object(checked).value)(parent)))
    }
    const [without, withOther] = [keysFor({}), keysFor({ [unknownKey]: value })]
    kinds.set(
      kindOfPlace(parent),
      withOther.some((key) => key !== unknownKey && !without.includes(key)),
    )
  }
  if (![...kinds.values()].includes(true)) return differences
  return differencesOf(
    row,
    output,
    (place) =>
      (isRecord(place.value) && kinds.get(kindOfPlace(place))) || (isWhole?.(place) ?? false),
  )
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
  readonly #positions = new Map<object, Map<unknown, number>>()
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
        const unfit = this.#unfitPlaces(checked.value)
        if (unfit.length === 0) return this.#resultOf(checked.value)
        moved = this.#afterUnfit(unfit, finderOf(checked.value))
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
    return checkCopy(this.#schema, withValues(this.#row, patch)) ?? thrown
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
    return value === undefined || (typeof value === 'string' && wordsIn(message).length > 0)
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
    search.hasChoices ||= wordsIn(message).length > 1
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
        const at = value instanceof Map ? 2 * this.#positionOf(value, key) + 1 : key
        if (typeof at !== 'number' || at < 0 || !(Array.isArray(value) || value instanceof Map))
          break
        place = childOf(place, at, value instanceof Map ? value.get(key) : value[at])
      }
    }
    return place
  }

  #positionOf(map: ReadonlyMap<unknown, unknown>, key: unknown): number {
    const known =
      this.#positions.get(map) ?? new Map(Array.from(map.keys(), (each, at) => [each, at]))
    this.#positions.set(map, known)
    return known.get(key) ?? -1
  }

  /** The stand-ins that do not show that their stored value can be an output of the schema. */
  #unfitPlaces(output: unknown): Patch {
    const find = finderOf(output)
    // The schema may have sorted a list.
    const outputs = new Set(
      leavesOf(rootOf(output)).map(({ field, value }) => signatureOf(field, value)),
    )
    const others = this.#patch.filter(
      ([place]) =>
        !isClose(place.value, find(place)) && !outputs.has(signatureOf(place.field, place.value)),
    )
    const unlike = others.filter(
      ([place]) =>
        this.#searches.get(idOf(place))?.hasChoices || !isLikeDigest(place.value, find(place)),
    )
    return unlike.length > 0 ? unlike : this.#stableOf(output, others)
  }

  /** Returns the searches that go on, or none if one of them cannot succeed. */
  #afterUnfit(unfit: Patch, find: Finder): readonly Search[] {
    // No other stand-in would fit where the schema converts nothing.
    const isFinal = ([place, input]: Patch[number]) => isEqual(input, find(place))
    if (unfit.some(isFinal)) return []
    for (const [place, input] of unfit) {
      const search = this.#searches.get(idOf(place))
      if (search === undefined || search.isExtrapolated) continue
      const inputs = extrapolate({ input, output: find(place) }, place.value)
      search.isExtrapolated = inputs.length > 0
      search.patches.splice(search.at + 1, 0, ...inputs.map((each): Patch => [[place, each]]))
    }
    const places = new Set(unfit.map(([place]) => place))
    const searches = [...this.#searches.values()]
    return advance(searches.filter((each) => patchOf(each).some(([place]) => places.has(place))))
  }

  /** Those of `standIns` whose output the schema neither refuses nor changes. */
  #stableOf(output: unknown, standIns: Patch): Patch {
    const find = finderOf(output)
    let open = standIns
    while (open.length > 0) {
      const ids = new Set(open.map(([place]) => idOf(place)))
      const again = this.#try([
        ...this.#patch.filter(([place]) => !isWithin(place, ids)),
        ...open.map(([place]) => [place, find(place)] as const),
      ])
      if (again.problem === undefined) {
        const findAgain = finderOf(again.value)
        return open.filter(([place]) => isEqual(find(place), findAgain(place)))
      }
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
    const differences = changesOf(this.#schema, this.#row, output, hasStandIn)
    const refused = new Set(differences.filter(({ place }) => hasStandIn(place)))
    const replaced = patch.map(([place]) => place)
    const input = this.#row
    return { input, accepted: withValues(input, patch), output, differences, replaced, refused }
  }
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

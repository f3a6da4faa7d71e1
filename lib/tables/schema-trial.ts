/** Finds out what a schema does to the values of one row, by running it again with other values. */

import { types } from 'node:util'
import type { StandardSchema } from '../api/service.js'
import { attempt } from '../util/attempt.js'
import { checkCopy, type Issue, isRecord, type Refusal, refusalOf, snapshotOf } from './checks.js'
import { LostInputs, type PassesOn } from './lost-inputs.js'
import {
  type Difference,
  descendantsOf,
  differencesOf,
  digestOf,
  type Finder,
  finderOf,
  hasPlace,
  idOf,
  isEqual,
  isReform,
  isWithin,
  kindOfPlace,
  leavesOf,
  type Place,
  rootOf,
  signatureOf,
  typeOf,
  withValues,
} from './places.js'
import { dropsAny, overwrites, type Reads, readsOf, unreadOf } from './schema-reads.js'
import { convertsNone } from './schema-stages.js'
import { extrapolate, isClose, type Patch } from './stand-in-guesses.js'
import { runSchema, type SchemaRun } from './stand-ins.js'
import { shifted, variationsOf, withMoreItems } from './variations.js'

/** No text of this length equals another one by chance. */
export const uniqueLength = 16
/** Two runs that read the clock give times within this. */
const sameTimeMs = 5_000

/** A division that rounds down leaves -1 alone. */
const nearStep = 2
/** Shows the two bounds of a clamp that is narrower than `nearStep`. */
const farStep = 1e15

/** The last one is for a fallback. */
const blanks = [undefined, '', '\0']

/** A run in which some values were others. */
interface Probe {
  readonly output: unknown
  readonly find: Finder
  /** The places whose other value the schema has accepted. */
  readonly changed: ReadonlySet<string>
}

/** What a second pass does to the output, by the signatures of its values. */
interface SecondPass {
  readonly changed: ReadonlyMap<string, unknown>
  readonly refused: ReadonlySet<string>
}

export class SchemaTrial {
  readonly schema: StandardSchema
  readonly #run: SchemaRun
  readonly #passesOn: PassesOn
  #repeated: Finder | undefined
  #second: SecondPass | 'refused' | undefined
  /** The values that may be stored ones. */
  #suspects: readonly Place[] = []
  #withOtherSuspects: Probe | undefined
  #withOtherRest: Probe | undefined
  #unread: ReadonlySet<string> | undefined
  readonly #overwritten = new Map<string, boolean>()
  #knownGuesses: readonly Place[] | undefined
  #knownReads: Reads | undefined
  #withTrueNumbers: Finder | false | undefined
  #withVariations: readonly Probe[] | undefined
  #withOtherStandIns: readonly Probe[] | undefined
  #withNeighbours: readonly Probe[] | undefined
  #lostInputs: LostInputs | undefined
  #defaults: ReadonlySet<string> | undefined

  constructor(schema: StandardSchema, run: SchemaRun, passesOn: PassesOn) {
    this.schema = schema
    this.#run = run
    this.#passesOn = passesOn
  }

  /** The methods below `isRandom` are about these places. */
  suspect(places: readonly Place[]): void {
    this.#suspects = places
    this.#withOtherSuspects = undefined
    this.#withTrueNumbers = undefined
  }

  /** Whether the same input gives another output each time, as with a salted hash. */
  isRandom({ place, output }: Difference): boolean {
    this.#repeated ??= finderOf(Object(checkCopy(this.schema, this.#run.accepted)).value)
    return !isEqual(output, this.#repeated(place))
  }

  /** Whether the schema sets a time there, whatever it is given. */
  isTimeStamp(difference: Difference): boolean {
    return timeIn(difference.output) !== undefined && this.#ignoresSuspects(difference)
  }

  /**
   * Those of `stored` that take the output because the schema converts none of them, and would then
   * leave them alone. It is all or none, since a field may be computed from one that is converted again.
   */
  settledOf(stored: readonly Difference[]): readonly Difference[] {
    const { accepted, output, replaced } = this.#run
    if (replaced.length > 0) return []
    const find = finderOf(output)
    const changed = stored.filter((each) => hasPlace(find, each.place) && !this.isTimeStamp(each))
    if (changed.some((each) => each.output !== undefined && this.changesAgain(each))) return []
    const open = changed.filter((each) => !this.mayBeOwnOutput(each))
    const places = changed.map(({ place }) => place)
    return open.length > 0 && convertsNone(this.schema, { value: accepted, places }) ? open : []
  }

  /** Whether the schema may have made the value from an input that the row does not show, such as a missing one. */
  mayBeOwnOutput({ place }: Difference): boolean {
    const { input, accepted, differences } = this.#run
    this.#defaults ??= this.#findDefaults()
    if (isWithin(place, this.#defaults)) return true
    this.#lostInputs ??= new LostInputs(
      this.schema,
      { input, accepted, passesOn: this.#passesOn },
      differences.map((each) => each.place),
    )
    return this.#lostInputs.affect(place)
  }

  /** A value that the schema has computed from its own result for a field that is `kept` because of a lost input. */
  findComputedFromLost(kept: readonly Place[]): Place | undefined {
    const lost = this.#lostInputs
    return lost && kept.some((place) => lost.affect(place)) ? lost.miscomputed : undefined
  }

  /** Whether it may replace a stored value although the write has changed none of its inputs. */
  isComputedAgain(difference: Difference): boolean {
    // Either question takes many runs, but the second may have its answer already.
    if (this.#lostInputs && this.mayBeOwnOutput(difference)) return false
    return this.isComputed(difference) && !this.mayBeOwnOutput(difference)
  }

  /** The IDs of the changed values, and of those around them, that the schema gives for a missing, empty or invalid one. */
  #findDefaults(): ReadonlySet<string> {
    const found = new Set<string>()
    const changed = this.#run.differences.filter(({ output }) => output !== undefined)
    let places = changed.map(({ place }) => place)
    while (places.length > 0) {
      const samples = new Map(places.map((place) => [kindOfPlace(place), place]))
      const probes = blanks.map((blank) =>
        this.#probeWith(Array.from(samples.values(), (place) => [place, blank])),
      )
      for (const place of places) {
        const sample = samples.get(kindOfPlace(place)) ?? place
        const isGiven = ({ changed, find }: Probe) =>
          changed.has(idOf(sample)) && isEqual(place.value, find(sample))
        if (probes.some(isGiven)) found.add(idOf(place))
      }
      places = [...new Set(places.flatMap(({ parent }) => (parent?.parent ? [parent] : [])))]
    }
    return found
  }

  /** Whether the schema makes the value of other fields alone. */
  isComputed(difference: Difference): boolean {
    if (this.#hasGuessedObject) return false
    if (!this.#ignoresSuspects(difference) && !this.#isOverwritten(difference.place)) return false
    const { place, output } = difference
    const differs = ({ find }: Probe) =>
      !isEqual(output, find(place)) && !isSameTime(output, find(place))
    if (this.#standInProbes.some(differs) || differs(this.#suspectsProbe)) return false
    this.#withOtherRest ??= this.#probe(this.#rest)
    if (differs(this.#withOtherRest)) return true
    // A variation may choose another branch or a fallback, which says nothing about a converted value.
    if (!this.#isOverwritten(place)) return false
    const isSure = this.#isSurelyOverwritten(place) && timeIn(output) === undefined
    if (isSure && this.#hasTrueInputs(difference) && !this.isRandom(difference)) return true
    this.#withVariations ??= Array.from(
      variationsOf(this.schema, this.#run.accepted, this.#rest),
      (patch) => this.#probeWith(patch),
    )
    return this.#withVariations.some((probe) => probe.find(place) !== undefined && differs(probe))
  }

  /** Whether the schema seems to set a suspect without using its value. The items of a list count as one. */
  #isOverwritten(place: Place): boolean {
    const isRead = this.#isRead(place)
    // A flag may be converted in a copy of the row, where no read shows.
    if (!isRead && typeof place.value !== 'boolean') return true
    const path = kindOfPlace(place)
    const isOverwritten =
      this.#overwritten.get(path) ??
      (typeof place.step === 'string' &&
        overwrites(this.schema, this.#run.accepted, { place, isRead }))
    this.#overwritten.set(path, isOverwritten)
    return isOverwritten
  }

  /** A lookup with a fallback seems to overwrite its field too, also in a copy. A flag has no value that was not tried. */
  #isSurelyOverwritten(place: Place): boolean {
    if (!this.#isOverwritten(place)) return false
    if (this.#isRead(place)) return typeof place.value === 'boolean'
    const { parent } = place
    return parent !== undefined && !this.#reads.mayCopy(parent) && !this.#reads.ignores(parent)
  }

  #isRead(place: Place): boolean {
    this.#unread ??= unreadOf(this.schema, this.#run.accepted, this.#suspects)
    return !this.#unread.has(idOf(place))
  }

  /** Whether no input of the field is guessed, converted again, or lost when the row was first written. */
  #hasTrueInputs({ place, output }: Difference): boolean {
    this.#withTrueNumbers ??= this.#probeTrueNumbers()
    return this.#withTrueNumbers !== false && isEqual(output, this.#withTrueNumbers(place))
  }

  /** The output for the inputs of the stored numbers. False if another input may be wrong. */
  #probeTrueNumbers(): Finder | false {
    if (this.#guesses.length > 0) return false
    const find = finderOf(this.#run.output)
    const repeated = this.#suspects
      .map((place) => ({ place, output: find(place) }))
      .filter((each) => !this.#isSurelyOverwritten(each.place) && !this.#isHarmless(each))
    const patch = inverseOf(repeated)
    const probe = this.#probeWith(patch)
    const isInverse = repeated.every(({ place }) => isClose(place.value, probe.find(place)))
    return isInverse && !dropsAny(this.schema, this.#run.accepted, this.#reads) && probe.find
  }

  /** Whether other fields can be computed from the output: it is a hash of a hash, or computed itself. */
  #isHarmless(difference: Difference): boolean {
    const { place, output } = difference
    if (this.#ignoresSuspects(difference)) return !isEqual(output, this.#withOtherRest?.find(place))
    const { value } = place
    const isText = typeof value === 'string' && typeof output === 'string'
    return isText && value.length >= uniqueLength && value.length === output.length
  }

  get #reads(): Reads {
    this.#knownReads ??= readsOf(this.schema, this.#run.accepted)
    return this.#knownReads
  }

  get #rest(): Place[] {
    const ids = new Set([...this.#suspects, ...this.#guesses].map(idOf))
    return leavesOf(rootOf(this.#run.accepted)).filter((leaf) => !isWithin(leaf, ids))
  }

  /** The places whose stand-in does not give the stored value, as for a hash or a missing field. */
  get #guesses(): readonly Place[] {
    if (this.#knownGuesses) return this.#knownGuesses
    const find = finderOf(this.#run.output)
    this.#knownGuesses = this.#run.replaced.filter(
      (place) => place.value === undefined || !isClose(place.value, find(place)),
    )
    return this.#knownGuesses
  }

  /** A rule about several fields that fails with the stored numbers, and had seen them converted again. */
  findBrokenRule(repeated: readonly Difference[]): Refusal | undefined {
    const patch = inverseOf(repeated)
    if (patch.length === 0) return undefined
    const checked = checkCopy(this.schema, withValues(this.#run.accepted, patch))
    if (checked?.problem === undefined) return undefined
    const fields = new Set<unknown>(patch.map(([{ field }]) => field))
    const issues = checked.issues.filter(
      (issue) => issue.branches.length === 0 && !fields.has(fieldOfIssue(issue)),
    )
    return issues.length > 0 ? refusalOf(issues) : undefined
  }

  /** A value of the output that depends on the suspects, and is none of them. */
  findDependent(): Place | undefined {
    return this.#changedBy(this.#suspectsProbe, this.#suspects)[0]
  }

  /** A value that would be another if the schema had got the inputs of the stored numbers. */
  findMiscomputed(kept: readonly Difference[]): Place | undefined {
    if (inverseOf(kept).length === 0) return undefined
    const repeated = kept.filter(({ place }) => !this.#isOverwritten(place))
    const patch = inverseOf(repeated)
    const { output, find, changed } = this.#probeWith(patch)
    if (changed.size === 0 || !patch.every(([place]) => isClose(place.value, find(place))))
      return undefined
    const values = kept.map(({ place }) => [place, place.value] as const)
    const ids = new Set([...repeated.map(({ place }) => place), ...this.#run.replaced].map(idOf))
    return differencesOf(withValues(this.#run.output, values), output, (each) =>
      ids.has(idOf(each)),
    )
      .filter(({ place, output: other }) => !isWithin(place, ids) && !isClose(place.value, other))
      .find(({ place, output: other }) => {
        const own = { place, output: finderOf(this.#run.output)(place) }
        return !isSameTime(own.output, other) && !this.isRandom(own)
      })?.place
  }

  /** A value of the output that comes from a guessed stand-in, and is neither `kept` nor that of the input. */
  findInvented(kept: readonly Place[]): Place | undefined {
    if (this.#run.replaced.length === 0) return undefined
    const given = finderOf(this.#run.input)
    return this.#standInProbes
      .flatMap((probe) => this.#changedBy(probe, kept))
      .find((place) => !isEqual(place.value, given(place)))
  }

  /**
   * A field that the schema may have computed from a guessed object, list or date. That may lack the stored one's parts,
   * so no other guess shows what depends on them. If `isUnchanged`, the fields that the input has are right.
   */
  findUnproven(isUnchanged: boolean): Place | undefined {
    if (!this.#hasGuessedObject) return undefined
    const { input, accepted, output, replaced } = this.#run
    const [given, ids] = [finderOf(input), new Set(replaced.map(idOf))]
    const fields = isUnchanged ? [] : descendantsOf(rootOf(accepted))
    const unread = unreadOf(this.schema, accepted, fields)
    const defaults = new Set(this.#reads.missing.map(idOf))
    const isAdded = (place: Place) =>
      place.parent !== undefined && isRecord(given(place.parent)) && given(place) === undefined
    return descendantsOf(rootOf(output)).find((place) => {
      if (place.parent === undefined || isWithin(place, ids)) return false
      if (isAdded(place)) return !defaults.has(idOf(place))
      return unread.has(idOf(place))
    })
  }

  /** Bytes are taken for a hash, on which other guesses do show a dependence. */
  get #hasGuessedObject(): boolean {
    return this.#guesses.some(
      ({ value }) => typeof value === 'object' && value !== null && !types.isUint8Array(value),
    )
  }

  #changedBy({ output, changed }: Probe, ignored: readonly Place[]): Place[] {
    if (changed.size === 0) return []
    const ids = new Set(ignored.map(idOf))
    return differencesOf(this.#run.output, output, (place) => ids.has(idOf(place)))
      .filter(
        ({ place, output: other }) =>
          !isWithin(place, ids) &&
          !isSameTime(place.value, other) &&
          !this.isRandom({ place, output: place.value }),
      )
      .map(({ place }) => place)
  }

  get #standInProbes(): readonly Probe[] {
    if (this.#withOtherStandIns) return this.#withOtherStandIns
    const ids = new Set(this.#guesses.map(idOf))
    const leaves = ids.size === 0 ? [] : leavesOf(rootOf(this.#run.accepted))
    const guessed = leaves.filter((leaf) => isWithin(leaf, ids))
    this.#withOtherStandIns = [distantFrom, shifted, withMoreItems]
      .map((otherFor) => this.#probe(guessed, ({ value }) => otherFor(value)))
      .filter(({ changed }) => changed.size > 0)
    return this.#withOtherStandIns
  }

  /**
   * Whether the value is no output of this schema, so that converting it repeats nothing: it has another
   * type or length than the outputs, or the schema normalizes it and then leaves it alone.
   */
  isUnconverted(difference: Difference): boolean {
    return this.#seemsUnconverted(difference) && !this.mayBeOwnOutput(difference)
  }

  #seemsUnconverted(difference: Difference): boolean {
    const { place, output } = difference
    const { value } = place
    const isText = typeof value === 'string' && typeof output === 'string'
    const hasOtherType = output !== null && typeOf(value) !== typeOf(output)
    this.#second ??= this.#passAgain()
    if (this.#second === 'refused') return hasOtherType
    const signature = signatureOf(place.field, output)
    const again = this.#second.changed.get(signature)
    if (isText && typeof again === 'string')
      return (
        again.length === output.length &&
        output.length >= uniqueLength &&
        value.length !== output.length
      )
    if (this.#second.refused.has(signature)) return hasOtherType
    if (this.#second.changed.has(signature)) return false
    // The schema also leaves its fallback alone, such as that of a lookup.
    return isReform(value, output) || this.#isNoFallback(difference)
  }

  /** Whether a second pass would change or refuse the output. */
  changesAgain({ place, output }: Difference): boolean {
    this.#second ??= this.#passAgain()
    if (this.#second === 'refused') return true
    const signature = signatureOf(place.field, output)
    return this.#second.changed.has(signature) || this.#second.refused.has(signature)
  }

  /** Other text gives another output, a number next to the output stays, or a list only loses items. */
  #isNoFallback({ place, output }: Difference): boolean {
    const { value } = place
    if (Array.isArray(value) && Array.isArray(output)) {
      const given = new Set(value.map(digestOf))
      return output.length > 0 && output.every((item) => given.has(digestOf(item)))
    }
    if (typeof output === 'number') {
      const find = finderOf(this.#run.output)
      this.#withNeighbours ??= [nearStep, -nearStep, farStep, -farStep].map((step) =>
        this.#probe(this.#suspects, (each) => neighbourOf(find(each), step)),
      )
      const [above, below, top, bottom] = this.#withNeighbours.map((probe) => probe.find(place))
      if (above === output + nearStep || below === output - nearStep) return true
      const width = Number(top) - Number(bottom)
      const bound = Math.min(Number(top), Math.max(Number(bottom), Number(value)))
      return width > 0 && width < nearStep && output === bound
    }
    const { changed, find } = this.#suspectsProbe
    return typeof value === 'string' && changed.has(idOf(place)) && find(place) !== output
  }

  #ignoresSuspects({ place, output }: Difference): boolean {
    const { changed, find } = this.#suspectsProbe
    return (
      changed.has(idOf(place)) && (isEqual(output, find(place)) || isSameTime(output, find(place)))
    )
  }

  get #suspectsProbe(): Probe {
    this.#withOtherSuspects ??= this.#probe(this.#suspects)
    return this.#withOtherSuspects
  }

  #probe(places: readonly Place[], otherFor = ({ value }: Place) => distantFrom(value)): Probe {
    return this.#probeWith(
      places.flatMap((place) => {
        const other = otherFor(place)
        return other === undefined ? [] : [[place, other] as const]
      }),
    )
  }

  /** Leaves out the fields whose other values the schema refuses. */
  #probeWith(wanted: Patch): Probe {
    const { accepted, output } = this.#run
    let patch = wanted
    for (let round = 0; round < 2 && patch.length > 0; round += 1) {
      const checked = checkCopy(this.schema, withValues(accepted, patch))
      if (checked === undefined) break
      if (checked.problem === undefined) {
        const changed = new Set(patch.map(([place]) => idOf(place)))
        return { output: checked.value, find: finderOf(checked.value), changed }
      }
      const fields = new Set(checked.issues.map(fieldOfIssue))
      patch = patch.filter(([{ field }]) => !fields.has(field))
    }
    return { output, find: finderOf(output), changed: new Set() }
  }

  #passAgain(): SecondPass | 'refused' {
    const run = attempt(() => runSchema(this.schema, snapshotOf(this.#run.output), () => true))
    if (run === undefined || run.problem !== undefined) return 'refused'
    const signatureAt = ({ field, value }: Place) => signatureOf(field, value)
    return {
      changed: new Map(run.differences.map(({ place, output }) => [signatureAt(place), output])),
      refused: new Set(run.replaced.map(signatureAt)),
    }
  }
}

/** The inputs that would give the stored numbers. */
function inverseOf(repeated: readonly Difference[]): Patch {
  return repeated.flatMap(({ place, output }) => {
    const [input] =
      typeof output === 'number' ? extrapolate({ input: place.value, output }, place.value) : []
    return input === undefined ? [] : [[place, input] as const]
  })
}

function fieldOfIssue({ path }: Issue): unknown {
  return path.findLast((step) => typeof step === 'string')
}

function neighbourOf(value: unknown, step: number): number | undefined {
  return typeof value === 'number' ? value + step : undefined
}

function distantFrom(value: unknown): unknown {
  if (typeof value === 'number') return 2 * value + 1
  if (typeof value === 'bigint') return 2n * value + 1n
  if (typeof value === 'boolean') return !value
  const time = timeIn(value)
  if (time === undefined) return typeof value === 'string' ? `a0${value}a0` : undefined
  const date = new Date(2 * time)
  return typeof value === 'string'
    ? date.toJSON()?.slice(0, value.length === 10 ? 10 : undefined)
    : date
}

/** A number counts from 2001 on, in seconds or milliseconds. */
function timeIn(value: unknown): number | undefined {
  const isText =
    typeof value === 'string' && value.length < 80 && /^\d{4}-\d\d|\d{4} \d\d:\d\d/.test(value)
  const time = isText ? Date.parse(value) : types.isDate(value) ? value.getTime() : value
  return typeof time === 'number' && time >= 1e9 ? time : undefined
}

export function isSameTime(one: unknown, other: unknown): boolean {
  return Math.abs((timeIn(one) ?? Number.NaN) - (timeIn(other) ?? Number.NaN)) < sameTimeMs
}

/**
 * Passes a row or key from a file through its schema. The schema gets each value as it is in the file,
 * and then, until it accepts and reads one rightly, the other values that it may stand for.
 */

import { types } from 'node:util'
import type { DecimalMark } from '../../api/rows.js'
import type { StandardSchema } from '../../api/service.js'
import {
  type Checked,
  check,
  copyOf,
  fieldOf,
  type Issue,
  isContainer,
} from '../../tables/checks.js'
import { differencesOf, isEqual, stepsOf } from '../../tables/places.js'
import { attempt } from '../../util/attempt.js'
import { Definitions, declaredOf, fallsBack } from './definitions.js'
import { type Conversion, misreadingOf } from './misreadings.js'
import { anyText, type Coercion, coercionOf, type Probe, refused, untried } from './probes.js'
import { isNullWord, meaningsOf } from './spellings.js'

/** Each further run of the schema costs as much as the record is long. */
const maxCharacters = 2_000_000
const minRuns = 12
const maxRuns = 1_000
/** The first items of a list may be those of a tuple, each with a schema of its own. */
const ownItems = 8

type Holder = Record<string, unknown>
type Path = readonly string[]

export interface FittingRules {
  readonly schema: StandardSchema
  readonly mark: DecimalMark | undefined
  /** Whether the schema may read a top-level field. */
  isRead?(field: string): boolean
  /** Of the record. */
  readonly length: number
  /** The top-level fields that hold stored or converted values, which are not judged. */
  readonly kept?: ReadonlySet<string> | undefined
  /** The top-level fields whose text is no NULL. Only CSV has it. */
  readonly literal?: Pick<ReadonlySet<string>, 'has'> | undefined
}

export interface Unfit {
  readonly path: Path
  /** Undefined if the file has no value there. */
  readonly given?: unknown
  /** Why each of the offered values is misread or refused. */
  readonly misreadings: string[]
  readonly refusals: string[]
}

/** A place that gets other values than the file's. Undefined among `options` removes the field. */
interface Slot extends Unfit {
  readonly holder: Holder
  readonly name: string
  readonly options: readonly unknown[]
  at: number
}

export type Visitor = (conversion: Conversion, path: Path) => void

interface Walk {
  readonly visitor: Visitor
  readonly selects: ((text: string) => boolean) | undefined
  readonly definitions: Definitions
  /** See `valuesIn`. Of the output, once needed. */
  values?: Set<unknown>
}

interface Place {
  readonly holder: Holder
  readonly name: string
  /** Undefined for the input itself. */
  readonly outer: Path | undefined
}

type Position = Pick<Slot, 'holder' | 'name' | 'path'>

interface Result {
  readonly output: unknown
  /** Runs only the schema of a field that a transform has moved. */
  readonly probeMoved?: Probe
}

/** Every coercion takes these, and a row that uses the result differs for one of them. */
const extremes = [0, 1, -8e12, 8e12]
const noPath: Path = []

export class Fitting {
  /** Set by `run`. */
  output: unknown
  readonly #check: (input: unknown) => Checked
  readonly #root: Holder
  readonly #rules: FittingRules
  #slots: Map<Holder, Map<string, Slot>> | undefined
  readonly #coercions = new Map<string, Coercion>()
  readonly #fallbacks = new Map<string, unknown>()
  /** Misread values that may stay if the row does not depend on them. */
  #dropped: Set<Slot> | undefined
  #probeCount = 0

  /** It changes `input`. */
  constructor(check: (input: unknown) => Checked, input: unknown, rules: FittingRules) {
    this.#check = check
    this.#root = { input }
    this.#rules = rules
  }

  /** What the schema has got last. */
  get input(): unknown {
    return this.#root['input']
  }

  /** Offers a top-level field these values, in place of its own. */
  offer(field: string, options: readonly unknown[]): void {
    put(this.#addSlot(Object(this.input), field, [field], options))
  }

  /** Returns what does not fit, if anything. `first` is the schema's result for the input as it is. */
  run(first?: Checked): Unfit | undefined {
    for (let count = 1; ; count += 1) {
      const checked = (count === 1 && first) || this.#check(this.input)
      const unfit = new Set<Slot>()
      if (checked.problem === undefined) {
        this.output = checked.value
        this.#noteMisreadings(unfit)
      } else {
        const final = this.#noteRefusals(checked.issues, unfit)
        // A rule of the whole row may forbid null.
        if (unfit.size === 0) for (const slot of this.#mayBeText()) unfit.add(slot)
        if (unfit.size === 0)
          return final ?? { path: [], misreadings: [], refusals: [checked.problem] }
      }
      if (unfit.size === 0) return this.#dropped && this.#findUsed([...this.#dropped])
      for (const slot of unfit) {
        if (count > this.#maxRuns) return slot
        if (++slot.at < slot.options.length) put(slot)
        else if (!this.#drop(slot)) return slot
      }
    }
  }

  /** Calls `visitor` for the values that the schema has changed, and for unchanged text that `selects`. */
  visit(visitor: Visitor, selects?: (text: string) => boolean): void {
    const walk = { visitor, selects, definitions: new Definitions(this.#rules.schema, this.input) }
    this.#visitValue(walk, { holder: this.#root, name: 'input', outer: undefined }, this.output)
  }

  get #maxRuns(): number {
    return Math.min(maxRuns, minRuns + maxCharacters / (1 + this.#rules.length))
  }

  /** The later items of a list share the answers, which would otherwise take quadratic time. */
  #once<Answer>(known: Map<string, Answer>, path: Path, find: () => Answer): Answer {
    if (!path.some((step) => Number(step) >= ownItems)) return find()
    const name = path.map((step) => (Number(step) >= ownItems ? '*' : step)).join('.')
    const answer = known.get(name) ?? find()
    known.set(name, answer)
    return answer
  }

  /** The empty cells that are offered as null. */
  #mayBeText(): Slot[] {
    const slots = [...(this.#slots?.get(Object(this.input))?.values() ?? [])]
    return slots.filter(({ options, at }) => options[at] === null && options[at + 1] === '')
  }

  #visitValue(walk: Walk, { holder, name, outer }: Place, output: unknown): void {
    const value = holder[name]
    const slot = this.#slots?.get(holder)?.get(name)
    if (!slot && isPlain(value, output, walk.selects)) return
    if (slot && this.#dropped?.has(slot)) return
    const isUnread =
      !slot && output === undefined && outer?.length === 0 && !this.#rules.isRead?.(name)
    if (isUnread && walk.definitions.fieldAt([name]) === undefined) return
    const path = outer ? [...outer, name] : noPath
    if (isContainer(value) && isContainer(output))
      return this.#visitFields(walk, { value, path }, output)
    const place = { holder, name, path }
    const moved = output === undefined ? this.#moved(walk, place) : undefined
    if (!slot && moved && isPlain(value, moved.output, walk.selects)) return
    walk.visitor(this.#conversionOf(walk, place, moved ?? { output }), path)
    if (output === undefined) this.#visitMoved(walk, value, path)
  }

  /** The values within a container that a transform has moved. */
  #visitMoved(walk: Walk, holder: unknown, outer: Path): void {
    if (!isContainer(holder) || walk.definitions.fieldAt(outer) === undefined) return
    for (const name in holder) {
      const place = { holder, name, path: [...outer, name] }
      const moved = this.#moved(walk, place)
      if (moved) walk.visitor(this.#conversionOf(walk, place, moved), place.path)
      else this.#visitMoved(walk, holder[name], place.path)
    }
  }

  #conversionOf(walk: Walk, place: Position, { output, probeMoved }: Result): Conversion {
    const { holder, name, path } = place
    const slot = this.#slots?.get(holder)?.get(name)
    const [given, offered] = slot
      ? [slot.given, slot.options[slot.at]]
      : [holder[name], holder[name]]
    const field = () => walk.definitions.fieldAt(path)
    const probe = probeMoved ?? ((other: unknown) => this.#probe(place, other))
    const isSame = output === undefined ? this.#isSameRow.bind(this) : isEqual
    const gives = (other: unknown) =>
      isSame(probe(other), output === undefined ? this.output : output)
    const declared = () => declaredOf(field())
    const findCoercion = () => {
      const found = coercionOf(offered, gives)
      if (found === 'none' && output === undefined && declared() === 'boolean') return 'boolean'
      return !probeMoved && this.#probeCount > this.#maxRuns ? 'unknown' : found
    }
    let known: Coercion | undefined
    const coercion = () =>
      (known ??= this.#once(this.#coercions, [typeof offered, ...path], findCoercion))
    const fallback = () => this.#once(this.#fallbacks, path, () => probe(anyText))
    const wasMisread = slot !== undefined && slot.misreadings.length > 0
    const { mark, literal } = this.#rules
    const isCell = literal !== undefined && path.length === 1 && !probeMoved
    return {
      given,
      offered,
      output,
      mark,
      wasMisread,
      isCell,
      probe,
      isSame,
      gives,
      coercion,
      fallback,
      declared,
      hasFallback: () => fallsBack(field()),
    }
  }

  /** The last resort for a value that the output lacks. */
  #drop(slot: Slot): boolean {
    const isStored = slot.path.reduce(fieldOf, this.output) !== undefined
    if (isStored || slot.misreadings.length === 0 || this.#dropped?.has(slot)) return false
    this.#dropped = (this.#dropped ?? new Set<Slot>()).add(slot)
    slot.holder[slot.name] = slot.given
    return true
  }

  /** They are changed one by one and together, because in `a || b` each hides the other. */
  #findUsed(slots: readonly Slot[]): Slot | undefined {
    const matters = (group: readonly Slot[]) =>
      extremes.some((value) => {
        for (const { holder, name } of group) holder[name] = value
        const row = group[0] && this.#probe(group[0], value)
        for (const { holder, name, given } of group) holder[name] = given
        return !this.#isSameRow(row, this.output)
      })
    return slots.find((each) => matters([each])) ?? (matters(slots) ? slots[0] : undefined)
  }

  /** If a transform has put a field's output elsewhere in the row, the field's own schema is judged. */
  #moved(walk: Walk, { holder, name, path }: Position): Result | undefined {
    const [field, offered] = [walk.definitions.fieldAt(path), fieldOf(holder, name)]
    if (field === undefined || !isEqual(field.value, offered)) return undefined
    const probe = (value: unknown) => {
      const checked = attempt(() => check(field.schema, copyOf(value)))
      return checked && checked.problem === undefined ? checked.value : refused
    }
    const output = probe(offered)
    if (output === undefined) return undefined
    walk.values ??= valuesIn(this.output)
    return walk.values.has(identityOf(output)) ? { output, probeMoved: probe } : undefined
  }

  #visitFields(
    walk: Walk,
    { value: holder, path: outer }: { value: Holder; path: Path },
    outputs: Holder,
  ): void {
    const slots = this.#slots?.get(holder)
    const kept = outer.length === 0 ? this.#rules.kept : undefined
    for (const name in holder) {
      if (kept?.has(name) || (!slots && isPlain(holder[name], outputs[name], walk.selects)))
        continue
      this.#visitValue(walk, { holder, name, outer }, fieldOf(outputs, name))
    }
    if (slots === undefined) return
    for (const name of slots.keys())
      if (!Object.hasOwn(holder, name))
        this.#visitValue(walk, { holder, name, outer }, fieldOf(outputs, name))
  }

  #noteMisreadings(unfit: Set<Slot>): void {
    this.visit((conversion, path) => {
      const misreading = misreadingOf(conversion)
      const slot = misreading && this.#slotAt(path)
      if (!slot) return
      slot.misreadings.push(misreading)
      unfit.add(slot)
    })
  }

  /** Returns the first issue that no other value can solve. */
  #noteRefusals(issues: readonly Issue[], unfit: Set<Slot>): Unfit | undefined {
    let final: Unfit | undefined
    for (const { path, message } of issues.flatMap((issue) => this.#causesOf(issue))) {
      const steps = path.map(String)
      const slot = this.#slotAt(steps)
      slot?.refusals.push(message)
      if (slot) unfit.add(slot)
      else final ??= { path: steps, misreadings: [], refusals: [message] }
    }
    return final
  }

  /** For a union of objects, the issues of the branch that other values are most likely to satisfy. */
  #causesOf(issue: Issue): readonly Issue[] {
    const branches = issue.branches.map((each) => each.flatMap((inner) => this.#causesOf(inner)))
    const costOf = (branch: readonly Issue[]) =>
      branch.length + (branch.every(({ path }) => this.#hasOptions(path)) ? 0 : maxRuns)
    const [best] = branches
      .filter((branch) => branch.some(({ path }) => path.length > issue.path.length))
      .sort((one, other) => costOf(one) - costOf(other))
    return best ?? [issue]
  }

  #hasOptions(path: readonly unknown[]): boolean {
    const slot = this.#slotAt(path.map(String))
    return slot !== undefined && slot.at + 1 < slot.options.length
  }

  /** That of the innermost value of the file on `path`. Undefined for a missing or a stored one. */
  #slotAt(path: Path): Slot | undefined {
    if (this.#rules.kept?.has(path[0] ?? '')) return undefined
    let [holder, name, depth] = [this.#root, 'input', 0]
    for (let value = holder[name]; isContainer(value) && depth < path.length; depth += 1) {
      ;[holder, name] = [value, path[depth] ?? '']
      value = fieldOf(holder, name)
    }
    const known = this.#slots?.get(holder)?.get(name)
    const given = fieldOf(holder, name)
    if (known || given === undefined || name === '__proto__') return known
    if (holder === this.#root && isContainer(given)) return undefined
    const mayBeMissing = depth > 0 && !Array.isArray(holder)
    const isLiteral = depth === 1 && this.#rules.literal?.has(name) === true
    const nulls = mayBeMissing ? [null, undefined] : [null]
    const isNull = given === '' || (typeof given === 'string' && isNullWord(given) && !isLiteral)
    const options =
      given === null ? nulls : [given, ...(isNull ? nulls : othersFor(given, this.#rules.mark))]
    return this.#addSlot(holder, name, path.slice(0, depth), options)
  }

  #addSlot(holder: Holder, name: string, path: Path, options: readonly unknown[]): Slot {
    const given = holder[name]
    const slot = { holder, name, path, given, options, at: 0, misreadings: [], refusals: [] }
    this.#slots ??= new Map()
    this.#slots.set(holder, (this.#slots.get(holder) ?? new Map<string, Slot>()).set(name, slot))
    return slot
  }

  /** Ignores what the schema generates anew in each run, such as an ID or the time. */
  #isSameRow(row: unknown, other: unknown): boolean {
    if (isEqual(row, other)) return true
    if (typeof row === 'symbol' || typeof other === 'symbol') return false
    const again = attempt(() => this.#check(this.input))
    if (again === undefined || again.problem !== undefined) return false
    const [generated, differing] = [placesOf(this.output, again.value), placesOf(row, other)]
    return differing.length > 0 && differing.every((each) => each && generated.includes(each))
  }

  #probe({ holder, name, path }: Position, value: unknown): unknown {
    if (++this.#probeCount > this.#maxRuns || name === '__proto__') return untried
    const [before, isPresent] = [holder[name], Object.hasOwn(holder, name)]
    holder[name] = value
    const checked = attempt(() => this.#check(this.input))
    const row = checked && checked.problem === undefined ? checked.value : refused
    const output = path.reduce(fieldOf, row)
    if (isPresent) holder[name] = before
    else Reflect.deleteProperty(holder, name)
    return output === undefined ? row : output
  }
}

/** Whether `Fitting` would accept `output`, and visit nothing. It is several times as fast. */
export function areAllPlain(input: unknown, output: unknown, selects: Walk['selects']): boolean {
  if (typeof input !== 'object' || typeof output !== 'object' || !input || !output)
    return isPlain(input, output, selects)
  for (const name in input)
    if (!isPlain(Object(input)[name], Object(output)[name], selects)) return false
  return true
}

/** The `identityOf` each value at any depth. */
function valuesIn(row: unknown): Set<unknown> {
  const values = new Set([identityOf(row)])
  for (const value of values)
    if (isContainer(value)) for (const each of Object.values(value)) values.add(identityOf(each))
  return values
}

function identityOf(value: unknown): unknown {
  return types.isDate(value) ? `\0${value.getTime()}` : value
}

function placesOf(one: unknown, other: unknown): string[] {
  return differencesOf(one, other).map(({ place }) => stepsOf(place).join('.'))
}

/** Nearly all values stay as they are, or are integers in their usual spelling. */
function isPlain(value: unknown, output: unknown, selects: Walk['selects']): boolean {
  if (typeof value !== 'string') return value === output && typeof value !== 'object'
  if (value === output) return !selects?.(value)
  return typeof output === 'number' && integerOf(value) === output
}

/** NaN unless `text` is up to 15 digits. Printing the output instead would take several times as long. */
function integerOf(text: string): number {
  let value = text.length > 0 && text.length < 16 ? 0 : Number.NaN
  for (let at = 0; at < text.length && value >= 0; at += 1) {
    const digit = text.charCodeAt(at) - 48
    value = digit >= 0 && digit <= 9 ? 10 * value + digit : Number.NaN
  }
  return value
}

function put({ holder, name, options, at }: Slot): void {
  if (options[at] === undefined) Reflect.deleteProperty(holder, name)
  else holder[name] = options[at]
}

/** Text comes last again, in the usual spelling, for a schema that parses it. */
function othersFor(given: unknown, mark: DecimalMark | undefined): unknown[] {
  if (typeof given === 'number') {
    const isFlag = given === 0 || given === 1
    return [
      ...(Number.isSafeInteger(given) ? [BigInt(given)] : []),
      ...(isFlag ? [given === 1] : []),
    ]
  }
  if (typeof given !== 'string') return []
  const meanings = meaningsOf(given, mark)
  const texts = meanings.flatMap((each) =>
    types.isDate(each) ? each.toISOString() : typeof each === 'object' ? [] : String(each),
  )
  return [...meanings, ...new Set(texts.filter((text) => text !== given))]
}

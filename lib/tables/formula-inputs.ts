/** Finds the inputs of one computed field, by running the stages that set it with other values. See `lost-inputs.ts`. */

import type { StandardSchema } from '../api/service.js'
import { attempt } from '../util/attempt.js'
import { copyOf, isRecord } from './checks.js'
import { literalsIn } from './formula-source.js'
import {
  childrenOf,
  type Finder,
  finderOf,
  idOf,
  isCollection,
  isEqual,
  isReform,
  kindOfPlace,
  type Place,
  placeAt,
  rootOf,
  type Step,
  stepsOf,
  withValues,
} from './places.js'
import { dropsAny, readsOf } from './schema-reads.js'
import { outputOf, Transform } from './transform-use.js'
import { unusualLike } from './variations.js'

/** Longer lists are cut for the runs. */
const maxItems = 8

/** The stages of a schema from the one that sets a field to the last. */
export interface Tail {
  readonly stages: readonly unknown[]
  /** What the first of them gets. */
  readonly value: unknown
  /** Absent if a part of the value has set the field before, so that nothing shows which inputs it has used. */
  readonly setter: Transform | undefined
  /** The whole schema, and what it gets. */
  readonly schema: StandardSchema
  readonly start: unknown
}

export interface Input {
  readonly steps: readonly Step[]
  /** What the stages do to it. The output of a `kept` one gives the same field again. */
  readonly fate: 'kept' | 'changed' | 'dropped'
  /** Another value of it has changed the field. Otherwise the stages only may use it. */
  readonly isProven: boolean
}

export function inputsOf(tail: Tail, steps: readonly Step[]): readonly Input[] {
  const short = shortened(tail.value, steps)
  const formula = attempt(() => new Formula({ ...tail, value: short }, steps))
  return (formula ?? new Formula(tail, steps)).inputs()
}

class Formula {
  readonly #tail: Tail
  readonly #whole: Transform
  readonly #field: Place
  readonly #usual: Finder
  readonly #literals: readonly (string | number)[]

  constructor(tail: Tail, steps: readonly Step[]) {
    const { stages, value } = tail
    this.#tail = tail
    this.#whole = new Transform('', (input) =>
      stages.reduce((each, stage) => outputOf(Object(stage), each), input),
    )
    this.#field = placeAt(value, steps)
    this.#usual = finderOf(outputOf(this.#whole, copyOf(value)))
    this.#literals = stages.flatMap((each) =>
      each instanceof Transform ? literalsIn(each.source) : [],
    )
  }

  inputs(): readonly Input[] {
    const [field, steps] = [this.#field, stepsOf(this.#field)]
    const { value, setter } = this.#tail
    const holdsField = (place: Place) => stepsOf(place).every((step, at) => step === steps[at])
    const isBeside = (place: Place) => idOf(place).startsWith(idOf(field.parent ?? field))
    const present = samplesOf(rootOf(value), steps).filter((place) => !holdsField(place))
    const inputs = [...present, ...this.#missing.filter((place) => !holdsField(place))]
      .filter((place) => (setter ? setter.mayUse(value, place, field) : isBeside(place)))
      .flatMap((place) => this.#inputAt(place) ?? [])
    const usual = this.#usual(field)
    // A lookup that gives its fallback seems not to depend on the field's own value.
    const mayLookUp =
      typeof field.value !== 'boolean' &&
      usual !== undefined &&
      !isReform(field.value, usual) &&
      setter?.reads(value, field)
    if (inputs.length === 0 && !mayLookUp) return inputs
    // Nothing suggests that a field which is converted itself has further inputs.
    if (this.#isChanged(field, this.#runsWith(field, [])))
      return inputs.filter(({ isProven }) => isProven)
    return mayLookUp ? [{ steps, fate: 'changed', isProven: false }] : inputs
  }

  /** The fields that the stages would drop if the value had them. */
  get #missing(): Place[] {
    const { schema, start, value, setter } = this.#tail
    // The schema reads what it declares, and the stages what they find in a copy.
    const missing = [...readsOf(schema, start).missing, ...readsOf(this.#whole, value).missing]
    const kinds = new Map(missing.toReversed().map((place) => [kindOfPlace(place), place]))
    return [...kinds.values()].filter((place) =>
      dropsAny(this.#whole, value, { missing: [place], inDoubt: setter !== undefined }),
    )
  }

  #inputAt(place: Place): Input | undefined {
    const [field, steps, runs] = [this.#field, stepsOf(place), this.#runsWith(place)]
    const isProven = runs.some(({ find }) => !isEqual(find(field), this.#usual(field)))
    if (place.value === undefined || this.#usual(place) === undefined)
      return { steps, fate: 'dropped', isProven }
    if (!isProven) {
      if (this.#isChanged(place, runs)) return { steps, fate: 'changed', isProven }
      return this.#isNamed(place) ? { steps, fate: 'kept', isProven } : undefined
    }
    const isLossy = runs.some(({ input, find }) => {
      const output = find(place)
      const again =
        output === undefined || isEqual(input, output) ? undefined : this.#runWith(place, output)
      return again && !isEqual(find(field), again(field))
    })
    return { steps, fate: isLossy ? 'changed' : 'kept', isProven }
  }

  /** As in `a && b`, an input may have no effect beside the present values of the others. */
  #isNamed(place: Place): boolean {
    const isOwnFormula = this.#field.parent?.parent === undefined
    return isOwnFormula && this.#tail.setter?.namesFor(this.#field)?.used.has(place.field) === true
  }

  /** A value that the stages overwrite, whatever it is, does not count. */
  #isChanged(place: Place, runs: readonly Run[]): boolean {
    const given = runs.filter(({ find }) => find(place) !== undefined)
    return (
      given.some(({ find }) => !isEqual(find(place), this.#usual(place))) &&
      given.some(({ input, find }) => !isEqual(input, find(place)))
    )
  }

  #runsWith(place: Place, literals = this.#literals): Run[] {
    return unusualLike(place.value, literals).flatMap((input) => {
      const find = this.#runWith(place, input)
      return find ? [{ input, find }] : []
    })
  }

  #runWith(place: Place, input: unknown): Finder | undefined {
    const value = copyOf(withValues(this.#tail.value, [[place, input]]))
    return attempt(() => finderOf(outputOf(this.#whole, value)))
  }
}

interface Run {
  readonly input: unknown
  readonly find: Finder
}

/** A value and its parts, with one item for each list or dictionary: that on the way to `steps`, or the first. */
function samplesOf(place: Place, [next, ...rest]: readonly Step[]): Place[] {
  const all = typeof place.value === 'object' ? childrenOf(place) : []
  const chosen = all.find(({ step }) => step === next) ?? all[0]
  const children = chosen && isCollection(place.value) ? [chosen] : all
  return [place, ...children.flatMap((child) => samplesOf(child, child.step === next ? rest : []))]
}

/** A copy with the first items of each list or dictionary, and with the place at `steps`. */
function shortened(value: unknown, [next, ...rest]: readonly Step[]): unknown {
  const part = (each: unknown, step: Step) => shortened(each, step === next ? rest : [])
  if (Array.isArray(value)) return value.slice(0, maxItems + (Number(next) || 0)).map(part)
  if (next === undefined && value instanceof Set) return new Set([...value].slice(0, maxItems))
  if (next === undefined && value instanceof Map) return new Map([...value].slice(0, maxItems))
  if (!isRecord(value)) return value
  const isWanted = ([name]: [string, unknown], at: number) =>
    at < maxItems || name === next || !isCollection(value)
  const entries = Object.entries(value).filter(isWanted)
  return Object.fromEntries(entries.map(([name, each]) => [name, part(each, name)]))
}

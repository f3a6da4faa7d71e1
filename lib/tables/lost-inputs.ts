/**
 * Finds the computed fields that a stored row cannot give again, because the schema changes or drops an input
 * after using it. For example, it derives `kind` from the sign of `amount`, and then stores `Math.abs(amount)`.
 */

import type { StandardSchema } from '../api/service.js'
import { attempt } from '../util/attempt.js'
import { checkCopy, copyOf, fieldOf, isContainer } from './checks.js'
import { type Input, inputsOf, type Tail } from './formula-inputs.js'
import {
  childOf,
  differencesOf,
  type Finder,
  finderOf,
  hasPlace,
  idOf,
  isCollection,
  isEqual,
  kindOfPlace,
  type Place,
  placeAt,
  rootOf,
  type Step,
  stepsOf,
  withValues,
} from './places.js'
import { definitionOf, innerOf, kindOf } from './schema-definitions.js'
import { partOf, stagesOf } from './schema-stages.js'
import { outputOf, Transform } from './transform-use.js'

/** Whether the written value of `input` is a stored one, from which `field` is not meant to be computed again. */
export type PassesOn = (input: Place, field: Place) => boolean

interface Row {
  /** As it is written, and with its stand-ins. */
  readonly input: unknown
  readonly accepted: unknown
  readonly passesOn: PassesOn
}

/** A part of the row as its schema gets it, and the fields within it. */
interface Part {
  readonly at: Place
  readonly fields: readonly Place[]
}

export class LostInputs {
  /** A value that the schema has computed from another value of an affected field than the stored one. */
  miscomputed: Place | undefined
  readonly #row: Row
  readonly #written: Finder
  readonly #lost: Place[] = []
  readonly #lostIds = new Set<string>()
  /** By stage and kind of field, so that a list needs no more runs than one item. */
  readonly #inputs = new Map<unknown, Map<string, readonly Input[]>>()
  readonly #passedOn = new Map<string, boolean>()

  /** `fields` are the places that the schema changes. */
  constructor(schema: StandardSchema, row: Row, fields: readonly Place[]) {
    this.#row = row
    this.#written = finderOf(row.input)
    this.#visit(schema, { at: rootOf(row.accepted), fields })
  }

  affect(field: Place): boolean {
    return this.#lostIds.has(idOf(field))
  }

  #visit(schema: unknown, { at, fields }: Part): void {
    const depth = stepsOf(at).length
    const part = { at, fields: fields.filter((field) => stepsOf(field).length > depth) }
    if (part.fields.length === 0) return
    try {
      const stages = allStagesOf(schema)
      if (stages) this.#visitStages(Object(schema), stages, part)
      else this.#visitParts(schema, part)
    } catch {
      for (const field of part.fields) this.#lose(field)
    }
  }

  #visitParts(schema: unknown, part: Part): void {
    const { at, fields } = part
    const def = definitionOf(schema)
    const branches: readonly unknown[] = Array.from(def.options ?? def.inner?.branches ?? [])
    const sides = def.left ? [def.left, def.right] : kindOf(def) === 'intersect' && branches
    if (sides) {
      for (const side of sides) this.#visit(side, part)
      return
    }
    const inner = innerOf({ ...def, ...(branches.length > 0 && { options: branches }) }, at.value)
    if (branches.some((each) => each !== inner && mayGive(each, at.value)))
      for (const field of fields) this.#lose(field)
    else if (inner) this.#visit(inner, part)
    else this.#visitFields(schema, part)
  }

  #visitFields(schema: unknown, part: Part): void {
    const { at, fields } = part
    const depth = stepsOf(at).length
    const groups = new Map<Step, Place[]>()
    for (const field of fields) {
      const step = stepsOf(field)[depth] ?? ''
      const group = groups.get(step) ?? []
      if (group.push(field) === 1) groups.set(step, group)
    }
    const def = definitionOf(schema)
    const schemas = Array.from(groups.keys(), (step) => partOf(def, String(step)))
    if (!isContainer(at.value) || schemas.includes(undefined)) {
      const whole = new Transform('', (value) => outputOf(Object(schema), value))
      this.#visitStages(Object(schema), [whole], part)
      return
    }
    for (const [index, [step, group]] of [...groups].entries())
      this.#visit(schemas[index], { at: childOf(at, step, at.value[step]), fields: group })
  }

  #visitStages(schema: StandardSchema, stages: readonly unknown[], { at, fields }: Part): void {
    const [depth, first] = [stepsOf(at).length, this.#lost.length]
    let value = at.value
    for (const [index, stage] of stages.entries()) {
      const output = outputOf(Object(stage), copyOf(value))
      const [before, after] = [finderOf(value), finderOf(output)]
      const set = fields.filter((field) => {
        const place = placeAt(undefined, stepsOf(field).slice(depth))
        const found = after(place)
        return hasPlace(after, place) && (found === undefined || !isEqual(before(place), found))
      })
      const setter = stage instanceof Transform ? stage : undefined
      if (!setter) this.#visit(stage, { at: { ...at, value }, fields: set })
      else if (this.#lost.length > first)
        this.#follow(setter, { at: { ...at, value }, fields: this.#lost.slice(first) }, output)
      const tail = { schema, start: at.value, setter, value: setter ? value : output }
      this.#judge(
        { ...tail, stages: stages.slice(setter ? index : index + 1) },
        { at, fields: set },
      )
      value = output
    }
  }

  /** Runs a later transform with the stored values of the affected `fields`, to see what it computes from them. */
  #follow(transform: Transform, { at, fields }: Part, output: unknown): void {
    const outer = stepsOf(at)
    const stored = fields.map(
      (field) => [placeAt(undefined, stepsOf(field).slice(outer.length)), field.value] as const,
    )
    const [right, again] = [withValues(at.value, stored), at.value].map((each) =>
      outputOf(transform, copyOf(each)),
    )
    const varying = new Set(differencesOf(output, again).map(({ place }) => idOf(place)))
    for (const { place, output: value } of differencesOf(output, right)) {
      const written = placeAt(this.#row.input, [...outer, ...stepsOf(place)], this.#written)
      if (varying.has(idOf(place)) || this.affect(written)) continue
      if (isEqual(written.value, value)) this.#lose(written)
      else this.miscomputed ??= written
    }
  }

  #judge(tail: Tail, { at, fields }: Part): void {
    const [outer, stage] = [stepsOf(at), tail.stages[0]]
    if (stage === undefined || fields.length === 0) return
    const known = this.#inputs.get(stage) ?? new Map<string, readonly Input[]>()
    this.#inputs.set(stage, known)
    const shape = isCollection(tail.value) ? '' : Object.keys(Object(tail.value)).join()
    const find = finderOf(tail.value)
    for (const field of fields) {
      const steps = stepsOf(field).slice(outer.length)
      const kind = `${kindOfPlace(placeAt(tail.value, steps, find))} ${shape}`
      const inputs = known.get(kind) ?? inputsOf(tail, steps)
      known.set(kind, inputs)
      const isStored = (input: Input) =>
        this.#isStored(input.fate, [...outer, ...beside(tail.value, input.steps, steps)], field)
      const proven = inputs.filter(({ isProven }) => isProven)
      const kept = inputs.filter(({ fate }) => fate === 'kept')
      const lost = (proven.length > 0 ? proven : inputs).filter(({ fate }) => fate !== 'kept')
      // A field follows any input that the write has changed. Only one without a proven input is kept on suspicion.
      const isLost = lost.some(isStored) && proven.every(isStored) && kept.every(isStored)
      if (isLost) this.#lose(field)
    }
  }

  /** Whether the write has given the input no new value. */
  #isStored(fate: Input['fate'], steps: readonly Step[], field: Place): boolean {
    const place = placeAt(this.#row.input, steps, this.#written)
    if (place.value === undefined || fate === 'dropped') return place.value === undefined
    // A whole list may be the input of each of its items.
    const id = `${idOf(place)} ${field.field}`
    const isPassedOn =
      this.#passedOn.get(id) ?? this.#row.passesOn(place, fate === 'kept' ? place : field)
    this.#passedOn.set(id, isPassedOn)
    return isPassedOn
  }

  #lose(field: Place): void {
    if (!this.affect(field)) this.#lost.push(field)
    this.#lostIds.add(idOf(field))
  }
}

/** Moves `steps` into the items of lists and dictionaries that `other` is in. */
function beside(value: unknown, steps: readonly Step[], other: readonly Step[]): Step[] {
  const [step, ...rest] = steps
  const [next, ...others] = other
  if (step === undefined || next === undefined || (step !== next && !isCollection(value)))
    return [...steps]
  return [next, ...beside(Object(value)[next], rest, others)]
}

/** Zod nests a chain of transforms. */
function allStagesOf(schema: unknown): readonly unknown[] | undefined {
  return stagesOf(schema)?.flatMap((stage) =>
    stage instanceof Transform ? [stage] : (allStagesOf(stage) ?? [stage]),
  )
}

/** Whether a transform in this branch of a union may have made the value, which the union now gives to another branch. */
function mayGive(branch: unknown, value: unknown): boolean {
  const stages = allStagesOf(branch) ?? []
  const transforms = stages.filter((stage) => stage instanceof Transform)
  if (transforms.length === 0) return false
  const checked = checkCopy(Object(branch), value)
  const refused = (checked?.problem === undefined ? [] : checked.issues)
    .flatMap(({ path }) => (path.length === 1 ? [String(path[0])] : []))
    .filter((name) => !stagesOf(attempt(() => partOf(definitionOf(stages[0]), name))))
  // It has not if it passes on a field that it refuses in this value.
  const mark = 7
  const marked = {
    ...Object(copyOf(value)),
    ...Object.fromEntries(refused.map((name) => [name, mark])),
  }
  const output = attempt(() => transforms.reduce((each, stage) => outputOf(stage, each), marked))
  return !refused.some((name) =>
    output === undefined
      ? fieldOf(value, name) !== undefined && transforms.every((each) => !each.maySet(name))
      : fieldOf(output, name) === mark,
  )
}

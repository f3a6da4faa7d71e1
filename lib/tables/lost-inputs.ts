/**
 * Finds the computed fields that a stored row cannot give again, because the schema changes or drops an input
 * after using it. For example, it derives `kind` from the sign of `amount`, and then stores `Math.abs(amount)`.
 */

import type { StandardSchema } from '../api/service.js'
import { attempt } from '../util/attempt.js'
import { checkCopy, copyOf, isContainer, isRecord } from './checks.js'
import {
  childOf,
  childrenOf,
  type Finder,
  finderOf,
  hasPlace,
  idOf,
  isEqual,
  isReform,
  type Place,
  pathOf,
  placeAt,
  rootOf,
  type Step,
  stepsOf,
  withValues,
} from './places.js'
import { definitionOf, innerOf, kindOf } from './schema-definitions.js'
import { dropsAny, readsOf } from './schema-reads.js'
import { partOf, stagesOf } from './schema-stages.js'
import { outputOf, Transform } from './transform-use.js'
import { unusualLike } from './variations.js'

/** An object with more fields is taken for a dictionary, whose entries are alike. */
const maxFields = 64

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

/** The stages from the one that sets some fields to the last. */
interface Tail extends Part {
  readonly schema: StandardSchema
  /** The value that `schema` gets. */
  readonly start: unknown
  readonly stages: readonly unknown[]
  /** Absent if a part of the value has set them, so that nothing shows which inputs it uses. */
  readonly setter: Transform | undefined
}

interface Input {
  readonly steps: readonly Step[]
  /** `computed` is a field that a former stage sets. */
  readonly loss: 'changed' | 'dropped' | 'computed'
  /** Another value of it has changed the field. */
  readonly isProven?: boolean
}

export class LostInputs {
  readonly #row: Row
  readonly #written: Finder
  readonly #lost = new Set<string>()
  /** One of each kind. */
  readonly #lostKinds = new Map<string, Place>()
  /** By stage and kind of field, so that a list needs no more runs than one item. */
  readonly #inputs = new Map<unknown, Map<string, readonly Input[]>>()
  readonly #passedOn = new Map<string, boolean>()
  readonly #sizes = new Map<unknown, number>()

  /** `fields` are the places that the schema changes. */
  constructor(schema: StandardSchema, row: Row, fields: readonly Place[]) {
    this.#row = row
    this.#written = finderOf(row.input)
    this.#visit(schema, { at: rootOf(row.accepted), fields })
  }

  affect(field: Place): boolean {
    return this.#lost.has(idOf(field))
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
    const depth = stepsOf(at).length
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
      this.#judge({
        ...{ schema, start: at.value, setter, fields: set },
        at: { ...at, value: setter ? value : output },
        stages: stages.slice(setter ? index : index + 1),
      })
      value = output
    }
  }

  #judge(tail: Tail): void {
    const [outer, stage] = [stepsOf(tail.at), tail.stages[0]]
    if (stage === undefined) return
    const known = this.#inputs.get(tail.setter ?? stage) ?? new Map<string, readonly Input[]>()
    this.#inputs.set(tail.setter ?? stage, known)
    const shape = isRecord(tail.at.value) ? Object.keys(tail.at.value).join() : ''
    const lost = tail.fields.filter((field) => {
      const steps = stepsOf(field).slice(outer.length)
      const kind = `${this.#kindOf(field)} ${shape}`
      const inputs = known.get(kind) ?? this.#inputsOf(tail, steps)
      known.set(kind, inputs)
      const isLost = (input: Input) =>
        this.#isLost(input.loss, [...outer, ...this.#beside(tail.at, input.steps, steps)], field)
      const proven = inputs.filter(({ isProven }) => isProven)
      return proven.length > 0 ? proven.every(isLost) : inputs.some(isLost)
    })
    for (const field of lost) this.#lose(field)
  }

  #isLost(loss: Input['loss'], steps: readonly Step[], field: Place): boolean {
    const place = placeAt(this.#row.input, steps, this.#written)
    if (loss === 'computed') return this.affect(place)
    if (place.value === undefined || loss === 'dropped')
      return place.value === undefined && loss === 'dropped'
    // A whole list may be the input of each of its items.
    const id = `${idOf(place)} ${field.field}`
    const isPassedOn = this.#passedOn.get(id) ?? this.#row.passesOn(place, field)
    this.#passedOn.set(id, isPassedOn)
    return isPassedOn
  }

  /** The values that the field may depend on, and that the tail does not pass on as they are. */
  #inputsOf(tail: Tail, steps: readonly Step[]): readonly Input[] {
    const { at, setter, stages, schema, start } = tail
    const run = (value: unknown) =>
      stages.reduce((each, stage) => outputOf(Object(stage), each), value)
    const field = placeAt(at.value, steps)
    const usual = finderOf(run(copyOf(at.value)))
    const changeOf = (place: Place): Input | undefined => {
      const runs = unusualLike(place.value)
        .map((input) => ({
          input,
          find: finderOf(attempt(() => run(copyOf(withValues(at.value, [[place, input]]))))),
        }))
        .filter(({ find }) => find(place) !== undefined)
      const varies = (each: Place) => runs.some(({ find }) => !isEqual(find(each), usual(each)))
      if (!varies(place) || runs.every(({ input, find }) => isEqual(input, find(place))))
        return undefined
      const holdsField = stepsOf(place).every((step, depth) => step === steps[depth])
      return { steps: stepsOf(place), loss: 'changed', isProven: !holdsField && varies(field) }
    }
    const mayUse = (place: Place) =>
      idOf(place) !== idOf(field) &&
      (setter
        ? setter.mayUse(at.value, place, field)
        : steps.slice(0, -1).every((step, depth) => step === stepsOf(place)[depth]))
    const present = samplesOf(rootOf(at.value), steps).filter((place) => place.value !== undefined)
    const whole = new Transform('', run)
    // The schema reads what it declares, and the tail what it finds in a copy.
    const missing = [...readsOf(schema, start).missing, ...readsOf(whole, at.value).missing]
    const dropped = [
      ...present.filter((place) => usual(place) === undefined),
      ...[...new Map(missing.map((place) => [pathOf(place), place])).values()].filter((place) =>
        dropsAny(whole, at.value, { missing: [place], inDoubt: setter !== undefined }),
      ),
    ]
    const outer = stepsOf(at)
    const computed = [...this.#lostKinds.values()].flatMap((place) => {
      const inner = this.#beside(rootOf(this.#row.accepted), stepsOf(place), outer)
      const isInside = outer.every((step, depth) => step === inner[depth])
      return isInside ? [placeAt(at.value, inner.slice(outer.length))] : []
    })
    const inputs = [
      ...present.filter(mayUse).flatMap((place) => changeOf(place) ?? []),
      ...dropped.filter(mayUse).map((place): Input => ({ steps: stepsOf(place), loss: 'dropped' })),
      ...computed
        .filter(mayUse)
        .map((place): Input => ({ steps: stepsOf(place), loss: 'computed' })),
    ]
    // A lookup that gives its fallback seems not to depend on the field's own value.
    const mayLookUp =
      typeof field.value !== 'boolean' &&
      usual(field) !== undefined &&
      !isReform(field.value, usual(field)) &&
      setter?.reads(at.value, field)
    if (inputs.length === 0 && !mayLookUp) return inputs
    // Nothing suggests that a field which is converted itself has further inputs.
    if (changeOf(field)) return inputs.filter(({ isProven }) => isProven)
    return mayLookUp ? [{ steps, loss: 'changed' }] : inputs
  }

  /** Moves `steps` into the items of lists and dictionaries that `other` is in. */
  #beside(at: Place, steps: readonly Step[], other: readonly Step[]): Step[] {
    const [step, ...rest] = steps
    const [next, ...others] = other
    if (step === undefined || next === undefined) return [...steps]
    if (step !== next && !this.#isCollection(at.value)) return [...steps]
    return [next, ...this.#beside(childOf(at, next, Object(at.value)[next]), rest, others)]
  }

  #lose(field: Place): void {
    this.#lost.add(idOf(field))
    const kind = this.#kindOf(field)
    if (!this.#lostKinds.has(kind)) this.#lostKinds.set(kind, field)
  }

  /** The same for all items of a list or dictionary. */
  #kindOf({ parent, step }: Place): string {
    return parent ? `${this.#kindOf(parent)}.${this.#isCollection(parent.value) ? '' : step}` : ''
  }

  #isCollection(value: unknown): boolean {
    if (!isRecord(value)) return true
    const size = this.#sizes.get(value) ?? Object.keys(value).length
    this.#sizes.set(value, size)
    return size > maxFields
  }
}

/** Zod nests a chain of transforms. */
function allStagesOf(schema: unknown): readonly unknown[] | undefined {
  return stagesOf(schema)?.flatMap((stage) =>
    stage instanceof Transform ? [stage] : (allStagesOf(stage) ?? [stage]),
  )
}

/** A value and its parts, with one item for each list or dictionary: that on the way to `steps`, or the first. */
function samplesOf(place: Place, [next, ...rest]: readonly Step[]): Place[] {
  const all = typeof place.value === 'object' ? childrenOf(place) : []
  const chosen = all.find(({ step }) => step === next) ?? all[0]
  const children = isRecord(place.value) && all.length <= maxFields ? all : chosen ? [chosen] : []
  return [place, ...children.flatMap((child) => samplesOf(child, child.step === next ? rest : []))]
}

/** Whether a transform in this branch of a union may have made the value, which the union now gives to another branch. */
function mayGive(branch: unknown, value: unknown): boolean {
  const stages = allStagesOf(branch) ?? []
  const transforms = stages.filter((stage) => stage instanceof Transform)
  if (transforms.length === 0) return false
  const checked = checkCopy(Object(branch), value)
  const issues = checked?.problem === undefined ? [] : checked.issues
  const isDiscriminator = (name: unknown) =>
    typeof name === 'string' &&
    Object(value)[name] !== undefined &&
    !stagesOf(attempt(() => partOf(definitionOf(stages[0]), name))) &&
    transforms.every((transform) => !transform.maySet(name))
  return !issues.some(({ path }) => path.length === 1 && isDiscriminator(path[0]))
}

/**
 * Follows a value through the stages of a Zod, Valibot or ArkType schema, to see whether a function of the application
 * converts it. The outputs of the whole schema cannot tell a computed field from a lookup that gives its fallback.
 */

import { attempt } from '../util/attempt.js'
import { copyOf } from './checks.js'
import { childOf, childrenOf, finderOf, isEqual, type Place, rootOf, stepsOf } from './places.js'
import {
  contextOfTransform,
  type Definition,
  definitionOf,
  fieldIn,
  innerOf,
  kindOf,
} from './schema-definitions.js'
import { ignoresAll, outputOf, Transform } from './transform-use.js'

const plainKinds =
  /^(enum|nativeenum|literal|picklist|string|number|bigint|boolean|date|any|unknown)$/
const valibotNormalizers = /^(trim|trim_start|trim_end|to_lower_case|to_upper_case|normalize)$/
const knownStages = new WeakMap<object, readonly unknown[] | undefined>()

/**
 * Whether the schema only overwrites these places, coerces them, gives them a `catch` value, or changes their case or
 * spacing. False for any definition that is not known.
 */
export function convertsNone(schema: unknown, value: unknown, places: readonly Place[]): boolean {
  return places.length === 0 || attempt(() => convertsNoneIn(schema, value, places)) === true
}

function convertsNoneIn(schema: unknown, value: unknown, places: readonly Place[]): boolean {
  if (schema instanceof Transform) return schema.isNormalizer || ignoresAll(schema, value, places)
  const def = definitionOf(schema)
  const isWhole = places.some(({ parent }) => parent === undefined)
  if (kindOf(def) === 'catch' || 'fallback' in def) return isWhole && isPlain(schema)
  const stages = stagesOf(schema)
  if (stages) return convertsNoneInStages(stages, value, places)
  if (isWhole && plainKinds.test(kindOf(def))) return true
  // An ArkType without morphs is its own input type.
  if (def.inner && def.in.equals(schema)) return true
  // The branches of a union may be the entries of a lookup.
  if (isWhole && (def.options ?? def.inner?.branches)) return false
  const inner = def.inner ? branchOf(def, value) : innerOf(def, value)
  if (inner) return convertsNone(inner, value, places)
  if (isWhole) return false
  const children = new Map(childrenOf(rootOf(value)).map((child) => [child.step, child.value]))
  const groups = new Map<Place['step'], Place[]>()
  for (const place of places) {
    const [step = '', ...rest] = stepsOf(place)
    const group = groups.get(step) ?? []
    groups.set(step, group)
    group.push(placeAt(children.get(step), rest))
  }
  return [...groups].every(([step, group]) => {
    const part = partOf(def, String(step))
    return part ? convertsNone(part, children.get(step), group) : isObject(def)
  })
}

/** A value that two stages change may be refused by the first only because the second has made it. */
function convertsNoneInStages(
  stages: readonly unknown[],
  value: unknown,
  places: readonly Place[],
): boolean {
  let [input, open] = [value, places]
  const changed = new Set<number>()
  for (const stage of stages) {
    const present = open.filter((place) => place.value !== undefined)
    if (!convertsNone(stage, input, stage instanceof Transform ? open : present)) return false
    input = outputOf(Object(stage), copyOf(input))
    const find = finderOf(input)
    for (const [at, place] of open.entries()) {
      if (stage instanceof Transform || isEqual(place.value, find(place))) continue
      if (changed.has(at)) return false
      changed.add(at)
    }
    open = open.map((place) => ({ ...place, value: find(place) }))
  }
  return true
}

/** It removes or passes on a field that it does not declare. */
function isObject(def: Definition): boolean {
  return def.inner?.structure !== undefined || /object$/.test(kindOf(def))
}

function placeAt(value: unknown, steps: readonly Place['step'][]): Place {
  const find = finderOf(value)
  return steps.reduce(
    (parent, step) => childOf(parent, step, find(childOf(parent, step, undefined))),
    rootOf(value),
  )
}

/** Whether it only checks a simple value. */
function isPlain(schema: unknown): boolean {
  const def = definitionOf(schema)
  const inner = def.innerType ?? def.wrapped
  if (stagesOf(schema)?.some((stage) => stage instanceof Transform)) return false
  return inner ? isPlain(inner) : plainKinds.test(kindOf(def))
}

function stagesOf(schema: unknown): readonly unknown[] | undefined {
  const key = Object(schema)
  if (!knownStages.has(key)) knownStages.set(key, readStages(schema))
  return knownStages.get(key)
}

function readStages(schema: unknown): readonly unknown[] | undefined {
  const def = definitionOf(schema)
  const stageOf = (run: Definition) =>
    new Transform(run, (value) => run(value, contextOfTransform()))
  if (def.inner) {
    // ArkType 2 has the input apart, and ArkType 3 has it as the first morph.
    const morphs = def.inner.morphs && [def.inner.in ?? [], def.inner.morphs].flat()
    return morphs?.map((each: Definition) => (each.inner ? each : stageOf(each)))
  }
  if (Array.isArray(def.pipe)) return def.pipe.flatMap(stagesOfValibot)
  const overwrites = def.checks?.filter((each: unknown) => definitionOf(each).tx) ?? []
  if (overwrites.length > 0) {
    const plain = new (Object(schema)._zod.constr)({ ...def, checks: [] })
    return [plain, ...overwrites.map((each: unknown) => stageOf(definitionOf(each).tx))]
  }
  if (def.effect?.type === 'preprocess') return [stageOf(def.effect.transform), def.schema]
  const run = def.effect?.transform ?? def.transform
  const stages = [def.in ?? (def.effect && def.schema), run && stageOf(run), def.out]
  const unwrap = (each: unknown) =>
    kindOf(definitionOf(each)) === 'transform' ? stageOf(definitionOf(each).transform) : each
  return run || def.out ? stages.filter(Boolean).map(unwrap) : undefined
}

function stagesOfValibot(item: Definition): unknown[] {
  if (item.kind !== 'transformation') return item.kind === 'schema' ? [item] : []
  const run = (value: unknown) => item['~run']({ typed: true, value }, {}).value
  return [new Transform(item.operation ?? item['~run'], run, valibotNormalizers.test(item.type))]
}

function branchOf({ inner }: Definition, value: unknown): unknown {
  return inner.branches?.find((each: Definition) => each.allows(value))
}

function partOf(def: Definition, name: string): unknown {
  const parts = def.inner?.structure
  if (parts === undefined) return fieldIn(def, name)
  const field = parts.props.find(({ key }: Definition) => key === name) ?? parts.index?.[0]
  return field?.value ?? parts.sequence?.variadic
}

/**
 * Follows a value through the stages of a Zod, Valibot or ArkType schema, to see whether a function of the application
 * converts it. The outputs of the whole schema cannot tell a computed field from a lookup that gives its fallback.
 */

import { attempt } from '../util/attempt.js'
import { copyOf, isContainer } from './checks.js'
import { finderOf, hasPlace, isEqual, isReform, type Place, placeAt, stepsOf } from './places.js'
import {
  contextOfTransform,
  type Definition,
  definitionOf,
  fieldIn,
  hasFallback,
  innerOf,
  kindOf,
} from './schema-definitions.js'
import { ignoresAll, outputOf, Transform } from './transform-use.js'

const wordKinds = /^(enum|nativeenum|literal|picklist)$/
const valibotNormalizers = /^(trim|trim_start|trim_end|to_lower_case|to_upper_case|normalize)$/
const knownStages = new WeakMap<object, readonly unknown[] | undefined>()

interface Part {
  readonly value: unknown
  /** The schema changes each of these. */
  readonly places: readonly Place[]
  /** A transform or default around this part may have made the value, so that the part's own schema has never seen it. */
  readonly isEnclosed?: boolean
}

/**
 * Whether the schema changes these places only in ways that never change its own output: a transform overwrites them,
 * or their own schema coerces them, changes their case or spacing, or replaces an unknown word. False in any doubt.
 */
export function convertsNone(schema: unknown, part: Part): boolean {
  return part.places.length === 0 || attempt(() => convertsNoneIn(schema, part)) === true
}

function convertsNoneIn(schema: unknown, part: Part): boolean {
  const { value, places } = part
  const def = definitionOf(schema)
  const isWhole = places.some(({ parent }) => parent === undefined)
  if (isWhole && !part.isEnclosed && isIdempotent(schema, value)) return true
  if (hasFallback(def)) return false
  const stages = stagesOf(schema)
  if (stages) return overwritesAll(stages, part)
  const isEnclosed = part.isEnclosed || kindOf(def) === 'default'
  // Another branch may have made the value.
  if (def.options && !(def.discriminator ?? def.key)) return false
  const inner = def.inner ? onlyBranchOf(def) : innerOf(def, value)
  if (inner) return convertsNone(inner, { value, places, isEnclosed })
  if (isWhole || !isContainer(value)) return false
  const groups = new Map<string, Place[]>()
  for (const place of places) {
    const [step, ...rest] = stepsOf(place)
    const group = groups.get(String(step)) ?? []
    groups.set(String(step), group)
    group.push(placeAt(value[String(step)], rest))
  }
  return [...groups].every(([name, group]) =>
    convertsNone(partOf(def, name), { value: value[name], places: group, isEnclosed }),
  )
}

function isIdempotent(schema: unknown, value: unknown): boolean {
  const def = definitionOf(schema)
  const stages = stagesOf(schema)
  const output = outputOf(Object(schema), value)
  // A refinement around it has made the change.
  if (isEqual(value, output)) return false
  if (hasFallback(def))
    return !stages && wordKinds.test(kindOf(definitionOf(def.innerType ?? schema)))
  const isPlain = (each: unknown) =>
    each instanceof Transform ? each.isNormalizer : isSimpleType(each)
  return value !== null && (stages ?? [schema]).every(isPlain) && isReform(value, output)
}

function isSimpleType(schema: unknown): boolean {
  const def = definitionOf(schema)
  if (def.inner) return def.extends('string') && !stagesOf(schema) && !def.inner.branches
  return /^(string|number|bigint|boolean|date)$/.test(kindOf(def)) && !hasFallback(def)
}

/** Some transform sets each place, and none uses its value. */
function overwritesAll(stages: readonly unknown[], { value, places }: Part): boolean {
  let [input, open] = [value, places]
  const set = new Set<number>()
  for (const stage of stages) {
    const output = outputOf(Object(stage), copyOf(input))
    const find = finderOf(output)
    const isSet = (place: Place) =>
      hasPlace(find, place) && (place.value === undefined || !isEqual(place.value, find(place)))
    const isSafe =
      stage instanceof Transform
        ? ignoresAll(stage, input, open)
        : convertsNone(stage, {
            value: input,
            places: open.filter((place) => place.value !== undefined && isSet(place)),
            isEnclosed: true,
          })
    if (!isSafe) return false
    for (const [at, place] of open.entries()) if (isSet(place)) set.add(at)
    open = open.map((place) => ({ ...place, value: find(place) }))
    input = output
  }
  return set.size === places.length
}

export function stagesOf(schema: unknown): readonly unknown[] | undefined {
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

/** Of an ArkType union, apart from constants such as null. */
function onlyBranchOf({ inner }: Definition): unknown {
  const branches = inner.branches?.filter(({ kind }: Definition) => kind !== 'unit')
  return branches?.length === 1 ? branches[0] : undefined
}

export function partOf(def: Definition, name: string): unknown {
  const parts = def.inner?.structure
  if (parts === undefined) return fieldIn(def, name)
  const field = parts.props.find(({ key }: Definition) => key === name) ?? parts.index?.[0]
  return field?.value ?? (parts.sequence?.prefix ? undefined : parts.sequence?.variadic)
}

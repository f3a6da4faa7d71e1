/**
 * Finds the stage of a Zod, Valibot or ArkType schema that replaces a value, and whether that stage uses the value.
 * The outputs of the whole schema cannot tell a computed field from a lookup that gives its fallback.
 */

import type { StandardSchema } from '../api/service.js'
import { attempt } from '../util/attempt.js'
import { check, copyOf, isRecord } from './checks.js'
import {
  childOf,
  childrenOf,
  finderOf,
  idOf,
  isEqual,
  type Place,
  rootOf,
  stepsOf,
  withValues,
} from './places.js'
import {
  contextOfTransform,
  type Definition,
  definitionOf,
  fieldIn,
  innerOf,
  kindOf,
} from './schema-definitions.js'
import { dropsAny, readsOf } from './schema-reads.js'

const plainKinds = /^(enum|nativeenum|literal|picklist|string|number|boolean)$/
const knownStages = new WeakMap<object, readonly unknown[] | undefined>()

/** A function in a schema's definition, as a schema of its own. */
class Transform implements StandardSchema {
  readonly '~standard': StandardSchema['~standard']
  readonly source: string

  constructor(written: unknown, run: (value: unknown) => unknown) {
    this.source = String(written)
    this['~standard'] = { validate: (value) => ({ value: run(value) }) }
  }
}

/** Whether the schema sets all these places whatever they hold. False for any definition that is not known. */
export function overwritesAll(schema: unknown, value: unknown, places: readonly Place[]): boolean {
  return places.length === 0 || attempt(() => overwritesIn(schema, value, places)) === true
}

function overwritesIn(schema: unknown, value: unknown, places: readonly Place[]): boolean {
  if (schema instanceof Transform) {
    const outer = places.map((place) => placeAt(value, stepsOf(place).slice(0, 1)))
    return [outer, places].some((each) => attempt(() => ignoresAll(schema, value, each)))
  }
  const def = definitionOf(schema)
  const isWhole = places.some(({ parent }) => parent === undefined)
  if (isWhole && (kindOf(def) === 'catch' || 'fallback' in def)) return isPlain(schema)
  const stages = stagesOf(schema)
  if (stages) return overwritesInStages(stages, value, places)
  // The branches of a union may be the entries of a lookup.
  if (isWhole && (def.options ?? def.inner?.branches)) return false
  const inner = def.inner ? branchOf(def, value) : innerOf(def, value)
  if (inner) return overwritesAll(inner, value, places)
  if (isWhole) return false
  const children = new Map(childrenOf(rootOf(value)).map((child) => [child.step, child.value]))
  const groups = new Map<Place['step'], Place[]>()
  for (const place of places) {
    const [step = '', ...rest] = stepsOf(place)
    const group = groups.get(step) ?? []
    groups.set(step, group)
    group.push(placeAt(children.get(step), rest))
  }
  return [...groups].every(([step, group]) =>
    overwritesAll(partOf(def, String(step)), children.get(step), group),
  )
}

/** The first stage that changes a value decides. */
function overwritesInStages(
  stages: readonly unknown[],
  value: unknown,
  places: readonly Place[],
): boolean {
  let [input, open] = [value, places]
  for (const stage of stages) {
    const output = outputOf(Object(stage), copyOf(input))
    const find = finderOf(output)
    const stays = (place: Place) => isEqual(place.value, find(place))
    const changed = open.filter((place) => !stays(place))
    if (!overwritesAll(stage, input, changed)) return false
    open = open.filter(stays)
    if (open.length === 0) return true
    input = output
  }
  return false
}

function ignoresAll(transform: Transform, value: unknown, places: readonly Place[]): boolean {
  if (/^\(\s*\)\s*=>/.test(transform.source)) return places.every(({ parent }) => !parent)
  if (places.some(({ parent }) => !parent)) return false
  const find = finderOf(outputOf(transform, copyOf(value)))
  const givesSame = (input: unknown) => {
    const other = finderOf(outputOf(transform, input))
    return places.every((place) => isEqual(find(place), other(place)))
  }
  const hidden = places.map((place) => ({ place, mayRead: discards(transform.source, place) }))
  // This value and the source show most reads in a copy of the row, which no getter sees.
  const opaque = new Proxy({}, { get: () => fail() })
  const opaqueValues = places.map((place) => [place, opaque] as const)
  return (
    places.every(({ step }) => typeof step === 'string' && !mentionsRead(transform.source, step)) &&
    readsOnlyOthers(value, hidden, givesSame) &&
    givesSame(withValues(copyOf(value), opaqueValues)) &&
    !dropsAny(transform, value, readsOf(transform, value).missing)
  )
}

/** A function that reads no other field either has replaced the whole object, as by a default. */
function readsOnlyOthers(
  value: unknown,
  hidden: readonly { readonly place: Place; readonly mayRead: boolean }[],
  run: (input: unknown) => boolean,
): boolean {
  const copy = copyOf(value)
  const find = finderOf(copy)
  const mayRead = new Map(hidden.map((each) => [idOf(each.place), each.mayRead]))
  const owners = new Map(hidden.map(({ place: { parent } }) => [parent && find(parent), parent]))
  const unread = new Set(owners.keys())
  for (const [owner, parent] of owners) {
    if (!isRecord(owner) || parent === undefined) return false
    for (const place of childrenOf({ ...parent, value: owner })) {
      const isHidden = mayRead.has(idOf(place))
      const get = () => {
        if (isHidden) return mayRead.get(idOf(place)) ? undefined : fail()
        unread.delete(owner)
        return place.value
      }
      const set = (next: unknown) =>
        Object.defineProperty(owner, place.step, { value: next, enumerable: true, writable: true })
      Object.defineProperty(owner, place.step, { get, set, enumerable: !isHidden })
    }
  }
  return run(copy) && unread.size === 0
}

/** `.field` or `['field']`, unless it is assigned to. */
function mentionsRead(source: string, field: string): boolean {
  return [`.${field}`, `['${field}']`, `["${field}"]`].some((access) =>
    source
      .split(access)
      .slice(1)
      .some((after) => !/^([\w$]|\s*=[^=])/.test(after)),
  )
}

/** As `({ total, ...rest }) =>` does, if it never uses `total`. */
function discards(source: string, { parent, step }: Place): boolean {
  const [, names = '', body = ''] = /^\(\s*\{([\w$\s,:.]*)\}(.*)/s.exec(source) ?? []
  const pairs = names.split(',').map((each) => each.split(':').map((name) => name.trim()))
  const variable = pairs.find(([name]) => name === step)?.at(-1)
  const words: string[] = body.replace(/[{,]\s*[\w$]+:/g, ' ').match(/[\w$]+/g) ?? []
  return parent?.parent === undefined && variable !== undefined && !words.includes(variable)
}

function fail(): never {
  throw new Error('the schema has used the value')
}

function outputOf(schema: StandardSchema, value: unknown): unknown {
  const checked = check(schema, value)
  if (checked.problem !== undefined) throw new Error(checked.problem)
  return checked.value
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
  return run || def.out ? stages.filter(Boolean) : undefined
}

function stagesOfValibot(item: Definition): unknown[] {
  if (item.kind !== 'transformation') return item.kind === 'schema' ? [item] : []
  const run = (value: unknown) => item['~run']({ typed: true, value }, {}).value
  return [new Transform(item.operation ?? item['~run'], run)]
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

/** Generates the shape of a row, and builds it as a schema of Zod, Valibot and ArkType. */

import { createHash, randomUUID } from 'node:crypto'
import { type } from 'arktype'
import * as v from 'valibot'
import { z } from 'zod'
import { fc } from '../support/fast-check.js'

const hash = (text) => createHash('sha256').update(text).digest('hex')
const words = fc.constantFrom('ann', 'Bob', ' c d ', 'on', 'é')
const countries = { de: 'Germany', no: 'Norway' }

/** `input` names a check that each library has. Small pools make new values meet stored ones. */
const leaves = {
  text: { input: 'string', values: words },
  count: { input: 'number', values: fc.constantFrom(0, 1, 100) },
  cents: { input: 'number', values: fc.constantFrom(0, 1, 100), convert: (n) => 100 * n },
  'bounded cents': { input: 'small', values: fc.constantFrom(0, 2, 50), convert: (n) => 100 * n },
  half: { input: 'number', values: fc.constantFrom(1, 2, 3), convert: (n) => n + 0.5 },
  capitals: { input: 'string', values: words, convert: (text) => text.trim().toUpperCase() },
  prefixed: { input: 'string', values: words, convert: (text) => `x-${text}` },
  hash: { input: 'string', values: words, convert: hash },
  'salted hash': {
    ...{ input: 'string', values: words, convert: (text) => `${hash(text)} ${randomUUID()}` },
    stable: (text) => text.split(' ')[0],
  },
  pin: { input: 'pin', values: fc.constantFrom('1234', '0000'), convert: hash },
  checkbox: { input: 'unknown', values: words, convert: (value) => value === 'on' },
  country: {
    ...{ input: 'string', values: fc.constantFrom('de', 'no', 'xx') },
    convert: (code) => countries[code] ?? 'elsewhere',
  },
  number: { input: 'string', values: fc.constantFrom('1', '2.5'), convert: Number },
  flag: { input: 'yesOrNo', values: fc.constantFrom('yes', 'no'), convert: (w) => w === 'yes' },
  date: {
    ...{ input: 'string', values: fc.constantFrom('2001-02-03', '2020-01-01T10:00:00Z') },
    convert: (text) => new Date(text),
  },
  tags: { input: 'string', values: fc.constantFrom('a,b', 'c'), convert: (s) => s.split(',') },
  json: { input: 'string', values: fc.constantFrom('{"a":1}', '[2]'), convert: JSON.parse },
}

const leaf = fc.constantFrom(...Object.keys(leaves)).map((name) => ({ leaf: name }))
const fieldsOf = (item) =>
  fc.dictionary(
    fc.constantFrom('a', 'b', 'c', 'd'),
    fc.record({
      shape: item,
      mode: fc.constantFrom('required', 'required', 'optional', 'default'),
    }),
    { minKeys: 1, maxKeys: 3, noNullPrototype: true },
  )
const shapeOf = (depth) =>
  depth === 0
    ? leaf
    : fc.oneof(
        { weight: 3, arbitrary: leaf },
        ...[
          fc.record({ fields: fieldsOf(shapeOf(depth - 1)) }),
          fc.record({ list: shapeOf(depth - 1) }),
          fc.record({ dictionary: shapeOf(depth - 1) }),
          fc.record({ union: fc.tuple(fieldsOf(shapeOf(depth - 1)), fieldsOf(leaf)) }),
        ].map((arbitrary) => ({ weight: 1, arbitrary })),
      )
export const rowShape = fc.record({ fields: fieldsOf(shapeOf(2)) })

export function inputOf(shape) {
  if (shape.leaf) return leaves[shape.leaf].values
  if (shape.list) return fc.array(inputOf(shape.list), { maxLength: 3 })
  if (shape.dictionary)
    return fc.dictionary(fc.constantFrom('k', 'l'), inputOf(shape.dictionary), {
      noNullPrototype: true,
    })
  if (shape.union)
    return fc.oneof(
      ...shape.union.map((fields, at) =>
        inputOf({ fields }).map((row) => ({ kind: `kind ${at}`, ...row })),
      ),
    )
  const entries = Object.entries(shape.fields)
  const requiredKeys = entries.filter(([, field]) => modeOf(field) === 'required').map(([n]) => n)
  const model = Object.fromEntries(entries.map(([name, field]) => [name, inputOf(field.shape)]))
  return fc.record(model, { requiredKeys, noNullPrototype: true })
}

/** The libraries differ in whether a default is converted, so only plain values have one. */
const modeOf = ({ mode, shape }) =>
  mode === 'default' && !(shape.leaf in defaults) ? 'required' : mode
const defaults = { text: 'none', count: 7 }

/** The paths of a stored row's leaves and objects, each with its shape. */
export function* partsOf(shape, value, path = []) {
  if (value === undefined) return
  const fields = shape.union?.[Number(value.kind.at(-1))] ?? shape.fields
  if (shape.leaf || fields) yield { path, leaf: leaves[shape.leaf] }
  if (shape.leaf) return
  for (const [name, item] of Object.entries(value)) {
    const inner = shape.list ?? shape.dictionary ?? fields[name]?.shape
    if (inner) yield* partsOf(inner, item, [...path, shape.list ? Number(name) : name])
  }
}

export const libraries = {
  Zod: {
    inputs: {
      ...{ string: z.string(), number: z.number(), unknown: z.unknown() },
      ...{ small: z.number().max(99), pin: z.string().regex(/^\d{4}$/) },
      yesOrNo: z.enum(['yes', 'no']),
    },
    convert: (schema, convert) => schema.transform((value) => convert(value)),
    list: z.array,
    dictionary: (item) => z.record(z.string(), item),
    literal: z.literal,
    union: (options) => z.discriminatedUnion('kind', options),
    field: (name, schema, mode, fallback) => [
      name,
      mode === 'required'
        ? schema
        : mode === 'optional'
          ? schema.optional()
          : schema.default(fallback),
    ],
    object: z.object,
  },
  Valibot: {
    inputs: {
      ...{ string: v.string(), number: v.number(), unknown: v.unknown() },
      ...{ small: v.pipe(v.number(), v.maxValue(99)), pin: v.pipe(v.string(), v.regex(/^\d{4}$/)) },
      yesOrNo: v.picklist(['yes', 'no']),
    },
    convert: (schema, convert) => v.pipe(schema, v.transform(convert)),
    list: v.array,
    dictionary: (item) => v.record(v.string(), item),
    literal: v.literal,
    union: (options) => v.variant('kind', options),
    field: (name, schema, mode, fallback) => [
      name,
      mode === 'required' ? schema : v.optional(schema, mode === 'default' ? fallback : undefined),
    ],
    object: v.object,
  },
  ArkType: {
    inputs: {
      ...{ string: type('string'), number: type('number'), unknown: type('unknown') },
      ...{ small: type('number <= 99'), pin: type(/^\d{4}$/), yesOrNo: type("'yes' | 'no'") },
    },
    convert: (schema, convert) => schema.pipe((value) => convert(value)),
    list: (item) => item.array(),
    dictionary: (item) => type({ '[string]': item }),
    literal: (text) => type.unit(text),
    union: ([one, other]) => one.or(other),
    field: (name, schema, mode, fallback) => [
      mode === 'optional' ? `${name}?` : name,
      mode === 'default' ? schema.default(fallback) : schema,
    ],
    object: (fields) => type({ ...fields, '+': 'delete' }),
  },
}

/** Each object also gets the optional text fields in `more`. */
export function schemaOf(library, shape, more = []) {
  const build = (inner) => schemaOf(library, inner, more)
  const objectOf = (fields, first = []) =>
    library.object(
      Object.fromEntries([
        ...first,
        ...Object.entries(fields).map(([name, field]) =>
          library.field(name, build(field.shape), modeOf(field), defaults[field.shape.leaf]),
        ),
        ...more.map((name) => library.field(name, library.inputs.string, 'optional')),
      ]),
    )
  if (shape.list) return library.list(build(shape.list))
  if (shape.dictionary) return library.dictionary(build(shape.dictionary))
  if (shape.fields) return objectOf(shape.fields)
  if (shape.union)
    return library.union(
      shape.union.map((fields, at) => objectOf(fields, [['kind', library.literal(`kind ${at}`)]])),
    )
  const { input, convert } = leaves[shape.leaf]
  return convert ? library.convert(library.inputs[input], convert) : library.inputs[input]
}

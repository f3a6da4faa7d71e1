/**
 * Generates programs over the public API of services and tables. Operations are source text, so that a
 * shrunk program can be read. All pools are small, so that names, keys and values often meet.
 */

import { fc } from '../../support/fast-check.js'

const { constantFrom, tuple, boolean, nat } = fc
const record = (fields) => fc.record(fields, { noNullPrototype: true })

/** Each choice follows its weight. A choice shrinks towards the first. */
const weighted = (...choices) =>
  fc.oneof(
    { withCrossShrink: true },
    ...choices.map(([weight, each]) => ({
      weight,
      arbitrary: typeof each === 'object' && each !== null ? each : fc.constant(each),
    })),
  )
const list = (item, minLength, maxLength) => fc.array(item, { minLength, maxLength, size: 'max' })
const seldom = (oneIn) => weighted([oneIn - 1, false], [1, true])
const objectOf = (fields) =>
  record(fields).map((values) => {
    const given = Object.entries(values).filter(([, text]) => text !== '')
    return `{ ${given.map(([name, text]) => `${name}: ${text}`).join(', ')} }`
  })

const oddKey = constantFrom(
  ...[
    '-0',
    '1.5',
    '-1',
    '1n',
    "''",
    "'1'",
    "'ab'",
    "'é😀'",
    'new Date(1)',
    '[]',
    "[1, 'a']",
    '[[1]]',
  ],
  ...[
    'null',
    'undefined',
    'true',
    'NaN',
    'Infinity',
    '{}',
    'new Date(NaN)',
    "'k'.repeat(2000)",
    '[null]',
  ],
)
const key = weighted([6, constantFrom('1', '2', '3', "'a'")], [1, oddKey])
const value = weighted([3, constantFrom('1', '2', "'a'")], [3, 'null'], [1, oddKey])
const field = weighted([1, ''], [4, value])
export const notData = ['() => 1', 'new (class Row {})()']
const oddRow = constantFrom(
  ...[
    '0',
    'null',
    "'text'",
    '[1]',
    'undefined',
    '2n ** 70n',
    'new Map([[1, { x: 1 }]])',
    'new Set([1])',
  ],
  ...['Buffer.from([1])', '{ x: { y: new Date(1) } }', ...notData],
  ...[
    'Object.freeze({ x: 1 })',
    "{ x: 1, text: 'x'.repeat(3000) }",
    'JSON.parse(\'{"__proto__":1}\')',
  ],
)
const row = weighted([6, objectOf({ x: field, y: field })], [1, oddRow])
const change = constantFrom(
  ...['(row) => row', '(row) => ({ ...row, y: 2 })', '(row) => Object.assign(row, { y: 1 })'],
  ...['() => undefined', '(row) => row.no.such', 'async (row) => row', "'no function'"],
).chain((text) => constantFrom(text, `comparing(${text})`))
const values = weighted([2, value], [3, list(value, 1, 2).map((each) => `[${each.join(', ')}]`)])
const rangeOf = (bound) =>
  objectOf({
    ...{ from: weighted([3, ''], [1, bound]), to: weighted([3, ''], [1, bound]) },
    prefix: weighted([3, ''], [1, bound]),
    reverse: weighted([6, ''], [3, 'true'], [1, '1']),
    limit: weighted([6, ''], [3, constantFrom('1', '2', '0', '-1')]),
  })

/** The last table is often empty. */
const place = weighted([6, 0], [3, 1], [1, 2])
const table = place.map((at) => `table(${at})`)
const index = tuple(place, nat(1)).map((at) => `index(${at.join(', ')})`)
const use = (target, method, ...args) =>
  tuple(target, method, ...args).map(
    ([on, name, ...rest]) => `use(${[on, `'${name}'`, ...rest].join(', ')})`,
  )
const is = fc.constant
const scans = constantFrom('range', 'keys', 'values', 'count', 'page')

const read = weighted(
  [2, use(table, constantFrom('get', 'has'), key)],
  [1, table.map((each) => `${each}.size`)],
  [1, use(table, scans, rangeOf(key))],
  [5, use(index, is('get'), values)],
  [2, use(index, scans, rangeOf(values))],
)
const write = weighted(
  [12, use(table, is('set'), key, row)],
  [2, use(table, is('update'), key, change)],
  [3, use(table, is('update'), key, change, row)],
  [2, use(table, is('delete'), key)],
  [2, table.map((each) => `clear(${each})`)],
)
const action = constantFrom(
  ...["ctx.send(Buffer.from('out'))", "ctx.send(Buffer.from('out'), { channel: 'other' })"],
  ...[
    "ctx.publish('news', 1n)",
    "ctx.clearTimer('next')",
    "ctx.setTimer('next', 1, { at: 'next', ops: [] })",
  ],
  ...["fail(ctx.error('REFUSED', 1))", "fail(new RangeError('own'))", "ctx.start('unknown')"],
)
/** An operation that `isCaught` may fail without failing its handler. */
const opsOf = (source) => list(record({ source, isCaught: weighted([2, true], [1, false]) }), 1, 5)
const work = opsOf(
  weighted([42, write], [24, read], [6, action], [1, table.map((each) => `fill(${each})`)]),
)

export const names = ['jobs', 'queue', 'users']
const name = constantFrom(...names)
const fields = constantFrom(['x'], ['y'], ['x', 'y'], ['y', 'x'])
const declaration = record({
  name,
  indexes: fc.uniqueArray(record({ fields, unique: boolean() }), {
    ...{ maxLength: 2, size: 'max' },
    selector: (each) => each.fields.join(),
  }),
  /** By how much its version rises. */
  raise: weighted([3, 0], [2, 1], [1, 2]),
  migrate: weighted([2, 'defaults'], [1, 'by version'], [1, 'swap'], [2, 'failing']),
  isChecked: seldom(3),
})
const tablesOf = (count) =>
  fc.uniqueArray(declaration, { minLength: count, maxLength: count, selector: (each) => each.name })
const code = record({
  tables: weighted([3, tablesOf(2)], [1, tablesOf(3)]),
  /** The tables, by their places, that have a query of the same name. */
  queries: fc.subarray([0, 1], { minLength: 1 }),
  /** The handlers or tables, by their places, that have had one of the unused names. */
  renamed: list(nat(3), 0, 2),
})

const step = weighted(
  [
    7,
    record({
      type: is('command'),
      ops: work,
      idempotencyKey: weighted([8, undefined], [1, constantFrom('k', 'l')]),
    }),
  ],
  [4, record({ type: is('query'), ops: opsOf(weighted([12, read], [1, write])) })],
  [1, record({ type: is('timer'), ops: work })],
  [1, record({ type: is('effect'), ops: work, fails: seldom(4) })],
  [2, record({ type: is('message'), ops: work, topic: constantFrom('one', 'two') })],
  [1, record({ type: is('query by name'), name })],
)
const turn = weighted(
  [5, record({ type: is('deploy'), code })],
  [1, record({ type: constantFrom('failover', 'rollback') })],
)

/** Steps come in phases, each of which begins with a deployment or a failover. */
export const program = record({
  /** Seldom a limit. It shrinks first, which drops the steps after a difference in a few runs. */
  maxSteps: fc.noBias(nat(5_000)),
  state: weighted([9, 'tables'], [1, constantFrom('plain', 'atomic', 'strict')]),
  /** It may use what 0.5.0 has added, and then does not run on 0.4.0. */
  isRecent: seldom(6),
  code,
  steps: list(step, 0, 20),
  phases: list(record({ turn, steps: list(step, 0, 10) }), 0, 6),
}).map(({ maxSteps, steps, phases, ...rest }) => ({
  ...rest,
  steps: [...steps, ...phases.flatMap((each) => [each.turn, ...each.steps])].slice(0, maxSteps),
}))

export const schemaNames = [
  ...['loose', 'stripping', 'coercing', 'normalizing', 'default', 'computing', 'union'],
  ...['doubling', 'parsing'],
]
const schemas = record({ schema: constantFrom(...schemaNames), hasKeySchema: seldom(4) })

/** All tables are checked, with schemas that may change at each deployment. */
export const checkedProgram = tuple(program, list(schemas, 8, 8)).map(([given, drawn]) => {
  let count = 0
  const withSchemas = ({ tables, ...rest }) => {
    count += 1
    // Two deployments in a row have the same schemas.
    const first = 3 * (count >> 1)
    return { ...rest, tables: tables.map((each, at) => ({ ...each, ...drawn[(first + at) % 8] })) }
  }
  return {
    ...{ ...given, state: 'tables', isRecent: true, code: withSchemas(given.code) },
    steps: given.steps.map((step) =>
      step.code ? { ...step, code: withSchemas(step.code) } : step,
    ),
  }
})

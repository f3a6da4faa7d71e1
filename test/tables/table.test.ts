import { table } from 'hotpair/service'
import t from 'tap'
import { failureOf } from '../service/support.js'
import { fill, scripted, simulate } from './support.js'

const indexes = { city: ['city', 'age'], email: { fields: ['email'], unique: true } }
const people = { tables: { rows: table({ indexes }) } }
const addPeople = ({ rows }) => {
  rows.set('ann', { city: 'Oslo', age: 40, email: 'a' })
  rows.set('bob', { city: 'Oslo', age: 20, email: 'b' })
  rows.set('cy', { city: 'Oslo' })
  rows.set('di', { city: 'Oslofjord', age: 30 })
  rows.set('ed', { city: 'Oslo', age: 20, email: null })
}
const everything = ({ rows }) => [rows, rows.by('city'), rows.by('email')].map((each) => [...each])

t.test('a range has the keys that its options select', async (t) => {
  const { write, read } = await simulate()
  const all = [-1, 2, 10, 'a', 'ab', 'b', ['a'], ['a', 1], ['a', 2], ['ab', 1]]
  await write(({ rows }) => all.toReversed().map((key) => rows.set(key, null)))
  for (const [options, expected] of [
    [undefined, all],
    [{ from: 2, to: 'a' }, [2, 10]],
    [{ from: 2, to: 'a', reverse: true }, [10, 2]],
    [{ from: 10, to: 2 }, []],
    [{ prefix: 'a' }, ['a', 'ab']],
    [
      { prefix: ['a'], reverse: true, limit: 2 },
      [
        ['a', 2],
        ['a', 1],
      ],
    ],
    [{ prefix: ['a'], from: ['a', 2], to: ['z'] }, [['a', 2]]],
    [{ reverse: true }, all.toReversed()],
    [{ limit: 0 }, []],
  ])
    t.strictSame(await read(({ rows }) => [...rows.keys(options)]), expected)
})

t.test('an index sorts by its fields and then by key, and follows each change', async (t) => {
  const { write, read } = await simulate(people)
  const byCity = (options) => read(({ rows }) => [...rows.by('city').keys(options)].join())
  await write(addPeople)
  t.equal(await byCity({ prefix: ['Oslo'] }), 'cy,bob,ed,ann')
  t.equal(await byCity({ prefix: 'Oslo' }), 'cy,bob,ed,ann,di')
  t.equal(await byCity({ from: ['Oslo', 20], to: ['Oslo', 40] }), 'bob,ed')
  t.equal(await byCity({ prefix: ['Oslo'], from: ['Oslo', 20, 'ed'] }), 'ed,ann')
  await write(({ rows }) => {
    rows.delete('bob')
    rows.update('ann', (row) => ({ ...row, city: 'Bergen', email: 'b' }))
  })
  t.equal(await byCity(), 'ann,cy,ed,di')
  t.same(await read(({ rows }) => ['a', 'b'].map((each) => rows.by('email').get(each)?.age)), [
    null,
    40,
  ])
})

t.test('an iteration sees the writes ahead of it', async (t) => {
  const { write } = await simulate()
  await write(fill(5, () => 'old'))
  const seen = await write(({ rows }) =>
    Array.from(rows, ([key, row]) => {
      if (key === 1) {
        for (const each of [0.5, 3, 9]) rows.set(each, 'new')
        rows.delete(2)
      }
      rows.delete(key)
      return `${key} ${row}`
    }),
  )
  t.same(seen, ['0 old', '1 old', '3 new', '4 old', '9 new'])
})

t.test('bad input fails its call with a code, and changes nothing', async (t) => {
  const limits = { rowBytes: 200, transactionBytes: 2_000 }
  const { pair, write, read } = await simulate({ ...people, limits })
  await write(addPeople)
  await write(({ rows }) => rows.set('deep', { list: [{}], map: new Map() }))
  const before = await read(everything)
  for (const [code, script] of [
    ['TABLE_KEY', (rows) => rows.get(undefined)],
    ['TABLE_KEY', (rows) => rows.set('x', { age: {} })],
    ['TABLE_KEY', (rows) => rows.range({ start: 'a' })],
    ['TABLE_KEY', (rows) => rows.range('a')],
    ['TABLE_KEY', (rows) => rows.range({ limit: -1 })],
    ['TABLE_KEY', (rows) => rows.by('email').get(undefined)],
    ['TABLE_KEY', (rows) => rows.by('email').get([])],
    ['DUPLICATE', (rows) => rows.set('x', { email: 'a' })],
    ['NO_ROW', (rows) => rows.update('x', (row) => row)],
    ['ROW_TOO_LARGE', (rows) => rows.set('x', 'x'.repeat(200))],
    ['TRANSACTION_TOO_LARGE', (rows) => fill(100, String)({ rows })],
    ['TRANSACTION_TOO_LARGE', (_, ctx) => ctx.publish('topic', 'x'.repeat(2_000))],
    ['TRANSACTION_TOO_LARGE', () => 'x'.repeat(2_000)],
    ['STATE', (rows) => rows.set('x', new URL('http://a'))],
    ['STATE', (rows) => rows.update('ann', () => {})],
    ['STATE', (rows) => rows.update('ann', () => Promise.reject(new Error('late')))],
    ['HANDLER', (rows) => rows.get('ann').age++],
    ['HANDLER', (rows) => Object.assign(rows.get('deep').list[0], { a: 1 })],
    ['HANDLER', (rows) => rows.get('deep').map.set(1, 1)],
    ['HANDLER', (rows) => Object.assign(rows, { x: 1 })],
    ['HANDLER', (rows) => rows.by('none')],
    ['RESULT', (rows) => rows.range()],
    ['RESULT', (rows) => rows],
  ]) {
    const failing = write(({ rows }, ctx) => rows.delete('bob') && script(rows, ctx))
    t.equal(await failureOf(failing), `${code} executed`, String(script))
  }
  t.equal(await failureOf(read(({ rows }) => rows.delete('ann'))), 'STATE executed')
  await write(({ rows }) => t.throws(() => rows.set('bob', { city: 'Rome', email: 'a' })) && 0)
  t.strictSame(await read(everything), before)
  await pair.assertWhole()
})

t.test('full tables refuse growth, and a deletion makes room for the same key', async (t) => {
  const onTimer = ({ rows }) => rows.set('timer', 'x'.repeat(1_000))
  const { pair, write, read } = await simulate({ onTimer, limits: { tableBytes: 10_000 } })
  await write(fill(9, () => 'x'.repeat(1_000)))
  const options = { idempotencyKey: 'k' }
  const grow = write(({ rows }) => rows.set(9, 'x'.repeat(1_000)), options)
  t.equal(await failureOf(grow), 'TABLES_FULL not-executed')
  await write((_, ctx) => ctx.setTimer('t', 0))
  await pair.advance(10)
  await write(({ rows }) => rows.set(0, 'y'.repeat(1_000)))
  await write(({ rows }) => rows.delete(1) && rows.delete(2))
  await pair.call('run', 1, options)
  t.same(await read(({ rows }) => [...rows.keys()]), [0, 3, 4, 5, 6, 7, 8, 9, 'timer'])
})

t.test('an invalid definition names its key', async (t) => {
  const rows = (options) => ({ tables: { rows: options } })
  for (const [key, parts] of [
    ['init', { init: () => ({}) }],
    ['strict', { strict: false }],
    ['tables', { tables: ['rows'] }],
    ['tables.rows', rows(table)],
    ['tables.rows', rows(new Map())],
    ['tables.rows.index', rows({ index: {} })],
    ['tables.rows.indexes', rows({ indexes: ['a'] })],
    ['tables.rows.indexes.a', rows({ indexes: { a: 'a' } })],
    ['tables.rows.indexes.a', rows({ indexes: { a: ['a.b'] } })],
    ['tables.rows', rows({ indexes: { a: ['a'], b: ['a'] } })],
    ['tables.rows.migrate', rows({ version: 2 })],
    ['tables.rows', rows({ migrate: String })],
    ['limits.rowBytes', { limits: { rowBytes: 2 ** 30 } }],
  ])
    t.throws(() => scripted().define(parts), { code: 'ERR_HOTPAIR_CONFIG', key })
})

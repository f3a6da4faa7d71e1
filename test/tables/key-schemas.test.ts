import t from 'tap'
import * as v from 'valibot'
import { z } from 'zod'
import { HeapRowStore } from '#lib/tables/heap-store.js'
import { attempt } from '#lib/util/attempt.js'
import { hash } from './schema-support.js'
import { codeOf, exportOf, importTo, open, simulate, withRows } from './support.js'

const lowerCase = z.string().toLowerCase()

/** A pair whose table has the row 'ann'. */
async function withAnn(options = {}, parts = {}) {
  const simulated = await simulate({ ...withRows({ key: lowerCase, ...options }), ...parts })
  await simulated.write(({ rows }) => rows.set('Ann', 'first'))
  return { ...simulated, all: () => simulated.read(({ rows }) => [...rows]) }
}

t.test('a lookup takes its key as it is stored', async (t) => {
  const { write, all } = await withAnn()
  const moveOldSpelling = ({ rows }) => {
    if (!rows.has('Ann')) return
    rows.set('Ann', rows.get('Ann'))
    rows.delete('Ann')
  }
  await write(moveOldSpelling)
  t.strictSame(await all(), [['ann', 'first']])
  await write(({ rows }) => [rows.set('Ann', 'second'), rows.delete('Ann')])
  t.strictSame(await all(), [['ann', 'second']])
  await write(({ rows }) => [rows.delete('Ann'), rows.set('Ann', 'third')])
  await write(({ rows }) => rows.set('Ann', `${rows.get('Ann') ?? rows.get('ann')}!`))
  await write(({ rows }) => rows.set('Ann', `${rows.get('Ann') ?? [...rows.values()][0]}?`))
  await write(({ rows }) => rows.has('Ann') || rows.set('Ann', 'third!?'))
  t.strictSame(await all(), [['ann', 'third!?']])
  t.strictSame(await write(({ rows }) => [rows.delete('Ann'), rows.delete('ann')]), [false, true])

  const cents = open(new HeapRowStore(), { key: z.number().transform((euros) => euros * 100) })
  cents.write(({ rows }) => [1, 100].map((euros) => rows.set(euros, euros)))
  t.strictSame([cents.rows.get(100), cents.rows.get(10_000)], [1, 100])
})

t.test('a missed key that may be a stored one fails no command', async (t) => {
  const cents = z.number().transform((euros) => euros * 100)
  for (const [key, keyOf] of [
    [cents, (n) => n],
    [z.tuple([cents]), (n) => [n]],
  ]) {
    const { write, read } = await simulate(withRows({ key }))
    await write(({ rows }) => [1, 100].map((euros) => rows.set(keyOf(euros), euros)))
    const cancel = () => write(({ rows }) => rows.delete(keyOf(100)))
    t.strictSame([await cancel(), await cancel()], [true, false])
    t.strictSame(await read(({ rows }) => [...rows.values()]), [100])
  }
})

t.test('a command fails if it replaces or fails to delete a row that it has missed', async (t) => {
  const { write, all } = await withAnn()
  for (const script of [
    ({ rows }) => rows.has('Ann') || rows.set('Ann', 'second'),
    ({ rows }) => rows.set('ann', rows.get('Ann') ?? 'second'),
    ({ rows }) => attempt(() => rows.has('Ann') || rows.set('Ann', 'caught')),
    ({ rows }) => [rows.set('bob', 'second'), rows.delete('Ann')],
  ]) {
    await t.rejects(write(script), { ...codeOf('TABLE_KEY'), message: /convertLookups/ })
    t.strictSame(await all(), [['ann', 'first']])
  }
  await write(({ rows }) => rows.has('Ann'))
  await write(({ rows }) => [rows.set('Ann', 'second'), rows.has('Bob') || rows.set('Bob', 'new')])
  t.strictSame(await all(), [
    ['ann', 'second'],
    ['bob', 'new'],
  ])
})

t.test('a message is not lost because its handler has missed a row', async (t) => {
  const onMessage = ({ rows }) => void rows.set('Ann', rows.get('Ann') ?? 'message')
  const { pair, all } = await withAnn({}, { onMessage })
  pair.publish('topic', 'data')
  await pair.assertWhole()
  t.strictSame(await all(), [['ann', 'message']])
})

t.test('a missed row causes one warning, unless the table has convertLookups', async (t) => {
  for (const [convertLookups, found, count] of [
    [undefined, undefined, 1],
    [false, undefined, 0],
    [true, 1, 0],
  ]) {
    const { rows, write, warnings } = open(new HeapRowStore(), { key: lowerCase, convertLookups })
    write(() => [rows.set('Ann', 1), rows.has('Ann')])
    t.strictSame([rows.get('Bob'), rows.get('ann'), warnings], [undefined, 1, []])
    t.strictSame([rows.get('Ann'), rows.get('ANN'), warnings.length], [found, found, count])
  }
  const { rows, write, warnings } = open(new HeapRowStore(), { key: lowerCase })
  write(() => [rows.set('Ann', 1), rows.delete('Ann')])
  t.match(warnings, [/delete\(\) has missed/])
  const scanned = open(new HeapRowStore(), { key: lowerCase })
  scanned.write(({ rows }) => rows.set('Ann', 1))
  scanned.write(({ rows }) => [[...rows], rows.has('Ann')])
  t.match(scanned.warnings, [/has\(\) has missed/])
})

t.test('with convertLookups: false, no command fails for a missed row', async (t) => {
  const { write, all } = await withAnn({ convertLookups: false })
  t.equal(await write(({ rows }) => rows.delete('Ann')), false)
  await write(({ rows }) => rows.has('Ann') || rows.set('Ann', 'second'))
  t.strictSame(await all(), [['ann', 'second']])

  const key = z.number().transform((n) => n + 1)
  const next = open(new HeapRowStore(), { key, convertLookups: false })
  next.write(({ rows }) => rows.set(0, 'first'))
  next.write(({ rows }) => [...rows.keys()].map((each) => rows.set(each, rows.get(each))))
  t.strictSame([...next.rows.keys()], [1, 2])
})

t.test('convertLookups is a boolean, and needs a key schema', async (t) => {
  for (const [options, message] of [
    [{ convertLookups: true }, /needs a key schema/],
    [{ key: lowerCase, convertLookups: 'yes' }, /true or false|boolean/],
  ])
    t.throws(() => open(new HeapRowStore(), options), { ...codeOf('CONFIG'), message })
})

t.test('with convertLookups, every method finds the row that set has stored', async (t) => {
  for (const [key, given] of [
    [z.string().trim().toUpperCase(), [' 12a', 'b']],
    [z.string().transform((path) => path || 'home'), ['', 'b']],
    [z.string().transform(hash), ['token', 'other']],
    [z.string().transform((text) => new Date(text)), ['2030-01-01', '2031-01-01']],
    [
      v.pipe(
        v.number(),
        v.transform((n) => n + 1),
      ),
      [1, 2],
    ],
  ]) {
    const { rows, write } = open(new HeapRowStore(), { key, convertLookups: true, row: z.number() })
    write(() => given.map((each, at) => rows.set(each, at)))
    write(() => rows.update(given[1], (n) => n + 1))
    t.strictSame(
      given.map((each) => [rows.has(each), rows.get(each)]),
      [
        [true, 0],
        [true, 2],
      ],
    )
    t.strictSame([write(() => rows.delete(given[0])), [...rows.values()]], [true, [2]])
  }
})

t.test('convertLookups leads no lookup to the wrong row', async (t) => {
  const store = new HeapRowStore()
  open(store, {}).write(({ rows }) => ['Bob', 'bob', 0].map((key) => rows.set(key, key)))
  const { rows, write } = open(store, { key: lowerCase, convertLookups: true })
  write(() => rows.delete('Bob'))
  t.strictSame([...rows.keys()], [0, 'bob'])
  const coerced = open(store, { key: z.coerce.number(), convertLookups: true }).rows
  t.throws(() => coerced.get(null), codeOf('TABLE_KEY'))
  t.strictSame([coerced.get(''), coerced.get('0')], [undefined, 0])
})

t.test('a stored key is not converted again', async (t) => {
  const keys = [z.string().transform((id) => `user:${id}`), z.string().transform((id) => [id])]
  for (const options of keys.flatMap((key) => [{ key }, { key, convertLookups: true }])) {
    const store = new HeapRowStore()
    const primary = open(store, { ...options, row: z.number() })
    const { rows, write } = primary
    write(() => rows.set('a', 1))
    const [stored] = rows.keys()
    write(() => Array.from(rows, ([each, n]) => rows.set(each, n + rows.get(each))))
    t.strictSame([[...rows], write(() => rows.get(stored))], [[[stored, 2]], 2])
    t.equal(
      open(store, { ...options, row: z.number() }, { code: 'next' }).rehearse().state,
      'passed',
    )
    importTo(primary, await exportOf(primary))
    t.strictSame([...rows], [[stored, 2]])
  }
  const next = z.number().transform((n) => n + 1)
  for (const convertLookups of [undefined, true]) {
    const { rows, write } = open(new HeapRowStore(), { key: next, convertLookups })
    write(() => [1, 2].map((key) => rows.set(key, key)))
    const getAll = () => write(() => [...rows.keys()].map((key) => rows.get(key)))
    if (convertLookups) t.throws(getAll, codeOf('TABLE_KEY'))
    else t.strictSame(getAll(), [1, 2])
    t.throws(() => write(() => rows.set(3, rows.get(3))), codeOf('TABLE_KEY'))
  }
})

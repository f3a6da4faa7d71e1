import t from 'tap'
import * as v from 'valibot'
import { z } from 'zod'
import { HeapRowStore } from '#lib/tables/heap-store.js'
import { hash } from './schema-support.js'
import { codeOf, exportOf, importTo, open } from './support.js'

t.test('every method finds the row that set has stored under the same argument', async (t) => {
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
    const { rows, write } = open(new HeapRowStore(), { key, row: z.number() })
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

t.test('a key schema leads no lookup to the wrong row', async (t) => {
  const store = new HeapRowStore()
  open(store, {}).write(({ rows }) => ['Bob', 'bob', 0].map((key) => rows.set(key, key)))
  const { rows, write } = open(store, { key: z.string().toLowerCase() })
  write(() => rows.delete('Bob'))
  t.strictSame([...rows.keys()], [0, 'bob'])
  const coerced = open(store, { key: z.coerce.number() }).rows
  t.throws(() => coerced.get(null), codeOf('TABLE_KEY'))
  t.strictSame([coerced.get(''), coerced.get('0')], [undefined, 0])
})

t.test('a stored key is not converted again', async (t) => {
  for (const key of [
    z.string().transform((id) => `user:${id}`),
    z.string().transform((id) => [id]),
  ]) {
    const store = new HeapRowStore()
    const primary = open(store, { key, row: z.number() })
    const { rows, write } = primary
    write(() => rows.set('a', 1))
    const [stored] = rows.keys()
    write(() => Array.from(rows, ([each, n]) => rows.set(each, n + rows.get(each))))
    t.strictSame([[...rows], write(() => rows.get(stored))], [[[stored, 2]], 2])
    t.equal(open(store, { key, row: z.number() }, { code: 'next' }).rehearse().state, 'passed')
    importTo(primary, await exportOf(primary))
    t.strictSame([...rows], [[stored, 2]])
  }
  const { rows, write } = open(new HeapRowStore(), { key: z.number().transform((n) => n + 1) })
  write(() => [1, 2].map((key) => rows.set(key, key)))
  t.throws(() => write(() => [...rows.keys()].map((key) => rows.get(key))), codeOf('TABLE_KEY'))
  t.throws(() => write(() => rows.set(3, rows.get(3))), codeOf('TABLE_KEY'))
})

import t from 'tap'
import { z } from 'zod'
import { HeapRowStore } from '#lib/tables/heap-store.js'
import { failureOf } from '../service/support.js'
import { codeOf, faultsOf, filled, open, scripted, simulate, withRows } from './support.js'

const post = z.object({
  owner: z.string(),
  at: z.coerce.date(),
  score: z.union([z.number(), z.literal(false)]).default(0),
  tag: z.string().optional(),
})
const indexes = { owner: ['owner', 'at'], at: ['at'], score: ['score'], tag: ['tag'] }
const posts = { key: z.string().toLowerCase(), row: post, indexes }

function withPosts(options) {
  const primary = open(new HeapRowStore(), options)
  primary.write(({ rows }) => {
    for (const key of ['a', 'b']) rows.set(key, { owner: 'ann', at: new Date(5), score: 1 })
  })
  return primary
}

t.test('a write stores the output of the schemas', async (t) => {
  const { rows, write } = withPosts(posts)
  write(() => rows.set('NEW', { owner: 'bob', at: '2030-01-01', extra: 1 }))
  const stored = { owner: 'bob', at: new Date('2030-01-01'), score: 0 }
  t.strictSame([rows.get('new'), rows.get('NEW')], [stored, undefined])
  const updated = write(() => rows.update('NEW', (row) => ({ ...row, at: 7, extra: 1 })))
  t.strictSame([updated, rows.get('new')], Array(2).fill({ ...stored, at: new Date(7) }))
})

t.test(
  'an invalid write names the table, the key and the field, and changes nothing',
  async (t) => {
    const { pair, write, read } = await simulate(withRows(posts))
    const set = (key, row) => write(({ rows }) => rows.set(key, row))
    await t.rejects(set('k', { owner: 1, at: 0 }), {
      ...codeOf('ROW_INVALID'),
      message: /'k'.*"rows".*"owner"/,
    })
    t.equal(await failureOf(set(1, { owner: '', at: 0 })), 'TABLE_KEY executed')
    t.equal(await read(({ rows }) => rows.size), 0)
    await pair.assertWhole()
    t.same(faultsOf(pair), [])
    const slow = open(new HeapRowStore(), { row: z.number().refine(async () => true) })
    t.throws(() => slow.write(({ rows }) => rows.set(1, 1)), codeOf('ROW_INVALID'))
  },
)

t.test('a schema does not remove the stored fields that it lacks', async (t) => {
  const stored = {
    n: 0,
    note: 'kept',
    address: { city: 'Oslo', zip: 1 },
    items: [{ id: 1, size: 2 }],
  }
  const row = z.object({
    n: z.number(),
    address: z.object({ city: z.string() }),
    items: z.array(z.object({ id: z.number() })),
  })
  const store = filled({}, () => stored)
  const { rows, write, rehearse } = open(store, { row }, { code: 'next' })
  t.match(rehearse(), { state: 'passed', findings: { length: 3, 0: { isFailure: false } } })
  write(() =>
    rows.update(1, (old) => ({ ...old, n: 1, items: [{ id: 0, size: 9 }, ...old.items] })),
  )
  t.strictSame(rows.get(1), { ...stored, n: 1, items: [{ id: 0 }, ...stored.items] })
  const migrate = { 2: ({ note, ...rest }) => rest }
  const next = open(store, { row, version: 2, migrate })
  next.finish()
  const { note, ...rest } = stored
  t.strictSame(next.rows.get(0), rest)
})

const mistakes = {
  prefix: [
    (rows) => rows.keys({ prefix: undefined }),
    (rows) => rows.by('owner').keys({ prefix: undefined }),
  ],
  null: [(rows) => [rows.by('tag').get(null)], (rows) => [rows.by('owner').get(['ann', null])]],
  type: [
    (rows) => rows.by('at').keys({ to: new Date(9).toISOString() }),
    (rows) => rows.by('owner').keys({ prefix: ['ann'], from: ['ann', 5] }),
    (rows) => rows.by('owner').keys({ from: ['ann', new Date(5), 1] }),
    (rows) => rows.by('score').keys({ prefix: '1' }),
    (rows) => rows.keys({ from: 0 }),
  ],
}

for (const [kind, lookups] of Object.entries(mistakes)) {
  t.test(
    `a wrong ${kind} is refused by a checked table, and reported once by another`,
    async (t) => {
      const [checked, unchecked] = [withPosts(posts), withPosts({ indexes })]
      for (const lookUp of lookups) {
        t.throws(() => lookUp(checked.rows), codeOf('TABLE_KEY'), String(lookUp))
        t.doesNotThrow(() => [...lookUp(unchecked.rows)])
      }
      t.same([checked.warnings.length, unchecked.warnings.length], [0, 1])
    },
  )
}

t.test('open ends, nulls and the other types of a union are valid bounds', async (t) => {
  const { rows } = withPosts(posts)
  for (const [index, options, expected] of [
    ['at', { from: undefined, to: undefined }, 'a,b'],
    ['owner', { prefix: ['nobody'], from: ['nobody', new Date(0)] }, ''],
    ['owner', { from: ['ann', new Date(5), 'b'] }, 'b'],
    ['tag', { prefix: [null] }, 'a,b'],
    ['tag', { from: 'x' }, ''],
    ['score', { prefix: [false] }, ''],
  ])
    t.equal([...rows.by(index).keys(options)].join(), expected)
})

t.test('each step of migrate converts from the version before it', async (t) => {
  const store = filled()
  const steps = {
    2: ({ n }, key) => ({ text: `${n} of ${key}` }),
    3: ({ text }) => ({ texts: [text] }),
  }
  const second = open(store, { version: 2, migrate: { 2: steps[2] } })
  second.rehearse()
  const row = z.object({ texts: z.array(z.string()), isNew: z.boolean().default(false) })
  const { rows, finish, stored } = open(
    store,
    { row, version: 3, migrate: steps },
    { code: 'next' },
  )
  finish()
  t.has(stored(), { version: 3, rewrite: undefined })
  for (const key of [0, 999])
    t.strictSame(rows.get(key), { texts: [`${key} of ${key}`], isNew: false })
})

t.test('a change to the initial row of update() reaches no other key', async (t) => {
  const initial = { items: [] }
  const add = (primary, key) =>
    primary.write(({ rows }) => rows.update(key, (row) => row.items.push(key) && row, initial))
  const unchecked = open(new HeapRowStore(), {})
  t.same([add(unchecked, 1), add(unchecked, 2)], [{ items: [1] }, { items: [2] }])
  t.throws(() => add(open(new HeapRowStore(), { row: z.any() }), 3), TypeError)
  t.same(initial, { items: [] })
})

t.test('a recursive schema has a fingerprint', async (t) => {
  const tree = z.object({
    get children() {
      return z.array(tree)
    },
  })
  const { write } = await simulate(withRows({ row: tree }))
  t.same(await write(({ rows }) => rows.update(1, (row) => row, { children: [] })), {
    children: [],
  })
})

t.test('an invalid declaration names its key', async (t) => {
  for (const [key, options] of [
    ['tables.rows', post],
    ['tables.rows.row', { row: { owner: z.string() } }],
    ['tables.rows.key', { row: post, key: String }],
    ['tables.rows.migrate.2', { version: 3, migrate: { 3: String } }],
    ['tables.rows.migrate.3', { version: 3, migrate: { 2: String } }],
    ['tables.rows.migrate', { version: 2, migrate: { 1: String } }],
    ['tables.rows', { migrate: { 2: String } }],
  ])
    t.throws(() => scripted().define(withRows(options)), { ...codeOf('CONFIG'), key })
})

import { createHash, randomUUID } from 'node:crypto'
import t from 'tap'
import * as v from 'valibot'
import { z } from 'zod'
import { HeapRowStore } from '#lib/tables/heap-store.js'
import { codeOf, exportOf, importTo, open, simulate, withRows } from './support.js'

const hash = (text) => createHash('sha256').update(text).digest('hex')
const cents = z.number().transform((euros) => 100 * euros)
const user = z.object({ name: z.string(), password: z.string().transform(hash), credit: cents })
const ann = { name: 'ann', password: hash('secret'), credit: 500 }
const invalid = codeOf('ROW_INVALID')

function withRow(row, input, more = {}) {
  const store = new HeapRowStore()
  const primary = open(store, {}, { tables: { rows: { row }, ...more } })
  primary.write(({ rows }) => rows.set(1, input))
  const update = (change, args?) => primary.write(({ rows }) => rows.update(1, change), true, args)
  const deploy = (options) => {
    const next = open(store, options, { code: randomUUID() })
    return { ...next, status: next.rehearse() }
  }
  return { ...primary, update, deploy }
}
const withAnn = (more?) => withRow(user, { name: 'ann', password: 'secret', credit: 5 }, more)

t.test('a handler passes stored values on, and its new ones are converted', async (t) => {
  const { rows, write, update } = withAnn()
  t.strictSame(
    update((row) => ({ ...row, name: 'bo' })),
    { ...ann, name: 'bo' },
  )
  write(() => rows.set(1, { ...rows.get(1), credit: 7 }))
  t.strictSame(rows.get(1), { ...ann, name: 'bo', credit: 700 })
  write(() => rows.set(1, { ...rows.update(1, (row) => ({ ...row, password: 'new' })), name: 'c' }))
  t.strictSame(rows.get(1), { name: 'c', password: hash('new'), credit: 700 })
})

t.test('stored values stay in another row, and in another table', async (t) => {
  const more = {
    archive: { row: user.extend({ by: z.string() }) },
    labels: { row: z.object({ credit: z.number().transform(String) }) },
  }
  const { rows, archive, labels, write } = withAnn(more)
  write(() => {
    const row = rows.get(1)
    rows.delete(1)
    rows.set(2, row)
    rows.set(3, { ...row, name: 'copy' })
    archive.set(1, { ...row, by: 'bo' })
    labels.set(1, row)
  })
  t.strictSame([...rows.values()], [ann, { ...ann, name: 'copy' }])
  t.strictSame([archive.get(1), labels.get(1)], [{ ...ann, by: 'bo' }, { credit: '500' }])
})

t.test('a value that may be stored or new is refused', async (t) => {
  const { rows, write, update } = withAnn()
  const [patch, args] = [{ credit: 500 }, { euros: 500 }]
  for (const attempt of [
    () => write(() => rows.set(1, { name: 'ann', password: 'secret', credit: 500 })),
    () => write(() => rows.set(1, { ...ann })),
    () => update((row) => ({ ...row, credit: 500 })),
    () => update((row) => ({ ...row, ...patch }), patch),
    () => update((row) => ({ ...row, credit: args.euros }), args),
    () => write(() => rows.set(2, { name: 'bo', password: 'own', credit: rows.get(1).credit })),
  ])
    t.throws(attempt, invalid, String(attempt))
  t.strictSame([...rows.values()], [ann])
  t.strictSame(
    update((row) => ({ ...row, credit: row.credit }), { id: 500 }),
    ann,
  )
  write(() => rows.get(1) && rows.set(2, { name: 'bo', password: '', ...patch }), true, patch)
  t.equal(rows.get(2).credit, 50_000, "the caller's value is new in another row")
})

t.test('an item that may be a stored one or a new one is refused', async (t) => {
  const { update } = withRow(z.object({ prices: z.array(cents) }), { prices: [1, 100] })
  const euros = 100
  t.throws(() => update(({ prices }) => ({ prices: [...prices, euros] })), invalid)
  t.strictSame(
    update(({ prices }) => ({ prices: [3, ...prices.toReversed()] })).prices,
    [300, 10_000, 100],
  )
})

t.test('a schema still computes fields, sorts lists and stamps the time', async (t) => {
  const order = z
    .object({
      count: z.number(),
      tags: z.array(z.string()).transform((tags) => tags.sort()),
      at: z.number(),
    })
    .transform((row) => ({ ...row, total: 3 * row.count }))
  const { update, deploy } = withRow(order, { count: 1, tags: ['c', 'b'], at: 0 })
  t.strictSame(
    update((row) => ({ ...row, count: 2, tags: [...row.tags, 'a'] })),
    { count: 2, tags: ['a', 'b', 'c'], at: 0, total: 6 },
  )
  const { rows, write } = deploy({ row: order.transform((row) => ({ ...row, at: Date.now() })) })
  t.ok(write(() => rows.update(1, (row) => row)).at > 0)
})

t.test('a result that depends on a value converted twice is refused', async (t) => {
  const line = z
    .object({ price: cents, count: z.number() })
    .transform((row) => ({ ...row, total: row.price * row.count }))
  const byName = z
    .array(z.object({ name: z.string(), pin: z.string().transform(() => randomUUID()) }))
    .transform((items) => items.sort((one, other) => one.name.localeCompare(other.name)))
  const dictionary = z.record(
    z.string().transform((key) => `x-${key}`),
    z.number(),
  )
  for (const [schema, input, change] of [
    [line, { price: 1, count: 1 }, (row) => ({ ...row, count: 2 })],
    [byName, [{ name: 'b', pin: '' }], (items) => [...items, { name: 'a', pin: '' }]],
    [z.array(cents).transform((all) => all.filter(Boolean)), [1], (all) => [...all, 0]],
    [dictionary, { a: 1 }, (row) => ({ ...row, b: 2 })],
  ]) {
    const { rows, update } = withRow(z.object({ value: schema, n: z.number() }), {
      value: input,
      n: 0,
    })
    const { value } = rows.get(1)
    t.throws(() => update((row) => ({ ...row, value: change(row.value) })), invalid, String(change))
    t.strictSame(
      update((row) => ({ ...row, n: 1 })),
      { value, n: 1 },
    )
  }
})

t.test('a schema that refuses its own output still checks everything else', async (t) => {
  const flag = z.stringbool()
  const row = z
    .object({
      isOn: flag,
      n: z.number(),
      password: z.string().min(8).max(20).transform(hash),
      either: z.union([
        z.object({ kind: z.literal('a'), isOn: flag }),
        z.object({ kind: z.literal('b') }),
      ]),
      flags: z.set(flag),
      name: z.object({ first: z.string() }).transform(({ first }) => ({ full: first })),
    })
    .refine(({ isOn, n }) => isOn || n === 0)
  const { rows, update, deploy } = withRow(row, {
    ...{ isOn: 'no', n: 0, password: 'long enough', either: { kind: 'a', isOn: 'yes' } },
    ...{ flags: new Set(['no']), name: { first: 'ann' } },
  })
  const stored = rows.get(1)
  t.throws(() => update((old) => ({ ...old, n: 1 })), invalid, 'a rule about two fields')
  t.throws(() => update((old) => ({ ...old, n: '1' })), {
    ...invalid,
    message: /: field "n"[^;]*$/,
  })
  t.throws(() => update((old) => ({ ...old, password: 'short' })), invalid)
  t.strictSame(
    update((old) => ({ ...old, isOn: 'yes', n: 1 })),
    { ...stored, isOn: true, n: 1 },
  )
  t.equal(deploy({ row }).status.state, 'passed')
})

t.test('a schema may throw for its own output', async (t) => {
  const parsed = (text) => JSON.parse(text)
  const items = v.pipe(v.any(), v.transform(parsed))
  for (const row of [
    z.object({ n: z.number(), items: z.preprocess(parsed, z.array(z.string())) }),
    v.object({ n: v.number(), items }),
  ]) {
    const { update } = withRow(row, { n: 0, items: '["a"]' })
    t.strictSame(
      update((old) => ({ ...old, n: 1 })),
      { n: 1, items: ['a'] },
    )
    t.throws(() => update((old) => ({ ...old, items: 'no JSON' })))
  }
})

t.test('a stored value that no input could give does not fit', async (t) => {
  const { deploy } = withRow(z.any(), { n: 5, text: 'ab' })
  for (const fields of [
    { n: z.string() },
    { n: z.coerce.number().min(18) },
    { text: z.string().toUpperCase().min(5) },
    { text: cents },
    { text: z.enum(['c', 'd']) },
    { other: z.string() },
  ]) {
    const { status, rows, write } = deploy({ row: z.looseObject(fields) })
    t.equal(status.state, 'failed')
    t.throws(() => write(() => rows.update(1, (row) => ({ ...row }))), invalid)
  }
})

t.test('migrate passes stored values on, also to another field', async (t) => {
  const { deploy } = withAnn()
  const row = z.object({
    name: z.string(),
    secret: user.shape.password,
    credit: cents,
    bonus: cents,
  })
  const migrate = { 2: ({ password, ...rest }) => ({ ...rest, secret: password, bonus: 500 }) }
  const { rows, status } = deploy({ row, version: 2, migrate })
  t.match(status, { state: 'passed', findings: { length: 2 } })
  t.strictSame(rows.get(1), { name: 'ann', secret: ann.password, credit: 500, bonus: 50_000 })
  const reset = withAnn().deploy({
    row: user,
    version: 2,
    migrate: { 2: (old) => ({ ...old, credit: 500 }) },
  })
  t.equal(reset.status.state, 'failed')
})

t.test(
  'a new version and an import give stored values the form that the schema asks for',
  async (t) => {
    const stored = { at: '2030-01-01', email: ' Ann@X', price: 1.6, tags: ['b', 'a'], isOn: true }
    const row = z.object({
      ...{ at: z.coerce.date(), email: z.string().trim().toLowerCase() },
      ...{
        price: z.number().transform(Math.round),
        tags: z.array(z.string()).transform((all) => all.sort()),
      },
      isOn: z.unknown().transform((value) => value === 'on'),
    })
    const expected = {
      at: new Date(stored.at),
      email: 'ann@x',
      price: 2,
      tags: ['a', 'b'],
      isOn: true,
    }
    const first = withRow(z.any(), stored)
    const lines = await exportOf(first)
    const same = first.deploy({ row })
    t.strictSame(
      same.write(({ rows }) => rows.update(1, (old) => ({ ...old }))),
      stored,
    )
    t.strictSame(first.deploy({ row, version: 2, migrate: (old) => old }).rows.get(1), expected)
    const empty = open(new HeapRowStore(), { row })
    importTo(empty, lines)
    t.strictSame(empty.rows.get(1), expected)
  },
)

t.test('a line without a version has new values', async (t) => {
  const primary = withAnn()
  importTo(primary, ['{"key":2,"row":{"name":"ann","password":"secret","credit":5}}'])
  t.strictSame(primary.rows.get(2), ann)
})

t.test("a field that the schema knows goes when a union's other branch lacks it", async (t) => {
  const ticket = z.discriminatedUnion('state', [
    z.object({ state: z.literal('held'), until: z.date() }),
    z.object({ state: z.literal('sold') }),
  ])
  const sell = (row) => ({ ...row, state: 'sold' })
  const held = () => withRow(z.any(), { state: 'held', until: new Date(), note: 'kept' })
  const sold = { state: 'sold', note: 'kept' }
  t.strictSame(
    held()
      .deploy({ row: ticket })
      .write(({ rows }) => rows.update(1, sell)),
    sold,
  )
  t.strictSame(held().deploy({ row: ticket, version: 2, migrate: sell }).rows.get(1), sold)
})

t.test('unknown fields follow their objects when those move', async (t) => {
  const item = z.object({ sku: z.string(), count: z.number() })
  const row = z.object({
    items: z.array(item),
    saved: z.array(item),
    byShop: z.map(z.string(), item),
  })
  const [a, b, c] = ['a', 'b', 'c'].map((sku) => ({ sku, count: 1, note: { on: sku } }))
  const cart = { items: [a, b], saved: [], byShop: new Map([['shop', c]]) }
  for (const change of [
    (old) => ({ ...old, items: old.items.map((each) => ({ ...each, count: 2 })).reverse() }),
    (old) => ({ ...old, items: old.items.slice(1), saved: [old.items[0]] }),
    (old) => ({ ...old, byShop: new Map([['other', old.items[1]], ...old.byShop]) }),
  ]) {
    const { write } = withRow(z.any(), cart).deploy({ row })
    t.strictSame(
      write(({ rows }) => rows.update(1, change)),
      change(cart),
      String(change),
    )
  }
})

t.test('the schema runs a fixed number of times, however many values are kept', async (t) => {
  const runsFor = (length) => {
    let runs = 0
    const item = z.object({ price: cents, isOn: z.stringbool() })
    const counted = (value) => {
      runs += 1
      return value
    }
    const row = z.preprocess(counted, z.array(item))
    const items = Array.from({ length }, (_, id) => ({ price: id + 1, isOn: true, tag: `${id}` }))
    const { write } = withRow(z.any(), items).deploy({ row })
    runs = 0
    t.strictSame(
      write(({ rows }) => rows.update(1, (old) => old.slice(1))),
      items.slice(1),
    )
    return runs
  }
  t.equal(runsFor(3_000), runsFor(3))
})

t.test('every method finds the row that set has stored under the same argument', async (t) => {
  for (const [key, given] of [
    [z.string().trim().toUpperCase(), [' 12a', 'b']],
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

t.test('a simulation warns once of a schema that changes or refuses its own output', async (t) => {
  const warnings = []
  t.capture(process, 'emitWarning', ({ message }) => warnings.push(message))
  for (const n of [cents, z.string().transform(Number), z.coerce.number()]) {
    const { write } = await simulate(withRows({ row: z.object({ n }) }))
    for (const key of [1, 2]) await write(({ rows }) => rows.set(key, { n: n === cents ? 1 : '1' }))
  }
  t.match(warnings, { length: 2, 0: /"rows" changes .*"n"/, 1: /"rows" refuses .*"n"/ })
})

import { type } from 'arktype'
import t from 'tap'
import * as v from 'valibot'
import { z } from 'zod'
import { z as z3 } from 'zod/v3'
import { HeapRowStore } from '#lib/tables/heap-store.js'
import { ann, cents, hash, invalid, note, passedOn, user, withRow } from './schema-support.js'
import { exportOf, importTo, open } from './support.js'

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
  const stamped = order.transform((row) => ({
    ...row,
    at: Date.now() + 60_000,
    total: 4 * row.count,
  }))
  const { at, total } = deploy({ row: stamped }).write(({ rows }) => rows.update(1, (row) => row))
  t.strictSame([at > Date.now(), total], [true, 8])
})

const formulas = {
  'whether a field is there': [z.string().optional(), 'a', (x) => x !== undefined],
  'whether a field is null': [z.string().nullable(), 'a', (x) => x !== null],
  'a null': [z.string().nullable(), null, (x) => x === null],
  'a lower bound': [z.number().positive(), 50, (x) => x > 10],
  'an upper bound': [z.bigint(), 5n, (x) => x < 1_000n],
  'a date': [z.date(), new Date('2030-01-01'), (x) => x.getFullYear() > 2020],
  'empty text': [z.string(), 'a', (x) => x !== ''],
  'the length of a list': [z.array(z.object({ n: z.number() })), [{ n: 1 }], (x) => x.length > 0],
  'an enum': [z.enum(['open', 'held', 'closed']), 'held', (x) => x !== 'closed'],
}
for (const [name, [x, value, holds]] of Object.entries(formulas)) {
  t.test(
    `a field that is computed from ${name} follows a migration and a new formula`,
    async (t) => {
      const row = z
        .looseObject({ id: z.string(), x })
        .transform((row) => ({ ...row, is: holds(row.x) }))
      const expected = { id: 'a', x: value, is: true }
      const migrate = (former) => ({ ...former, x: value })
      const migrated = withRow(z.any(), { id: 'a', is: false }).deploy({ row, version: 2, migrate })
      t.strictSame(migrated.rows.get(1), expected)
      const { write } = withRow(z.any(), { ...expected, is: false }).deploy({ row })
      t.strictSame(
        write(({ rows }) => rows.update(1, (stored) => ({ ...stored }))),
        expected,
      )
    },
  )
}

t.test('the runs of a schema do not grow with the computed fields of a list', async (t) => {
  const runsFor = (length) => {
    let runs = 0
    const item = z.object({ n: z.number() }).transform(({ n }) => ({ n, isLow: n < 30 }))
    const row = z.object({ items: z.array(item) }).refine(() => ++runs)
    const items = Array.from({ length }, () => ({ n: 1, isLow: false }))
    const { rows } = withRow(z.any(), { items }).deploy({ row, version: 2, migrate: (old) => old })
    t.strictSame(rows.get(1).items.at(-1), { n: 1, isLow: true })
    return runs
  }
  t.equal(runsFor(100), runsFor(2))
})

t.test('a field that is computed from a parsed value follows a new formula', async (t) => {
  const rowFor = (factor) =>
    z
      .object({ price: z.string().transform(Number) })
      .transform(({ price }) => ({ price, gross: price * factor }))
  const next = { row: rowFor(3), version: 2, migrate: (old) => old }
  t.equal(withRow(rowFor(2), { price: '100' }).deploy(next).rows.get(1).gross, 300)
})

t.test('a migration keeps a time stamp, also if the clock advances between two runs', async (t) => {
  let now = Date.now()
  const row = z.object({ n: z.number() }).transform(({ n }) => ({ n, at: ++now }))
  const { deploy } = withRow(z.any(), { n: 1, at: 1.5e12 })
  t.equal(deploy({ row, version: 2, migrate: (old) => old }).rows.get(1).at, 1.5e12)
})

t.test('no count is stored that comes from a guessed text', async (t) => {
  const row = z
    .object({ tags: z.string().transform((text) => text.split(';')) })
    .transform(({ tags }) => ({ tags, count: tags.length }))
  const { update } = withRow(row, { tags: 'a;b;c' })
  t.throws(() => update((old) => ({ ...old })), invalid)
  t.throws(() => update(({ tags }) => ({ tags })), invalid)
  t.equal(update((old) => ({ ...old, tags: 'a' }), ['a']).count, 1)
})

t.test('a field that is computed from parsed text follows new text', async (t) => {
  const size = z
    .string()
    .regex(/^\d+x\d+$/)
    .transform((text) => ({ height: Number(text.split('x')[1]) }))
  for (const object of [z.object, z.looseObject]) {
    const row = object({ size }).transform((each) => ({ ...each, isTall: each.size.height > 3 }))
    const { update } = withRow(row, { size: '1x1' })
    t.equal(update((old) => ({ ...old, size: '1x5' }), ['1x5']).isTall, true)
  }
})

t.test('a field that is computed from parsed JSON follows a new formula', async (t) => {
  const rowFor = (count) =>
    z
      .object({ labels: z.string().transform((text) => JSON.parse(text)) })
      .transform(({ labels }) => ({ labels, count: count(labels) }))
  const next = { row: rowFor((all) => Object.keys(all).length), version: 2, migrate: (old) => old }
  const { deploy } = withRow(
    rowFor(() => 0),
    { labels: '{"a":"b"}' },
  )
  t.equal(deploy(next).rows.get(1).count, 1)
})

t.test('a write fails if a field may be computed from a guessed object', async (t) => {
  const query = z.string().transform((text) => Object.fromEntries(new URLSearchParams(text)))
  const plain = z.object({ n: z.number(), query, note: z.string().default('') })
  for (const compute of [
    ({ n, query: { a } }) => n * a,
    ({ n, query: { a } }) => n + Number(a ?? 100),
    ({ n, query: { a } }) => n > 3 && a > 0,
  ]) {
    const row = plain.transform((each) => ({ ...each, result: compute(each) }))
    const { update, ...primary } = withRow(row, { n: 1, query: 'a=2' })
    const copy = open(new HeapRowStore(), {}, { tables: { rows: { row } } })
    importTo(copy, await exportOf(primary))
    t.strictSame(copy.rows.get(1), primary.rows.get(1))
    t.throws(() => update((old) => ({ ...old, n: 7 })), invalid)
    t.throws(() => update(({ result, ...rest }) => rest), invalid)
    const written = update(({ n }) => ({ n, query: 'a=3' }), ['a=3'])
    t.equal(written.result, compute(written))
  }
  t.strictSame(
    withRow(plain, { n: 1, query: 'a=2' }).update((old) => ({ n: 7, query: old.query })),
    { n: 7, query: { a: '2' }, note: '' },
  )
})

const computedFlags = {
  'a split list': [z.string().transform((text) => text.split(' ')), 'read admin', 'read'],
  'a host name': [z.url().transform((text) => new URL(text).host), 'a://admin', 'a://other'],
  'a change of units': [cents, 1, 99],
}
for (const [name, [x, first, second]] of Object.entries(computedFlags)) {
  t.test(`a flag that is computed from ${name} follows a new input`, async (t) => {
    const holds = (value) => (typeof value === 'number' ? value < 5_000 : value.includes('admin'))
    for (const more of [{}, { note }, { is: z.boolean().optional() }]) {
      const row = z.object({ x, ...more }).transform((each) => ({ ...each, is: holds(each.x) }))
      const { rows, update } = withRow(row, { x: first })
      t.equal(rows.get(1).is, true)
      t.equal(update((old) => ({ ...old, x: second }), [second]).is, false)
    }
  })
}

t.test('a flag follows an input that the schema drops, and stays without it', async (t) => {
  const row = z
    .object({ role: z.string().default('user'), note })
    .transform(({ role, ...rest }) => ({ ...rest, isAdmin: role === 'admin' }))
  const { update } = withRow(row, { role: 'admin' })
  t.equal(update((old) => ({ ...old, note: 'x' }), ['x']).isAdmin, true)
  t.equal(update((old) => ({ ...old, role: 'user' }), ['user']).isAdmin, false)
})

t.test('a write applies a new formula to a declared field', async (t) => {
  const rowFor = (limit) =>
    z.object({ n: z.number(), isLow: z.boolean().optional(), tier: note }).transform(({ n }) => ({
      ...{ n, isLow: n < limit },
      tier: n >= limit ? 'gold' : n >= 50 ? 'silver' : 'basic',
    }))
  const { rows, write } = withRow(rowFor(100), { n: 150 }).deploy({ row: rowFor(200) })
  write(() => rows.update(1, (old) => ({ ...old, n: 20 })), true, [20])
  t.strictSame(rows.get(1), { n: 20, isLow: true, tier: 'basic' })
})

const fieldsOf = (lib) => ({
  ...{ n: lib.number(), state: lib.string(), rate: lib.number().optional() },
  ...{ owner: lib.string().nullish(), isOn: lib.boolean().optional() },
})
const valibotFields = {
  ...{ n: v.number(), state: v.string(), rate: v.optional(v.number()) },
  ...{ owner: v.nullish(v.string()), isOn: v.optional(v.boolean()) },
}
const arkFields = {
  ...{ n: 'number', state: 'string', 'rate?': 'number' },
  ...{ 'owner?': 'string | null', 'isOn?': 'boolean' },
}
const inList = (item) => z.object({ items: z.array(item).optional() })
/** Schemas with a transform of each object in a list. */
const transforming = {
  Zod: (run) => inList(z.object(fieldsOf(z)).transform(run)),
  'Zod 3': (run) => z3.object({ items: z3.array(z3.object(fieldsOf(z3)).transform(run)) }),
  'a loose object': (run) => inList(z.looseObject({}).transform(run)),
  preprocess: (run) => inList(z.preprocess(run, z.object(fieldsOf(z)))),
  overwrite: (run) => inList(z.object(fieldsOf(z)).overwrite(run)),
  Valibot: (run) => v.object({ items: v.array(v.pipe(v.object(valibotFields), v.transform(run))) }),
  ArkType: (run) => type({ items: type(arkFields).pipe(run).or('null').array() }),
}
const item = { n: 100, state: 'paused' }

for (const [name, rowFor] of Object.entries(transforming)) {
  t.test(`fields that a transform sets follow a new formula, with ${name}`, async (t) => {
    const former = rowFor((each) => ({ ...each, rate: 1, owner: 'ann', isOn: true }))
    for (const [run, expected] of [
      [(each) => ({ ...each, rate: 2 }), { rate: 2 }],
      [(each) => ({ ...each, owner: each.state === 'own' ? 'bo' : null }), { owner: null }],
      [(each) => ({ ...each, rate: 2, isOn: each.state === 'on' }), { rate: 2, isOn: false }],
      [(each) => ({ ...each, rate: Math.min(each.n, 9), isOn: false }), { rate: 9, isOn: false }],
      [({ rate: _, ...each }) => ({ ...each, rate: 2 }), { rate: 2 }],
      [(each) => ({ ...each, rate: undefined }), { rate: undefined }],
    ]) {
      const wanted = { ...item, rate: 1, owner: 'ann', isOn: true, ...expected }
      for (const row of passedOn(former, rowFor(run), { items: [item] }))
        t.strictSame(row, JSON.parse(JSON.stringify({ items: [wanted] })), String(run))
    }
  })

  t.test(`a transform's lookup replaces no stored value, with ${name}`, async (t) => {
    const names = { paused: 'Paused' }
    const convert = (copy) => Object.assign(copy, { state: names[copy.state] ?? 'Other' })
    for (const run of [
      (each) => ({ ...each, state: names[each.state] ?? 'Other' }),
      ({ state, ...each }) => ({ ...each, state: state === 'paused' ? 'Paused' : 'Other' }),
      ({ n, ...each }) => ({ ...each, n, state: each.state === 'paused' ? 'Paused' : 'Other' }),
      (each) => convert({ ...each }),
      (each) => ({ ...each, state: names[each.state] }),
    ]) {
      const row = rowFor(run)
      if (name === 'preprocess' && !String(run).match(/Other|convert/)) continue
      for (const found of passedOn(row, row, { items: [item] }))
        t.strictSame(found, { items: [{ n: 100, state: 'Paused' }] }, String(run))
    }
  })
}

t.test('an object that a transform sets follows a new formula', async (t) => {
  for (const fields of [{}, { meta: z.object({ rate: z.number() }).optional() }]) {
    const rowFor = (rate) =>
      z.object({ n: z.number(), ...fields }).transform((each) => ({ ...each, meta: { rate } }))
    for (const row of passedOn(rowFor(1), rowFor(2), { n: 1 }))
      t.strictSame(row, { n: 1, meta: { rate: 2 } })
  }
})

t.test('a field stays that is computed from the former value of another', async (t) => {
  const row = z.object({ card: z.string(), brand: note }).transform((each) => ({
    ...{ brand: each.card.startsWith('41') ? 'visa' : 'other' },
    card: each.card.slice(-4),
  }))
  t.equal(withRow(row, { card: '41110000' }).update((old) => ({ ...old })).brand, 'visa')
})

t.test('no stored value is replaced because its input is gone', async (t) => {
  const withHash = ({ password, ...rest }) => ({ ...rest, hash: password ? hash(password) : null })
  const parse = (text) => (typeof text === 'string' ? { city: text, zip: 0 } : { city: '', zip: 0 })
  const withAddress = z.object({ n: z.number(), at: z.object({ city: z.string() }).optional() })
  const withCity = (none) =>
    withAddress.transform(({ at, ...rest }) => ({ ...rest, city: at?.city.trim() ?? none }))
  const words = [z.literal('de').transform(() => 'Germany'), z.any().transform(() => 'Other')]
  for (const [row, input] of [
    [z.looseObject({}).transform(withHash), { n: 1, password: 'secret' }],
    [z.object({ n: z.number(), password: note }).transform(withHash), { n: 1, password: 'secret' }],
    [withCity(null), { n: 1, at: { city: 'Rome' } }],
    [withCity(undefined), { n: 1, at: { city: 'Rome' } }],
    [z.object({ at: z.any().transform(parse) }), { at: 'Oslo' }],
    [z.object({ land: z.union(words) }), { land: 'de' }],
    [z.object({ isOn: z.stringbool().catch(false) }), { isOn: 'yes' }],
  ]) {
    const { update } = withRow(row, input)
    t.strictSame(
      update((old) => ({ ...old })),
      row.parse(input),
    )
  }
})

t.test('a flag follows a new formula beside converted and computed fields', async (t) => {
  const rowFor = (active, tax) =>
    user
      .extend({ net: z.number(), gross: z.number().optional() })
      .transform((each) => ({ ...each, gross: each.net + tax, isActive: each.name === active }))
  const { deploy } = withRow(rowFor('ann', 1), {
    name: 'ann',
    password: 'secret',
    credit: 5,
    net: 1,
  })
  const { rows } = deploy({ row: rowFor('bo', 2), version: 2, migrate: (old) => old })
  t.strictSame(rows.get(1), { ...ann, net: 1, gross: 3, isActive: false })
})

t.test('no threshold is applied to a value that is converted twice', async (t) => {
  const row = z
    .object({ price: cents, n: z.number(), note })
    .transform((each) => ({ ...each, shipping: each.price * each.n >= 5_000 ? 0 : 499 }))
  const single = z
    .object({ price: cents, note })
    .transform((each) => ({ ...each, shipping: each.price >= 5_000 ? 0 : 499 }))
  t.equal(withRow(single, { price: 5 }).update((old) => ({ ...old, note: 'x' })).shipping, 499)
  t.throws(() => withRow(row, { price: 5, n: 1 }).update((old) => ({ ...old, n: 2 })), invalid)
})

t.test('new text is parsed beside a guessed object', async (t) => {
  const name = z.string().transform((text) => ({ first: text.split(' ')[0] }))
  const { update } = withRow(z.object({ from: name, to: name }), { from: 'Ann L', to: 'Bo E' })
  t.strictSame(
    update((old) => ({ ...old, to: 'Cy D' }), ['Cy D']),
    { from: { first: 'Ann' }, to: { first: 'Cy' } },
  )
})

t.test('a field that is computed from a guessed stand-in stays, or the write fails', async (t) => {
  const cases = [
    [z.string().min(4).max(20).transform(hash), 'secret'],
    [z.string().length(4).transform(hash), '4711'],
    [z.object({ first: z.string() }).transform(({ first }) => ({ full: first })), { first: 'ann' }],
  ]
  for (const [schema, value] of cases) {
    const row = z
      .object({ n: z.number(), value: schema })
      .transform((each) => ({ ...each, label: JSON.stringify(each) }))
    const { rows, update } = withRow(row, { n: 0, value })
    const stored = rows.get(1)
    t.strictSame(
      update((old) => ({ ...old })),
      stored,
    )
    t.throws(() => update((old) => ({ ...old, n: 1 })), invalid, 'another input changes')
    t.throws(() => update(({ label, ...old }) => old), invalid, 'the field is left out')
  }
})

import { createHash, randomUUID } from 'node:crypto'
import { type } from 'arktype'
import t from 'tap'
import * as v from 'valibot'
import { z } from 'zod'
import { z as z3 } from 'zod/v3'
import { RowImport } from '#lib/service/rows/import.js'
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

t.test('a copy keeps its values, whatever else the handler has read', async (t) => {
  const row = z.object({ name: z.string(), price: z.number().transform((all) => all / 100) })
  const { rows, sales, write } = withRow(row, { name: 'a', price: 19 }, { sales: { row: z.any() } })
  write(() => sales.set(1, { price: 0.19 }))
  write(({ rows, sales }) => {
    const first = rows.get(1)
    for (let count = 0; count < 20; count += 1) if (sales.get(1)) rows.set(2, first)
    rows.set(3, { ...first, name: 'copy' })
  })
  t.strictSame(
    Array.from(rows.values(), ({ price }) => price),
    [0.19, 0.19, 0.19],
  )
})

t.test(
  'after more reads than are remembered, a stored row stays and a guess is refused',
  async (t) => {
    const { rows, large, write } = withAnn({ large: { row: z.string() } })
    write(() => large.set(1, 'x'.repeat(900_000)))
    write(() => {
      const first = rows.get(1)
      for (let count = 0; count < 40; count += 1) large.get(1)
      t.throws(() => rows.set(2, { ...first }), invalid)
      rows.set(2, first)
    })
    t.strictSame(rows.get(2), ann)
    write(() => {
      for (let count = 0; count < 40; count += 1) large.get(1)
      rows.set(3, { name: '', password: '', credit: 2 + 3 * large.size })
    })
    t.equal(rows.get(3).credit, 500, 'the rows that it has read have no converted value')
  },
)

t.test("another table's value is new, also if its row no longer fits", async (t) => {
  let isOpen = true
  const { rows, pending, write } = withAnn({ pending: { row: z.any().refine(() => isOpen) } })
  write(() => pending.set(1, { name: 'bo', password: 'correct horse battery', credit: 0 }))
  isOpen = false
  write(() => rows.set(2, pending.get(1)))
  t.equal(rows.get(2).password, hash('correct horse battery'))
})

t.test('a salted hash is applied to a value that another conversion has made', async (t) => {
  const salted = z.string().transform((text) => `${randomUUID()} ${hash(text)}`)
  const more = {
    keys: { row: z.object({ secret: salted }) },
    copies: { row: z.object({ secret: salted }) },
  }
  const { rows, keys, copies, write } = withAnn(more)
  write(() => keys.set(1, { secret: rows.get(1).password }))
  write(() => copies.set(1, keys.get(1)))
  t.match(keys.get(1).secret, hash(ann.password))
  t.strictSame(copies.get(1), keys.get(1))
})

t.test("a caller's unknown field is removed, also if another object has it", async (t) => {
  const admin = { name: 'ann', team: 1, isAdmin: true }
  const member = z.object({ name: z.string(), team: z.number() })
  const { rows, write } = withRow(z.any(), [admin]).deploy({ row: z.array(member) })
  const add = ({ rows }, args) => {
    rows.set(2, [{ ...args, team: rows.get(1)[0].team }])
    rows.update(1, (all) => [...all.map((each) => ({ ...each })), { ...args, team: 1 }])
  }
  write(add, true, { name: 'eve', isAdmin: true })
  const eve = { name: 'eve', team: 1 }
  t.strictSame([...rows.values()], [[admin, eve], [eve]])
})

t.test('a value that may be stored or new is refused', async (t) => {
  const { rows, write, update } = withAnn()
  const [patch, args] = [{ credit: 500 }, { euros: 500 }]
  const withCredit = (row, credit) => ({ ...row, credit })
  for (const attempt of [
    () => write(() => rows.set(1, { name: 'ann', password: 'secret', credit: 500 })),
    () => write(() => rows.set(1, { ...ann })),
    () => update((row) => ({ ...row, credit: 500 })),
    () => update((row) => ({ ...row, ...patch }), patch),
    () => update((row) => ({ ...row, credit: args.euros }), args),
    () => update((row) => withCredit(row, args.euros), args),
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

t.test(
  'a converted flag stays, although another branch of a union treats it otherwise',
  async (t) => {
    const row = z.object({ kind: z.enum(['form', 'api', 'bare']), isOn: z.unknown() }).pipe(
      z.discriminatedUnion('kind', [
        z.object({
          kind: z.literal('form'),
          isOn: z.unknown().transform((value) => value === 'on'),
        }),
        z.object({ kind: z.literal('api'), isOn: z.boolean() }),
        z.object({ kind: z.literal('bare') }),
      ]),
    )
    const { update } = withRow(row, { kind: 'form', isOn: 'on' })
    t.strictSame(
      update((stored) => ({ ...stored })),
      { kind: 'form', isOn: true },
    )
  },
)

t.test('a converted flag stays, although other values would override it', async (t) => {
  const isOn = z.unknown().transform((value) => value === 'on')
  const form = z.object({ n: z.number(), role: z.enum(['user', 'admin']), isOn })
  const counted: number[] = []
  for (const row of [
    form.transform((each) => ({ ...each, isOn: each.role === 'admin' || each.isOn })),
    form.transform((each) => ({ ...each, isOn: each.n === 0 || each.isOn })),
    form.refine(({ n }) => counted.push(n)),
  ]) {
    const { update, deploy } = withRow(row, { n: 2, role: 'user', isOn: 'on' })
    t.equal(update((stored) => ({ ...stored, n: 3 })).isOn, true)
    t.equal(deploy({ row, version: 2, migrate: (old) => old }).rows.get(1).isOn, true)
  }
  t.ok(Math.max(...counted) < 10, 'the schema gets no huge number')
})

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

const note = z.string().optional()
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

/** The rows after a write and after a migration, which both pass every value on. */
function passedOn(former, next, input) {
  const written = withRow(former, input).deploy({ row: next })
  written.write(({ rows }) => rows.update(1, (old) => ({ ...old })))
  const migrated = withRow(former, input).deploy({ row: next, version: 2, migrate: (old) => old })
  return [written.rows.get(1), migrated.rows.get(1)]
}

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

t.test('a new normalization or fallback applies to a value that a write passes on', async (t) => {
  for (const [value, stored, expected] of [
    [z.string().toLowerCase(), 'A', 'a'],
    [z.email().toLowerCase(), 'A@b.org', 'a@b.org'],
    [z.coerce.number(), '5', 5],
    [z.coerce.string(), 5, '5'],
    [z.enum(['new', 'done']).catch('new'), 'old', 'new'],
    [z.any().transform(() => 2), 1, 2],
  ]) {
    for (const row of passedOn(z.any(), z.object({ value }), { value: stored }))
      t.strictSame(row, { value: expected })
  }
})

t.test('a stored value stays, although a second pass would leave its result alone', async (t) => {
  const names = { de: 'Germany', us: 'United States' }
  const lookUp = (code) => names[code] ?? code
  const text = (convert) => z.string().transform(convert)
  const orOther = (code) => names[code] ?? 'other'
  const asJson = (each) => JSON.parse(JSON.stringify(each))
  const byObject = z
    .object({ n: z.number(), by: note })
    .transform((each) => ({ ...each, by: 'object' }))
  const land = z.enum(['de', 'us']).catch('us')
  for (const [value, input] of [
    [land.transform(lookUp), 'de'],
    [
      z.object({ land }).transform((each) => ({ ...each, land: lookUp(each.land) })),
      { land: 'de' },
    ],
    [land.transform((code) => code.toUpperCase()), 'de'],
    [
      z3
        .string()
        .regex(/^[a-z]+$/)
        .toUpperCase()
        .catch('US'),
      'de',
    ],
    [z.coerce.date().catch(null), 'never'],
    [z.string().toLowerCase().default('N/A'), undefined],
    [z.object({ at: z.date().nullable().catch(null) }).transform(asJson), { at: new Date(5) }],
    [z.string().check((run) => void Object.assign(run, { value: orOther(run.value) })), 'de'],
    [
      z
        .object({ at: note })
        .superRefine((each) => void Object.assign(each, { at: orOther(each.at) })),
      { at: 'de' },
    ],
    [z.map(text(orOther), z.number()), new Map([['de', 1]])],
    [z.union([text(() => ({ n: 1, by: 'text' })), byObject]), 'a'],
    [
      v.intersect([v.object({}), v.object({ at: v.pipe(v.string(), v.transform(orOther)) })]),
      { at: 'de' },
    ],
    [type(['string', type('string').pipe(orOther)]), ['a', 'de']],
    [z.string().catch('1').pipe(z.coerce.number()), '7'],
    [z.string().trim().toLowerCase().transform(lookUp), 'DE'],
    [v.pipe(v.string(), v.toLowerCase(), v.transform(lookUp)), 'DE'],
    [type('string.lower').pipe(lookUp), 'DE'],
    [text((code) => names[code] ?? code.toUpperCase()), 'de'],
    [text((name) => name.replace(/\.\w+$/, '')), 'report.v2.pdf'],
    [text(decodeURIComponent), 'a%2526b'],
    [z.number().transform((n) => (n > 1 ? n / 100 : n)), 150],
  ]) {
    const { vendor } = value['~standard']
    const zod = '_zod' in value ? z.object : z3.object
    const row = { zod, valibot: v.object, arktype: type }[vendor]({ value })
    const { rows, update } = withRow(row, { value: input })
    const stored = rows.get(1)
    t.strictSame(
      update((old) => ({ ...old })),
      stored,
    )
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

t.test('an optional lookup or flag keeps its stored value', async (t) => {
  const row = z.object({
    n: z.number(),
    land: note.transform((code) => (code === 'de' ? 'Germany' : 'unknown')),
    isOn: z.union([z.boolean(), z.string()]).transform((value) => value === 'Y'),
  })
  const { update } = withRow(row, { n: 1, land: 'de', isOn: 'Y' })
  t.strictSame(
    update((old) => ({ ...old, n: 2 })),
    { n: 2, land: 'Germany', isOn: true },
  )
})

t.test('a lookup or flag in a copy of the row keeps its stored value', async (t) => {
  const level = z.preprocess((word) => (word === 'high' ? 3 : 2), z.number())
  const ok = z.preprocess((word) => word === 'Y', z.boolean())
  for (const copy of [(each) => ({ ...each }), (each) => structuredClone(each)]) {
    const row = z.preprocess(copy, z.object({ level, ok, note }))
    const { update } = withRow(row, { level: 'high', ok: 'Y' })
    t.strictSame(
      update((old) => ({ ...old, note: 'x' })),
      { level: 3, ok: true, note: 'x' },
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

t.test('a flag stays that the schema converts in a copy of the row', async (t) => {
  const isOn = z.unknown().transform((value) => value === 'on')
  const copying = z.looseObject({}).transform((each) => ({ ...each, isOn: each.isOn === 'on' }))
  for (const row of [z.record(z.string(), isOn), copying])
    t.equal(withRow(row, { isOn: 'on' }).update((old) => ({ ...old })).isOn, true)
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
    [line, { price: 1, count: 0 }, (row) => ({ ...row, count: 2 })],
    [line, { price: 1, count: 1 }, ({ price }) => ({ price, count: 2 })],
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

t.test(
  'a value that the schema has moved to another field is not made from a stand-in',
  async (t) => {
    const name = z.object({ first: z.string() }).transform(({ first }) => ({ full: first }))
    const { update } = withRow(z.object({ name, n: z.number() }), { name: { first: 'ann' }, n: 0 })
    t.strictSame(
      update((old) => ({ ...old, n: 1 })),
      { name: { full: 'ann' }, n: 1 },
    )
  },
)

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

t.test('former code reports the version of a table before it checks a row', async (t) => {
  const row = z.object({ n: z.number() })
  const { deploy } = withRow(row, { n: 0 })
  const next = deploy({ row, version: 2, migrate: (old) => old })
  next.write(({ rows }) => rows.set(2, { n: 2 }))
  const { write } = deploy({ row })
  t.throws(() => write(({ rows }) => rows.set(3, { n: 'three' })), codeOf('TABLE_VERSION'))
})

t.test('a rule about two fields sees the stored number', async (t) => {
  const row = z.object({ price: cents, discount: cents }).refine((it) => it.discount <= it.price)
  const { update } = withRow(row, { price: 5, discount: 1 })
  t.throws(() => update((old) => ({ ...old, discount: 80 })), invalid)
  t.strictSame(
    update((old) => ({ ...old, discount: 4 })),
    { price: 500, discount: 400 },
  )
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

t.test('migrate passes stored values on, and its constants are new', async (t) => {
  const stateWith = (row, migrate) => withAnn().deploy({ row, version: 2, migrate })
  const row = z.object({ login: user.omit({ credit: true }), credit: cents, bonus: cents })
  const { rows, status } = stateWith(row, ({ credit, ...login }) => ({ login, credit, bonus: 500 }))
  t.match(status, { state: 'passed', findings: { length: 2 } })
  t.strictSame(rows.get(1), {
    login: { name: 'ann', password: ann.password },
    credit: 500,
    bonus: 50_000,
  })
  t.equal(stateWith(user, (old) => ({ ...old, credit: 500 })).status.state, 'failed')
  const renamed = stateWith(z.object({ cents }), ({ credit }) => ({ cents: credit }))
  t.equal(renamed.status.state, 'failed', 'the former schema may or may not have converted it')
})

t.test('a new version cleans values up, and replaces none by a fallback', async (t) => {
  const number = (convert) => z.number().transform(convert)
  for (const [schema, stored, expected] of [
    [number(Math.round), 0.4, 0],
    [number((n) => Math.min(n, 100)), 150, 100],
    [number((n) => Math.min(1, Math.max(0, n))), 5, 1],
    [number((n) => Math.min(1, Math.max(0, n))), -0.2, 0],
    [number((n) => (n >= 50 ? 1 : 0)), 1, 1],
    [number((n) => Math.round(Math.min(100, Math.max(0, n))) / 100), 0.3, 0.3],
    [
      z
        .string()
        .nullable()
        .transform((text) => text || null),
      '',
      null,
    ],
    [z.array(z.string()).transform((all) => all.filter(Boolean)), ['a', ''], ['a']],
    [number((n) => Math.floor(n / 100)), 50, 50],
    [z.string().transform(Number).catch(0), 5, 5],
    [z.string().transform((code) => ({ de: 'Germany' })[code] ?? 'other'), 'Germany', 'Germany'],
  ]) {
    const next = { row: z.object({ value: schema }), version: 2, migrate: (row) => row }
    t.strictSame(withRow(z.any(), { value: stored }).deploy(next).rows.get(1).value, expected)
  }
})

t.test('a new version converts what is evidently no output of its schema', async (t) => {
  const row = z
    .object({
      ...{ title: z.string(), password: user.shape.password, search: z.string() },
      slug: z.string().transform((text) => text.replaceAll(' ', '-')),
    })
    .transform((post) => ({ ...post, search: `${post.title}!` }))
  const { deploy } = withRow(z.any(), { title: 'a b', pw: 'secret', search: 'a b' })
  const migrate = ({ pw, ...rest }) => ({ ...rest, password: pw, slug: rest.title })
  const expected = { title: 'a b', password: hash('secret'), search: 'a b!', slug: 'a-b' }
  t.strictSame(deploy({ row, version: 2, migrate }).rows.get(1), expected)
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

t.test('a value that the schema could not have made is refused', async (t) => {
  const row = z
    .object({
      pin: z.string().min(8).max(20).transform(hash),
      price: z
        .number()
        .positive()
        .max(99)
        .transform((euros) => 1_000 * euros),
      share: z.string().transform(Number).pipe(z.number().max(50)),
      plan: z.enum(['pro', 'free']).transform((plan) => plan.length),
      seats: z.number(),
    })
    .refine(({ plan, seats }) => plan === 3 || seats === 1)
  const primary = withRow(row, {
    pin: 'long enough',
    price: 0.1,
    share: '1',
    plan: 'free',
    seats: 1,
  })
  const stored = primary.rows.get(1)
  const importWith = (patch) =>
    importTo(primary, [JSON.stringify({ key: 2, row: { ...stored, ...patch }, version: 1 })])
  importWith({ price: 7_000 })
  for (const patch of [{ pin: 'x' }, { price: -7 }, { price: 1e9 }, { plan: 9 }, { seats: 2 }])
    t.throws(() => importWith(patch), invalid, JSON.stringify(patch))
  for (const patch of [{ share: stored.price }, { seats: 2 }])
    t.throws(() => primary.update((old) => ({ ...old, ...patch })), invalid, JSON.stringify(patch))
})

t.test('an import names the exported fields that the schema removes', async (t) => {
  const stored = { address: { city: 'Oslo', floor: 3 }, note: 'kept' }
  const primary = withRow(z.any(), stored).deploy({
    row: z.object({ address: z.object({ city: z.string() }) }),
  })
  const records = [1, 2].map((key) => JSON.stringify({ key, row: stored, version: 1 }))
  const batch = new RowImport(primary.database, { table: 'rows', keys: [], records })
  t.strictSame((await batch.check({ pause() {} })).ignored, ['address.floor', 'note'])
  importTo(primary, records)
  t.strictSame([...primary.rows.values()], [stored, { address: { city: 'Oslo' } }])
})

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
  const outdated = withRow(z.any(), { state: 'held', until: 'no date', note: 'kept' })
  t.strictSame(
    outdated.deploy({ row: ticket }).write(({ rows }) => rows.update(1, sell)),
    sold,
  )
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

t.test('a simulation warns once of a schema that changes or refuses its own output', async (t) => {
  const warnings = []
  t.capture(process, 'emitWarning', ({ message }) => warnings.push(message))
  for (const n of [cents, z.string().transform(Number), z.coerce.number()]) {
    const { write } = await simulate(withRows({ row: z.object({ n }) }))
    for (const key of [1, 2]) await write(({ rows }) => rows.set(key, { n: n === cents ? 1 : '1' }))
  }
  t.match(warnings, { length: 2, 0: /"rows" changes .*"n"/, 1: /"rows" refuses .*"n"/ })
})

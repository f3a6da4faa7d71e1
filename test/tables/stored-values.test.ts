import { randomUUID } from 'node:crypto'
import { type } from 'arktype'
import t from 'tap'
import * as v from 'valibot'
import { z } from 'zod'
import { z as z3 } from 'zod/v3'
import {
  ann,
  cents,
  hash,
  invalid,
  note,
  passedOn,
  user,
  withAnn,
  withRow,
} from './schema-support.js'
import { codeOf, simulate, withRows } from './support.js'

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

t.test('a literal is recognized in a field with a non-ASCII name', async (t) => {
  const { update } = withRow(z.object({ größe: cents }), { größe: 5 })
  t.throws(() => update((row) => ({ ...row, größe: 500 })), invalid)
  t.strictSame(
    update((row) => ({ größe: row.größe })),
    { größe: 500 },
  )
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

t.test('only the first run of a schema counts for hang detection', async (t) => {
  const runs = { counted: 0, exempt: 0 }
  let kind = 'counted'
  const count = (value) => {
    runs[kind] += 1
    return value
  }
  const runExempt = (work) => {
    kind = 'exempt'
    const result = work()
    kind = 'counted'
    return result
  }
  const fields = [
    [z.number(), 5, false],
    [cents, 5, true],
    [z.string().transform(Number), '5', true],
  ]
  for (const [field, price, isExempt] of fields) {
    const { update, database } = withRow(z.preprocess(count, z.object({ price: field })), { price })
    database.guard = { runExempt }
    Object.assign(runs, { counted: 0, exempt: 0 })
    update((old) => ({ ...old }))
    t.same([runs.counted, runs.exempt > 0], [1, isExempt])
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

t.test('a simulation warns once of a schema that changes or refuses its own output', async (t) => {
  const warnings = []
  t.capture(process, 'emitWarning', ({ message }) => warnings.push(message))
  for (const n of [cents, z.string().transform(Number), z.coerce.number()]) {
    const { write } = await simulate(withRows({ row: z.object({ n }) }))
    for (const key of [1, 2]) await write(({ rows }) => rows.set(key, { n: n === cents ? 1 : '1' }))
  }
  t.match(warnings, { length: 2, 0: /"rows" changes .*"n"/, 1: /"rows" refuses .*"n"/ })
})

t.test('production warns once, before a write can overwrite a stored value', async (t) => {
  const withoutAt = (name) => name.replace('@', '')
  const row = z
    .object({ name: z.string(), isBot: z.boolean().optional() })
    .transform(({ name }) => ({ name: withoutAt(name), isBot: name.startsWith('@') }))
  const { write, warnings } = withRow(row, { name: 'ann' })
  t.strictSame(warnings, [])
  for (const key of [2, 3]) write(({ rows }) => rows.set(key, { name: '@bot' }))
  t.match(warnings, { length: 1, 0: /"rows" changes its own output .*"isBot"/ })
  t.match(withAnn().warnings, { length: 1, 0: /"rows" changes .*"password"/ })
})

t.test('production does not warn of a schema that checks, normalizes or sets a time', async (t) => {
  let reads = 0
  const now = () => Date.now() + reads++
  const stamp = (of) => z.unknown().transform(() => of(now()))
  const times = {
    date: stamp((ms) => new Date(ms)),
    ms: stamp((ms) => ms + 3_600_000),
    s: stamp((ms) => ms / 1e3),
  }
  const row = z.object({ name: z.string().trim(), n: z.number().default(0), ...times })
  const { update, warnings } = withRow(row, { name: ' ann ', date: 0, ms: 0, s: 0, extra: 1 })
  update((old) => ({ ...old, n: 1 }))
  t.strictSame(warnings, [])
  let runs = 0
  withRow(z.object({ n: z.number().refine(() => (runs += 1)) }), { n: 1 })
  t.equal(runs, 1, 'a schema that only checks runs once')
})

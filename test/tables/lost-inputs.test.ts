import { ok } from 'node:assert'
import { createHash } from 'node:crypto'
import { type } from 'arktype'
import t from 'tap'
import * as v from 'valibot'
import { z } from 'zod'
import { z as z3 } from 'zod/v3'
import { HeapRowStore } from '#lib/tables/heap-store.js'
import { mayModifyInput } from '#lib/tables/schema-definitions.js'
import { invalid, note, passedOn, withRow } from './schema-support.js'
import { exportOf, importTo, open } from './support.js'

async function assertStays(t, row, input) {
  const primary = withRow(row, structuredClone(input))
  const stored = primary.rows.get(1)
  const copy = open(new HeapRowStore(), { row })
  importTo(copy, await exportOf(primary))
  primary.write(({ rows }) => rows.set(2, { ...rows.get(1) }))
  const found = [...passedOn(row, row, input), copy.rows.get(1), primary.rows.get(2)]
  t.strictSame(found, [stored, stored, stored, stored])
}

const withKind = (each) => ({ ...each, kind: each.amount < 0 ? 'debit' : 'credit' })
const withoutSign = (each) => ({ ...each, amount: Math.abs(each.amount) })
const book = (each) => withoutSign(withKind(each))
const entry = z.object({ amount: z.number(), kind: note, note })
const valibotEntry = v.object({ amount: v.number(), note: v.optional(v.string()) })
/** Each stores the sign of `amount` in `kind`. */
const bookings = {
  'one transform': entry.transform(book),
  'two transforms': entry.transform(withKind).transform(withoutSign),
  'a preprocess': z.preprocess(withKind, entry.extend({ amount: z.number().transform(Math.abs) })),
  'an object literal': entry.transform((each) => ({
    ...each,
    amount: Math.abs(each.amount),
    kind: each.amount < 0 ? 'debit' : 'credit',
  })),
  'an intersection': z.object({ note }).and(entry.omit({ note: true }).transform(book)),
  'Zod 3': z3.object({ amount: z3.number(), note: z3.string().optional() }).transform(book),
  Valibot: v.pipe(valibotEntry, v.transform(book)),
  ArkType: type({ amount: 'number' }).pipe(book),
  'another library': { '~standard': { validate: (each) => ({ value: book(each) }) } },
}
for (const [name, row] of Object.entries(bookings)) {
  t.test(`a field stays until its changed input is given again, with ${name}`, async (t) => {
    await assertStays(t, row, { amount: -5 })
    for (const patch of [{ note: 'x' }, { amount: 7 }, { amount: 5 }, { amount: -7 }]) {
      const { update } = withRow(row, { amount: -5 })
      t.strictSame(
        update((old) => ({ ...old, ...patch }), patch),
        book({ amount: -5, ...patch }),
      )
    }
  })
}

t.test('a whole row from a caller is refused if it may hold a changed input', async (t) => {
  const { update, rows } = withRow(bookings['one transform'], { amount: -5 })
  const given = { ...rows.get(1), note: 'x' }
  t.throws(() => update(() => given, given), invalid)
})

t.test("an item's input is told from an equal one of another item", async (t) => {
  const row = z.object({ items: z.array(entry.transform(book)) })
  const kindsAfter = (change, args) =>
    withRow(row, { items: [{ amount: -5 }, { amount: 7 }] })
      .update(({ items }) => ({ items: change(items) }), args)
      .items.map(({ kind }) => kind)
  const added = { amount: 5 }
  for (const append of [
    (all) => [...all, added],
    (all) => [...all.map((each) => ({ ...each })), added],
  ])
    t.strictSame(kindsAfter(append, added), ['debit', 'credit', 'credit'])
  t.strictSame(
    kindsAfter(([first, second]) => [{ ...first, amount: first.amount + 2 }, second]),
    ['credit', 'credit'],
  )
})

t.test('a field follows any input that the write changes', async (t) => {
  const row = z
    .object({ count: z.number(), max: z.number() })
    .transform(({ count, max }) => ({ max, isOver: count > max, count: Math.min(count, max) }))
  t.equal(withRow(row, { count: 15, max: 10 }).update((old) => ({ ...old, max: 20 })).isOver, false)
  const [amount] = [5]
  const { update } = withRow(bookings['one transform'], { amount: -5 })
  t.equal(update((old) => ({ ...old, amount }), amount).kind, 'credit')
})

t.test(
  'a field follows an input that another condition hides, and no field that is only listed',
  async (t) => {
    const row = entry
      .extend({ isApproved: z.boolean() })
      .transform(({ amount, isApproved, note }) => ({
        note,
        isApproved,
        isOpen: amount < 0 && !isApproved,
        amount: Math.abs(amount),
      }))
    const isOpenAfter = (patch) =>
      withRow(row, { amount: -5, isApproved: false }).update((old) => ({ ...old, ...patch }), patch)
        .isOpen
    t.strictSame([{ isApproved: true }, { note: 'x' }].map(isOpenAfter), [false, true])
    const migrate = (old) => ({ ...old, isApproved: true })
    const { rows } = withRow(row, { amount: -5, isApproved: false }).deploy({
      row,
      version: 2,
      migrate,
    })
    t.equal(rows.get(1).isOpen, false)
  },
)

t.test('a write fails if it would compute a sum from fields that it keeps', async (t) => {
  const row = z.object({ items: z.array(entry.transform(book)) }).transform(({ items }) => ({
    items,
    balance: items.reduce(
      (sum, { kind, amount }) => sum + (kind === 'debit' ? -amount : amount),
      0,
    ),
  }))
  const { update } = withRow(row, { items: [{ amount: -5 }] })
  t.throws(() => update((old) => ({ ...old, items: [...old.items, { amount: 9 }] })), invalid)
  t.throws(() => update(({ items }) => ({ items })), invalid)
})

t.test('a field follows a hidden input beside a statement or a non-ASCII name', async (t) => {
  const account = z.object({ isActive: z.boolean(), note, password: z.string().optional() })
  for (const transform of [
    ({ password, ...row }) => {
      ok(row.note)
      return { ...row, canLogIn: row.isActive && Boolean(password) }
    },
    ({ password, ...row }) => ({ ...row, größe: 1, canLogIn: row.isActive && Boolean(password) }),
  ]) {
    const stored = { isActive: true, note: 'a', password: 'secret' }
    const after = (patch) =>
      withRow(account.transform(transform), stored).update((old) => ({ ...old, ...patch }), patch)
    t.equal(after({ isActive: false }).canLogIn, false)
    t.equal(after({ note: 'b' }).canLogIn, true)
  }
})

t.test('a write to a field that only another formula reads keeps a hash', async (t) => {
  const sha = (...parts) => createHash('sha256').update(parts.join()).digest('hex')
  const row = z.object({ note, password: z.string().default('') }).transform((each) => {
    const salt = 'x'
    const hash = sha(salt, each.password)
    const avatar = sha(salt, each.note)
    return { note: each.note, hash, avatar }
  })
  const patch = { note: 'b' }
  const { update } = withRow(row, { note: 'a', password: 'secret' })
  t.strictSame(
    update((old) => ({ ...old, ...patch }), patch),
    { note: 'b', hash: sha('x', 'secret'), avatar: sha('x', 'b') },
  )
})

t.test('a field stays whose input is used by a statement, or has a non-ASCII name', async (t) => {
  const account = z.object({ password: z.string().default('') }).transform(({ password }) => {
    const digest = createHash('sha256')
    digest.update(password)
    return { hash: digest.digest('hex') }
  })
  await assertStays(t, account, { password: 'secret' })
  const level = z
    .object({ höhe: z.number() })
    .transform((row) => ({ isBelow: row.höhe < 0, höhe: Math.abs(row.höhe) }))
  await assertStays(t, level, { höhe: -5 })
})

t.test('the runs of a schema do not grow with the entries of a dictionary', async (t) => {
  const runsFor = (length) => {
    let runs = 0
    const row = z.object({ by: z.record(z.string(), entry) }).transform(({ by }) => {
      runs += 1
      return { by: Object.fromEntries(Object.entries(by).map(([key, each]) => [key, book(each)])) }
    })
    const by = Object.fromEntries(
      Array.from({ length }, (_, at) => [`k${at}`, { amount: -1 - at }]),
    )
    const { update } = withRow(row, { by })
    runs = 0
    t.equal(update((old) => ({ ...old })).by.k9.kind, 'debit')
    return runs
  }
  t.equal(runsFor(200), runsFor(10))
})

t.test('each item of a list keeps or computes its own field', async (t) => {
  const items = [-1, -2].map((amount) => ({ amount }))
  for (const list of [
    z.array(entry.transform(book)),
    z.array(entry).transform((all) => all.map(book)),
    z.array(entry.transform(withKind)).transform((all) => all.map(withoutSign)),
  ]) {
    const { update } = withRow(z.object({ items: list }), { items })
    const change = ({ items: [first, second] }) => ({ items: [first, { ...second, amount: 9 }] })
    t.strictSame(update(change, [9]).items, [{ amount: -1 }, { amount: 9 }].map(book))
  }
})

const name = z.string()
const legacy = z.object({ full: name }).transform(({ full }) => ({ name: full, source: 'legacy' }))
const present = z.object({ name, source: note }).transform((each) => ({ ...each, source: 'api' }))
const lostInputs = {
  'a list before its repeats are removed': [
    z.object({ tags: z.array(name) }).transform(({ tags }) => ({
      count: tags.length,
      tags: [...new Set(tags)],
    })),
    { tags: ['a', 'a', 'b'] },
  ],
  'text before a change of case': [
    z.preprocess(
      (each) => ({ ...each, shown: each.name }),
      z.object({ name: name.toLowerCase(), shown: name }),
    ),
    { name: 'Ann' },
  ],
  'a dropped option': [
    z
      .object({ net: z.number(), discount: z.number().optional() })
      .transform(({ net, discount = 0 }) => ({ net, total: net - discount })),
    { net: 9, discount: 2 },
  ],
  'a dropped field with a default': [
    z
      .object({ net: z.number(), discount: z.number().default(0) })
      .transform(({ net, discount }) => ({ net, total: net - discount })),
    { net: 9, discount: 2 },
  ],
  'a prefix that no other value shows': [
    z.object({ card: name, n: z.number() }).transform(({ card, n }) => ({
      ...{ n, fee: card.startsWith('4111') ? n : 2 * n },
      card: card.slice(-4),
    })),
    { card: '41110000', n: 3 },
  ],
  'a unit that is replaced': [
    z
      .object({ unit: name, n: z.number() })
      .transform(({ unit, n }) => ({ n, given: unit, unit: 'g' })),
    { unit: 'kg', n: 1 },
  ],
  'a list before it is cut': [
    z
      .object({ all: z.array(name) })
      .transform(({ all }) => ({ n: all.length, all: all.slice(0, 20) })),
    { all: Array.from({ length: 25 }, String) },
  ],
  'a prefix that is removed': [
    z.object({ url: name }).transform(({ url }) => ({
      isSecure: url.startsWith('https'),
      url: url.replace(/^https?:\/\//, ''),
    })),
    { url: 'https://a.org' },
  ],
  'its own former value, with another field as the fallback': [
    z
      .object({ land: note, other: name })
      .transform((each) => ({ ...each, land: each.land === 'de' ? 'Germany' : each.other })),
    { land: 'de', other: 'unknown' },
  ],
  'another such field': [
    z.object({ items: z.array(entry.transform(book)) }).transform(({ items }) => ({
      items,
      score: items.length + items.filter(({ kind }) => kind === 'debit').length,
    })),
    { items: [{ amount: -1 }] },
  ],
  'the branch of a union': [z.union([legacy, present]), { full: 'Ann' }],
  'the branch of a union that replaces its discriminator': [
    z.discriminatedUnion('v', [
      z.object({ v: z.literal(1) }).transform(() => ({ v: 2, source: 'legacy' })),
      z.object({ v: z.literal(2) }).transform((each) => ({ ...each, source: 'api' })),
    ]),
    { v: 1 },
  ],
}
for (const [name, [row, input]] of Object.entries(lostInputs))
  t.test(`a field stays that is computed from ${name}`, (t) => assertStays(t, row, input))

t.test('a default or fallback stays, although the schema would convert it', async (t) => {
  const counted = z.object({ n: z.number() }).transform(({ n }) => ({ n, text: `${n} items` }))
  for (const [value, input] of [
    [z.coerce.date().default(null), undefined],
    [z.coerce.date().catch(null), 'never'],
    [z.string().toLowerCase().default('N/A'), undefined],
    [z.number().positive().catch(1).default(0), undefined],
    [z.coerce.string().transform((text) => text || null), ''],
    [counted.default({ n: 0, text: 'empty' }), undefined],
  ])
    await assertStays(t, z.object({ value }), { value: input })
})

const names = { de: 'Germany', us: 'United States' }
const lookUp = (each) => Object.assign(each, { land: names[each.land] ?? 'other' })

t.test('a schema that modifies its input converts no stored value', async (t) => {
  for (const row of [
    z.preprocess(lookUp, z.object({ land: name })),
    v.pipe(v.any(), v.transform(lookUp)),
    type({ land: 'string' }).narrow((each) => Boolean(lookUp(each))),
    { '~standard': { validate: (each) => ({ value: lookUp(each) }) } },
  ]) {
    await assertStays(t, row, { land: 'de' })
    const input = { land: 'us' }
    const { update } = withRow(row, input)
    t.strictSame(input, { land: names.us }, "the handler's object is modified, as in 0.5.0")
    t.equal(update((old) => ({ ...old, land: 'de' })).land, names.de)
  }
})

t.test('only a schema whose functions get no object runs without a copy of the row', async (t) => {
  const same = (each) => each
  const recursive = z.object({
    get next() {
      return recursive.optional()
    },
  })
  for (const lib of [z, z3]) {
    const rowWith = (part) =>
      lib.object({ all: lib.array(lib.union([lib.null(), part]).optional()) })
    for (const part of [
      lib.date(),
      lib.any(),
      lib.string().transform(same),
      lib.enum(['a']).refine(same),
    ])
      t.notOk(mayModifyInput(rowWith(part)))
    for (const part of [
      ...[lib.date().transform(same), lib.date().refine(same), lib.any().superRefine(same)],
      ...[lib.preprocess(same, lib.string()), lib.custom(same), lib.lazy(() => lib.any())],
      ...[lib.record(lib.string(), lib.custom(same)), lib.tuple([]).rest(lib.custom(same))],
      lib.object({}).catchall(lib.custom(same)),
    ])
      t.ok(mayModifyInput(rowWith(part)))
  }
  t.notOk(mayModifyInput(v.object({ all: v.array(v.optional(v.pipe(v.string(), v.trim()))) })))
  for (const row of [v.object({ at: v.pipe(v.date(), v.check(same)) }), type({}), recursive])
    t.ok(mayModifyInput(row))
})

t.test('a schema that modifies a date converts no stored one', async (t) => {
  const until = z.date().transform((date) => new Date(date.setUTCDate(date.getUTCDate() + 30)))
  await assertStays(t, z.object({ until, inner: z.object({ until }) }), {
    until: new Date(0),
    inner: { until: new Date(5) },
  })
})

t.test('a dictionary whose keys are looked up gains no key', async (t) => {
  const key = name.transform((code) => names[code] ?? 'other')
  await assertStays(t, z.object({ by: z.record(key, z.number()) }), { by: { de: 1, us: 2 } })
})

t.test('a new formula applies beside an input that it does not use', async (t) => {
  const order = z.object({ n: z.number(), mail: name, secret: note })
  const ofKind = (kind) => order.extend({ kind: z.literal(kind) })
  const withTotal = (rate) => (each) => ({ ...each, total: each.n * rate })
  const lower = (each) => ({ ...each, mail: each.mail.toLowerCase() })
  for (const rowFor of [
    (rate) =>
      order.transform((each) => ({ ...each, mail: each.mail.trim(), total: each.n * rate })),
    (rate) => order.transform((each) => ({ ...each, mail: each.mail.trim(), total: rate })),
    (rate) => order.transform(withTotal(rate)).transform(lower),
    (rate) =>
      order.extend({ items: z.array(z.any()) }).transform((each) => {
        const mail = each.mail.trim()
        return { ...each, mail, has: each.items.some((item) => item.n === rate) }
      }),
    (rate) => order.transform((each) => lower(withTotal(rate)(each))),
    (rate) => order.transform(({ n, mail }) => ({ n, mail: mail.trim(), isBig: n * rate > 4 })),
    (rate) => order.transform((each) => withTotal(rate)({ ...each, n: Math.round(each.n) })),
    (rate) =>
      z
        .object({ items: z.array(z.object({ n: z.number() })) })
        .transform(({ items }) => ({ items: items.map(withTotal(rate)) })),
    (rate) =>
      z.discriminatedUnion(
        'kind',
        ['b', 'a'].map((word) =>
          ofKind(word).transform(({ kind, n }) => ({ kind, n, mail: '', total: n * rate })),
        ),
      ),
    (rate) =>
      z.union([z.object({ m: name }), order].map((each) => each.transform(withTotal(rate)))),
    (rate) =>
      z.preprocess(
        (each) => Object.assign(each, { total: each.n * rate }),
        order.extend({ total: z.number() }),
      ),
    (rate) => order.transform(({ secret: _, ...each }) => withTotal(rate)(each)),
    (rate) =>
      order
        .extend({ mail: name.toLowerCase() })
        .transform((each) => ({ ...each, total: each.mail.length * rate })),
    (rate) => z.union(['b', 'a'].map((kind) => ofKind(kind).transform(withTotal(rate)))),
  ]) {
    const input = { n: 3, mail: 'A@b.org', kind: 'a', items: [{ n: 1 }] }
    for (const row of passedOn(rowFor(1), rowFor(2), input))
      t.strictSame(row, rowFor(2).parse({ ...input }), String(rowFor))
  }
})

import t from 'tap'
import { z } from 'zod'
import { RowImport } from '#lib/service/rows/import.js'
import { HeapRowStore } from '#lib/tables/heap-store.js'
import { ann, cents, hash, invalid, user, withAnn, withRow } from './schema-support.js'
import { exportOf, importTo, open } from './support.js'

t.test('a finding counts a row once, however many of its items are kept', async (t) => {
  const row = z.object({ prices: z.array(cents) })
  const { status } = withRow(row, { prices: [2, 3, 4] }).deploy({
    ...{ row, version: 2 },
    migrate: (old) => old,
  })
  t.strictSame(
    status.findings.map(({ rows, keys }) => [rows, keys]),
    [[1, ['1']]],
  )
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

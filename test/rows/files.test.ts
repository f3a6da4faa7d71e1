/** Files of other programs, exports that come back, and files beyond the limits. */

import { readdirSync, readFileSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { z } from 'zod'
import { Conflicts } from '#lib/cli/rows/conflicts.js'
import { escapeFormula, unescapeFormula } from '#lib/cli/rows/formulas.js'
import { fc } from '../support/fast-check.js'
import { tableOf } from './offline.js'

process.env.TZ = 'UTC'
const folder = new URL('../../../test/rows/files/', import.meta.url)
const exported = { keys: [] }

const fields = {
  ...{ name: z.string(), isOn: z.boolean(), count: z.number(), big: z.bigint(), price: z.number() },
  ...{ day: z.date(), at: z.date(), data: z.object({ a: z.array(z.number().nullable()) }) },
}
const nullable = Object.entries(fields).map(([name, field]) => [name, field.nullable()])
const row = z.object({ id: z.number(), ...Object.fromEntries(nullable) })
/** The table of `files/make.sh`. */
const items = [
  [
    'Café "2", 5; C:\\new',
    true,
    12_000,
    2n ** 53n + 1n,
    1_234.5,
    '2027-01-31',
    '2027-01-31T12:30Z',
    [1, null],
  ],
  ['', false, -3, -1n, 0.25, '2028-12-01', '1999-12-31T23:59:59Z', []],
  [],
  ['007', true, 0, 0n, -0.5, '2027-02-03', '2027-02-03T00:00Z', [2]],
].map(([name, isOn, count, big, price, day, at, a], index) => {
  const values = a && {
    name,
    isOn,
    count,
    big,
    price,
    day: new Date(day),
    at: new Date(at),
    data: { a },
  }
  const nulls = Object.fromEntries(Object.keys(fields).map((each) => [each, null]))
  return [index + 1, { id: index + 1, ...(values ?? nulls) }]
})

/** The messages of each file, and the options with which it gives the table. Some have lost the empty text. */
const files = {
  'calc-de.csv': [[/line 2: .*'1234,5' .*--decimal ,/], { decimal: ',' }, 'lost'],
  'calc-en.csv': [[/no time zone/, /column "name": '' becomes null/], {}, 'lost'],
  'psql-copy.csv': [[], {}],
  'psql-copy.tsv': [[], {}],
  'psql-select.csv': [[/column "name": '' becomes null/], {}, 'lost'],
  'psql.jsonl': [[/line 1: .*9007199254740993/]],
  'sqlite-list.csv': [[/becomes null/, /give --null 'NULL'/], { nullMark: 'NULL' }],
  'sqlite.csv': [[], {}],
  'sqlite.tsv': [[/keeps its backslashes/, /becomes null/], {}, 'lost'],
}

for (const name of readdirSync(folder).filter((each) => each !== 'make.sh')) {
  t.test(`${name} gives the table, or a message with the cause`, async (t) => {
    const [messages, options, isLost] = files[name]
    const contents = readFileSync(new URL(name, folder))
    const format = name.endsWith('.jsonl') ? 'jsonl' : 'csv'
    const { warnings, error } = await tableOf(t, { row }).import(contents, { format })
    const all = [...warnings, ...(error ? [error] : [])]
    t.match(all, { ...messages, length: messages.length })
    if (options === undefined) return
    const expected = items.map(([key, item]) => [
      key,
      isLost && key === 2 ? { ...item, name: null } : item,
    ])
    t.strictSame((await tableOf(t, { row }).import(contents, options)).entries, expected)
  })
}

t.test('tabs are read with quotes, unless those cannot be meant', async (t) => {
  for (const [lines, expected, warning, format] of [
    ['a\t"\nb\tm\nc\t"', ['"', 'm', '"']],
    ['a\t"one\ntwo"\nb\t"x\ty"', ['one\ntwo', 'x\ty']],
    ['a\t"Classic"', ['Classic'], /line 2: column "x": "Classic" .*--format tsv/],
    ['a\t"Classic"', ['"Classic"'], undefined, 'tsv'],
    ['a\t\\N\nb\tone\\ntwo', [null, 'one\ntwo'], /line 3: .*--format tsv/],
    ['a\t\\N\nb\tC:\\Users\\new', ['\\N', 'C:\\Users\\new'], /give --null/],
    ['a\t\\N\nb\t"5"" pipe"', ['\\N', '5" pipe'], /loses its quotes/],
    ['a\tone\\ntwo', ['one\ntwo'], undefined, 'postgres'],
  ]) {
    const { entries, warnings } = await tableOf(t, {}).import(`id\tx\n${lines}\n`, { format })
    t.strictSame(
      entries.map(([, { x }]) => x),
      expected,
    )
    t.match(warnings, warning ? [warning] : { length: 0 })
  }
})

t.test('an unedited export comes back unchanged, or with a message', async (t) => {
  const text = fc.string({ unit: fc.constantFrom(...'a7 ,;\t\r\n"\'=-') })
  const kinds = [
    [z.string(), text],
    [z.string().nullish(), fc.option(text)],
    [
      z.coerce.number().nullable().default(100),
      fc.option(fc.double({ noNaN: true, min: -1e9, max: 1e9 })),
    ],
    [z.number().transform((euros) => 100 * euros), fc.integer()],
    [z.string().transform((word) => `#${word}`), text],
    [z.date().optional(), fc.option(fc.date({ noInvalidDate: true }), { nil: undefined })],
    [
      z.unknown(),
      fc.oneof(
        text,
        fc.integer(),
        fc.boolean(),
        fc.constantFrom(null, 'NULL', { a: [1] }, new Date(0)),
      ),
    ],
    [z.set(z.bigint()), fc.constant(new Set([1n]))],
  ]
  const tables = fc.tuple(fc.constantFrom(...kinds), fc.constantFrom(...kinds))
  const key = fc.constantFrom('k', '7', 7, ['c7', 3])
  const samples = tables.chain(([[x, one], [y, other]]) =>
    fc.tuple(fc.constantFrom(z.object({ x, y }), undefined), key, fc.record({ x: one, y: other })),
  )
  const counts = { own: 0, copy: 0 }
  for (const [schema, ...entry] of await fc.sample(samples, { numRuns: 300, seed: 1 })) {
    const own = tableOf(t, { row: schema })
    own.put([entry])
    const { entries } = await own.import('id\n')
    const file = await own.export()
    for (const [name, table] of Object.entries({ own, copy: tableOf(t, { row: schema }) })) {
      const result = await table.import(file, exported)
      if (result.error || result.warnings.length > 0) continue
      counts[name] += 1
      if (!isDeepStrictEqual(result.entries, entries)) t.strictSame(result.entries, entries, file)
    }
  }
  t.ok(counts.own > 80 && counts.copy > 5, JSON.stringify(counts))
})

t.test('an edit of an exported file changes only its cell', async (t) => {
  const hash = z.string().transform((word) => `#${word}`)
  const schema = z.object({
    hash,
    count: z.number(),
    tags: z.set(z.string()),
    note: z.string().nullish(),
  })
  const table = tableOf(t, { key: hash, row: schema })
  table.put([['k', { hash: 'a\r\nb', count: 5, tags: new Set(['x']), note: null }]])
  t.strictSame(await table.import((await table.export()).replace(',5,', ',6,'), exported), {
    entries: [['#k', { hash: '#a\r\nb', count: 6, tags: new Set(['x']), note: null }]],
    ...{ warnings: [], error: undefined },
  })
})

t.test('no separator begins a formula, and the escape is undone', async (t) => {
  const text = fc.string({ unit: fc.constantFrom(...'a ;|\t\r\n\0"\'\u2060=-@(') })
  const isSafe = (given) => {
    const cells = escapeFormula(given)
      .replaceAll('\0', '')
      .split(/[;|\t\r\n]/)
    return (
      unescapeFormula(escapeFormula(given)) === given &&
      !cells.some((each, at) => (at === 0 ? /^ *[-=@]/ : /^[ "]*([-=]|@.*\()/).test(each))
    )
  }
  await t.resolves(fc.assert(fc.property(text, isSafe), { numRuns: 5_000 }))
  t.equal(unescapeFormula("IN ('a'; '-b')"), "IN ('a'; '-b')")
  const table = tableOf(t, {})
  table.put([['k', { amount: '-12.50', sum: '-1+2' }]])
  t.equal(await table.export(true), "\ufeffkey,amount,sum\nk,-12.50,'-1+2\n")
})

t.test('a file beyond the limits is refused', async (t) => {
  const names = (count) => Array.from({ length: count }, (_, at) => `c${at}`).join()
  let runs = 0
  const schema = z
    .object({ id: z.string() })
    .catchall(z.coerce.boolean())
    .refine(() => ++runs)
  const table = tableOf(t, { row: schema })
  t.match(await table.import(`id,${names(16_384)}\n`), { error: /^line 1: .*16,384 columns/ })
  t.match(await table.import(`id,x\na${','.repeat(1e6)}\n`), { error: /^line 2: .*16,384 columns/ })
  const wide = `id,${names(16_000)}\n1${',nein'.repeat(16_000)}\n`
  t.equal((await table.import(wide)).entries[0][1].c15999, false)
  t.ok(runs < 80, `the schema has run ${runs} times`)
  const guard = { read: () => 'interrupted' }
  t.match(await table.import(wide, { guard }), { error: /^line 2: .*hangAfterMs/ })
  t.match(await table.import(`[${'1,'.repeat(5e6)}1]`, { format: 'jsonl' }), { error: /array/ })
  const lines = Array.from({ length: 40_000 }, (_, at) => at + 2)
  const repeated = { keys: lines.map((line) => 'ab'[line % 2]), unique: [] }
  t.throws(() => new Conflicts(1e9).add(repeated, lines), { line: 4 })
})

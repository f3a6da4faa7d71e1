// suite: integration
/** Imports of JSON Lines and CSV, and their mistakes. */

import assert from 'node:assert/strict'
import { inspect } from 'node:util'
import { table } from 'hotpair/service'
import t from 'tap'
import { z } from 'zod'
import { Conflicts } from '#lib/cli/rows/conflicts.js'
import { fc } from '../support/fast-check.js'
import { withRows } from '../tables/support.js'
import { openRows } from './support.js'

const row = z.object({
  sku: z.string(),
  name: z.string(),
  cents: z.coerce.number(),
  code: z.string().optional(),
  since: z.coerce.date().optional(),
  isOn: z.coerce.boolean().optional(),
})
const prices = withRows({ row, indexes: { code: { fields: ['code'], unique: true } } })
const bySku = { keys: ['sku'] }
const linesOf = (count, lineOf) =>
  Array.from({ length: count }, (_, at) => `${lineOf(at)}\n`).join('')

t.test('exported rows of every type are imported as equal rows', async (t) => {
  const rows = await openRows(t, withRows({}, { copy: table() }))
  const text = fc.oneof(
    fc.string({ unit: 'binary' }),
    fc.constantFrom('$hotpair', 'end', 'toJSON', '\r\n\0\u2028\ufeff'),
  )
  const { key, value } = fc.letrec((tie) => ({
    key: fc.oneof(
      { maxDepth: 2 },
      text,
      fc.double({ noNaN: true }),
      fc.bigInt(),
      fc.date({ noInvalidDate: true }),
      fc.array(tie('key'), { maxLength: 3 }),
    ),
    list: fc.array(tie('value'), { maxLength: 4 }),
    value: fc.oneof(
      { maxDepth: 3 },
      fc.oneof(text, fc.double(), fc.bigInt(), fc.date(), fc.boolean(), fc.uint8Array()),
      fc.constantFrom(null, Number.NaN, -Infinity, new Date(Number.NaN), '\ud800', 2 ** 60, {
        $hotpair: ['date', '1'],
      }),
      tie('list'),
      tie('list').map((items) => new Set(items)),
      tie('list').map((items) => new Map(items.map((item, at) => [item, items.at(at - 1)]))),
      fc.dictionary(
        text.filter((name) => name !== '__proto__'),
        tie('value'),
        { maxKeys: 4 },
      ),
    ),
  }))
  // Before Node.js 24, two invalid dates are not equal.
  const shown = (name) => rows.drain(name).then((all) => inspect(all, { depth: null }))
  const property = fc.property(
    fc.array(fc.tuple(key, value), { minLength: 20 }),
    async (entries) => {
      await rows.write((tables) => void entries.map((entry) => tables.rows.set(...entry)))
      await rows.export('csv')
      await rows.import('jsonl', await rows.export('jsonl'), { table: 'copy' })
      const [copy, original] = [await shown('copy'), await shown('rows')]
      assert.equal(copy, original)
    },
  )
  await fc.assert(property, { numRuns: 50 })
})

t.test('a file as spreadsheets save it gives the same rows', async (t) => {
  const rows = await openRows(t, prices)
  const clean = 'sku,name,cents,code\n007,"Café ""2""\nlarge",5,\n8,,-6,\n'
  const semicolons = clean.replaceAll(',', ';')
  const variants = [
    ...[
      clean,
      semicolons,
      clean.trimEnd(),
      clean.replaceAll(',', '\t'),
      clean.replaceAll('\n', '\r'),
    ],
    `\ufeffPrices, 2027;;;\n;;;\n${semicolons};;;\n\n`.replaceAll('\n', '\r\n'),
    clean.replace(/,(?!")/g, ', '),
    `sep=;\n${semicolons}`,
    `sku\n${clean.replace('\n', ',,\r\n')}`,
    Buffer.from(`\ufeff${clean}`, 'utf16le'),
  ]
  for (const contents of variants) {
    t.hasStrict(await rows.import('csv', contents, bySku), { added: 2 })
    t.strictSame(await rows.drain(), [
      ['007', { sku: '007', name: 'Café "2"\nlarge', cents: 5 }],
      ['8', { sku: '8', name: '', cents: -6 }],
    ])
  }
})

t.test('a bad line stops an import before it writes', async (t) => {
  const rows = await openRows(t, { ...prices, limits: { rowBytes: 1_000 } })
  await rows.import('csv', 'sku,name,cents,code\nold,,1,taken', bySku)
  const header = 'sku,name,cents,code,since,isOn'
  // Quoted line breaks fall on the ends of the pieces in which the file is read.
  const start = `${header}\n${linesOf(400, (at) => `${at},"a\n${'b'.repeat(800)}",1,c${at},,`)}`
  const mistakes = {
    ROW_INVALID: [
      'x,a,"1,5",,,',
      'x,a,,,,',
      'x,a,1,,01/02/2027,',
      'x,a,1,,,maybe',
      'x,a,9007199254740993,,,',
    ],
    IMPORT: ['x,a', 'x,a,1,,,,more', 'x,"a,1,,,', 'x,"a"b,1,,,', 'x,\xe9,1,,,', header],
    DUPLICATE: ['7,a,1,,,', 'x,a,1,c7,,', 'x,a,1,taken,,'],
    ROW_TOO_LARGE: [`x,${'a'.repeat(1_000)},1,,,`, 'a'.repeat(500_000)],
    TABLE_KEY: [',a,1,,,'],
  }
  for (const [code, lines] of Object.entries(mistakes)) {
    for (const line of lines)
      t.equal(
        await rows.import('csv', Buffer.from(`${start}${line}\ny,a,1,,,`, 'latin1'), bySku),
        `${code} 802 0`,
        line.slice(0, 40),
      )
  }
  for (const line of [
    '{',
    '[1]',
    '{"sku":1}',
    '{"key":1,"row":1,"version":2}',
    '{"key":9007199254740993,"row":1}',
  ])
    t.equal(await rows.import('jsonl', `\n${line}`), 'IMPORT 2 0', line)
  for (const contents of [start, '']) t.equal(await rows.import('csv', contents), 'IMPORT - 0')
  t.equal(await rows.import('csv', start, { table: 'none' }), 'CONFIG - 0')
  t.equal(await rows.read((tables) => tables.rows.size), 1)
  const moved = `${start}old,,1,,,\nnew,,1,taken,,`
  t.strictSame(await rows.import('csv', moved, bySku), {
    rows: 402,
    added: 401,
    replaced: 1,
    unchanged: 0,
  })
  t.hasStrict(await rows.import('csv', moved, bySku), { unchanged: 402 })
})

t.test('full tables stop an import with the number of rows written', async (t) => {
  const rows = await openRows(t, { limits: { tableBytes: 50_000, transactionBytes: 4_000 } })
  const outcome = await rows.import(
    'jsonl',
    linesOf(5_000, (id) => JSON.stringify({ id })),
    { keys: ['id'] },
  )
  const size = await rows.read((tables) => tables.rows.size)
  t.equal(outcome, `TABLES_FULL ${size + 1} ${size}`)
  t.equal((await rows.export('jsonl')).match(/\n/g).length, size)
})

t.test('keys take the types of the schema, and older versions are migrated', async (t) => {
  const typed = z.object({ id: z.coerce.bigint(), part: z.string() })
  const migrate = { 2: ({ id }) => ({ id, part: 'old' }) }
  const rows = await openRows(t, withRows({ row: typed, version: 2, migrate }))
  await rows.import('csv', 'id,part\n7,a', { keys: ['id', 'part'] })
  await rows.import('jsonl', '{"key":1,"row":{"id":2},"version":1}')
  t.strictSame(await rows.drain(), [
    [1, { id: 2n, part: 'old' }],
    [[7n, 'a'], { id: 7n, part: 'a' }],
  ])
})

t.test('CSV does not turn the keys or values of an unchecked table into text', async (t) => {
  const rows = await openRows(t, {})
  for (const [key, code] of [
    [1, 'TABLE_KEY'],
    ['a', 'IMPORT'],
  ]) {
    await rows.write((tables) => tables.rows.set(key, { n: 1 }))
    t.equal(await rows.import('csv', await rows.export('csv')), `${code} 2 0`)
    await rows.drain()
  }
})

t.test('an import goes on through a switchover', async (t) => {
  let checks = 0
  // The second pass has begun.
  const counting = z
    .unknown()
    .refine(() => ++checks !== 12_000 || setImmediate(() => rows.primary.member.switchover()))
  const rows = await openRows(t, withRows({ row: counting }))
  t.hasStrict(
    await rows.import(
      'csv',
      `sku,name\n${linesOf(10_000, (at) => `${at},${'x'.repeat(50)}`)}`,
      bySku,
    ),
    { added: 10_000 },
  )
  t.strictSame(
    [await rows.read((tables) => tables.rows.size), rows.standby.member.role],
    [10_000, 'primary'],
  )
})

t.test('a repeated key is found among more keys than are kept in memory', async (t) => {
  const conflicts = new Conflicts(1e7)
  t.teardown(() => conflicts.close())
  const add = (line, key) => conflicts.add({ keys: [`\xff\0${key}`], unique: [] }, [line])
  for (let line = 1; line < 150_000; line += 1) add(line, line)
  conflicts.check()
  add(150_000, 3)
  t.throws(() => conflicts.check(), { line: 150_000, message: /line 3$/ })
})

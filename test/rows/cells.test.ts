/** What an import makes of a value: the one that it spells, a warning or a refusal. */

import { inspect } from 'node:util'
import { type } from 'arktype'
import t from 'tap'
import * as v from 'valibot'
import { z } from 'zod'
import { z as z3 } from 'zod/v3'
import { tableOf } from './offline.js'

process.env.TZ = 'UTC'
const day = (text) => new Date(text)
const jsonl = { format: 'jsonl' }

/** `expected` is the field's value, or a pattern of the error. `warning` is a pattern of the only warning. */
async function assertRow(t, { row, name = 'x' }, [cell, expected, options = {}, warning]) {
  const file = options.format ? `{"id":"a","x":${cell}}` : `id;x\na;${cell}\n`
  const { entries, warnings, error } = await tableOf(t, { row }).import(file, options)
  const title = `${cell} ${inspect(options)}`
  if (expected instanceof RegExp) return t.match(error, expected, title)
  t.strictSame([error, entries[0]?.[1][name]], [undefined, expected], title)
  t.match([warnings.length, warnings[0]], warning ? [1, warning] : [0], `the warnings of ${title}`)
}

function assertCell(t, field, expectation) {
  const row = field['~standard'].vendor === 'zod' ? z.object({ id: z.string(), x: field }) : field
  return assertRow(t, { row }, expectation)
}

const comma = { decimal: ',' }
const cases = {
  boolean: [
    ...['true', 'T', 'WAHR', 'yes', '1'].map((cell) => [cell, true]),
    ...['false', 'f', 'FALSCH', 'FAUX', 'nein', '0', '0.0'].map((cell) => [cell, false]),
    ['#N/A', /^line 2: .*column "x": '#N\/A' .*write true or false/],
    ['2', /'2'/],
    ['0', false, jsonl],
    ['"FALSCH"', false, jsonl],
    ['{}', /field "x": \{\}/, jsonl],
  ],
  number: [
    ['-12.50', -12.5],
    [' 1e3 ', 1_000],
    ['12.000', 12, {}, /^line 2: column "x": '12.000' .*--decimal ,/],
    ['12.000', 12, { decimal: '.' }],
    ['12.000', 12_000, comma],
    ['1.234,5', 1_234.5, comma],
    ['1,234.5', 1_234.5, { decimal: '.' }],
    ['12.5', /'12.5' .*--decimal \./, comma],
    ['12,50', /'12,50' .*--decimal ,/],
    ['0.12345678901234567891', 0.12345678901234568, {}, /rounded/],
    ...['9007199254740993', '+9007199254740993.0'].map((cell) => [cell, /bigint/]),
    ...['true', '2027-01-31', '[5]', '1e-999', 'NULL'].map((cell) => [cell, /column "x": '/]),
    ['', /column "x" is empty/],
    ['null', /field "x" is null/, jsonl],
    ['[]', /field "x": \[\]/, jsonl],
  ],
  bigint: [
    ['9007199254740993', 9007199254740993n],
    ['12.000', 12_000n, comma],
    ['12.50', /'12.50'/],
    ['7', 7n, jsonl],
  ],
  date: [
    ...[
      '2027-01-31',
      '31 Jan 2027',
      'January 31, 2027',
      '2027/1/31',
      '31JAN2027',
      '2027. 01. 31.',
      '2027-01-31 UTC',
    ].map((cell) => [cell, day('2027-01-31')]),
    ...[
      '2027-01-31T13:30:00+01:00',
      '2027-01-31 18:00:00.000000+05:30',
      'Sun, 31 Jan 2027 12:30:00 GMT',
      'Sun Jan 31 2027 07:30:00 GMT-0500 (Eastern Standard Time)',
      'Sun Jan 31 07:30:00 EST 2027',
      '2027-01-31 12:30:00 +0000 UTC',
      '2027-01-31 15:30:0 +0300 +03',
    ].map((cell) => [cell, day('2027-01-31T12:30Z')]),
    ['0001-01-01 00:00:00+00', day('0001-01-01')],
    ['Jan 31, 2027 1:30 PM', day('2027-01-31T13:30Z'), {}, /no time zone/],
    ['31-Jan-27', day('2027-01-31'), {}, /two digits/],
    ...[
      'Dec-28',
      '27-Mar',
      '2027-02-30',
      '01/02/2027',
      'Mon 01/02/2027',
      '31.01.2027',
      'Week 5',
      '45000',
    ].map((cell) => [cell, /column "x": '.*write a date as 2027-01-31/]),
    ['"Mar-27"', /'Mar-27'/, jsonl],
    ['null', /is null/, jsonl],
  ],
}

for (const [name, cells] of Object.entries(cases)) {
  const plain = { boolean: 'boolean', number: 'number', bigint: 'bigint', date: 'Date' }[name]
  const schemas = {
    [`z.${name}()`]: z[name](),
    [`z.coerce.${name}()`]: z.coerce[name](),
    [`v.${name}()`]: v.object({ id: v.string(), x: Reflect.get(v, name)() }),
    [`ArkType's ${plain}`]: type({ id: 'string', x: plain }),
  }
  for (const [title, schema] of Object.entries(schemas)) {
    t.test(`${title} takes the known spellings, and no other`, async (t) => {
      for (const each of cells) await assertCell(t, schema, each)
    })
  }
}

t.test("an application's own conversions stay, and coercions within them are found", async (t) => {
  const text = z.string()
  const cents = (euros) => Math.round(100 * euros)
  for (const [field, ...rest] of [
    [text.transform((cell) => cell === 'aktiv'), 'aktiv', true],
    [text.transform((cell) => cell === 'no'), 'no', true],
    [text.transform((cell) => cents(Number(cell.replace(',', '.')))), '12,00', 1_200],
    [
      text.transform((cell) => day(cell.split('.').reverse().join('-'))),
      '01.02.2027',
      day('2027-02-01'),
    ],
    [text.transform((cell) => cell.slice(0, 6)), '4111111111111111111', '411111'],
    [text.transform((cell) => ({ a: 1 })[cell] ?? 0), 'Room 5', 0],
    [text.transform((cell) => cents(Number(cell))), '12.000', 1_200_000, comma],
    [text.transform(Number.parseFloat), '12,50', /--decimal ,/],
    [z.stringbool(), 'WAHR', true],
    [z.boolean(), 'x', /'x'/],
    [z.coerce.boolean(), 'x', true, {}, /counts as true/],
    [text.transform((cell) => cell !== 'inactive'), 'active', true, {}, /counts as true/],
    [text.transform(Boolean), 'FALSCH', /would become true/],
    [z.coerce.boolean().transform((isOn) => (isOn ? 'on' : 'off')), 'FALSCH', 'off'],
    [z.coerce.date().transform(Number), '1700000000', /'1700000000'/],
    [z.coerce.date().transform(Number), '31-Jan-27', +day('2027-01-31'), {}, /two digits/],
    [z.coerce.number().transform((n) => n.toFixed(2)), '12.000', '12000.00', comma],
    [z.coerce.number().transform((n) => n + 273), '', /is empty/],
    [z.coerce.number().transform(BigInt), '12345678901234567891', /bigint/],
    [text.transform(Number), '12,50', /would become NaN/],
    [text.transform(Number), '12,50', 12.5, comma],
    [text.transform(Number.parseFloat), '1,234.50', 1_234.5, { decimal: '.' }],
    [text.transform(day), '31.01.2027', /Invalid Date/],
    [text.transform(day), '05.05.2027', /2027-01-31/],
    [
      text.transform((cell) => day(cell.split('.').reverse().join('-'))),
      '05.05.2027',
      day('2027-05-05'),
    ],
    [z.number().catch(0), '12', 12],
    [z.number().transform(cents).catch(0), '12', 1_200],
    [z.coerce.number().transform(cents).catch(0), '12,5', 1_250, comma],
    [z.coerce.number().catch(0), '2027-01-31', 0],
    [z.preprocess((cell) => Number(cell), z.number()).catch(0), '2027-01-31', 0],
    [
      z
        .number()
        .positive()
        .nullable()
        .transform((n) => n ?? 0),
      '',
      0,
    ],
    [z.boolean().catch(false), '1', true],
    [text.transform((cell) => cents(Number.parseFloat(cell))), '1200', 120_000],
    [text.transform((cell) => Number(/\d{4}/.exec(cell))), 'INV-1042', 1_042],
    [text.transform((cell) => day(cell).toJSON()), 'Dec-28', /'Dec-28'/],
    [text.transform((cell) => Math.round(cell.replace(',', '.'))), '12,30', 12],
    [text.transform(Number.parseFloat), '', /is empty/],
    [text.transform((cell) => cell.length), '""', 0, jsonl, /becomes 0/],
    [text.nullable().transform((cell) => Number(cell)), '', /is empty/],
    [text.nullable().transform((cell) => String(cell)), '', ''],
    [z.preprocess((cell) => !!cell, z.boolean()), '2027-01-31', true, {}, /counts as true/],
    [z.coerce.number().transform((n) => ({ n })), 'null', /is null/, jsonl],
    [
      z.preprocess((cell) => (cell.trim ? cell === 'active' : cell), z.coerce.boolean()),
      'active',
      true,
    ],
    [z.coerce.date().max(day('2000-01-01')), '', /is empty/],
    [z.coerce.date().max(day('2000-01-01')), '19900501', /'19900501'/],
    [z.coerce.string().min(3), '', /is empty/],
    [z.coerce.string().min(3), '{"a":1}', /object Object/, jsonl],
    [z.union([z.coerce.number(), z.coerce.date()]), 'Dec-28', /'Dec-28'/],
    [z.tuple([text.trim(), z.coerce.number()]), '[" a",null]', /is null/, jsonl],
    [
      z.preprocess((cell) => cell.split?.('.').reverse().join('-') ?? cell, z.coerce.date()),
      '05.05.2027',
      day('2027-05-05'),
    ],
    [z.preprocess((cell) => String(cell).toUpperCase(), text), '', ''],
    [text.toLowerCase().nullable(), 'NULL', 'null', {}, /give --null/],
    [
      z.array(
        z
          .number()
          .nullable()
          .transform((n) => n ?? 0),
      ),
      `[${Array(2_000).fill('null')}]`,
      Array(2_000).fill(0),
      jsonl,
    ],
    [z.coerce.number().nullable(), '""', null, jsonl],
    [z.number().transform(cents), '12.5', 1_250],
    [z.coerce.number().transform(cents), 'yes', /'yes'/],
    [z.coerce.date().transform((date) => date.toISOString()), 'Dec-28', /'Dec-28'/],
    [
      z
        .number()
        .nullable()
        .transform((n) => n ?? 0),
      'null',
      0,
      jsonl,
    ],
    [z.coerce.date(), '1800000000', day(1.8e9), jsonl, /becomes 1970/],
    [z.coerce.date(), '1800000000000', day(1.8e12), jsonl],
    [z.union([z.number(), text]), '007', '007'],
    [z.number().min(5), '3', /'3' is refused \(Too small/],
    [z.array(z.object({ at: z.date() })), '[{"at":"2027-01-31"}]', [{ at: day('2027-01-31') }]],
    [z.array(z.coerce.date()), '["Dec-28"]', /field "x.\*": 'Dec-28'/, jsonl],
  ])
    await assertCell(t, field, rest)
})

t.test('NULL becomes null or a missing field, and empty text stays', async (t) => {
  const [text, number] = [z.string(), z.coerce.number()]
  for (const [field, ...rest] of [
    [text, '', ''],
    [text.optional(), '', undefined],
    [text.nullable(), '', null, {}, /becomes null; .*--null/],
    [text.nullable(), '""', ''],
    [text.optional(), '""', undefined, {}, /is left out/],
    [text.nullish(), '', null, { nullMark: '' }],
    [text.nullish(), '""', '', { nullMark: '' }],
    [text.nullable(), 'NULL', 'NULL', {}, /give --null 'NULL'/],
    [text.nullable(), '"NULL"', 'NULL'],
    [text.nullable(), 'NULL', null, { nullMark: 'NULL' }],
    [text, 'NULL', /is null/, { nullMark: 'NULL' }],
    [z.coerce.string().optional(), 'null', undefined, jsonl],
    [number.nullable(), '\\N', null],
    [number.nullable(), '"\\N"', /counts as text here; .*leave the cell empty/],
    [number.optional(), 'null', undefined, jsonl],
    [number.nullable().default(100), '', 100, {}, /becomes 100/],
    [z.coerce.date().optional(), 'null', undefined, jsonl],
    [z.coerce.boolean().nullable(), '', null],
    [z.coerce.boolean().optional(), 'NULL', undefined],
  ])
    await assertCell(t, field, rest)
})

t.test(
  "null is refused by a library's coercion, and not by the application's own default",
  async (t) => {
    const orZero = (n) => n ?? 0
    const [refused, warned] = [
      [/^line 1: the row does not fit/, 0],
      [0, 1],
    ]
    const schemasOf = (z, number = z.coerce.number()) => {
      const row = (x) => z.object({ id: z.string(), x })
      return [
        [row(number.nullable().transform(orZero)), 0, 0],
        [row(z.preprocess(orZero, number)), ...warned],
        [row(z.union([z.null().transform(orZero), number])), 0, 0],
        [z.preprocess((each) => ({ ...each, x: each.x ?? 0 }), row(number)), ...warned],
        [row(z.any().transform((n) => (n === undefined ? n : Number(n ?? 0)))), ...warned],
        [row(z.preprocess((cell) => cell?.trim?.() ?? cell, number)), ...refused],
        [row(number.brand('cents').readonly().transform(orZero)).refine(Boolean), ...refused],
        [z.union([row(z.string()), z.lazy(() => row(z.union([z.string(), number])))]), ...refused],
        [z.intersection(z.object({ id: z.string() }), z.object({ x: number })), ...refused],
      ]
    }
    const number = v.pipe(v.unknown(), v.transform(Number))
    const row = (x) => v.object({ id: v.string(), x })
    for (const [at, [schema, expected, count]] of [
      ...schemasOf(z),
      ...schemasOf(z3),
      [row(v.pipe(v.nullable(number), v.transform(orZero))), 0, 0],
      [row(number), ...refused],
      [type({ id: 'string', x: type('unknown').pipe((n) => Number(n ?? 0)) }), ...warned],
    ].entries()) {
      const table = tableOf(t, { row: schema })
      const { entries, warnings, error } = await table.import('{"id":"a","x":null}', jsonl)
      t.match([error ?? entries[0][1].x, warnings.length], [expected, count], `schema ${at}`)
    }
  },
)

t.test('a file that quotes every cell may mean NULL by empty text', async (t) => {
  const table = tableOf(t, { row: z.object({ x: z.string().nullable(), y: z.string() }) })
  const { entries, warnings } = await table.import('"id","x","y"\r\n"a","",""\r\n')
  t.strictSame(entries, [['a', { x: '', y: '' }]])
  t.match(warnings, { length: 1, 0: /^line 2: column "x": .*every cell has quotes/ })
})

t.test('a nullable field before a coercion makes no value of NULL', async (t) => {
  const row = (x) => v.object({ id: v.string(), x })
  const text = z.string().nullable()
  for (const field of [
    text.pipe(z.coerce.date()),
    text.pipe(z.coerce.number()),
    text.transform(Number),
    text.transform((cell) => cell || null).pipe(z.coerce.date()),
    z3.object({ id: z3.string(), x: z3.string().nullable().pipe(z3.coerce.date()) }),
    row(v.pipe(v.nullable(v.string()), v.toDate())),
  ]) {
    const schema = field.shape || field.entries ? field : z.object({ id: z.string(), x: field })
    for (const [file, options] of [['id,x\na,'], ['{"id":"a","x":null}', jsonl]])
      t.match(await tableOf(t, { row: schema }).import(file, options), { error: /^line \d/ })
  }
  for (const [field, ...rest] of [
    [z.preprocess((cell) => (cell === '' ? null : cell), z.coerce.date()), '', /column "x"/],
    [z.string().transform((cell) => new Date(cell)), '', /column "x"/],
    [z.coerce.number().transform((n) => n || 1), 'null', 1, jsonl, /becomes 1/],
  ])
    await assertCell(t, field, rest)
})

t.test('a generated or combined field hides no coercion', async (t) => {
  const [flag, uid] = [z.coerce.boolean(), z.string().default(() => `${Math.random()}`)]
  const moved = (x) => z.object({ x, uid }).transform(({ x, uid }) => ({ on: x, uid }))
  const either = z.object({ x: flag, y: flag }).transform(({ x, y }) => ({ on: x || y }))
  for (const [row, cell, expected] of [
    [moved(flag), 'false', false],
    [either, 'false', false],
    [moved(z.coerce.date()), '01/02/2027', /column "x"/],
  ]) {
    const { entries, error } = await tableOf(t, { row }).import(`id,x,y\na,${cell},false`)
    t.match(error ?? entries[0][1].on, expected)
  }
})

t.test('a renamed field is read like any other', async (t) => {
  for (const [field, cells] of [
    ...Object.entries(cases).flatMap(([name, cells]) => [
      [z[name](), cells],
      [z.coerce[name](), cells],
    ]),
    [z.string().transform(Number.parseFloat), [['12,5', 12.5, comma]]],
    [z.array(z.object({ at: z.coerce.date() })), [['[{"at":"Dec-28"}]', /'Dec-28'/, jsonl]]],
    [z.string().transform((cell) => (cell ? Number(cell) : 0)), [['', 0, {}, /becomes 0/]]],
    [z.string().transform(day), [['01.02.2027', /2027-01-31/]]],
  ]) {
    const row = z.object({ id: z.string(), x: field }).transform(({ x }) => ({ y: x }))
    for (const each of cells) await assertRow(t, { row, name: 'y' }, each)
  }
  const lower = (row) =>
    Object.fromEntries(Object.entries(row).map(([name, x]) => [name.toLowerCase(), x]))
  const table = tableOf(t, { row: z.preprocess(lower, z.object({ on: z.coerce.boolean() })) })
  t.strictSame((await table.import('id,On\na,false')).entries, [['a', { on: false }]])
})

t.test('a field that a transform drops stops no import', async (t) => {
  const [x, y] = [z.coerce.number(), z.coerce.boolean()]
  const row = z.object({ x, y, n: x }).transform(({ n }) => ({ n }))
  const { entries } = await tableOf(t, { row }).import('id,x,y,n\na,,bob,0')
  t.strictSame(entries, [['a', { n: 0 }]])
  const product = z.object({ x, n: x }).transform(({ x, n }) => ({ total: x * n }))
  t.match(await tableOf(t, { row: product }).import('id,x,n\na,,'), { error: /is empty/ })
})

t.test('the key is in the named column, or where a preprocess has put it', async (t) => {
  const row = z.object({ id: z.string().optional() })
  const named = await tableOf(t, { row }).import('Id,ID\n1,2', { keys: ['ID'] })
  const withId = z.preprocess((each) => Object.assign(each, { id: each.sku }), row)
  const moved = await tableOf(t, { row: withId }).import('{"sku":"a"}', jsonl)
  t.strictSame([named.entries[0][0], moved.entries[0][0]], ['2', 'a'])
})

t.test('a preprocess that changes its argument takes effect once', async (t) => {
  const inCents = (row) => {
    row.x.price *= 100
    return row
  }
  const row = z.preprocess(inCents, z.object({ x: z.any(), n: z.coerce.number().default(0) }))
  await assertRow(t, { row }, ['{"price":1.5},"n":null', { price: 150 }, jsonl])
})

t.test('the runs of a schema do not grow with the values of a record', async (t) => {
  let runs = 0
  const x = z.array(z.null().transform(() => 0)).refine(() => ++runs)
  const table = tableOf(t, { row: z.union([z.object({ x }), z.string()]) })
  const { entries } = await table.import(`{"id":"a","x":[${Array(500).fill('null')}]}`, jsonl)
  t.strictSame(entries[0][1].x, Array(500).fill(0))
  t.ok(runs < 50, `${runs} runs`)
})

t.test('a rule of the whole row is no way around this', async (t) => {
  const fields = z.object({
    id: z.string(),
    on: z.coerce.boolean(),
    at: z.coerce.date(),
    x: z.string().nullable(),
  })
  const row = fields.refine(({ x }) => x !== null).transform(({ id, ...flags }) => ({ flags }))
  const table = tableOf(t, { row })
  t.match(await table.import('id,on,at,x\na,false,Dec-28,'), {
    error: /column "at": 'Dec-28' would become 2001/,
  })
  const { entries } = await table.import('id,on,at,x\na,false,2027-01-31,')
  t.strictSame(entries, [['a', { flags: { on: false, at: day('2027-01-31'), x: '' } }]])
})

t.test('no row changes how a later one is read', async (t) => {
  const kinds = { s: z.string().trim(), n: z.coerce.number(), b: z.coerce.boolean() }
  const branches = Object.entries(kinds).map(([kind, x]) => z.object({ kind: z.literal(kind), x }))
  const table = tableOf(t, { row: z.discriminatedUnion('kind', branches) })
  for (const line of ['n,', 'b,maybe'])
    t.match(await table.import(`id,kind,x\n1,s, a\n2,${line}\n`), {
      entries: { length: 0 },
      error: /^line 3/,
    })
  const row = z.object({ x: kinds.b, y: z.string().optional() }).refine(({ x, y }) => !x || y)
  const { entries } = await tableOf(t, { row }).import('id,x,y\n1,,\n2,false,a')
  t.strictSame(
    entries.map(([, { x }]) => x),
    [false, false],
  )
})

t.test('many columns with an own conversion cause no refusal', async (t) => {
  const names = Array.from({ length: 900 }, (_, at) => `q${at}`)
  const field = z.string().transform((cell) => cell === 'checked')
  const table = tableOf(t, {
    row: z.object(Object.fromEntries(names.map((name) => [name, field]))),
  })
  const { entries } = await table.import(`id,${names}\na${',checked'.repeat(900)}\n`)
  t.strictSame(new Set(Object.values(entries[0][1])), new Set([true]))
})

t.test('a key follows the same rule', async (t) => {
  for (const [key, cell, expected] of [
    [z.number(), '7', 7],
    [z.coerce.number(), '9007199254740993', /column "id": .*bigint/],
    [z.coerce.date(), '01/02/2027', /column "id": .*2027-01-31/],
  ]) {
    const { entries, error } = await tableOf(t, { key }).import(`id,x\n${cell},a`)
    t.match(error ?? entries[0][0], expected)
  }
  const numbered = tableOf(t, { row: z.object({ unitNo: z.number().nullable() }) })
  const keys = ['unitNo']
  t.match(await numbered.import('unitNo,x\nNULL,1', { keys }), { error: /key is empty/ })
  await numbered.import('Unit no,x\n1,1', { keys: ['Unit no'] })
  const { entries } = await numbered.import('{"unit_no":2}', { ...jsonl, keys })
  t.strictSame(
    entries,
    [1, 2].map((unitNo) => [unitNo, { unitNo }]),
  )
  const table = tableOf(t, { key: z.coerce.date() })
  t.match(await table.import('{"key":"Mar-27","row":1}', { ...jsonl, keys: [] }), {
    error: /Mar-27/,
  })
})

t.test('a column finds its field in another case or spacing', async (t) => {
  const fields = { id: z.string(), unitPrice: z.number().optional() }
  const kinds = ['a', 'b'].map((kind) => z.object({ ...fields, kind: z.literal(kind) }))
  for (const row of [
    kinds[1],
    z.union(kinds),
    z.discriminatedUnion('kind', kinds),
    v.object({ id: v.string(), unitPrice: v.optional(v.number()), kind: v.string() }),
    type({ id: 'string', 'unitPrice?': 'number', kind: 'string' }),
  ]) {
    const { entries } = await tableOf(t, { row }).import('ID,"Unit\nprice",Kind\r\np1,5,b\r\n')
    t.strictSame(entries, [['p1', { id: 'p1', unitPrice: 5, kind: 'b' }]])
  }
  const { error } = await tableOf(t, { row: kinds[0] }).import('id,type\np1,a')
  t.match(error, /column "kind": .* does not read 'type'$/)
  const table = tableOf(t, { row: z.object({ unitNo: z.number() }) })
  const { entries } = await table.import('Unit no\n7\n', { keys: ['unitNo'] })
  t.strictSame(entries, [[7, { unitNo: 7 }]], 'so does that of the key')
  const twice = await table.import('Unit no,UNITNO\n7,8\n', { keys: ['unitNo'] })
  t.match(twice, { entries: { length: 1, 0: [7, { unitNo: 7 }] } }, 'both have one column')
  t.match(await table.import('unit\tno\n7\t1\n', { keys: ['unitNo'] }), { error: /no header/ })
})

/** The fast paths of an import give the rows, warnings and errors of the general ones. */

import { deepStrictEqual } from 'node:assert'
import t from 'tap'
import * as v from 'valibot'
import { z } from 'zod'
import { z as z3 } from 'zod/v3'
import { fc } from '../support/fast-check.js'
import { tableOf } from './offline.js'

const cells = [
  ...['', ' ', '""', 'NULL', '\\N', '0', '-0', '1', ' 7 ', '1.0', '12.000', '1,5', '0x1f', 'NaN'],
  ...['9007199254740993', '1800000000000', '0.12345678901234567891', 'no', 'WAHR', 'x', '[1]'],
  ...['2027-01-31', '2027-01-31 12:00', '2027-01-31T12:00Z', '31-Jan-27', 'Dec-28'],
]
const types = ['number', 'bigint', 'boolean', 'date']

const fieldsOfZod = (z) => [
  ...types.flatMap((name) => [z[name](), z[name]().nullish(), z.coerce[name]().optional()]),
  ...[z.number().int().min(1).default(5), z.number().catch(3), z.boolean().nullable().catch(true)],
  ...[z.number().transform((n) => 100 * n), z.string().nullable()],
]
const libraries = {
  'Zod 4': { ...z, fields: [...fieldsOfZod(z), z.number().overwrite((n) => 2 * n)] },
  'Zod 3': { ...z3, fields: fieldsOfZod(z3) },
  Valibot: {
    ...v,
    fields: [
      ...types.flatMap((name) => [Reflect.get(v, name)(), v.nullish(Reflect.get(v, name)())]),
      ...[v.fallback(v.number(), 3), v.fallback(v.optional(v.boolean()), true)],
      ...[v.integer(), v.transform((n) => 100 * n)].map((step) => v.pipe(v.number(), step)),
    ],
  },
}

for (const [name, { object, string, lazy, fields }] of Object.entries(libraries)) {
  t.test(`${name}: a cell is converted in advance only to what the schema would get`, async (t) => {
    let imported = 0
    for (const [at, x] of fields.entries()) {
      const row = object({ id: string(), x, y: fields[at % 2] })
      // The fields of a lazy schema are not looked up.
      const tables = [row, lazy(() => row)].map((each) => tableOf(t, { row: each }))
      for (const [index, cell] of cells.entries()) {
        const file = `id;x;y\n${index};${cell};${index % 3 ? '2' : ''}\n`
        const options = { decimal: index % 4 ? undefined : ',' }
        const [fast, general] = await Promise.all(tables.map((each) => each.import(file, options)))
        deepStrictEqual(fast, general)
        if (fast.error === undefined) imported += 1
      }
    }
    t.ok(imported > 50, `${imported} rows fit`)
  })
}

t.test('a rule that blames a converted cell is not satisfied by empty text', async (t) => {
  const row = z
    .object({ n: z.number(), note: z.string().nullable() })
    .refine(({ n, note }) => n === 0 || note !== null, { path: ['n'] })
  const { error } = await tableOf(t, { row }).import('id,n,note\na,5,\n')
  t.match(error, /^line 2: .*column "n"/)
})

t.test('lines without quotes are split as the parser would', async (t) => {
  const cell = fc.constantFrom('a', 'b', 'id', ' id', 'x', '', ' ', ' c', "'=1", 'é', '\x7f', 'd\r')
  const lines = fc.array(fc.array(cell, { minLength: 1, maxLength: 3 }), { maxLength: 3 })
  const header = fc.constantFrom(['id', 'x'], ['x', 'id'], ['id'], ['id', 'x', ''], ['id', ' x'])
  const tables = [tableOf(t, {}), tableOf(t, {})]
  const property = fc.property(header, lines, fc.constantFrom(...',;\t|'), async (...parts) => {
    const [names, records, delimiter] = parts
    const file = [names, ...records].map((each) => `${each.join(delimiter)}\n`).join('')
    // Only the parser reads an empty line.
    deepStrictEqual(await tables[0].import(file), await tables[1].import(`${file}\n`))
  })
  await t.resolves(fc.assert(property, { numRuns: 300 }))
})

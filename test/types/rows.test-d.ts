/** The types of pages, expiry and long queries. */

import type { Client } from 'hotpair/client'
import {
  defineService,
  error,
  longQuery,
  type Page,
  type ReadonlyTable,
  type TablesOf,
  table,
  validated,
} from 'hotpair/service'
import { z } from 'zod'
import { is } from './is.js'

const order = z.object({ customer: z.string(), cents: z.bigint(), until: z.date().optional() })
const notes = table<{ at: number }, number>({ indexes: { at: ['at'] }, expires: { field: 'at' } })
// @ts-expect-error: a string is no time.
table({ row: order, expires: { field: 'customer' } })

const expiring = defineService({
  tables: { notes, orders: table({ key: z.string(), row: order, expires: { field: 'until' } }) },
  errors: { closed: error() },
  commands: { count: validated(z.string(), ({ notes }) => notes.size) },
  onExpire: {
    orders(tables, [key, row], ctx) {
      is<string>()(key)
      is<bigint>()(row.cents)
      tables.notes.set(1, { at: ctx.now })
      // @ts-expect-error: there is no such table.
      tables.ntoes.delete(1)
      // @ts-expect-error: the row does not fit.
      tables.notes.set(1, { at: 'now' })
      // @ts-expect-error: there is no such error.
      ctx.error('open')
    },
  },
})
defineService({ ...expiring, onExpire: { ...expiring.onExpire, notes() {} } })
// @ts-expect-error: there is no such table.
defineService({ tables: { notes }, commands: {}, onExpire: { ntoes() {} } })

const service = defineService({
  tables: {
    notes,
    orders: table({
      key: z.string(),
      row: order,
      indexes: { customer: ['customer'] },
      expires: {
        field: 'until',
        onExpire(tables: TablesOf<{ notes: typeof notes }>, [key, row], ctx) {
          is<string>()(key)
          is<bigint>()(row.cents)
          tables.notes.set(1, { at: ctx.now })
        },
      },
    }),
  },
  errors: { closed: error() },
  commands: {},
  queries: {
    page: ({ orders }, cursor?: string) => orders.by('customer').page({ prefix: ['c7'], cursor }),
    count: (tables) => tables.notes.count({ from: 1 }) + tables.notes.by('at').page().rows.length,
    revenue: longQuery(async ({ orders }) => {
      let sum = 0n
      for await (const row of orders.values()) sum += row.cents
      return sum
    }),
    of: longQuery(async ({ orders, notes }, customer: string, ctx) => {
      for await (const [key] of orders.by('customer').range({ prefix: [customer] }))
        is<string>()(key)
      for await (const [, { at }] of notes.by('at')) is<number>()(at)
      // @ts-expect-error: there is no such index.
      orders.by('custmer')
      // @ts-expect-error: a range needs `for await`.
      void [...orders.keys()]
      // @ts-expect-error: there is no such error.
      ctx.error('open')
      return notes.count() + orders.size + (notes.get(1)?.at ?? 0)
    }),
    checked: validated(
      z.string(),
      longQuery(async ({ orders }, key) => orders.get(key)?.cents),
    ),
  },
})

declare const client: Client<typeof service>
is<Page<string, z.infer<typeof order>>>()(await client.query('page'))
is<Promise<bigint>>()(client.query('revenue'))
is<number>()(await client.query('of', 'c7'))
is<bigint | undefined>()(await client.query('checked', 'o1'))
// @ts-expect-error: it takes a string.
void client.query('of', 7)

// The test doubles of release 0.4.0 have neither `page` nor `count`.
declare const double: Omit<ReadonlyTable, 'page' | 'count'>
declare const overrides: Partial<ReadonlyTable>
void (double satisfies Omit<ReadonlyTable, 'by'>)
void (double satisfies Readonly<ReadonlyTable>)
void ({ ...double, ...overrides } satisfies ReadonlyTable)

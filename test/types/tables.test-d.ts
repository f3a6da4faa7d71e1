/** The types of a service with tables. Compiling this file is the test. */

import type { connect } from 'hotpair/client'
import {
  defineService,
  effect,
  error,
  event,
  type Frozen,
  openService,
  type ReadonlyTable,
  type ReadonlyTablesOf,
  type ServiceOptions,
  type Table,
  type TableDeclaration,
  type TablesOf,
  table,
  validated,
} from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import type * as web from 'hotpair/web'
import { z } from 'zod'
import { is } from './is.js'

interface Account {
  owner: string
  openedAt: Date
  cents: bigint
  tags?: string[]
}
type Json = null | number | string | Json[] | { [field: string]: Json }
declare const options: ServiceOptions

export const tables = {
  accounts: table<Account, string>({ indexes: { owner: ['owner', 'openedAt'] } }),
  notes: table<Json, [string, number]>({ version: 2, migrate: (_row, _from, [owner]) => owner }),
  pairs: table<[string, number[]]>(),
  untyped: table({ indexes: { name: { fields: ['name'], unique: true } } }),
}
const count = ({ accounts }: ReadonlyTablesOf<typeof tables>) => accounts.size
const close = ({ accounts }: TablesOf<typeof tables>, id: string) => accounts.delete(id)
const isWritable = is<Table<Account, string>>()
const isReadonly = is<ReadonlyTable<Account, string>>()

export const bank = defineService({
  tables,
  strict: true,
  limits: { rowBytes: 1_024, sessions: 1 },
  errors: { CLOSED: error<{ id: string }>() },
  events: { opened: event<Frozen<Account>>() },
  commands: {
    close,
    open({ accounts }, owner: string, ctx) {
      const id = crypto.randomUUID()
      const row = { owner, openedAt: new Date(), cents: 0n }
      accounts.set(id, row)
      ctx.publish('opened', row)
      // @ts-expect-error The data is required.
      ctx.error('CLOSED')
      return ctx.start('mail', id)
    },
    credit: validated(
      z.object({ id: z.string(), cents: z.bigint() }),
      ({ accounts }, { id, cents }) =>
        accounts.update(id, (row) => ({ ...row, cents: row.cents + cents })),
    ),
    note(all, note: Json, ctx) {
      all.notes.set(['a', count(all)], all.notes.get(['a', 0]) ?? note)
      is<Table>()(all.untyped)
      is<readonly [string, readonly number[]] | undefined>()(all.pairs.get(1))
      for (const row of all.accounts.values()) ctx.publish('opened', row)
    },
    wrong({ accounts }) {
      for (const [id, row] of accounts) {
        // @ts-expect-error A row is read-only.
        row.cents = 0n
        // @ts-expect-error So is what it contains.
        row.tags?.push('')
        // @ts-expect-error The key is a string.
        accounts.set(1, row)
        // @ts-expect-error Fields are missing.
        accounts.set(id, { owner: '' })
      }
    },
  },
  queries: {
    count,
    latest: ({ accounts }, owner: string) => [
      ...accounts.by('owner').range({ prefix: [owner], reverse: true, limit: 20 }),
    ],
    checked: validated(z.string(), ({ accounts }) => isReadonly(accounts)),
    // @ts-expect-error A query cannot write.
    wrong: ({ accounts }) => void accounts.delete(''),
  },
  effects: {
    mail: effect({
      run: async (id: string) => id.length,
      done({ accounts }, _id, result) {
        isWritable(accounts)
        return result.ok ? result.value : 0
      },
    }),
    ping: { run() {}, done: ({ accounts }) => isWritable(accounts) },
  },
  onTimer: ({ accounts }) => isWritable(accounts),
  onMessage: ({ accounts }) => isWritable(accounts),
  migrate: (_old: { total: number }, _from, { accounts }) => isWritable(accounts),
})

// Members, clients and simulations

export const server = await openService(bank, options)
server.member.read(({ accounts }) => isReadonly(accounts))
is<number>()(await server.call('open', 'a'))
is<AsyncIterableIterator<Frozen<Account>>>()(server.subscribe('opened'))
declare const client: Awaited<ReturnType<typeof connect<typeof bank>>>
is<[string, Frozen<Account>][]>()(await client.query('latest', 'a'))
is<boolean>()(await client.call('close', 'a'))
declare const page: Awaited<ReturnType<typeof web.connect<typeof bank>>>
is<number>()(await page.query('count'))
export const pair = await simulateService(bank)
is<ReadonlyTablesOf<typeof tables> | undefined>()(pair.state('a'))
is<Frozen<Account>>()(await pair.call('credit', { id: '', cents: 1n }))
const former = await simulateService({ init: () => ({ total: 0 }), commands: {} })
former.install('a', { service: bank })
await simulateService({ ...bank, version: '2' })
await simulateService(
  defineService({
    tables,
    commands: { get: validated(z.string(), ({ accounts }) => isWritable(accounts)) },
    effects: { ping: effect({ run() {}, done: ({ accounts }) => isWritable(accounts) }) },
  }),
)
await simulateService({ tables, commands: { close, get: ({ accounts }) => isWritable(accounts) } })

// Services made from others, and generic ones

export const next = defineService({
  ...defineService(bank),
  tables: { ...bank.tables, days: table<number, Date>() },
  commands: { ...bank.commands, day: ({ days }, at: Date) => days.get(at) },
})
pair.install('a', { service: next })
is<number | undefined>()(await (await simulateService(next)).call('day', new Date()))
await openService(
  defineService({ tables: { rows: table<number>() }, commands: { size: ({ rows }) => rows.size } }),
  options,
)
export const storeOf = <Row>() =>
  defineService({
    tables: { rows: table<Row, string>() },
    commands: { put: ({ rows }, row: Row) => rows.set('', row) },
  })

type Declarations = Record<string, TableDeclaration>
export const firstOf = <All extends Declarations>(all: ReadonlyTablesOf<All>, name: keyof All) =>
  all[name].by('name').keys({ prefix: ['a'], limit: 1 })
export const asReadonly = <All extends Declarations>(all: TablesOf<All>): ReadonlyTablesOf<All> =>
  all
export const anyOf = <All>(all: TablesOf<All>, name: keyof All) => all[name].by('name').get(1)
export const either = ({ rows }: TablesOf<{ rows: TableDeclaration<1> | TableDeclaration<2> }>) =>
  rows.set(0, 2)
export const parsed = ({ rows }: TablesOf<{ rows: ReturnType<typeof JSON.parse> }>) =>
  rows.by('name').get(1)

// Checked tables

const order = z.object({ customer: z.string(), at: z.date(), note: z.string().default('') })
export const shop = defineService({
  tables: {
    orders: table({
      key: z.number(),
      row: order,
      indexes: { customer: ['customer', 'at'], note: { fields: ['note'], unique: true } },
      version: 2,
      migrate: { 2: (old: { name: string; at: Date }) => ({ customer: old.name, at: old.at }) },
    }),
    plain: table({ row: z.bigint() }),
  },
  renamed: { sales: 'orders' },
  commands: {
    add({ orders, plain }, customer: string) {
      orders.set(1, { customer, at: new Date() })
      plain.update('any key', (sum) => sum + 1n, 0n)
      is<string | undefined>()(orders.by('note').get('')?.note)
      is<number[]>()([...orders.by('customer').keys({ prefix: [customer], from: [customer] })])
      orders.by('customer').range({ from: [customer, new Date(), 1] })
      // @ts-expect-error There is no such index.
      orders.by('custmer')
      // @ts-expect-error The second field is a date.
      orders.by('customer').range({ from: [customer, '2026-01-01'] })
      // @ts-expect-error Null finds no row.
      orders.by('note').get(null)
      // @ts-expect-error The key is a number.
      orders.get('1')
      // @ts-expect-error A field is missing.
      orders.set(1, { customer })
    },
  },
  queries: {
    // @ts-expect-error A query cannot write.
    wrong: ({ orders }) => void orders.delete(1),
    // @ts-expect-error There is no such index.
    unknown: ({ orders }) => orders.by('at').get(new Date()),
  },
})
// @ts-expect-error There is no such field.
table({ row: order, indexes: { name: ['name'] } })

// The line of each mistake

// @ts-expect-error There is no such field.
table<Account>({ indexes: { name: ['name'] } })
// @ts-expect-error There is no `init`.
bank.init()
defineService({
  tables,
  commands: {},
  // @ts-expect-error Not with tables.
  init: () => ({}),
  // @ts-expect-error Not with tables.
  snapshot: () => 1,
  // @ts-expect-error Not with tables.
  atomic: true,
  // @ts-expect-error Not with tables.
  queryMode: 'logged',
  // @ts-expect-error Not with tables.
  strict: false,
})
defineService({
  tables,
  commands: {
    // @ts-expect-error There is no such table.
    size: ({ orders }) => orders.size,
  },
})
defineService({
  tables,
  commands: {},
  queries: {
    // @ts-expect-error A query cannot write.
    close,
  },
})
defineService({
  tables: {
    // @ts-expect-error `table` must be called.
    rows: table<number>,
  },
  commands: {},
})

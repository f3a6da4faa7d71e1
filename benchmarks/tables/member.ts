/** One member of a service with tables or, with the setting `atomic`, with a `Map`. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Member } from 'hotpair'
import {
  defineService,
  openService,
  type ReadonlyTablesOf,
  type ServiceOptions,
  type SnapshotOf,
  table,
} from 'hotpair/service'
import type { StoreSettings } from '../service/store.js'
import { serve } from '../support/serve.js'
import { createOrder, keyOf, type Order } from './rows.js'

type Transfer = Record<'from' | 'to', string>

const settings: StoreSettings = JSON.parse(process.env['BENCH_STORE'] ?? '{}')
const {
  entries = 0,
  version = '1',
  reply = 'OK',
  atomic,
  isChanged,
  isChecked,
  isIndexed,
  hasIndex,
} = settings

/** It is only rehearsed, so the handlers need not know its rows. */
async function changedOrders() {
  const { z } = await import('zod')
  const [text, number] = [z.string(), z.number()]
  return table({
    key: text,
    row: z.object({ customer: text, symbol: text, quantity: number, cents: number, at: number }),
    version: 2,
    migrate: { 2: ({ price, ...rest }: Order) => ({ ...rest, cents: 100 * price }) },
  })
}

async function checkedOrders() {
  const { z } = await import('zod')
  const [text, number] = [z.string(), z.number()]
  return table({
    key: text,
    row: z.object({ customer: text, symbol: text, quantity: number, price: number, at: number }),
  })
}

async function readingParts() {
  const [{ z }, { longQuery }] = [await import('zod'), await import('hotpair/service')]
  const [text, number] = [z.string(), z.coerce.number()]
  const row = z.object({
    customer: text,
    symbol: text,
    quantity: number,
    price: number,
    at: number,
  })
  const sum = longQuery(async ({ orders }: SnapshotOf<ReadonlyTablesOf<typeof tables>>) => {
    let total = 0
    for await (const { price } of orders.values()) total += price
    return total
  })
  return {
    tables: { imported: table({ key: text, row, indexes: { customer: ['customer'] } }) },
    queries: { sum },
  }
}

const reading = isIndexed ? await readingParts() : undefined
const tables = { orders: table<Order, string>() }
if (hasIndex)
  Object.assign(tables, { orders: table<Order, string>({ indexes: { customer: ['customer'] } }) })
if (isChanged) Object.assign(tables, { orders: await changedOrders() })
if (isChecked) Object.assign(tables, { orders: await checkedOrders() })
Object.assign(tables, reading?.tables)

const withTables = defineService({
  version,
  tables,
  commands: {
    fill({ orders }, { first, end }: Record<'first' | 'end', number>) {
      for (let index = first; index < end; index++) orders.set(keyOf(index), createOrder())
    },
    set({ orders }, { key, order }: { key: string; order: Order }) {
      orders.set(key, order)
      return reply
    },
    transfer({ orders }, { from, to }: Transfer) {
      orders.update(to, (row) => ({ ...row, quantity: row.quantity + 1 }))
      return orders.update(from, (row) => ({ ...row, quantity: row.quantity - 1 })).quantity
    },
  },
  queries: { size: ({ orders }) => orders.size, ...reading?.queries },
})

const withMap = defineService({
  atomic: true,
  init: () => ({
    orders: new Map(Array.from({ length: entries }, (_, index) => [keyOf(index), createOrder()])),
  }),
  commands: {
    transfer({ orders }, { from, to }: Transfer) {
      const [source, target] = [orders.get(from), orders.get(to)]
      if (source === undefined || target === undefined) throw new Error('no such entry')
      target.quantity += 1
      source.quantity -= 1
      return source.quantity
    },
  },
})

let member: Member<unknown> | undefined
let close: () => Promise<void>
let roleChanges = 0

serve({
  async open(given: ServiceOptions) {
    // A late write must count as late, as it does for Redis, and not be refused.
    const options = { ...given, maxQueueMs: Infinity }
    const server = await (atomic ? openService(withMap, options) : openService(withTables, options))
    member = server.member
    close = () => server.close()
    // The benchmark kills both members.
    member.on(
      'fault',
      ({ error }) => error.code === 'ERR_HOTPAIR_STORAGE_LOSS' || console.error(error),
    )
    member.on('role', () => roleChanges++)
  },
  counts: () => ({ roleChanges, compactions: member?.status().storage?.compactions }),
  async operator() {
    const { serveOperator } = await import('hotpair/operator')
    return member && (await serveOperator(member, { listen: '127.0.0.1:0', rows: 'write' })).url
  },
  archive: () => member?.status().storage?.archive,
  close: () => close(),
  switchover: () => member?.switchover(),
  async rehearsed() {
    for (;;) {
      const rehearsal = member?.status().service?.database?.rehearsal
      if (rehearsal?.isComplete) return rehearsal
      await sleep(100)
    }
  },
  async paired() {
    await member?.until('paired')
    return member?.role
  },
})

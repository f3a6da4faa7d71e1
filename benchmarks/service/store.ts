/** The measured service: a key-value store, as Redis is. A compaction process loads it too. */

import { defineService } from 'hotpair/service'
import { createOrders } from '../support/orders.js'
import { type Payment, pay } from './payment.js'

/** Given as JSON in the environment variable `BENCH_STORE`. */
export interface StoreSettings {
  /** Small objects that the state holds besides the keys. */
  readonly entries?: number
  readonly version?: string
  readonly reply?: string
  readonly atomic?: boolean
  /** Makes the service strict. */
  readonly queryMode?: 'read-only' | 'unchecked' | 'logged'
  /** Runs the service of `table-store.ts` instead. */
  readonly hasTables?: boolean
  /** For `tables/member.ts`: the next version of its table, which is checked. */
  readonly isChanged?: boolean
  /** For `tables/member.ts`: its table has schemas. */
  readonly isChecked?: boolean
  /** For `tables/member.ts`: its table has an index. */
  readonly hasIndex?: boolean
  /** For tables: a further table with a schema and an index, and a long query. */
  readonly isIndexed?: boolean
}

export const settings: StoreSettings = JSON.parse(process.env['BENCH_STORE'] ?? '{}')
const { entries = 0, version = '1', reply = 'OK', atomic = false, queryMode } = settings
const init = () => ({
  values: new Map<string, string>(),
  balances: new Map<string, number>(),
  orders: createOrders(entries),
})

export const store = defineService({
  version,
  ...(queryMode ? { strict: true, queryMode } : { atomic }),
  init,
  migrate: (state) => state as ReturnType<typeof init>,
  queries: {
    get: ({ values }, key: string) => values.get(key),
    scan({ orders }) {
      let sum = 0
      for (const { quantity } of orders.values()) sum += quantity
      return sum
    },
  },
  commands: {
    set({ values }, { key, value }: { key: string; value: string }) {
      values.set(key, value)
      return reply
    },
    pay: ({ balances }, payment: Payment) => pay(balances, payment),
    publish: (_state, { topic, value }: Record<'topic' | 'value', string>, ctx) =>
      ctx.publish(topic, value),
    /** One event for each of `count` topics. */
    notify(_state, { count, value }: { count: number; value: string }, ctx) {
      for (let index = 0; index < count; index++) ctx.publish(`user/${index}`, value)
    },
    transfer({ orders }, { from, to, amount }: Record<'from' | 'to' | 'amount', number>) {
      const [source, target] = [orders.get(from), orders.get(to)]
      if (source === undefined || target === undefined) throw new Error('no such entry')
      source.quantity -= amount
      target.quantity += amount
      return source.quantity
    },
  },
})

export default store

/** The measured service: a key-value store, as Redis is. A compaction process loads it too. */

import { defineService } from 'hotpair/service'
import { createOrders } from '../support/orders.js'

/** Given as JSON in the environment variable `BENCH_STORE`. */
export interface StoreSettings {
  /** Small objects that the state holds besides the keys. */
  readonly entries?: number
  readonly version?: string
  readonly reply?: string
}

const settings: StoreSettings = JSON.parse(process.env['BENCH_STORE'] ?? '{}')
const { entries = 0, version = '1', reply = 'OK' } = settings
const init = () => ({ values: new Map<string, string>(), orders: createOrders(entries) })

export const store = defineService({
  version,
  init,
  migrate: (state) => state as ReturnType<typeof init>,
  commands: {
    set({ values }, { key, value }: { key: string; value: string }) {
      values.set(key, value)
      return reply
    },
  },
})

export default store

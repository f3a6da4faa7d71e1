/** The commands `set` and `pay` of `store.ts`, on tables. */

import { defineService, table } from 'hotpair/service'
import { type Payment, pay } from './payment.js'

export const tableStore = defineService({
  tables: { values: table<string, string>(), balances: table<number, string>() },
  commands: {
    set({ values }, { key, value }: { key: string; value: string }) {
      values.set(key, value)
      return 'OK'
    },
    pay: ({ balances }, payment: Payment) => pay(balances, payment),
  },
})

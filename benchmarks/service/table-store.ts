/** `get`, `set` and `pay` of `store.ts` on tables, `transfer`, and the tasks that viewers follow. */

import { defineService, table } from 'hotpair/service'
import { type Payment, pay } from './payment.js'
import { type Transfer, transfer } from './transfer.js'

interface Task {
  readonly id: number
  readonly user: number
  readonly revision: number
}

export const tableStore = defineService({
  tables: {
    values: table<string, string>(),
    balances: table<number, string>(),
    accounts: table<number, number>(),
    tasks: table<Task, number>({ indexes: { user: ['user'] } }),
  },
  queries: {
    get: ({ values }, key: string) => values.get(key),
    tasksOf: ({ tasks }, user: number) => [...tasks.by('user').values({ prefix: [user] })],
  },
  commands: {
    set({ values }, { key, value }: { key: string; value: string }) {
      values.set(key, value)
      return 'OK'
    },
    pay: ({ balances }, payment: Payment) => pay(balances, payment),
    transfer: ({ accounts }, order: Transfer) => transfer(accounts, order),
    save: ({ tasks }, task: Task) => tasks.set(task.id, task),
    saveAndPublish({ tasks }, task: Task, ctx) {
      tasks.set(task.id, task)
      ctx.publish(`user/${task.user}`, task)
    },
  },
})

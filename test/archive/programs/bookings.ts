/** Numbered bookings, a command that deletes them all, and an effect that stays pending. */

import { appendFileSync } from 'node:fs'
import { defineService, table } from 'hotpair/service'

export const service = defineService({
  tables: { bookings: table<string, number>() },
  commands: {
    book({ bookings }, number: number, ctx) {
      bookings.set(number, 'x'.repeat(500))
      return ctx.now
    },
    cancelAll({ bookings }) {
      for (const key of [...bookings.keys()]) bookings.delete(key)
    },
    remind: (_, path: string, ctx) => void ctx.start('mail', path),
  },
  queries: { keys: ({ bookings }) => [...bookings.keys()] },
  effects: {
    mail: {
      run: (path: string, { key }) => new Promise(() => appendFileSync(path, `${key}\n`)),
      timeoutMs: 600_000,
    },
  },
})

/** The next version of `bookings.ts`: it empties each booking, and adds a table. */

import { defineService, table } from 'hotpair/service'

export const service = defineService({
  tables: {
    bookings: table<string, number>({ version: 2, migrate: { 2: () => '' } }),
    guests: table<{ city: string }, string>({ indexes: { city: ['city'] } }),
  },
  commands: {
    book({ bookings }, number: number, ctx) {
      bookings.set(number, '')
      return ctx.now
    },
  },
})

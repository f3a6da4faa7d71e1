/** A table that `hotpair import` fills from CSV, with pages and a report over all its rows. */

import { longQuery, type ReadonlyTablesOf, type SnapshotOf, table } from 'hotpair/service'
import { z } from 'zod'

/** A cell is text until the schema converts it. */
const number = z.coerce.number()

export const history = table({
  key: z.int(),
  row: z.object({ id: number, delay: number, distance: number, time: number }),
  indexes: { distance: ['distance'] },
})

type Tables = ReadonlyTablesOf<{ history: typeof history }>

export const historyQueries = {
  longest: ({ history }: Tables, cursor?: string) =>
    history.by('distance').page({ reverse: true, limit: 500, cursor }),
  punctuality: longQuery(async ({ history }: SnapshotOf<Tables>) => {
    const hours = new Map<number, { flights: number; late: number }>()
    for await (const { time, delay } of history.values()) {
      const { flights = 0, late = 0 } = hours.get(Math.floor(time)) ?? {}
      hours.set(Math.floor(time), { flights: flights + 1, late: late + Number(delay >= 15) })
    }
    return hours
  }),
}

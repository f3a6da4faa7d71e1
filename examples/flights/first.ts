/** Flights in indexed tables. `add` uses random IDs and the real clock, as only the primary runs it. */

import { randomBytes } from 'node:crypto'
import { defineService, table } from 'hotpair/service'
import { z } from 'zod'
import { history, historyQueries } from './history.js'

const flight = z.object({
  /** In minutes. */
  delay: z.number(),
  /** In miles. */
  distance: z.number(),
  /** The time of day, in hours. */
  time: z.number(),
})
export type Flight = z.infer<typeof flight>

export const service = defineService({
  tables: {
    flights: table({
      key: z.string(),
      row: flight.extend({ addedAt: z.number() }),
      indexes: { delay: ['delay'] },
    }),
    delayByHour: table({ key: z.int(), row: z.number() }),
    history,
  },
  commands: {
    add: ({ flights, delayByHour }, batch: Flight[]) =>
      batch.map((flight) => {
        const id = randomBytes(12).toString('hex')
        flights.set(id, { ...flight, addedAt: Date.now() })
        delayByHour.update(Math.floor(flight.time), (sum) => sum + flight.delay, 0)
        return id
      }),
  },
  queries: {
    ...historyQueries,
    get: ({ flights }, ids: string[]) => ids.map((id) => flights.get(id)),
    report: ({ flights, delayByHour }) => ({
      count: flights.size,
      delayByHour: [...delayByHour],
      mostDelayed: [...flights.by('delay').keys({ reverse: true, limit: 100 })],
    }),
  },
})

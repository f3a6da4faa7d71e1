/** Flights in indexed tables. `add` uses random IDs and the real clock, as only the primary runs it. */

import { randomBytes } from 'node:crypto'
import { defineService, table } from 'hotpair/service'

export interface Flight {
  /** In minutes. */
  delay: number
  /** In miles. */
  distance: number
  /** The time of day, in hours. */
  time: number
}

export const service = defineService({
  tables: {
    flights: table<Flight & { addedAt: number }, string>({ indexes: { delay: ['delay'] } }),
    delayByHour: table<number, number>(),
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
    get: ({ flights }, ids: string[]) => ids.map((id) => flights.get(id)),
    report: ({ flights, delayByHour }) => ({
      count: flights.size,
      delayByHour: [...delayByHour],
      mostDelayed: [...flights.by('delay').keys({ reverse: true, limit: 100 })],
    }),
  },
})

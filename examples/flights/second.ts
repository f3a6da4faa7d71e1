/** The next release of first.ts: rows in kilometres, an index on those, and another reply of `add`. */

import { randomBytes } from 'node:crypto'
import { defineService, table } from 'hotpair/service'
import { z } from 'zod'
import type { Flight } from './first.js'
import { history, historyQueries } from './history.js'

function toMetric({ distance, ...rest }: Flight & { addedAt: number }) {
  return { ...rest, km: Math.round(distance * 1.609344) }
}

export const service = defineService({
  tables: {
    flights: table({
      key: z.string(),
      row: z.object({ delay: z.number(), km: z.int(), time: z.number(), addedAt: z.number() }),
      indexes: { delay: ['delay'], km: ['km', 'delay'] },
      version: 2,
      migrate: { 2: toMetric },
    }),
    delayByHour: table({ key: z.int(), row: z.number() }),
    history,
  },
  commands: {
    add({ flights, delayByHour }, batch: Flight[]) {
      const ids = batch.map((flight) => {
        const id = randomBytes(12).toString('hex')
        flights.set(id, toMetric({ ...flight, addedAt: Date.now() }))
        delayByHour.update(Math.floor(flight.time), (sum) => sum + flight.delay, 0)
        return id
      })
      return { ids, count: flights.size }
    },
  },
  queries: {
    ...historyQueries,
    get: ({ flights }, ids: string[]) => ids.map((id) => flights.get(id)),
    report: ({ flights, delayByHour }) => ({
      count: flights.size,
      delayByHour: [...delayByHour],
      mostDelayed: [...flights.by('delay').keys({ reverse: true, limit: 100 })],
      around1000Km: [...flights.by('km').keys({ from: [990], to: [1_010] })],
    }),
  },
})

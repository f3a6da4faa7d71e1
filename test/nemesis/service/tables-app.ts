/** The same service with `--tables`. Each run of `append` stores and returns another random receipt. */

import { randomUUID } from 'node:crypto'
import { defineService, event, table } from 'hotpair/service'

const pageLength = 5_000

export const service = defineService({
  tables: { entries: table({ indexes: { position: { fields: ['position'], unique: true } } }) },
  events: { ids: event() },
  commands: {
    append({ entries }, id, ctx) {
      const entry = { id, position: entries.size + 1, receipt: `${randomUUID()} ${Date.now()}` }
      entries.set(entry.receipt, entry)
      ctx.publish('ids', id)
      return entry
    },
  },
  queries: {
    length: ({ entries }) => entries.size,
    page: ({ entries }, from: number) => [
      ...entries.by('position').values({ from: [from + 1], limit: pageLength }),
    ],
  },
})

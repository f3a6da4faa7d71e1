/** The sessions of a web application, for `hotpair run` or `hotpair dev`. */

import { defineService, table } from 'hotpair/service'
import { z } from 'zod'

export const service = defineService({
  tables: {
    sessions: table({
      key: z.string(),
      row: z.object({ json: z.string(), until: z.date() }),
      expires: { field: 'until' },
    }),
  },
  commands: {
    set({ sessions }, { id, ...row }: { id: string; json: string; until: Date }) {
      sessions.set(id, row)
    },
    // A request that overlaps a logout must not bring the session back.
    touch({ sessions }, { id, until }: { id: string; until: Date }) {
      if (sessions.has(id)) sessions.update(id, (row) => ({ ...row, until }))
    },
    destroy: ({ sessions }, id: string) => sessions.delete(id),
  },
  queries: {
    get({ sessions }, id: string, { now }) {
      const row = sessions.get(id)
      return row && row.until.getTime() > now ? row.json : null
    },
  },
})

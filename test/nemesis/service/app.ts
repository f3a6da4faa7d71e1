/** The module that `hotpair run` serves: the ledger, with a query that reads a long list in parts. */

import { defineService } from 'hotpair/service'
import { ledger } from '../../service/ledger.js'

/** Far below the limit for one result. */
const pageLength = 50_000

export const service = defineService({
  ...ledger,
  queries: {
    ...ledger.queries,
    page: ({ ids }, from: number) => ids.slice(from, from + pageLength),
  },
})

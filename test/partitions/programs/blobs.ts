/** A service with tables whose rows take just under 1 MiB each. */

import { defineService, table } from 'hotpair/service'

export const service = defineService({
  tables: { blobs: table<string, number>() },
  commands: { add: ({ blobs }) => blobs.set(blobs.size, 'x'.repeat(1_048_000)) },
  queries: { count: ({ blobs }) => blobs.size },
})

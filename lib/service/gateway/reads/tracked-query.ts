/** Runs a live query on tables, and notes in its read set whether it has read the time or a random value. */

import { type EncodedCall, isFailure, retryReply } from '../../../calls/messages.js'
import { readsTimeByDate, usesDate } from '../../../runtime/date-uses.js'
import { volatileReadCount } from '../../../runtime/determinism-guard.js'
import type { ReadSet } from '../../../tables/read-set.js'
import { type QueryInput, runQuery } from '../../replicated/queries.js'
import type { ReplyParts } from '../../replicated/replies.js'

/** Returns the reply. A query that uses `Date` may run twice, as `date-uses.ts` explains. */
export function runTrackedQuery<State>(
  parts: ReplyParts<State>,
  call: EncodedCall,
  input: QueryInput<State> & { readonly reads: ReadSet },
): string {
  const { reads } = input
  let reply = ''
  const run = () => {
    const count = volatileReadCount()
    reply = runQuery(parts, call, input)
    reads.isVolatile ||= volatileReadCount() !== count
  }
  if (parts.service.replicatesGlobals) run()
  else if (usesDate(run) && !reads.isVolatile && reply !== retryReply && !isFailure(reply)) {
    let probed = ''
    const hasReadTime = readsTimeByDate(() => {
      probed = runQuery(parts, call, { ...input, reads: undefined, faults: [] })
    })
    reads.isVolatile = hasReadTime || probed !== reply
  }
  return reply
}

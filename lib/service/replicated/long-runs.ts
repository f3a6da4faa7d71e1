/**
 * How a long query shows itself. Called like any query, it only returns its *run*, so it may be wrapped
 * by `validated` or by the application (docs/PROTOCOL.md#long-queries).
 */

import { CallError } from '../../api/errors.js'
import { Codec } from '../../calls/codec.js'
import { failureReply } from '../../calls/messages.js'

/** Both the query and its run have the application's function here. The CLI may be another copy of hotpair. */
export const longHandler: unique symbol = Symbol.for('hotpair.longHandler')

export interface LongRun {
  (tables: unknown): unknown
  readonly [longHandler]: unknown
}

/**
 * The gateway replaces this reply by a ticket. Whoever cannot wait passes it on. Members compare the
 * text, so it must not change.
 */
export const longReply: string = failureReply(new Codec(), {
  code: 'ERR_HOTPAIR_LIVE_UNSUPPORTED',
  outcome: 'not-executed',
  message: 'a long query cannot be live or watched, and needs members of release 0.5.0 or later',
})

/** The outcome keeps every client from repeating it. */
export function notRepeatedError(): CallError {
  const text =
    'the long query has lost its member or connection and may have run there, so it is not started again (repeatLongQueries: false)'
  return new CallError('ERR_HOTPAIR_LONG_QUERY', 'executed', text)
}

export function isLong(value: unknown): value is LongRun {
  return typeof value === 'function' && longHandler in value
}

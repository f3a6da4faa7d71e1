/**
 * A call that must not run is submitted under a name that no service has. Sequence numbers have no gaps,
 * and only the session knows whether an earlier copy has run: that one's reply then comes back instead.
 * Otherwise the session keeps the refusal, so no later copy runs. Every release treats this alike.
 */

import { Codec } from '../../../calls/codec.js'
import { type CallsRequest, callKinds, failureReply, isFailure } from '../../../calls/messages.js'
import { type ShedReason, shedErrors, shedReasons } from '../../../calls/queueing.js'
import { placeholderName, unknownReply } from '../../replicated/replies.js'

const codec = new Codec()

/** `tail-full`: the witness's log tail is near its quota. Clients know only the other reasons. */
export type Refusal = ShedReason | 'tail-full'

export const tailFullText =
  'was refused because the standby is away and the witness has no room for a second copy (tailBytes); try again later'

const errors = {
  ...shedErrors,
  'tail-full': { code: 'ERR_HOTPAIR_OVERLOADED', text: tailFullText },
} as const

const reasonsByReply: ReadonlyMap<string, Refusal> = new Map(
  [...shedReasons, 'tail-full' as const].flatMap((reason) =>
    ['command', 'query'].map(
      (kind) =>
        [
          unknownReply(codec, `${kind} ${JSON.stringify(placeholderName(reason))}`),
          reason,
        ] as const,
    ),
  ),
)

export function withPlaceholders(request: CallsRequest, reason: Refusal): CallsRequest {
  const calls = request.calls.map((call) =>
    call.kind > callKinds.query
      ? call
      : { kind: call.kind, name: placeholderName(reason), args: '', key: '' },
  )
  return { ...request, calls }
}

/** Undefined unless `reply` is that of a placeholder. */
export function shedReasonOf(reply: string): Refusal | undefined {
  return isFailure(reply) ? reasonsByReply.get(reply) : undefined
}

/** A client before 0.4.0 would take `ERR_HOTPAIR_OVERLOADED` for a protocol error. */
export function shedReply(name: string, reason: Refusal, knowsCode: boolean): string {
  const { code, text } = errors[reason]
  return failureReply(codec, {
    code: knowsCode ? code : 'ERR_HOTPAIR_QUEUE_FULL',
    outcome: 'not-executed',
    message: `the call of ${JSON.stringify(name)} ${text}`,
  })
}

/**
 * Corrects the refusal of a command whose idempotency key belongs to a call that has run. The command
 * may have been removed or hidden since, or the frame of this attempt skipped.
 *
 * It happens as the reply leaves, because the replicated reply must be that of release 0.3.0. The key's
 * own reply is not given, as its frame may be a later one that the pair has not accepted.
 */

import type { Codec } from '../../calls/codec.js'
import { type CallsRequest, failureReply, isFailure, readFailure } from '../../calls/messages.js'
import { bareMessage } from '../../client/options.js'
import { bookkeepingOf } from '../replicated/bookkeeping.js'
import type { ServiceMember } from './submissions.js'

export function correctRefusals(
  { calls }: CallsRequest,
  replies: readonly string[],
  { member, codec }: { readonly member: ServiceMember; readonly codec: Codec },
): readonly string[] {
  let corrected = replies
  for (let at = 0; at < calls.length; at += 1) {
    const key = calls[at]?.key
    const reply = replies[at]
    if (!key || reply === undefined || !isFailure(reply)) continue
    if (bookkeepingOf(member.current?.state)?.keys.has(key) === false) continue
    const error = readFailure(codec, reply)
    const { code, outcome, issues } = error
    if (outcome !== 'not-executed' || code === 'ERR_HOTPAIR_KEY_REUSED') continue
    const message = `${bareMessage(error)}, but a call with this idempotency key has run`
    corrected = corrected.with(
      at,
      failureReply(codec, { code, outcome: 'unknown', message, issues }),
    )
  }
  return corrected
}

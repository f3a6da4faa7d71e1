/** Handles `POST /rehearsal/accept` (docs/HTTP.md#rehearsals), for this member and its peer. */

import { PairError } from '../../api/errors.js'
import { type AcceptAnswer, type RehearsalControl, rehearsalControl } from '../../api/rehearsal.js'
import { checkBoolean, checkObject, checkString } from '../../config/check.js'
import type { SwitchoverParts } from './force.js'

/** `by` is the client's address. Rejects with ConfigError for an invalid body. */
export async function acceptRehearsal(
  { member, eventLog, peerClient, clock }: SwitchoverParts,
  body: unknown,
  by: string | undefined,
): Promise<AcceptAnswer> {
  const given = checkObject<{ reason: unknown; isSelfOnly: unknown }>('body', body, [
    'reason',
    'isSelfOnly',
  ])
  const reason = checkString('reason', given.reason ?? '', 0, 500) || undefined
  const isSelfOnly = checkBoolean('isSelfOnly', given.isSelfOnly ?? false)
  const control: RehearsalControl | undefined = Reflect.get(member, rehearsalControl)
  const own = control?.accept() ? [member.status().member] : []
  if (own.length > 0)
    eventLog.recordAction({ at: clock.wall(), what: 'accept-rehearsal', by, reason })
  // The peer refuses if it has no failures, and may be down.
  const ofPeer = isSelfOnly
    ? undefined
    : await peerClient?.acceptRehearsal({ reason, isSelfOnly: true }).catch(() => undefined)
  const accepted = [...own, ...(ofPeer?.accepted ?? [])]
  if (accepted.length > 0) return { accepted }
  const text =
    'no reachable member has a rehearsal that has ended with failures which hold its change'
  throw new PairError('ERR_HOTPAIR_OPERATOR', text)
}

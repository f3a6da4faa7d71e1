/**
 * The way out where nobody rules and nobody will by itself: a person's word, by HTTP, that one
 * member shall begin a new history, or go on with its own where the arbiter has lost its record
 * (docs/PROTOCOL.md#23).
 *
 * That member refuses by itself beside one whose beats say that it rules, or may. Beats can be cut
 * where this way stands, so whoever can be asked here is asked too, and its word counts as much.
 */

import { PairError, reasonOf } from '../../api/errors.js'
import type { Role } from '../../api/events.js'
import type { Member } from '../../api/member.js'
import type { ClockPort } from '../../ports/clock.js'
import { elapsed, type MemberId, millis, peerOf } from '../../util/branded.js'
import {
  type OperatorClient,
  OperatorError,
  type SwitchoverAnswer,
  type SwitchoverRequest,
} from '../client.js'
import type { EventLog } from '../event-log.js'
import type { MemberStatus } from '../status.js'

export interface ForcingParts {
  readonly member: Pick<Member<unknown>, 'status' | 'force'>
  readonly eventLog: EventLog
  readonly other: OperatorClient | undefined
  readonly clock: ClockPort
}

export interface ForceRequest extends SwitchoverRequest {
  readonly to: MemberId
  readonly deadlineMs: number
}

/** It rules, and only says so when it is forced. Without a record a primary may be stuck. */
export function needsNoWord({ role, arbiter }: Pick<MemberStatus, 'role' | 'arbiter'>): boolean {
  return role === 'primary' && arbiter?.isRecordLost !== true
}

/** Whether a member that is forced in `role` goes on with its history. */
export function keepsHistory(role: Role | undefined): boolean {
  return role === 'primary' || role === 'standby'
}

/**
 * `forced`: the role of the other one, which is to be forced, where it is known.
 *
 * @throws PairError `ERR_HOTPAIR_FORCE` where a member that can be asked rules, or may.
 */
export function refuseBeside(
  { member, role }: Pick<MemberStatus, 'member' | 'role'>,
  forced?: Role,
): void {
  if (role === 'loading' && forced === 'primary') return
  if (role === 'starting' || role === 'fenced' || role === 'stopped') return
  const does = { primary: 'rules', standby: 'may take over', loading: 'loads from one that rules' }
  const why = `member ${member} ${does[role]}. In a pair that works a switchover changes the roles`
  throw new PairError('ERR_HOTPAIR_FORCE', `nobody is forced: ${why}`)
}

/** Has this member begin. `by`: who asks, as far as it is known. */
export async function forceHere(
  { member, eventLog, other, clock }: ForcingParts,
  { to, reason, deadlineMs, isDryRun }: ForceRequest,
  by: string | undefined,
): Promise<SwitchoverAnswer> {
  await member.force({ isDryRun: true })
  const seen = await lookAt(peerOf(to), member, other)
  const { role, counts } = member.status()
  if (typeof seen !== 'string') refuseBeside(seen, role)
  const history = `a new history ${role === 'starting' ? 'from nothing' : `over a state of ${counts.whole} frames`}`
  const [would, has] = keepsHistory(role)
    ? ['write the record anew and go on with its history', 'written the record anew']
    : [`begin ${history}`, `begun ${history}`]
  const answer = { from: undefined, to }
  if (isDryRun === true) {
    const theirs = typeof seen === 'string' ? `not seen: ${seen}` : `${seen.counts.whole} frames`
    const lost = `what only member ${peerOf(to)} holds would be lost (${theirs})`
    const says = `member ${to} would ${would}; ${lost}`
    return { ...answer, isDone: false, epoch: undefined, tookMs: undefined, says }
  }
  eventLog.recordAction({ at: clock.wall(), what: 'force', to, by, reason })
  const began = clock.now()
  const late = new AbortController()
  const timer = clock.setTimer(millis(deadlineMs), () => {
    const is = `member ${to} is ${member.status().role} after ${deadlineMs} ms`
    const text = `${is}, and waits no more; what it has asked of its arbiter by then may yet be granted: look before you do more`
    late.abort(new PairError('ERR_HOTPAIR_ARBITER_UNKNOWN', text))
  })
  await member.force({ signal: late.signal }).finally(() => timer.clear())
  const { epoch } = member.status()
  const says = `member ${to} rules in reign ${epoch}, and has ${has}`
  return { ...answer, isDone: true, epoch, tookMs: elapsed(began, clock.now()), says }
}

/** Has the other member begin, which asks this one in turn. */
export async function forceThere(
  { member, eventLog, other, clock }: ForcingParts,
  wish: ForceRequest,
  { by, limitMs }: { readonly by: string | undefined; readonly limitMs: number },
): Promise<SwitchoverAnswer> {
  const { to, reason, isDryRun } = wish
  if (member.status().role === 'primary') refuseBeside(member.status())
  const seen = await lookAt(to, member, other)
  if (other === undefined || typeof seen === 'string') {
    const why = `member ${to} cannot be reached from member ${peerOf(to)}: ${seen}`
    throw new OperatorError('ERR_HOTPAIR_OPERATOR', why)
  }
  if (!needsNoWord(seen)) refuseBeside(member.status(), seen.role)
  // That one sees only that this one asks.
  if (isDryRun !== true) eventLog.recordAction({ at: clock.wall(), what: 'force', to, by, reason })
  return other.switchover(wish, limitMs)
}

/** The member `id` as it sees itself, or why it is not seen. */
async function lookAt(
  id: MemberId,
  member: ForcingParts['member'],
  other: OperatorClient | undefined,
): Promise<MemberStatus | string> {
  if (other === undefined) return "its address is not known: set 'peer'"
  const { pair } = member.status()
  try {
    const sight = await other.memberStatus()
    // An address that leads back here would be asked for ever.
    if (sight.pair === pair && sight.member === id) return sight
    return `${other.url.host} is member ${sight.member} of ${sight.pair}`
  } catch (error) {
    return reasonOf(error)
  }
}

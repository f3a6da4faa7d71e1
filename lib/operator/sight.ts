/**
 * The status model: one member as it sees itself and the other one, as it goes over HTTP, to the
 * command line and to the page. All of them show this and nothing else.
 *
 * Times are milliseconds; `at` and `since` by the wall clock of the member that speaks.
 */

import type { Mode, PairEvents, Role, RoleCause, TakeoverEvent, Verdict } from '../api/events.js'
import type { Member, Status } from '../member/member.js'
import type { MemberId } from '../util/branded.js'
import type { Chronicle } from './chronicle.js'
import type { Outlook } from './outlook.js'
import { packageVersion } from './version.js'

/** What is needed of a member here, whatever its state is. */
export type Served = Pick<
  Member<unknown>,
  'role' | 'status' | 'beatStatistics' | 'on' | 'off' | 'switchover' | 'force'
>

/** Raised when an old reader would misunderstand. */
export const sightVersion = 1

/** How the beats of one link fared in about the last minute. */
export interface LinkSight {
  readonly sent: number
  readonly heard: number
  readonly lost: number
  readonly late: number
  readonly roundTripMs: { readonly p50: number; readonly p99: number; readonly max: number }
  readonly jitterMs: { readonly p50: number; readonly p99: number; readonly max: number }
}

/** One bound that is used up more or less. */
export interface QueueSight {
  readonly name: string
  readonly used: number
  readonly most: number
}

export interface MemberSight {
  readonly version: typeof sightVersion
  /** The version of this package; one that is too old to say so has none. */
  readonly hotpair: string | undefined
  readonly pair: string
  readonly member: MemberId
  readonly at: number
  readonly role: Role
  readonly mode: Mode | undefined
  readonly phase: Status['phase']
  readonly epoch: number
  readonly history: string | undefined
  /** 16 hexadecimal digits. */
  readonly incarnation: string
  /** When and why it came to its role; undefined: it had it before anybody looked. */
  readonly since: number | undefined
  readonly cause: RoleCause | undefined
  readonly verdict: Verdict | undefined
  /** Whether the standby could take over now. */
  readonly readiness: Status['readiness']
  /** Absent from the answer of a 0.1.0 member. */
  readonly problems?: Status['problems']
  readonly stateLost?: Status['stateLost']
  readonly peer: Status['peer']
  readonly isLinked: boolean
  /** Of the beats, smoothed, at this moment; 0 before the first that was answered. */
  readonly roundTripMs: number
  readonly links: readonly LinkSight[]
  readonly counts: Status['counts']
  readonly queues: readonly QueueSight[]
  readonly unit: Status['unit']
  readonly arbiter: Status['arbiter']
  readonly record: Status['record']
  readonly secrets: Status['secrets']
  readonly certificate: Status['certificate']
  readonly refused: Status['refused']
  readonly skipped: number
  readonly orphanedFrames: number
  /** The last report of such frames, and where it is. */
  readonly orphaned: PairEvents['orphaned'] | undefined
  /** The last time that a member has lost step, and why: `divergence` wants a look. */
  readonly resync: PairEvents['resync'] | undefined
  /** While the members run two versions of the application. */
  readonly mixed: Status['mixed']
  readonly settings: Status['settings']
  readonly limits: readonly string[]
  /** The last one by this member that anybody saw. */
  readonly takeover:
    | (Omit<TakeoverEvent, 'type' | 'inDoubt'> & { readonly inDoubt: number })
    | undefined
  /** The number of the newest event. */
  readonly lastEvent: number
}

/** Both members, as each sees itself. */
export interface PairSight {
  readonly pair: string
  /** Who was asked. */
  readonly asked: MemberId
  /** Where the other one may be asked, for when this one does not answer; undefined: not known. */
  readonly peer: string | undefined
  /** Of one that could not be asked: why. */
  readonly members: Readonly<Record<MemberId, MemberSight | UnseenSight>>
  /** Whether the pair would go on if its primary died now. */
  readonly outlook: Outlook
}

export interface UnseenSight {
  readonly unseen: string
}

export function isSeen(sight: MemberSight | UnseenSight): sight is MemberSight {
  return 'role' in sight
}

/** What `member` says at the moment `at`; `links`: of about the last minute. */
export function sightOf(
  member: Pick<Member<unknown>, 'status'>,
  chronicle: Chronicle,
  links: readonly LinkSight[],
  at: number,
): MemberSight {
  const status = member.status()
  const { pair, role, mode, phase, epoch, history, readiness, peer, isLinked, counts } = status
  const { roundTripMs, unit, arbiter, record, secrets, certificate } = status
  const { refused, mixed, settings, limits, orphanedFrames } = status
  const { role: last, takeover, orphaned, resync } = chronicle
  // One that was told before this member came to its role speaks of another one.
  const change = last?.role === role ? last : undefined
  return {
    version: sightVersion,
    ...{
      hotpair: packageVersion,
      pair,
      member: status.member,
      at,
      role,
      mode,
      phase,
      epoch,
      history,
    },
    incarnation: status.incarnation.toString(16).padStart(16, '0'),
    since: change?.at,
    cause: change?.cause,
    verdict: change?.verdict,
    ...{ readiness, peer, isLinked, roundTripMs, links, counts },
    problems: status.problems,
    stateLost: status.stateLost,
    queues: queuesOf(status),
    ...{
      unit,
      arbiter,
      record,
      secrets,
      certificate,
      refused,
      mixed,
      settings,
      limits,
      orphanedFrames,
      orphaned,
      resync,
    },
    skipped: status.skipped.length,
    takeover: takeover && shortOf(takeover),
    lastEvent: chronicle.last,
  }
}

function shortOf({ type: _, inDoubt, ...rest }: TakeoverEvent) {
  return { ...rest, inDoubt: inDoubt.length }
}

/** What has a bound, in the order in which a frame passes it. */
function queuesOf({ counts, bounds }: Status): readonly QueueSight[] {
  return [
    { name: 'inputs that wait', used: counts.waitingBytes, most: bounds.queueBytes },
    { name: 'inputs held', used: counts.heldBytes, most: bounds.queueBytes },
    {
      name: 'unacknowledged',
      used: counts.unacknowledgedBytes,
      most: bounds.unacknowledgedBytes,
    },
    { name: 'lag', used: counts.lag, most: bounds.lagFrames },
    { name: 'outbox', used: counts.outboxBytes, most: bounds.outboxBytes },
  ]
}

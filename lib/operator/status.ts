/**
 * The status model: one member as it sees itself and the other one, as it goes over HTTP, to the
 * command line and to the page. All of them show this and nothing else.
 *
 * Times are milliseconds; `at` and `since` by the wall clock of the member that speaks.
 */

import type { Mode, PairEvents, Role, RoleCause, TakeoverEvent, Verdict } from '../api/events.js'
import type { Member, Status } from '../api/member.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { type MemberId, type Millis, millis, peerOf } from '../util/branded.js'
import type { EventLog } from './event-log.js'
import { packageVersion } from './version.js'

/** What is needed of a member here, whatever its state is. */
export type Served = Pick<
  Member<unknown>,
  'role' | 'status' | 'beatStatistics' | 'on' | 'off' | 'switchover' | 'force'
>

/** Raised when an old reader would misunderstand. */
export const statusVersion = 1

/** How the beats of one link fared in about the last minute. */
export interface LinkStatus {
  readonly sent: number
  readonly heard: number
  readonly lost: number
  readonly late: number
  readonly roundTripMs: { readonly p50: number; readonly p99: number; readonly max: number }
  readonly jitterMs: { readonly p50: number; readonly p99: number; readonly max: number }
}

/** One bound that is used up more or less. */
export interface QueueStatus {
  readonly name: string
  readonly used: number
  readonly most: number
}

export interface MemberStatus {
  readonly version: typeof statusVersion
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
  readonly links: readonly LinkStatus[]
  readonly counts: Status['counts']
  readonly queues: readonly QueueStatus[]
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
export interface PairStatus {
  readonly pair: string
  /** Who was asked. */
  readonly asked: MemberId
  /** Where the other one may be asked, for when this one does not answer; undefined: not known. */
  readonly peer: string | undefined
  /** Of one that could not be asked: why. */
  readonly members: Readonly<Record<MemberId, MemberStatus | UnreachableStatus>>
  /** Whether the pair would go on if its primary died now. */
  readonly outlook: PairHealth
}

export interface UnreachableStatus {
  readonly unseen: string
}

export function isSeen(sight: MemberStatus | UnreachableStatus): sight is MemberStatus {
  return 'role' in sight
}

/** What `member` says at the moment `at`; `links`: of about the last minute. */
export function memberStatusOf(
  member: Pick<Member<unknown>, 'status'>,
  eventLog: EventLog,
  links: readonly LinkStatus[],
  at: number,
): MemberStatus {
  const status = member.status()
  const { pair, role, mode, phase, epoch, history, readiness, peer, isLinked, counts } = status
  const { roundTripMs, unit, arbiter, record, secrets, certificate } = status
  const { refused, mixed, settings, limits, orphanedFrames } = status
  const { role: last, takeover, orphaned, resync } = eventLog.latest
  // One that was told before this member came to its role speaks of another one.
  const change = last?.role === role ? last : undefined
  return {
    version: statusVersion,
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
    lastEvent: eventLog.last,
  }
}

function shortOf({ type: _, inDoubt, ...rest }: TakeoverEvent) {
  return { ...rest, inDoubt: inDoubt.length }
}

/** What has a bound, in the order in which a frame passes it. */
function queuesOf({ counts, bounds }: Status): readonly QueueStatus[] {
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

/* MERGED outlook.ts:
 * The one question that decides a night: if the primary died now, would the pair go on? Answered
 * here from what both members say, or the one that can be asked, for whoever shows it. Pure.
 *
 * Where both are seen both must say yes: the standby knows what it holds, and the primary what it
 * has let go of.
 */

export interface PairHealth {
  /**
   * ok: a takeover would succeed now. at-risk: somebody rules, and nobody could take over. down:
   * nobody rules. split: both do.
   */
  readonly state: 'ok' | 'at-risk' | 'down' | 'split'
  /** Who rules; undefined where nobody does, or both. */
  readonly ruler: MemberId | undefined
  /** What it rests on, or what is missing. */
  readonly because: string
}

export function pairHealthOf({ a, b }: PairStatus['members']): PairHealth {
  const seen = [a, b].filter((sight) => 'role' in sight)
  const [ruler, second] = seen.filter(({ role }) => role === 'primary')
  if (ruler === undefined) return withoutRuler(seen)
  if (second !== undefined) {
    const because = 'they do not hear each other, or meet just now; then one of them yields'
    return { state: 'split', ruler: undefined, because }
  }
  const other = seen.find((sight) => sight !== ruler)
  const doubter = [ruler, other].find((sight) => sight && !sight.readiness.isReady)
  return answer(ruler.member, doubter ?? ruler)
}

/** A standby may hear a primary that cannot be asked itself. */
function withoutRuler(seen: readonly MemberStatus[]): PairHealth {
  const standby = seen.find(({ peer }) => peer?.role === 'primary' && peer.condition === 'alive')
  if (standby !== undefined) return answer(peerOf(standby.member), standby)
  const because = seen.map(({ readiness }) => readiness.because).join('; ')
  return { state: 'down', ruler: undefined, because }
}

function answer(ruler: MemberId, { readiness }: MemberStatus): PairHealth {
  return { state: readiness.isReady ? 'ok' : 'at-risk', ruler, because: readiness.because }
}

/* MERGED lately.ts:
 * How the beats fared in about the last minute: the member counts since it was opened, which says
 * little of now.
 */

type Statistics = ReturnType<Member<unknown>['beatStatistics']>

/** A look every ten seconds, of which six are kept. */
const lookMs: Millis = millis(10_000)
const mostLooks = 6

export class Lately {
  readonly #member: Pick<Member<unknown>, 'beatStatistics'>
  readonly #clock: ClockPort
  #looks: Statistics[] = []
  #timer: Timer | undefined

  constructor(member: Pick<Member<unknown>, 'beatStatistics'>, clock: ClockPort) {
    this.#member = member
    this.#clock = clock
    this.#look()
  }

  get links(): readonly LinkStatus[] {
    const { links } = this.#member.beatStatistics(this.#looks[0])
    return links.map(({ udp, tcp, roundTrip }) => {
      // Each beat goes both ways: what has come by either was heard.
      const [better] = [udp, tcp].sort((one, other) => one.lost - other.lost)
      const { sent, heard, lost, late, jitter } = better ?? udp
      return { sent, heard, lost, late, roundTripMs: spanOf(roundTrip), jitterMs: spanOf(jitter) }
    })
  }

  close(): void {
    this.#timer?.clear()
  }

  #look(): void {
    this.#looks = [...this.#looks, this.#member.beatStatistics()].slice(-mostLooks)
    this.#timer = this.#clock.setTimer(lookMs, () => this.#look())
  }
}

function spanOf({ p50Ms, p99Ms, maxMs }: Statistics['links'][number]['roundTrip']) {
  return { p50: p50Ms, p99: p99Ms, max: maxMs }
}

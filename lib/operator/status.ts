/**
 * The status that `GET /status` returns. The command line, the page and the metrics are all derived
 * from it. Durations are in milliseconds; timestamps are the reporting member's wall clock.
 */

import type { Mode, PairEvents, Role, RoleCause, TakeoverEvent, Verdict } from '../api/events.js'
import type { Member, Status } from '../api/member.js'
import type { BeatStatistics, Histogram } from '../api/status.js'
import { judge, type PairHealth } from '../health/verdict.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { type MemberId, type Millis, millis } from '../util/branded.js'
import type { EventLog } from './event-log.js'
import { packageVersion } from './version.js'

/** The part of a member that the operator server uses; independent of the state's type. */
export type ServedMember = Pick<
  Member<unknown>,
  'role' | 'status' | 'beatStatistics' | 'on' | 'off' | 'switchover' | 'force'
>

/** Incremented only for a change that an older client would misread. */
const statusVersion = 1

/** Six samples, ten seconds apart, cover about a minute. */
const sampleIntervalMs: Millis = millis(10_000)
const maxSamples = 6

/** Heartbeat statistics of one link over about the last minute. */
export interface LinkStatus {
  readonly sent: number
  /** Heartbeats received. */
  readonly heard: number
  readonly lost: number
  readonly late: number
  readonly roundTripMs: { readonly p50: number; readonly p99: number; readonly max: number }
  readonly jitterMs: { readonly p50: number; readonly p99: number; readonly max: number }
}

/** The usage of one bounded queue: in frames for `lag`, otherwise in bytes. */
export interface QueueStatus {
  readonly name: string
  readonly used: number
  /** The limit. */
  readonly most: number
}

/** One member's own view. Fields without a comment are those of `Member.status()`. */
export interface MemberStatus {
  /** The version of this format. */
  readonly version: typeof statusVersion
  /** The package version; undefined if the member is too old to report it. */
  readonly hotpair: string | undefined
  readonly pair: string
  readonly member: MemberId
  /** Both members' `host:port` per link, as configured here. Absent for a 0.1.0 member. */
  readonly addresses?: Readonly<Record<MemberId, readonly string[]>>
  /** When this status was taken. */
  readonly at: number
  readonly role: Role
  readonly mode: Mode | undefined
  readonly phase: Status['phase']
  readonly epoch: number
  readonly history: string | undefined
  /** 16 hexadecimal digits. */
  readonly incarnation: string
  /** When and why the member took its role; undefined if that preceded the operator server. */
  readonly since: number | undefined
  readonly cause: RoleCause | undefined
  readonly verdict: Verdict | undefined
  /** When a primary entered its `mode`. Undefined like `since`, and for a 0.1.0 member. */
  readonly modeSince?: number | undefined
  readonly readiness: Status['readiness']
  /** A 0.1.0 member reports neither `problems` nor `stateLost`. */
  readonly problems?: Status['problems']
  readonly stateLost?: Status['stateLost']
  readonly peer: Status['peer']
  readonly isLinked: boolean
  readonly dataLink?: 'native' | 'stream' | null
  /** The smoothed heartbeat round trip; 0 before the first reply. */
  readonly roundTripMs: number
  readonly links: readonly LinkStatus[]
  readonly counts: Status['counts']
  readonly queues: readonly QueueStatus[]
  readonly unit: Status['unit']
  /** Absent for a 0.1.0 member. */
  readonly keeper?: Status['keeper']
  readonly arbiter: Status['arbiter']
  readonly record: Status['record']
  /** Absent for a member before 0.4.0. */
  readonly resources?: Status['resources']
  readonly storage?: Status['storage']
  /** Absent without a service, and for a member before 0.3.0. */
  readonly service?: Status['service']
  readonly secrets: Status['secrets']
  readonly certificate: Status['certificate']
  readonly refused: Status['refused']
  /** The number of frames that takeovers have skipped. */
  readonly skipped: number
  readonly orphanedFrames: number
  /** The latest `orphaned` event, with the path of its report. */
  readonly orphaned: PairEvents['orphaned'] | undefined
  /** The latest `resync` event. The reason `divergence` needs investigation. */
  readonly resync: PairEvents['resync'] | undefined
  readonly mixed: Status['mixed']
  readonly settings: Status['settings']
  /** Absent for a member before 0.3.0. */
  readonly agreed?: Status['agreed']
  readonly limits: readonly string[]
  /** This member's latest `takeover` event, with the outputs in doubt as a count. */
  readonly takeover:
    | (Omit<TakeoverEvent, 'type' | 'inDoubt'> & { readonly inDoubt: number })
    | undefined
  /** The number of the newest entry of `GET /events`. */
  readonly lastEvent: number
}

/** Stands in for a member whose operator server could not be queried. */
export interface UnreachableStatus {
  /** The reason. */
  readonly unseen: string
}

/** Both members' own views, and the pair's health. */
export interface PairStatus {
  readonly pair: string
  /** The member that responded. */
  readonly asked: MemberId
  /** The origin of its peer's operator server, if configured. Clients can fall back to it. */
  readonly peer: string | undefined
  readonly members: Readonly<Record<MemberId, MemberStatus | UnreachableStatus>>
  /** The pair's health. */
  readonly outlook: PairHealth
}

/** Whether the member's operator server responded. */
export function isSeen(status: MemberStatus | UnreachableStatus): status is MemberStatus {
  return 'role' in status
}

export function memberStatusOf(
  member: ServedMember,
  eventLog: EventLog,
  links: readonly LinkStatus[],
  at: number,
): MemberStatus {
  const status = member.status()
  const { latest } = eventLog
  // The status may be ahead of the events, which then describe an earlier role or mode.
  const roleEvent = latest.role?.role === status.role ? latest.role : undefined
  const modeEvent = latest.mode?.mode === status.mode ? latest.mode : undefined
  return {
    version: statusVersion,
    hotpair: packageVersion,
    pair: status.pair,
    member: status.member,
    addresses: status.addresses,
    at,
    role: status.role,
    mode: status.mode,
    phase: status.phase,
    epoch: status.epoch,
    history: status.history,
    incarnation: status.incarnation.toString(16).padStart(16, '0'),
    since: roleEvent?.at,
    cause: roleEvent?.cause,
    verdict: roleEvent?.verdict,
    modeSince: modeEvent?.at,
    readiness: status.readiness,
    peer: status.peer,
    isLinked: status.isLinked,
    dataLink: status.dataLink ?? null,
    roundTripMs: status.roundTripMs,
    links,
    counts: status.counts,
    problems: status.problems,
    stateLost: status.stateLost,
    queues: queuesOf(status),
    unit: status.unit,
    keeper: status.keeper,
    arbiter: status.arbiter,
    record: status.record,
    resources: status.resources,
    storage: status.storage,
    service: status.service,
    secrets: status.secrets,
    certificate: status.certificate,
    refused: status.refused,
    mixed: status.mixed,
    settings: status.settings,
    agreed: status.agreed,
    limits: status.limits,
    orphanedFrames: status.orphanedFrames,
    orphaned: latest.orphaned,
    resync: latest.resync,
    skipped: status.skipped.length,
    takeover: latest.takeover && summarizeTakeover(latest.takeover),
    lastEvent: eventLog.last,
  }
}

export function pairHealthOf({ a, b }: PairStatus['members']): PairHealth {
  return judge([a, b].filter(isSeen))
}

/** Turns the member's cumulative heartbeat statistics into those of about the last minute. */
export class RecentHeartbeats {
  readonly #member: ServedMember
  readonly #clock: ClockPort
  #samples: BeatStatistics[] = []
  #timer: Timer | undefined

  constructor(member: ServedMember, clock: ClockPort) {
    this.#member = member
    this.#clock = clock
    this.#sample()
  }

  get links(): readonly LinkStatus[] {
    return this.#member.beatStatistics(this.#samples[0]).links.map(({ udp, tcp, roundTrip }) => {
      // Each heartbeat is sent over both UDP and TCP, and either copy suffices.
      const { sent, heard, lost, late, jitter } = tcp.lost < udp.lost ? tcp : udp
      const roundTripMs = percentilesOf(roundTrip)
      return { sent, heard, lost, late, roundTripMs, jitterMs: percentilesOf(jitter) }
    })
  }

  close(): void {
    this.#timer?.clear()
  }

  #sample(): void {
    this.#samples = [...this.#samples, this.#member.beatStatistics()].slice(-maxSamples)
    this.#timer = this.#clock.setTimer(sampleIntervalMs, () => this.#sample())
  }
}

function summarizeTakeover({ type: _, inDoubt, ...rest }: TakeoverEvent) {
  return { ...rest, inDoubt: inDoubt.length }
}

/** In the order in which a frame passes them. The names are metric labels and must not change. */
function queuesOf({ counts, bounds }: Status): readonly QueueStatus[] {
  return [
    { name: 'inputs that wait', used: counts.waitingBytes, most: bounds.queueBytes },
    { name: 'inputs held', used: counts.heldBytes, most: bounds.queueBytes },
    { name: 'unacknowledged', used: counts.unacknowledgedBytes, most: bounds.unacknowledgedBytes },
    { name: 'lag', used: counts.lag, most: bounds.lagFrames },
    { name: 'outbox', used: counts.outboxBytes, most: bounds.outboxBytes },
  ]
}

function percentilesOf({ p50Ms, p99Ms, maxMs }: Histogram) {
  return { p50: p50Ms, p99: p99Ms, max: maxMs }
}

/** The frames that a member would have after `force()`, which finishes a stopped replay. */
export function heldFrames({ counts, storage }: Pick<MemberStatus, 'counts' | 'storage'>): number {
  return storage?.logEnd?.frames ?? counts.whole
}

/**
 * Which beat settings a pair bears, what is wrong with those that it has, and what must be mended
 * on its hosts: from what both have measured. Pure.
 */

import { numbersTable } from '../../config/index.js'
import type { HostStatus, PathStatus } from '../../operator/host-stats.js'
import type { UnreachableStatus } from '../../operator/status.js'
import { duration, percent, size } from '../../operator/text/format.js'
import type { MemberId } from '../../util/branded.js'

/** A host as it was measured, and how far its clock is ahead of that of whoever asked. */
export type Examined = HostStatus & { readonly aheadMs: number }
export type Hosts = Readonly<Record<MemberId, Examined | UnreachableStatus>>

export interface Diagnosis {
  readonly pair: string
  /** Nothing is wrong. */
  readonly isWell: boolean
  readonly present: BeatSettings
  /** The shortest that this pair bears; undefined: none, or it was not measured on both sides. */
  readonly advice: BeatSettings | undefined
  /** Why it names no shorter ones; undefined: nothing that was measured keeps it from that. */
  readonly limitedBy: string | undefined
  /** Present settings that are too tight, and what else must be mended. */
  readonly wrong: readonly string[]
  /** Present settings that are more than twice as long as they need be. */
  readonly slow: readonly string[]
  /** What may do harm on another day. */
  readonly unusual: readonly string[]
  readonly hosts: Hosts
}

/** Of the processors, or of the time for which somebody waits. */
const muchShare = 0.01
/** Of the memory: beyond, the system looks for some in the midst of the work, or kills. */
const nearlyAll = 0.9
/** A new primary goes over to its own clock by half a millisecond a second: this takes an hour. */
const farApartMs = 2_000

export function isExamined(host: Examined | UnreachableStatus): host is Examined {
  return 'links' in host
}

export function diagnosisOf(pair: string, present: BeatSettings, hosts: Hosts): Diagnosis {
  const seen = [hosts.a, hosts.b].filter(isExamined)
  const findings = findingsOf(seen, present.heartbeatMs)
  const evidence = evidenceOf(findings)
  const isHeardBy = ({ links }: Examined) => links.some(isHeard)
  const bears = adviceOf(evidence)
  // What one of them has not told may be worse.
  const advice = seen.length === 2 && seen.every(isHeardBy) ? bears : undefined
  const limitedBy = limitOf(findings, evidence, bears)
  const wrong = [
    ...(bears === undefined
      ? [`no settings bear this: ${limitedBy ?? findings.heldUp.says}`]
      : tooTight(present, evidence)),
    ...(['a', 'b'] as const).flatMap((member) => wrongWith(member, hosts[member])),
  ]
  const keys = ['heartbeatMs', 'windowMs', 'hangAfterMs'] as const
  return {
    pair,
    isWell: wrong.length === 0,
    present,
    advice,
    limitedBy: advice && limitedBy,
    wrong,
    slow: keys.filter((key) => advice !== undefined && present[key] > 2 * advice[key]),
    unusual: [...seen.flatMap(unusualOf), ...clocksOf(seen)],
    hosts,
  }
}

function tooTight(present: BeatSettings, evidence: Evidence): readonly string[] {
  const { heartbeatMs, windowMs, hangAfterMs } = present
  const window = leastWindowMs(heartbeatMs, evidence)
  const hang = leastHangMs(evidence)
  const says: string[] = []
  if (windowMs < window) {
    says.push(`windowMs is ${windowMs}, and with heartbeatMs ${heartbeatMs} must be ${window}`)
  }
  if (hangAfterMs < hang) says.push(`hangAfterMs is ${hangAfterMs}, and must be ${hang}`)
  return says
}

function wrongWith(member: MemberId, host: Examined | UnreachableStatus): readonly string[] {
  if (!isExamined(host)) return [`the host of ${member} was not examined: ${host.unseen}`]
  return host.links.flatMap((link, index) =>
    isHeard(link) ? [] : [`no beats come to ${member} by link ${index + 1}`],
  )
}

/** That without which shorter settings would do, or any. */
function limitOf(
  { heldUp, lost, stood }: Findings,
  evidence: Evidence,
  bears: BeatSettings | undefined,
): string | undefined {
  const { windowMs = Infinity, hangAfterMs = Infinity } = bears ?? {}
  const sure = { ...evidence, isRealtime: true, isLong: true }
  const isShorter = (better: Partial<Evidence>) =>
    (adviceOf({ ...sure, ...better })?.windowMs ?? Infinity) < windowMs
  if (isShorter({})) {
    if (!evidence.isRealtime) return 'a beat thread has no real-time priority'
    return 'ten minutes are the least for shorter ones'
  }
  if (isShorter({ lossShare: 0 }) && !isShorter({ holdUpMs: 0 })) return lost.says
  if (isShorter({ lossShare: 0, holdUpMs: 0 })) return heldUp.says
  const withoutStand = adviceOf({ ...evidence, loopMs: 0 })?.hangAfterMs ?? Infinity
  return withoutStand < hangAfterMs ? stood.says : undefined
}

function unusualOf(host: Examined): readonly string[] {
  const { member, isRealtime, realtimeLimit, processors, waited, memory } = host
  const { stolen = 0 } = processors
  const says: string[] = []
  if (!isRealtime) {
    const why = realtimeLimit === 0 ? ', which the system does not grant (LimitRTPRIO)' : ''
    says.push(`the beat thread of ${member} has no real-time priority${why}`)
  }
  if (stolen > muchShare) {
    says.push(`other machines take ${percent(stolen)} of the processors of ${member}`)
  }
  if ((waited.memory ?? 0) > muchShare) says.push(`the host of ${member} is short of memory`)
  const used = memory.usedBytes / memory.mostBytes
  if (used > nearlyAll) says.push(`${member} uses ${percent(used)} of the memory that it may have`)
  if (memory.swappedBytes) {
    says.push(`${size(memory.swappedBytes)} of the memory of ${member} lie on a disk`)
  }
  return says
}

function clocksOf(seen: readonly Examined[]): readonly string[] {
  const [a, b] = seen
  if (a === undefined || b === undefined) return []
  const apart = Math.abs(a.aheadMs - b.aheadMs)
  return apart > farApartMs ? [`the clocks of the hosts are ${duration(apart)} apart`] : []
}

/* MERGED beat-advice.ts:
 * Which beat settings a pair bears, from what was measured of it. The rule is that of
 * docs/TIMING.md ("How to choose them"). Pure.
 *
 * Worse numbers never lead to tighter settings, and what is named here every member accepts.
 */

export interface BeatSettings {
  readonly heartbeatMs: number
  readonly windowMs: number
  readonly hangAfterMs: number
}

/** The worst that was seen of both members and of every link. */
export interface Evidence {
  /** The longest that anything was held up: on its way, or by a host. */
  readonly holdUpMs: number
  /** Of the beats on the way. */
  readonly lossShare: number
  /** The longest that an event loop did not come round. */
  readonly loopMs: number
  /** Both beat threads run before ordinary ones. */
  readonly isRealtime: boolean
  /** It was measured for ten minutes or more. */
  readonly isLong: boolean
}

/**
 * What was longest in a minute is not the longest of a year. Three times it is what a silence must
 * take at least to be called one.
 */
const margin = 3
/** Probes are lost, all of a row, at most this often. */
const rarely = 1e-6
/** A full machine keeps an ordinary thread waiting for 19 ms once in a hundred times. */
const ordinaryWindowMs = 100
/**
 * And for 195 ms at most. A short look is no surer: a host whose beat threads woke within 1 ms for
 * eight seconds has kept one of them waiting for 74 ms within ten minutes.
 */
const unsureWindowMs = 250
/** A collection of a large heap comes once in an hour, and is seen in no short look. */
const usualHangMs = 500
/** By default a window has so many beats. */
const beatsInWindow = 5
/** What may be named: below, the rarest stalls decide, which ten minutes do not show either. */
const heartbeats = [10, 100, 1_000].flatMap((decade) =>
  [1, 1.5, 2, 2.5, 3, 4, 5, 6, 8].map((step) => step * decade),
)

/**
 * The least window that this pair bears with that heartbeat. Silence is probed from one and a half
 * heartbeats on; within the window one probe must have come back, however late.
 */
export function leastWindowMs(heartbeatMs: number, { holdUpMs, ...seen }: Evidence): number {
  // As native/heartbeat/timing.hpp has it.
  const probePeriodMs = Math.min(10, Math.max(1, heartbeatMs / 4))
  // A probe and its answer.
  const lostThere = 1 - (1 - seen.lossShare) ** 2
  const probes = Math.max(1, Math.ceil(Math.abs(Math.log(rarely) / Math.log(lostThere))))
  const window = 1.5 * heartbeatMs + probes * probePeriodMs + margin * holdUpMs
  return Math.ceil(Math.max(3 * heartbeatMs, window, seen.isRealtime ? 0 : ordinaryWindowMs))
}

/** The least `hangAfterMs` that this pair bears, its window aside. */
export function leastHangMs({ loopMs }: Evidence): number {
  return Math.ceil(margin * loopMs)
}

/** The shortest settings that this pair bears; undefined: none. */
export function adviceOf(evidence: Evidence): BeatSettings | undefined {
  const leastMs = evidence.isRealtime && evidence.isLong ? 0 : unsureWindowMs
  const heartbeatMs = heartbeats.find(
    (each) => Math.max(leastMs, leastWindowMs(each, evidence)) <= beatsInWindow * each,
  )
  if (heartbeatMs === undefined) return undefined
  const windowMs = beatsInWindow * heartbeatMs
  const hundreds = 100 * Math.ceil(leastHangMs(evidence) / 100)
  const hangAfterMs = Math.max(usualHangMs, windowMs, hundreds)
  const [, , longestHangMs] = numbersTable.hangAfterMs
  return hangAfterMs > longestHangMs ? undefined : { heartbeatMs, windowMs, hangAfterMs }
}

/* MERGED beat-evidence.ts:
 * What the hosts of a pair have measured, as evidence for its beat settings: of each thing the
 * worst, and where it was. Pure.
 *
 * Each link must do alone, because the others are there for the day on which they fail; and by UDP
 * alone where that is let through, because TCP brings late what was lost.
 */

export interface Finding {
  /** In milliseconds, or a share. */
  readonly size: number
  readonly says: string
}

export interface Findings {
  /** What has held something up the longest. */
  readonly heldUp: Finding
  readonly lost: Finding
  /** An event loop. */
  readonly stood: Finding
  readonly isRealtime: boolean
  readonly isLong: boolean
}

const longLookMs = 600_000

/** `heartbeatMs`: with which it was measured. */
export function findingsOf(hosts: readonly HostStatus[], heartbeatMs: number): Findings {
  return {
    heldUp: worstOf(hosts.flatMap((host) => holdUpsOf(host, heartbeatMs))),
    lost: worstOf(hosts.flatMap(lossesOf)),
    stood: worstOf(
      hosts.map(({ member, loopMs: { max } }) => ({
        size: max,
        says: `the event loop of ${member} stood still for ${duration(max)}`,
      })),
    ),
    isRealtime: hosts.every(({ isRealtime }) => isRealtime),
    // A timer may fire a fraction of a millisecond too early.
    isLong: hosts.every(({ tookMs }) => Math.ceil(tookMs) >= longLookMs),
  }
}

export function evidenceOf({ heldUp, lost, stood, ...rest }: Findings): Evidence {
  return { holdUpMs: heldUp.size, lossShare: lost.size, loopMs: stood.size, ...rest }
}

/** Whether beats come by this link. */
export function isHeard({ udp, tcp }: HostStatus['links'][number]): boolean {
  return udp.heard + tcp.heard > 0
}

function holdUpsOf(host: HostStatus, heartbeatMs: number): readonly Finding[] {
  const { member, links, silenceMs, latenessMs } = host
  // One beat may be lost, and the next one ends the silence: the losses tell of that.
  const overdueMs = Math.max(0, silenceMs.max - 2 * heartbeatMs)
  return [
    ...links.flatMap((link) => {
      // The longest are of beats that were lost by UDP: TCP waits before it sends them again.
      const trip = link.roundTripMs.p50
      const jitter = pathOf(link).jitterMs.max
      return [
        { size: trip, says: `a round trip takes ${duration(trip)}` },
        { size: jitter, says: `a beat came to ${member} ${duration(jitter)} off its time` },
      ]
    }),
    { size: overdueMs, says: `${member} heard nothing for ${duration(silenceMs.max)}` },
    {
      size: latenessMs.max,
      says: `the beat thread of ${member} woke ${duration(latenessMs.max)} late`,
    },
  ]
}

function lossesOf({ member, links }: HostStatus): readonly Finding[] {
  return links.map((link, index) => {
    const { heard, lost } = pathOf(link)
    const share = lost / Math.max(1, heard + lost)
    const name = links.length === 1 ? 'the link' : `link ${index + 1}`
    return { size: share, says: `${name} to ${member} loses ${percent(share)} of the beats` }
  })
}

function pathOf({ udp, tcp }: HostStatus['links'][number]): PathStatus {
  return udp.heard > 0 ? udp : tcp
}

/** Of none: nothing. */
function worstOf(findings: readonly Finding[]): Finding {
  const nothing = { size: 0, says: 'nothing' }
  return findings.reduce((one, other) => (other.size > one.size ? other : one), nothing)
}

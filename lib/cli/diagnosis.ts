/**
 * Which beat settings a pair bears, what is wrong with those that it has, and what must be mended
 * on its hosts: from what both have measured. Pure.
 */

import type { HostSight } from '../operator/host-stats.js'
import type { UnseenSight } from '../operator/status.js'
import type { MemberId } from '../util/branded.js'
import {
  adviceOf,
  type BeatSettings,
  type Evidence,
  leastHangMs,
  leastWindowMs,
} from './beat-advice.js'
import { evidenceOf, type Findings, findingsOf, isHeard } from './beat-evidence.js'
import { duration, percent, size } from './quantities.js'

/** A host as it was measured, and how far its clock is ahead of that of whoever asked. */
export type Examined = HostSight & { readonly aheadMs: number }
export type Hosts = Readonly<Record<MemberId, Examined | UnseenSight>>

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

export function isExamined(host: Examined | UnseenSight): host is Examined {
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

function wrongWith(member: MemberId, host: Examined | UnseenSight): readonly string[] {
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

/**
 * Turns the measurements of both hosts into a diagnosis, by the formulas in docs/TIMING.md
 * ("Choosing the settings"). No I/O.
 *
 * Worse measurements never yield tighter settings, and `openMember` accepts every recommendation.
 */

import { numberBounds } from '../../config/index.js'
import type { HostStatus, PathStatus } from '../../operator/host-stats.js'
import type { UnreachableStatus } from '../../operator/status.js'
import { duration, percent, size } from '../../operator/text/format.js'
import type { HeartbeatTiming } from '../../ports/heartbeat.js'
import type { MemberId } from '../../util/branded.js'

/** `aheadMs` is the offset of the host's clock from that of this process. */
export type MeasuredHost = HostStatus & { readonly aheadMs: number }
export type Hosts = Readonly<Record<MemberId, MeasuredHost | UnreachableStatus>>
type Link = HostStatus['links'][number]

/** The `--json` output. */
export interface Diagnosis {
  readonly pair: string
  /** Whether `wrong` is empty. */
  readonly isHealthy: boolean
  /** The current settings. */
  readonly present: HeartbeatTiming
  /** The shortest safe settings; undefined if there are none, or if a host was not measured. */
  readonly advice: HeartbeatTiming | undefined
  /** The measurement that prevents shorter settings, if any. */
  readonly limitedBy: string | undefined
  /** Faults: settings that are too tight, dead links and unreachable hosts. */
  readonly wrong: readonly string[]
  /** The settings that are more than twice their recommended value. */
  readonly slow: readonly string[]
  /** Warnings about the hosts. */
  readonly unusual: readonly string[]
  readonly hosts: Hosts
}

/** The worst values over both members and all links. */
export interface WorstCase {
  /** The longest delay of a heartbeat, in the network or on a host. */
  readonly delayMs: number
  /** The share of heartbeats that were lost. */
  readonly lossShare: number
  /** The longest event loop stall. */
  readonly stallMs: number
  /** Both heartbeat threads have real-time priority. */
  readonly isRealtime: boolean
  /** The measurement lasted at least `longMeasurementMs`. */
  readonly isLong: boolean
}

/** A measured value, in milliseconds or as a share, and where it was observed. */
interface Observation {
  readonly value: number
  readonly text: string
}

type Observations = Readonly<Record<'delay' | 'loss' | 'stall', Observation>>

/** Multiplies measured delays, because the worst of a minute is not the worst of a year. */
const safetyFactor = 3
/** The accepted probability that all probes of one window are lost. */
const allProbesLostRisk = 1e-6
/** On a saturated machine, a thread of normal priority wakes 19 ms late at p99. */
const minWindowWithoutRealtimeMs = 100
/**
 * The shortest window recommended without real-time priority, where a thread woke up to 195 ms
 * late, or after a short measurement: a host with 1 ms at most over 8 s had 74 ms over 10 min.
 */
const minUncertainWindowMs = 250
const longMeasurementMs = 600_000
/** A major collection of a large heap may occur once an hour, so measurements tend to miss it. */
const minRecommendedHangMs = 500
/** As in the default of `windowMs`. */
const heartbeatsPerWindow = 5
/** Starts at 10 ms. Below that, stalls too rare for a ten-minute measurement decide. */
const candidateHeartbeatsMs = [10, 100, 1_000].flatMap((decade) =>
  [1, 1.5, 2, 2.5, 3, 4, 5, 6, 8].map((step) => step * decade),
)

/** The share of time, for CPU steal and memory pressure, above which to warn. */
const maxContention = 0.01
/** Above this share of its memory limit, a process risks reclaim stalls or being killed. */
const maxMemoryUsage = 0.9
/** A new primary slews to its own clock at 0.5 ms per second, so this offset takes an hour. */
const maxClockOffsetMs = 2_000

export function isMeasured(host: MeasuredHost | UnreachableStatus): host is MeasuredHost {
  return 'links' in host
}

export function diagnose(pair: string, current: HeartbeatTiming, hosts: Hosts): Diagnosis {
  const measured = [hosts.a, hosts.b].filter(isMeasured)
  const observed: Observations = {
    delay: largest(measured.flatMap((host) => delaysOf(host, current.heartbeatMs))),
    loss: largest(measured.flatMap(lossesOf)),
    stall: largest(measured.map(stallOf)),
  }
  const worst: WorstCase = {
    delayMs: observed.delay.value,
    lossShare: observed.loss.value,
    stallMs: observed.stall.value,
    isRealtime: measured.every(({ isRealtime }) => isRealtime),
    // A timer may fire a fraction of a millisecond early.
    isLong: measured.every(({ tookMs }) => Math.ceil(tookMs) >= longMeasurementMs),
  }
  const shortest = recommend(worst)
  // Without data from both members, the real worst case is unknown.
  const isComplete = measured.length === 2 && measured.every(({ links }) => links.some(isUp))
  const advice = isComplete ? shortest : undefined
  const limitedBy = limitingFactor(observed, worst, shortest)
  const faults = [
    ...(shortest === undefined
      ? [`no settings are safe: ${limitedBy ?? observed.delay.text}`]
      : settingFaults(current, worst)),
    ...(['a', 'b'] as const).flatMap((member) => hostFaults(member, hosts[member])),
  ]
  const keys = ['heartbeatMs', 'windowMs', 'hangAfterMs'] as const
  return {
    pair,
    isHealthy: faults.length === 0,
    present: current,
    advice,
    limitedBy: advice && limitedBy,
    wrong: faults,
    slow: keys.filter((key) => advice !== undefined && current[key] > 2 * advice[key]),
    unusual: [...measured.flatMap(hostWarnings), ...clockWarnings(measured)],
    hosts,
  }
}

/** The shortest safe settings, if there are any. */
export function recommend(worst: WorstCase): HeartbeatTiming | undefined {
  const floorMs = worst.isRealtime && worst.isLong ? 0 : minUncertainWindowMs
  const heartbeatMs = candidateHeartbeatsMs.find(
    (each) => Math.max(floorMs, minWindowMs(each, worst)) <= heartbeatsPerWindow * each,
  )
  if (heartbeatMs === undefined) return undefined
  const windowMs = heartbeatsPerWindow * heartbeatMs
  const roundedHangMs = 100 * Math.ceil(minHangMs(worst) / 100)
  const hangAfterMs = Math.max(minRecommendedHangMs, windowMs, roundedHangMs)
  const [, , maxHangMs] = numberBounds.hangAfterMs
  return hangAfterMs > maxHangMs ? undefined : { heartbeatMs, windowMs, hangAfterMs }
}

/**
 * The shortest safe window for `heartbeatMs`. Probing starts after 1.5 heartbeats of silence, and
 * one probe must be answered within the window, even with the worst delay.
 */
export function minWindowMs(heartbeatMs: number, worst: WorstCase): number {
  const { delayMs, lossShare, isRealtime } = worst
  // Must match native/heartbeat/timing.hpp.
  const probePeriodMs = Math.min(10, Math.max(1, heartbeatMs / 4))
  // A probe fails if either it or its reply is lost.
  const probeLoss = 1 - (1 - lossShare) ** 2
  const probes = Math.max(1, Math.ceil(Math.abs(Math.log(allProbesLostRisk) / Math.log(probeLoss))))
  const windowMs = 1.5 * heartbeatMs + probes * probePeriodMs + safetyFactor * delayMs
  return Math.ceil(Math.max(3 * heartbeatMs, windowMs, isRealtime ? 0 : minWindowWithoutRealtimeMs))
}

/** The shortest safe `hangAfterMs`, regardless of the window. */
export function minHangMs({ stallMs }: WorstCase): number {
  return Math.ceil(safetyFactor * stallMs)
}

/** Finds the factor whose removal would allow shorter settings than `shortest`. */
function limitingFactor(
  { delay, loss, stall }: Observations,
  worst: WorstCase,
  shortest: HeartbeatTiming | undefined,
): string | undefined {
  const { windowMs = Infinity, hangAfterMs = Infinity } = shortest ?? {}
  const certain = { ...worst, isRealtime: true, isLong: true }
  const helps = (improvement: Partial<WorstCase>) =>
    (recommend({ ...certain, ...improvement })?.windowMs ?? Infinity) < windowMs
  if (helps({})) {
    if (!worst.isRealtime) return 'a heartbeat thread has no real-time priority'
    return 'shorter settings need a measurement of at least 10 minutes'
  }
  if (helps({ lossShare: 0 }) && !helps({ delayMs: 0 })) return loss.text
  if (helps({ lossShare: 0, delayMs: 0 })) return delay.text
  const hangWithoutStallMs = recommend({ ...worst, stallMs: 0 })?.hangAfterMs ?? Infinity
  return hangWithoutStallMs < hangAfterMs ? stall.text : undefined
}

function settingFaults(current: HeartbeatTiming, worst: WorstCase): readonly string[] {
  const { heartbeatMs, windowMs, hangAfterMs } = current
  const [window, hang] = [minWindowMs(heartbeatMs, worst), minHangMs(worst)]
  const faults: string[] = []
  if (windowMs < window) {
    faults.push(`windowMs is ${windowMs}, but heartbeatMs ${heartbeatMs} needs at least ${window}`)
  }
  if (hangAfterMs < hang) faults.push(`hangAfterMs is ${hangAfterMs}, but must be at least ${hang}`)
  return faults
}

function hostFaults(member: MemberId, host: MeasuredHost | UnreachableStatus): readonly string[] {
  if (!isMeasured(host)) return [`cannot measure member ${member}: ${host.unseen}`]
  return host.links.flatMap((link, index) =>
    isUp(link) ? [] : [`${member} receives no heartbeats on link ${index + 1}`],
  )
}

function hostWarnings(host: MeasuredHost): readonly string[] {
  const { member, isRealtime, realtimeLimit, processors, waited, memory } = host
  const { stolen = 0 } = processors
  const lines: string[] = []
  if (!isRealtime) {
    const remedy = realtimeLimit === 0 ? '; allow it with LimitRTPRIO=1' : ''
    lines.push(`the heartbeat thread of ${member} has no real-time priority${remedy}`)
  }
  if (stolen > maxContention) lines.push(`the host of ${member} has ${percent(stolen)} CPU steal`)
  if ((waited.memory ?? 0) > maxContention) lines.push(`the host of ${member} is short of memory`)
  const used = memory.usedBytes / memory.mostBytes
  if (used > maxMemoryUsage) lines.push(`${member} uses ${percent(used)} of its memory limit`)
  if (memory.swappedBytes) lines.push(`${member} has ${size(memory.swappedBytes)} swapped out`)
  return lines
}

function clockWarnings([a, b]: readonly MeasuredHost[]): readonly string[] {
  if (a === undefined || b === undefined) return []
  const offsetMs = Math.abs(a.aheadMs - b.aheadMs)
  return offsetMs > maxClockOffsetMs ? [`the hosts' clocks differ by ${duration(offsetMs)}`] : []
}

/** Every link counts, because each must suffice alone when the others fail. */
function delaysOf(host: HostStatus, heartbeatMs: number): readonly Observation[] {
  const { member, links, silenceMs, latenessMs } = host
  // A gap of two intervals is one lost heartbeat, which the loss share already covers.
  const overdueMs = Math.max(0, silenceMs.max - 2 * heartbeatMs)
  return [
    ...links.flatMap((link) => {
      // The median, because the longest round trips are TCP retransmissions of lost heartbeats.
      const roundTrip = link.roundTripMs.p50
      const jitter = pathOf(link).jitterMs.max
      return [
        { value: roundTrip, text: `a round trip takes ${duration(roundTrip)}` },
        { value: jitter, text: `heartbeat jitter at ${member} reached ${duration(jitter)}` },
      ]
    }),
    { value: overdueMs, text: `${member} received no heartbeat for ${duration(silenceMs.max)}` },
    {
      value: latenessMs.max,
      text: `the heartbeat thread of ${member} woke ${duration(latenessMs.max)} late`,
    },
  ]
}

function lossesOf({ member, links }: HostStatus): readonly Observation[] {
  return links.map((link, index) => {
    const { heard: received, lost } = pathOf(link)
    const share = lost / Math.max(1, received + lost)
    const name = links.length === 1 ? 'the link' : `link ${index + 1}`
    return { value: share, text: `${name} to ${member} loses ${percent(share)} of heartbeats` }
  })
}

function stallOf({ member, loopMs: { max } }: HostStatus): Observation {
  return { value: max, text: `the event loop of ${member} stalled for ${duration(max)}` }
}

function isUp({ udp, tcp }: Link): boolean {
  return udp.heard + tcp.heard > 0
}

/** UDP unless it is blocked, because TCP turns loss into delay. */
function pathOf({ udp, tcp }: Link): PathStatus {
  return udp.heard > 0 ? udp : tcp
}

function largest(observations: readonly Observation[]): Observation {
  const none = { value: 0, text: 'nothing' }
  return observations.reduce((one, other) => (other.value > one.value ? other : one), none)
}

/**
 * Which beat settings a pair bears, from what was measured of it. The rule is that of
 * docs/TIMING.md ("How to choose them"). Pure.
 *
 * Worse numbers never lead to tighter settings, and what is named here every member accepts.
 */

import { numbersTable } from '../config/index.js'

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

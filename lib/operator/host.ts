/**
 * How the beats of a member and the host under it fare for a while: measured when somebody asks,
 * and only then.
 */

import { monitorEventLoopDelay } from 'node:perf_hooks'
import type { ClockPort } from '../ports/clock.js'
import { elapsed, type MemberId, type Millis } from '../util/branded.js'
import type { Served } from './sight.js'
import {
  memoryLimit,
  numberIn,
  residentBytes,
  type SystemSight,
  systemBetween,
  systemCounts,
} from './system.js'

type Beats = ReturnType<Served['beatStatistics']>
type Link = Beats['links'][number]

/** Spans of time: how many there were, and how long they took. */
export interface Spans {
  readonly count: number
  readonly p50: number
  readonly p99: number
  readonly max: number
}

/** The beats of one path of a link. */
export interface PathSight {
  readonly sent: number
  readonly heard: number
  readonly lost: number
  /** By how much a beat came earlier or later than the one before it lets expect. */
  readonly jitterMs: Spans
}

export interface HostSight extends SystemSight {
  readonly pair: string
  readonly member: MemberId
  /** By the wall clock of this host, when it was over. */
  readonly at: number
  readonly tookMs: number
  readonly links: readonly {
    readonly udp: PathSight
    readonly tcp: PathSight
    readonly roundTripMs: Spans
  }[]
  /** For how long nothing was heard by any path, whenever something was: `windowMs` judges it. */
  readonly silenceMs: Spans
  /** How much later than planned the beat thread woke. */
  readonly latenessMs: Spans
  /** For how long the event loop did not come round. */
  readonly loopMs: Spans
  readonly isRealtime: boolean
  /** The real-time priority that the system grants to this process without a privilege. */
  readonly realtimeLimit: number | undefined
  readonly memory: {
    readonly usedBytes: number
    /** What its control group may use, or all that the host has. */
    readonly mostBytes: number
    readonly swappedBytes: number | undefined
  }
  readonly node: string
}

/** Between two looks at the event loop: one that runs comes round within this and a little. */
const loopLookMs = 10

/** Measures for so long, or until `ended`. */
export async function lookAtHost(
  member: Served,
  clock: ClockPort,
  forMs: Millis,
  ended: AbortSignal,
): Promise<HostSight> {
  const began = clock.now()
  const before = { beats: member.beatStatistics(), system: systemCounts() }
  const loop = monitorEventLoopDelay({ resolution: loopLookMs })
  loop.enable()
  await pause(clock, forMs, ended)
  loop.disable()
  const tookMs = elapsed(began, clock.now())
  const { isRealtime, silence, lateness, links } = member.beatStatistics(before.beats)
  const { pair, member: id } = member.status()
  const beyondLook = (nanos: number) => Math.max(0, nanos / 1e6 - loopLookMs)
  return {
    ...{ pair, member: id, at: clock.wall(), tookMs },
    links: links.map(linkOf),
    silenceMs: spansOf(silence),
    latenessMs: spansOf(lateness),
    loopMs: {
      count: loop.count,
      p50: beyondLook(loop.percentile(50)),
      p99: beyondLook(loop.percentile(99)),
      max: beyondLook(loop.max),
    },
    isRealtime,
    realtimeLimit: numberIn('/proc/self/limits', /^Max realtime priority +(\d+)/m),
    ...systemBetween(before.system, systemCounts(), tookMs),
    memory: {
      usedBytes: residentBytes(),
      mostBytes: memoryLimit(),
      swappedBytes: kilobytes(numberIn('/proc/self/status', /^VmSwap:\s+(\d+) kB/m)),
    },
    node: process.versions.node,
  }
}

function pause(clock: ClockPort, forMs: Millis, ended: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const timer = clock.setTimer(forMs, resolve)
    ended.addEventListener('abort', () => {
      timer.clear()
      resolve()
    })
  })
}

function linkOf({ udp, tcp, roundTrip }: Link): HostSight['links'][number] {
  return { udp: pathOf(udp), tcp: pathOf(tcp), roundTripMs: spansOf(roundTrip) }
}

function pathOf({ sent, heard, lost, jitter }: Link['udp']): PathSight {
  return { sent, heard, lost, jitterMs: spansOf(jitter) }
}

function spansOf({ count, p50Ms, p99Ms, maxMs }: Beats['silence']): Spans {
  return { count, p50: p50Ms, p99: p99Ms, max: maxMs }
}

function kilobytes(number: number | undefined): number | undefined {
  return number === undefined ? undefined : number * 1_024
}

/**
 * Measures a member's heartbeats, event loop and host on request, for `GET /host`. System figures
 * come from Linux's /proc and are undefined where the system or a container hides them.
 */

import { availableParallelism } from 'node:os'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import type { Histogram, PathStatistics } from '../api/status.js'
import { memoryLimit, readText } from '../memory/limits.js'
import type { ClockPort } from '../ports/clock.js'
import { attempt } from '../util/attempt.js'
import { elapsed, type MemberId, type Millis } from '../util/branded.js'
import type { ServedMember } from './status.js'

/** A day, so that a measurement can cover nightly jobs. */
export const maxMeasurementMs = 86_400_000
/** The event loop's sampling interval. Every sample includes it, so it is subtracted. */
const loopResolutionMs = 10

/** A distribution of durations, in milliseconds. */
export interface Spans {
  readonly count: number
  readonly p50: number
  readonly p99: number
  readonly max: number
}

/** Heartbeat statistics of one transport (UDP or TCP) of a link. */
export interface PathStatus {
  readonly sent: number
  /** Heartbeats received. */
  readonly heard: number
  readonly lost: number
  /** How far the time between two heartbeats deviated from the interval. */
  readonly jitterMs: Spans
}

/** The result of one measurement. */
export interface HostStatus {
  readonly pair: string
  readonly member: MemberId
  /** When the measurement ended, by this host's wall clock. */
  readonly at: number
  readonly tookMs: number
  readonly links: readonly {
    readonly udp: PathStatus
    readonly tcp: PathStatus
    readonly roundTripMs: Spans
  }[]
  /** Gaps between heartbeats over all paths together: what `windowMs` is compared with. */
  readonly silenceMs: Spans
  /** How late the heartbeat thread woke. */
  readonly latenessMs: Spans
  /** Event loop stalls. */
  readonly loopMs: Spans
  /** Whether the heartbeat thread has real-time priority. */
  readonly isRealtime: boolean
  /** The highest real-time priority that this process may take without privileges. */
  readonly realtimeLimit: number | undefined
  readonly processors: {
    readonly count: number
    /** Shares of CPU time, 0 to 1: in use, and taken by the hypervisor. */
    readonly busy: number | undefined
    readonly stolen: number | undefined
  }
  /** Pressure: the share of the time in which some process waited for the resource. */
  readonly waited: Readonly<Record<'cpu' | 'memory' | 'io', number | undefined>>
  readonly memory: {
    readonly usedBytes: number
    /** The cgroup's limit or `memoryLimitBytes`, or else the host's memory. */
    readonly mostBytes: number
    readonly swappedBytes: number | undefined
  }
  /** The Node.js version. */
  readonly node: string
}

/** Cumulative since boot. */
interface SystemCounters {
  /** CPU time of all processors. */
  readonly ticks: { readonly all: number; readonly idle: number; readonly stolen: number }
  /** Microseconds of pressure on CPU, memory and I/O, in this order. */
  readonly pressure: readonly (number | undefined)[]
}

/** Measures for `forMs`, or until `signal` aborts. */
export async function measureHost(
  member: ServedMember,
  clock: ClockPort,
  forMs: Millis,
  signal: AbortSignal,
): Promise<HostStatus> {
  const startedAt = clock.now()
  const before = { heartbeats: member.beatStatistics(), system: readSystemCounters() }
  const loop = monitorEventLoopDelay({ resolution: loopResolutionMs })
  loop.enable()
  await sleep(clock, forMs, signal)
  loop.disable()
  const tookMs = elapsed(startedAt, clock.now())
  const { isRealtime, silence, lateness, links } = member.beatStatistics(before.heartbeats)
  const status = member.status()
  const stallMs = (nanos: number) => Math.max(0, nanos / 1e6 - loopResolutionMs)
  const swappedKb = readNumber('/proc/self/status', /^VmSwap:\s+(\d+) kB/m)
  return {
    pair: status.pair,
    member: status.member,
    at: clock.wall(),
    tookMs,
    links: links.map(({ udp, tcp, roundTrip }) => ({
      udp: pathOf(udp),
      tcp: pathOf(tcp),
      roundTripMs: spansOf(roundTrip),
    })),
    silenceMs: spansOf(silence),
    latenessMs: spansOf(lateness),
    loopMs: {
      count: loop.count,
      p50: stallMs(loop.percentile(50)),
      p99: stallMs(loop.percentile(99)),
      max: stallMs(loop.max),
    },
    isRealtime,
    realtimeLimit: readNumber('/proc/self/limits', /^Max realtime priority +(\d+)/m),
    ...systemUsage(before.system, readSystemCounters(), tookMs),
    memory: {
      usedBytes: residentBytes(),
      mostBytes: Math.min(memoryLimit(), status.resources?.memoryBytes.limit ?? Infinity),
      swappedBytes: swappedKb === undefined ? undefined : swappedKb * 1_024,
    },
    node: process.versions.node,
  }
}

function sleep(clock: ClockPort, ms: Millis, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const timer = clock.setTimer(ms, resolve)
    signal.addEventListener('abort', () => {
      timer.clear()
      resolve()
    })
  })
}

function pathOf({ sent, heard, lost, jitter }: PathStatistics): PathStatus {
  return { sent, heard, lost, jitterMs: spansOf(jitter) }
}

function spansOf({ count, p50Ms, p99Ms, maxMs }: Histogram): Spans {
  return { count, p50: p50Ms, p99: p99Ms, max: maxMs }
}

function readSystemCounters(): SystemCounters {
  const [line = ''] = readText('/proc/stat').split('\n', 1)
  const [, ...ticks] = line.split(/\s+/).map(Number)
  // The guest columns that follow are already included in `user` and `nice`.
  const [user = 0, nice = 0, system = 0, idle = 0, disk = 0, irq = 0, soft = 0, stolen = 0] = ticks
  const all = user + nice + system + idle + disk + irq + soft + stolen
  const pressure = ['cpu', 'memory', 'io'].map((name) =>
    readNumber(`/proc/pressure/${name}`, /^some .*\btotal=(\d+)/m),
  )
  return { ticks: { all, idle: idle + disk, stolen }, pressure }
}

function systemUsage(
  before: SystemCounters,
  after: SystemCounters,
  tookMs: number,
): Pick<HostStatus, 'processors' | 'waited'> {
  const ticks = after.ticks.all - before.ticks.all
  const share = (part: number) => (ticks > 0 ? part / ticks : undefined)
  const [cpu, memory, io] = after.pressure.map((end, index) => {
    const start = before.pressure[index]
    if (end === undefined || start === undefined) return undefined
    return Math.min(1, (end - start) / (1_000 * Math.max(1, tookMs)))
  })
  return {
    processors: {
      count: availableParallelism(),
      busy: share(ticks - (after.ticks.idle - before.ticks.idle)),
      stolen: share(after.ticks.stolen - before.ticks.stolen),
    },
    waited: { cpu, memory, io },
  }
}

/** The resident set size; its peak where /proc cannot be read. */
function residentBytes(): number {
  return attempt(() => process.memoryUsage.rss()) ?? process.resourceUsage().maxRSS * 1_024
}

/** The first capture group of `pattern` in a file; undefined if there is no match. */
function readNumber(path: string, pattern: RegExp): number | undefined {
  const digits = pattern.exec(readText(path))?.[1]
  return digits === undefined ? undefined : Number(digits)
}

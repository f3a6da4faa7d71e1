/**
 * How the beats of a member and the host under it fare for a while: measured when somebody asks,
 * and only then.
 */

import { existsSync, readFileSync } from 'node:fs'
import { availableParallelism, totalmem } from 'node:os'
import { join } from 'node:path'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import type { ClockPort } from '../ports/clock.js'
import { elapsed, type MemberId, type Millis } from '../util/branded.js'
import type { Served } from './status.js'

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
export interface PathStatus {
  readonly sent: number
  readonly heard: number
  readonly lost: number
  /** By how much a beat came earlier or later than the one before it lets expect. */
  readonly jitterMs: Spans
}

export interface HostStatus extends SystemStatus {
  readonly pair: string
  readonly member: MemberId
  /** By the wall clock of this host, when it was over. */
  readonly at: number
  readonly tookMs: number
  readonly links: readonly {
    readonly udp: PathStatus
    readonly tcp: PathStatus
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
): Promise<HostStatus> {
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

function linkOf({ udp, tcp, roundTrip }: Link): HostStatus['links'][number] {
  return { udp: pathOf(udp), tcp: pathOf(tcp), roundTripMs: spansOf(roundTrip) }
}

function pathOf({ sent, heard, lost, jitter }: Link['udp']): PathStatus {
  return { sent, heard, lost, jitterMs: spansOf(jitter) }
}

function spansOf({ count, p50Ms, p99Ms, maxMs }: Beats['silence']): Spans {
  return { count, p50: p50Ms, p99: p99Ms, max: maxMs }
}

function kilobytes(number: number | undefined): number | undefined {
  return number === undefined ? undefined : number * 1_024
}

/* MERGED system.ts:
 * What the operating system counts of a host: how its processors are used, and how long somebody
 * has waited for them, for memory and for disks. Linux tells it in /proc; where a system does not,
 * or a container hides it, it is undefined.
 */

const resources = ['cpu', 'memory', 'io'] as const

/** As the system has counted since its start. */
export interface SystemCounts {
  /** Time of all processors in ticks: all, without work, and taken by the host of this one. */
  readonly ticks: { readonly all: number; readonly idle: number; readonly stolen: number }
  /** For how many µs some process has waited for each, in the order of `resources`. */
  readonly waited: readonly (number | undefined)[]
}

export interface SystemStatus {
  readonly processors: {
    readonly count: number
    /** Shares of their time: at work; and taken away by the host of a virtual machine. */
    readonly busy: number | undefined
    readonly stolen: number | undefined
  }
  /** The share of the time for which some process had to wait for it. */
  readonly waited: Readonly<Record<(typeof resources)[number], number | undefined>>
}

export function systemCounts(): SystemCounts {
  const [line = ''] = textOf('/proc/stat').split('\n', 1)
  const [, ...ticks] = line.split(/\s+/).map(Number)
  // What guests of this host have used stands behind these, and in them.
  const [user = 0, nice = 0, system = 0, idle = 0, disk = 0, irq = 0, soft = 0, stolen = 0] = ticks
  const all = user + nice + system + idle + disk + irq + soft + stolen
  const waited = resources.map((name) =>
    numberIn(`/proc/pressure/${name}`, /^some .*\btotal=(\d+)/m),
  )
  return { ticks: { all, idle: idle + disk, stolen }, waited }
}

/** What came between two looks that are `tookMs` apart. */
export function systemBetween(
  before: SystemCounts,
  after: SystemCounts,
  tookMs: number,
): SystemStatus {
  const ticks = after.ticks.all - before.ticks.all
  const share = (of: number) => (ticks > 0 ? of / ticks : undefined)
  const [cpu, memory, io] = after.waited.map((now, index) => {
    const then = before.waited[index]
    if (now === undefined || then === undefined) return undefined
    return Math.min(1, (now - then) / (1_000 * Math.max(1, tookMs)))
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
export function residentBytes(): number {
  try {
    return process.memoryUsage.rss()
  } catch {
    return process.resourceUsage().maxRSS * 1_024
  }
}

/**
 * Bytes that this process may use: the host's memory, or the lowest limit of its cgroup (v1 or v2)
 * and of that one's ancestors, which `process.constrainedMemory()` ignores.
 */
export function memoryLimit(
  root: string = '/sys/fs/cgroup',
  membership: string = textOf('/proc/self/cgroup'),
): number {
  const v1 = cgroupFolders(
    join(root, 'memory'),
    /^\d+:[^:]*\bmemory\b[^:]*:(.*)/m.exec(membership)?.[1],
  )
  const v2 = cgroupFolders(root, /^0::(.*)/m.exec(membership)?.[1])
  const limits = [
    process.constrainedMemory(),
    ...v1.map((folder) => numberIn(join(folder, 'memory.limit_in_bytes'), /^(\d+)/)),
    ...v1.map((folder) =>
      numberIn(join(folder, 'memory.stat'), /^hierarchical_memory_limit (\d+)/m),
    ),
    ...v2.map((folder) => numberIn(join(folder, 'memory.max'), /^(\d+)/)),
  ]
  return Math.min(totalmem(), ...limits.map((limit) => limit || Infinity))
}

/** The folders of a cgroup and its ancestors, as in native/base/free_memory_linux.cpp. */
function cgroupFolders(mount: string, path: string | undefined): readonly string[] {
  if (path === undefined) return []
  const names = path.split('/').filter(Boolean)
  // A container without a cgroup namespace is shown the host's path, but mounts only a subtree.
  while (names.length > 0 && !existsSync(join(mount, ...names))) names.shift()
  return [mount, ...names.map((_, index) => join(mount, ...names.slice(0, index + 1)))]
}

/** What stands in the first brackets of `pattern` in a file; undefined: it is not told. */
export function numberIn(path: string, pattern: RegExp): number | undefined {
  const found = pattern.exec(textOf(path))?.[1]
  return found === undefined ? undefined : Number(found)
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}

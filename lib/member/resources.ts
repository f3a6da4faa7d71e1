/** Warns before a member runs out of memory or timers, or stalls for so long that it counts as hung. */

import type { ProblemMessages } from '../api/problems.js'
import type { ResourceStatus } from '../api/status.js'
import { readText } from '../memory/limits.js'
import { highHeapShare, type MemorySample } from '../memory/system.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { millis } from '../util/branded.js'

const sampleEveryMs = 1_000
const highShare = 0.8
/** V8 may not know the limit, so from here on garbage is a danger too. */
const criticalShare = 0.9
/** A snapshot or a transfer raises the use for a moment. */
const minHighSamples = 3

/** A stall is measured up to one tick too short. */
const ticksPerHang = 10
const minTickMs = 20
/** An event loop that is active for less than this share of a tick skips the next. */
const idleShare = 0.1
const stallWindowMs = 600_000
const longStallShare = 0.5
/** A single long stall may be a pause of the whole host. */
const minLongStalls = 3

interface ResourceSources {
  readonly clock: ClockPort
  memory(): MemorySample
  /** An estimate of the serialized state, or 0. */
  stateBytes(): number
  /** The state is outside the heap, and its snapshots are no copies. */
  readonly hasTables?: boolean
  timers(): ResourceStatus['timers']
  hangAfterMs(): number
  /** Whether a hang would cost this member its role. */
  isInSync(): boolean
  /** The total time of the announced blocks, which do not count as stalls. */
  announcedMs(): number
  /** The total time that the event loop has waited for a processor. */
  starvedMs(): number
  /** The total time that it has waited for events. */
  idleMs?(): number
}

const plainAdvice = {
  heap: 'shrink the state',
  memory: 'which leaves little room for a snapshot; raise the memory limit or shrink the state',
}
const tableAdvice = {
  heap: 'lower the limits of replies, keys, events and effects (rows are not on the heap)',
  memory:
    'and the process may be killed at that limit; raise it, or delete rows and lower limits.tableBytes',
}

/** 0 where the kernel does not tell. */
export function readStarvedMs(): number {
  return Number(readText('/proc/thread-self/schedstat').split(' ')[1] ?? 0) / 1e6
}

export class Resources {
  readonly #sources: ResourceSources
  #timer: Timer | undefined
  #sample: MemorySample
  #sampleAt = 0
  #highSamples = 0
  /** As of the last sample or long stall. A reading costs more than the rest of a tick. */
  #starvedMs = 0
  #idleMs = 0
  /** Within the window, each stall that is longer than all later ones. */
  readonly #peaks: { readonly at: number; readonly ms: number }[] = []
  /** When the last long stalls within the window ended. */
  readonly #longStalls: number[] = []

  constructor(sources: ResourceSources) {
    this.#sources = sources
    this.#sample = sources.memory()
  }

  get status(): ResourceStatus {
    return {
      heapBytes: { ...this.#sample.heap },
      memoryBytes: { ...this.#sample.total },
      timers: this.#sources.timers(),
      stallMs: { used: this.#peaks[0]?.ms ?? 0, limit: this.#sources.hangAfterMs() },
    }
  }

  get problems(): ProblemMessages {
    const { heapBytes, memoryBytes, timers, stallMs } = this.status
    const advice = this.#sources.hasTables ? tableAdvice : plainAdvice
    return {
      ...(heapBytes.used > highHeapShare * heapBytes.limit && {
        'heap-high': `the heap holds ${megabytes(heapBytes)}, and the process ends when it is full; raise --max-old-space-size or ${advice.heap}`,
      }),
      ...(this.#highSamples >= minHighSamples && {
        'memory-high': `${megabytes(memoryBytes)} of memory are in use, ${advice.memory}`,
      }),
      ...(timers.used > highShare * timers.limit && {
        'many-timers': `${timers.used} of ${timers.limit} timers are set, and setTimer fails beyond that; raise limits.timers`,
      }),
      ...(this.#longStalls.length >= minLongStalls && {
        'loop-stalls': `the event loop has repeatedly stalled for up to ${stallMs.used} ms, and counts as hung after ${stallMs.limit} ms; shorten the work or raise hangAfterMs`,
      }),
    }
  }

  start(isIdle = false): void {
    const { clock, hangAfterMs, announcedMs, isInSync } = this.#sources
    const tickMs = Math.min(sampleEveryMs / 4, Math.max(minTickMs, hangAfterMs() / ticksPerHang))
    const waitMs = isIdle ? 2 * tickMs : tickMs
    const startedAt = clock.now()
    const announced = announcedMs()
    const wasInSync = isInSync()
    this.#timer = clock.setTimer(
      millis(waitMs),
      () => {
        const now = clock.now()
        const activeMs = now - startedAt - this.#takeIdleMs()
        // The skipped tick may have fallen into a stall.
        const lateMs = Math.max(now - startedAt - waitMs, activeMs - tickMs)
        const stalledMs = wasInSync ? lateMs - (announcedMs() - announced) : 0
        this.#addStall(now, Math.max(0, Math.round(stalledMs)))
        if (now >= this.#sampleAt) this.#sampleMemory(now)
        this.start(activeMs < idleShare * waitMs)
      },
      'periodic',
    )
  }

  close(): void {
    this.#timer?.clear()
  }

  #addStall(now: number, ms: number): void {
    const since = now - stallWindowMs
    const peaks = this.#peaks
    while ((peaks[0]?.at ?? now) <= since) peaks.shift()
    while ((peaks.at(-1)?.ms ?? Infinity) <= ms) peaks.pop()
    peaks.push({ at: now, ms })
    const longMs = longStallShare * this.#sources.hangAfterMs()
    // A busy host shows in the longest stall, but is no lasting problem of this member.
    const long = this.#longStalls
    if (ms > longMs && ms - this.#takeStarvedMs() > longMs) long.push(now)
    while (long.length > minLongStalls || (long[0] ?? now) <= since) long.shift()
  }

  #takeIdleMs(): number {
    const before = this.#idleMs
    this.#idleMs = this.#sources.idleMs?.() ?? 0
    return this.#idleMs - before
  }

  #takeStarvedMs(): number {
    const before = this.#starvedMs
    this.#starvedMs = this.#sources.starvedMs()
    return this.#starvedMs - before
  }

  #sampleMemory(now: number): void {
    this.#sample = this.#sources.memory()
    this.#sampleAt = now + sampleEveryMs
    this.#takeStarvedMs()
    const { total, heap, dataBytes } = this.#sample
    const snapshotBytes = Math.min(dataBytes, this.#sources.stateBytes())
    // The estimate stands for the state's buffers, and for its growth since the last collection.
    // Other buffers count as garbage, because that of a snapshot outlives the collection it causes.
    const garbageBytes = dataBytes - Math.max(heap.used, snapshotBytes)
    const isHigh =
      total.used - garbageBytes + snapshotBytes > highShare * total.limit ||
      total.used > criticalShare * total.limit
    this.#highSamples = isHigh ? this.#highSamples + 1 : 0
  }
}

function megabytes({ used, limit }: ResourceStatus['heapBytes']): string {
  return `${Math.round(used / 1e6)} of ${Math.round(limit / 1e6)} MB`
}

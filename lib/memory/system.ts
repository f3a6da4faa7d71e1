/** Measures this process's memory against its limits (docs/MEMORY.md). */

import type { ChildProcess } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { totalmem } from 'node:os'
import { constants, PerformanceObserver } from 'node:perf_hooks'
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import type { Usage } from '../api/status.js'
import type { MemoryPort, MemoryRoom } from '../ports/memory.js'
import { oldGenerationLimit } from '../server/inspect/heap-guard.js'
import { attempt } from '../util/attempt.js'
import { cgroupUsages, hostFreeBytes, processBytes } from './limits.js'

/** V8 collects at the latest halfway to its limit, so a growing heap is seen above this in time. */
export const highHeapShare = 0.7
/** The rest of a limit is for the kernel, the code, and what is allocated between two checks. */
const usableShare = 0.95
/** A process without a limit rarely gets one, and looking for it is most of a sample's cost. */
const samplesPerSearch = 10

export interface MemorySample {
  /** What has survived the last full garbage collection. */
  readonly heap: Usage
  /** Under the limit that leaves the least room, without the compaction process. */
  readonly total: Usage
  /** The heap and all buffers, including garbage. */
  readonly dataBytes: number
}

let heapLimit: number | undefined

/** Garbage counts as used. */
export function isHeapHigh(): boolean {
  const { heap_size_limit: total, used_heap_size: used } = getHeapStatistics()
  heapLimit ??= oldGenerationLimit(total)
  return used > highHeapShare * heapLimit
}

export class SystemMemory implements MemoryPort {
  readonly #limitBytes: number
  readonly #heapLimit = oldGenerationLimit(getHeapStatistics().heap_size_limit)
  readonly #children = new Set<number>()
  readonly #collections = new PerformanceObserver((list) => {
    const kinds = list.getEntries().map((entry) => Object(Reflect.get(entry, 'detail')).kind)
    if (kinds.includes(constants.NODE_PERFORMANCE_GC_MAJOR))
      this.#liveHeapBytes = measureData().heapBytes
  })
  #liveHeapBytes = measureData().heapBytes
  /** The limited cgroups at the last sample. */
  #groups: readonly Usage[] = []
  #samples = 0

  /** `limitBytes` applies in addition to the limits of the cgroup. */
  constructor(limitBytes: number | undefined) {
    this.#limitBytes = Math.min(limitBytes ?? Infinity, totalmem())
  }

  start(): void {
    this.#collections.observe({ type: 'gc' })
  }

  close(): void {
    this.#collections.disconnect()
  }

  /** Counts its memory, and asks the kernel to kill it rather than this process. */
  addChild(child: ChildProcess): void {
    const { pid } = child
    if (pid === undefined) return
    attempt(() => writeFileSync(`/proc/${pid}/oom_score_adj`, '1000'))
    this.#children.add(pid)
    child.once('exit', () => this.#children.delete(pid))
  }

  room(): MemoryRoom {
    const { heapBytes, dataBytes } = measureData()
    const { used, limit } = this.#tightest(this.#childBytes, cgroupUsages())
    return {
      freeBytes: Math.min(usableShare * limit - used, hostFreeBytes()),
      freeHeapBytes: highHeapShare * this.#heapLimit - heapBytes,
      heapBytes,
      // Buffers that were never written take no memory.
      dataBytes: Math.min(dataBytes, used),
    }
  }

  sample(): MemorySample {
    const { heapBytes, dataBytes } = measureData()
    const childBytes = this.#childBytes
    if (this.#samples++ % samplesPerSearch === 0 || this.#groups.length > 0)
      this.#groups = cgroupUsages()
    const { used, limit } = this.#tightest(childBytes, this.#groups)
    return {
      heap: { used: Math.min(heapBytes, this.#liveHeapBytes), limit: Math.round(this.#heapLimit) },
      total: { used: used - childBytes, limit },
      dataBytes,
    }
  }

  collect(): void {
    collector ??= Reflect.get(Object(globalThis), 'gc') ?? exposeCollector()
    collector?.()
    // Buffers are freed in the background, which the next collection waits for.
    collector?.({ type: 'minor' })
    this.#liveHeapBytes = measureData().heapBytes
  }

  get #childBytes(): number {
    return [...this.#children].reduce((sum, pid) => sum + processBytes(pid), 0)
  }

  #tightest(childBytes: number, groups: readonly Usage[]): Usage {
    const own = childBytes + (processBytes('self') || attempt(process.memoryUsage.rss) || 0)
    let tightest = { used: own, limit: this.#limitBytes }
    for (const group of groups) {
      const used = Math.max(own, group.used)
      if (group.limit - used < tightest.limit - tightest.used) tightest = { ...group, used }
    }
    return tightest
  }
}

type Collector = (options?: { readonly type: 'minor' }) => void

let collector: Collector | undefined

/** Node.js has no other synchronous way to start a collection. */
function exposeCollector(): Collector | undefined {
  setFlagsFromString('--expose-gc')
  const gc: Collector | undefined = runInNewContext('globalThis.gc')
  setFlagsFromString('--no-expose-gc')
  return gc
}

/** The young generation has a limit of its own, and holds mostly garbage. */
function measureData(): Pick<MemoryRoom, 'heapBytes' | 'dataBytes'> {
  const old = getHeapSpaceStatistics().filter(({ space_name }) => !space_name.startsWith('new_'))
  const { used_heap_size, external_memory } = getHeapStatistics()
  return {
    heapBytes: old.reduce((sum, { space_used_size }) => sum + space_used_size, 0),
    dataBytes: used_heap_size + external_memory,
  }
}

/** The processor time of pairs that get no calls. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Service } from '../deployed/subjects.js'
import { threadsCpuMs } from '../support/cpu.js'
import type { Part, Row, Scale } from '../support/findings.js'
import { summarize } from '../support/statistics.js'

export async function idleCpu(
  services: readonly Service[],
  { isQuick }: Scale,
  signal: AbortSignal,
): Promise<Part> {
  // V8 shrinks the heap soon after the start, upon which a standby repeats its warm-up once.
  if (!isQuick) await sleep(40_000, undefined, { signal })
  const pairs = services.map(({ name, primary, standby }) => {
    const pids = [primary.pid, standby.pid]
    return { name, pids, firstMs: threadsCpuMs(pids), usedMs: 0, samples: [] as number[] }
  })
  // A standby may repeat its warm-up every 30 s, so the samples span that long.
  for (let second = 0; second < (isQuick ? 1 : 30); second++) {
    await sleep(1_000, undefined, { signal })
    for (const pair of pairs) {
      const usedMs = threadsCpuMs(pair.pids) - pair.firstMs
      pair.samples.push(usedMs - pair.usedMs)
      pair.usedMs = usedMs
    }
  }
  return {
    rows: pairs.map(({ name, samples }): Row => {
      return { subject: name, case: 'idle, CPU per second', unit: 'ms', ...summarize(samples) }
    }),
    targets: [],
  }
}

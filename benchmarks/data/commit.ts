/**
 * `commit`: the time until both members hold an input, with one input in flight.
 *
 * The floor is a bare round trip between two Node.js processes on the same CPUs. Blocks of all
 * subjects alternate, so that other activity on the machine affects them equally.
 */

import { atMost, type Benchmark, countOf, type Findings, type Scale } from '../support/findings.js'
import { secret } from '../support/orders.js'
import { median, summarize } from '../support/statistics.js'
import { pairedRatio, type Subjects, withSubjects } from './subjects.js'

const bytes = 256
const blockCount = 500
/** Warm-up, long enough for the JIT compiler to optimize every function. */
const warmBlocks = 20
const usualCount = 20_000

async function measure(scale: Scale, open: Subjects, signal: AbortSignal): Promise<Findings> {
  const starts = [
    ['TLS', 'hotpair', await open.pair({ isSilent: true, secret })],
    ['TLS', 'bare round trip', await open.plain({ isTls: true })],
    ['TCP', 'hotpair', await open.pair({ isSilent: true })],
    ['TCP', 'bare round trip', await open.plain({ isTls: false })],
  ] as const
  const parts = starts.map(([name, subject, child]) => {
    return { name, subject, child, blocks: [] as number[][] }
  })
  const total = countOf(scale, usualCount, 400)
  const count = Math.min(blockCount, total)
  for (let block = -warmBlocks; block < total / count; block++) {
    for (const { child, blocks } of parts) {
      signal.throwIfAborted()
      const values = await child.ask<Float64Array>('ping', { count, bytes, depth: 1 })
      if (block >= 0) blocks.push([...values])
    }
  }
  const [tls = [], bareTls = [], tcp = [], bareTcp = []] = parts.map(({ blocks }) =>
    blocks.map(median),
  )
  return {
    rows: parts.map(({ name, subject, blocks }) => {
      return { subject, case: `256 B, ${name}`, unit: 'µs', ...summarize(blocks.flat()) }
    }),
    targets: [
      atMost('TLS: commit / bare round trip, p50', pairedRatio(tls, bareTls), 1.3),
      atMost('TCP: commit / bare round trip, p50', pairedRatio(tcp, bareTcp), 1.5),
    ],
    skipped: [],
    notes: [],
  }
}

export const commit: Benchmark = {
  name: 'commit',
  what: 'latency of one input until both members have it',
  run: (scale, signal) => withSubjects((open) => measure(scale, open, signal)),
}

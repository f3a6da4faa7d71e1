/**
 * What two quiet hosts on one switch measure in ten minutes, with changes.
 */

import type { Examined, Hosts } from '#lib/cli/commands/doctor-analysis.js'
import type { Spans } from '#lib/operator/host-stats.js'
import { night } from './statuses.js'

export const spans = (max: number, count = 6_000): Spans => ({ count, p50: 0.2, p99: 0.3, max })

const path = { sent: 6_000, heard: 6_000, lost: 0, jitterMs: spans(0.4) }

const quiet: Examined = {
  pair: 'line-4',
  member: 'a',
  at: night,
  aheadMs: 0,
  tookMs: 599_999.5,
  links: [{ udp: path, tcp: path, roundTripMs: spans(0.6) }],
  silenceMs: spans(100.4),
  latenessMs: spans(0.2),
  loopMs: spans(12, 59_000),
  isRealtime: true,
  realtimeLimit: 1,
  processors: { count: 2, busy: 0.34, stolen: 0.001 },
  waited: { cpu: 0.031, memory: 0, io: undefined },
  memory: { usedBytes: 91_869_184, mostBytes: 25_276_137_472, swappedBytes: 0 },
  node: '20.20.2',
}

export function hostsOf(a: Partial<Examined> = {}, b: Partial<Examined> = {}): Hosts {
  return { a: { ...quiet, ...a }, b: { ...quiet, member: 'b', ...b } }
}

/** A link by which `lost` of 6,000 beats were lost by UDP. */
export function linkOf(lost: number, jitter: number, trip: number): Examined['links'][number] {
  const udp = { ...path, heard: path.sent - lost, lost, jitterMs: spans(jitter) }
  // What was lost comes again, after the system has waited for it.
  const tcp = { ...path, jitterMs: spans(lost > 0 ? 240 : jitter) }
  return { udp, tcp, roundTripMs: { ...spans(8 * trip), p50: trip } }
}

export const deafLink: Examined['links'][number] = {
  udp: { ...path, heard: 0, jitterMs: spans(0, 0) },
  tcp: { ...path, heard: 0, jitterMs: spans(0, 0) },
  roundTripMs: spans(0, 0),
}

/** Measurements of two idle hosts on one switch over ten minutes. */

import type { Hosts, MeasuredHost } from '#lib/cli/commands/doctor-analysis.js'
import type { Spans } from '#lib/operator/host-stats.js'
import { night } from './statuses.js'

export const spans = (max: number, count = 6_000): Spans => ({ count, p50: 0.2, p99: 0.3, max })

const path = { sent: 6_000, heard: 6_000, lost: 0, jitterMs: spans(0.4) }

const quiet: MeasuredHost = {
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

export function hostsOf(a: Partial<MeasuredHost> = {}, b: Partial<MeasuredHost> = {}): Hosts {
  return { a: { ...quiet, ...a }, b: { ...quiet, member: 'b', ...b } }
}

/** A link on which `lost` of 6,000 UDP heartbeats were lost. */
export function linkOf(lost: number, jitter: number, trip: number): MeasuredHost['links'][number] {
  const udp = { ...path, heard: path.sent - lost, lost, jitterMs: spans(jitter) }
  // TCP retransmits a lost heartbeat after a timeout.
  const tcp = { ...path, jitterMs: spans(lost > 0 ? 240 : jitter) }
  return { udp, tcp, roundTripMs: { ...spans(8 * trip), p50: trip } }
}

export const deadLink: MeasuredHost['links'][number] = {
  udp: { ...path, heard: 0, jitterMs: spans(0, 0) },
  tcp: { ...path, heard: 0, jitterMs: spans(0, 0) },
  roundTripMs: spans(0, 0),
}

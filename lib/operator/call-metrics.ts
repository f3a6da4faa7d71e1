/**
 * The metrics of each command and query, in Prometheus's text format. prom-client cannot fill a
 * histogram from counts, and would block the event loop for a service with many commands.
 */

import type { CallStatus } from '../api/service-status.js'
import type { MemberStatus } from './status.js'

const histogram = 'hotpair_service_call_duration_seconds'

const counters = [
  ['hotpair_service_calls_total', 'Calls that this member has answered', 'count'],
  ['hotpair_service_call_errors_total', 'Calls that it has answered with an error', 'errors'],
] as const

export function callMetrics({ pair, member, service }: MemberStatus): string {
  if (service === undefined) return ''
  const common = `pair=${quote(pair)},member="${member}"`
  const series = service.calls.map((call) => ({
    call,
    labels: `kind="${call.kind}",name=${quote(call.name)},${common}`,
  }))
  const bounds = [...service.latencyBoundsMs.map((ms) => String(ms / 1_000)), '+Inf']
  return [
    ...counters.flatMap(([name, help, field]) => [
      heading(name, { help, type: 'counter' }),
      ...series.map(({ call, labels }) => `${name}{${labels}} ${call[field]}\n`),
    ]),
    heading(histogram, { help: 'Time from submitting a call to its answer', type: 'histogram' }),
    // Counters start at 0 for `increase()`, but a histogram has too many series for an unused name.
    ...series.map(({ call, labels }) => (call.count > 0 ? histogramOf(call, labels, bounds) : '')),
  ].join('')
}

function histogramOf(call: CallStatus, labels: string, bounds: readonly string[]): string {
  const { latencyCounts, count, totalMs } = call
  return [
    ...bounds.map(
      (bound, at) => `${histogram}_bucket{le="${bound}",${labels}} ${latencyCounts[at] ?? count}\n`,
    ),
    `${histogram}_sum{${labels}} ${totalMs / 1_000}\n`,
    `${histogram}_count{${labels}} ${count}\n`,
  ].join('')
}

export function heading(name: string, { help, type }: Record<'help' | 'type', string>): string {
  return `\n# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`
}

export function quote(value: string): string {
  return `"${value.replace(/["\\]/g, '\\$&').replaceAll('\n', '\\n')}"`
}

/** `hotpair doctor`: has both members measure their heartbeats and hosts; prints a diagnosis. */

import { reasonOf } from '../../api/errors.js'
import type { Spans } from '../../operator/host-stats.js'
import { isSeen, type PairStatus, type UnreachableStatus } from '../../operator/status.js'
import { count, duration, percent, size } from '../../operator/text/format.js'
import type { HeartbeatTiming } from '../../ports/heartbeat.js'
import { systemClock } from '../../runtime/clock.js'
import { type MemberId, peerOf } from '../../util/branded.js'
import { printableData } from '../../util/printable.js'
import { integerFlag, parseFlags, parseOrExit } from '../args.js'
import { alignColumns, alignNumbers, printJson } from '../output.js'
import {
  createClients,
  type QueryResult,
  queryFlags,
  queryPair,
  queryUsage,
  reportUnreachable,
} from '../query.js'
import { type Diagnosis, diagnose, isMeasured, type MeasuredHost } from './doctor-analysis.js'

const usage = `usage: hotpair doctor [URL [URL]] [OPTION...]

Measure the heartbeats and hosts of a running pair, check heartbeatMs, windowMs and hangAfterMs
against the results, and recommend values. Nothing is changed. Run it under peak traffic.

options:
${queryUsage}
  --seconds N        Duration of the measurement, up to 86400 (default: 30)
  --json             Print the diagnosis and all measurements as one line of JSON

examples:
  hotpair doctor
  hotpair doctor control-a control-b --seconds 3600

exit codes:
  0  the current settings are safe
  1  the settings are too tight, or a link or host has a fault
  2  invalid arguments
  3  no member is reachable`

export async function doctorCommand(args: readonly string[]): Promise<void> {
  const options = parseOrExit(() => parseOptions(args), usage)
  if (options === 'help') return console.log(usage)
  const { seconds, isJson } = options
  const { pair, clients, failures } = await queryPair(options.clients)
  if (pair === undefined) return reportUnreachable(failures)
  if (process.stderr.isTTY) process.stderr.write(`measuring for ${seconds} s\r`)
  const [a, b] = await Promise.all([
    measure('a', clients, 1_000 * seconds),
    measure('b', clients, 1_000 * seconds),
  ])
  const diagnosis = diagnose(pair.pair, currentSettings(pair), { a, b })
  if (isJson) printJson({ ...diagnosis, isWell: diagnosis.isHealthy })
  else console.log(doctorText(printableData(diagnosis)))
  process.exitCode = diagnosis.isHealthy ? 0 : 1
}

function parseOptions(args: readonly string[]) {
  const { values, positionals } = parseFlags(args, { ...queryFlags, seconds: { type: 'string' } })
  if (values.help) return 'help'
  const seconds = integerFlag('--seconds', values.seconds, { default: 30, min: 1, max: 86_400 })
  const clients = createClients(values, positionals, process.env)
  return { clients, seconds, isJson: values.json }
}

/** Queries `member` directly if possible, otherwise through its peer. */
async function measure(
  member: MemberId,
  clients: QueryResult['clients'],
  durationMs: number,
): Promise<MeasuredHost | UnreachableStatus> {
  const direct = clients.get(member)
  const client = direct ?? clients.get(peerOf(member))
  if (client === undefined) return { unseen: 'no member is reachable' }
  try {
    const host = await client.host(durationMs, { of: direct === undefined ? 'peer' : 'self' })
    return { ...host, aheadMs: host.at - systemClock.wall() }
  } catch (error) {
    return { unseen: reasonOf(error) }
  }
}

/** The values in use. Members before 0.3.0 agree on none, and pair only if theirs are equal. */
function currentSettings({ members: { a, b } }: PairStatus): HeartbeatTiming {
  const seen = [a, b].find(isSeen)
  const { heartbeatMs, windowMs, hangAfterMs } = seen?.agreed ?? seen?.settings ?? {}
  return {
    heartbeatMs: Number(heartbeatMs),
    windowMs: Number(windowMs),
    hangAfterMs: Number(hangAfterMs),
  }
}

/** The result and recommendation, followed by the measurements. */
export function doctorText(diagnosis: Diagnosis): string {
  const { pair, isHealthy, present, advice, limitedBy, wrong, slow, unusual, hosts } = diagnosis
  const measured = [hosts.a, hosts.b].filter(isMeasured)
  const [firstFault, ...otherFaults] = wrong
  const isChange = advice !== undefined && settingsText(advice) !== settingsText(present)
  return [
    isHealthy ? `OK  ${pair}: safe with ${settingsText(present)}` : `FAIL  ${pair}: ${firstFault}`,
    ...otherFaults.map((fault) => `      ${fault}`),
    ...(slow.length === 0 ? [] : [`longer than needed: ${slow.join(', ')}`]),
    ...(advice === undefined ? [] : [`recommended: ${settingsText(advice)}`]),
    ...(limitedBy === undefined ? [] : [`limiting factor: ${limitedBy}`]),
    ...(isChange ? ['to apply: edit both settings files, then restart one member at a time'] : []),
    ...(measured.length === 0
      ? []
      : ['', ...alignNumbers(measured.flatMap(timingRows)), '', ...hostTable(measured)]),
    ...(unusual.length === 0 ? [] : ['', 'warnings:', ...unusual.map((line) => `  ${line}`)]),
  ].join('\n')
}

function settingsText({ heartbeatMs, windowMs, hangAfterMs }: HeartbeatTiming): string {
  return `heartbeatMs ${heartbeatMs}, windowMs ${windowMs}, hangAfterMs ${hangAfterMs}`
}

function timingRows(host: MeasuredHost): readonly (readonly string[])[] {
  const { member, tookMs, links, silenceMs, latenessMs, loopMs } = host
  const row = (label: string, { count: samples, p50, p99, max }: Spans) => {
    return [`  ${label}`, ...[p50, p99, max].map(duration), count(samples)]
  }
  const linkRows = links.flatMap(({ udp, tcp, roundTripMs }, index) => {
    const suffix = links.length === 1 ? '' : `, link ${index + 1}`
    return [
      row(`round trip${suffix}`, roundTripMs),
      row(`UDP jitter${suffix}`, udp.jitterMs),
      row(`TCP jitter${suffix}`, tcp.jitterMs),
    ]
  })
  return [
    [`member ${member} (${duration(Math.round(tookMs))})`, 'p50', 'p99', 'max', 'samples'],
    ...linkRows,
    row('heartbeat gap', silenceMs),
    row('heartbeat thread delay', latenessMs),
    row('event loop stall', loopMs),
  ]
}

function hostTable(hosts: readonly MeasuredHost[]): readonly string[] {
  const row = (label: string, cell: (host: MeasuredHost) => string) => [label, ...hosts.map(cell)]
  const share = (value: number | undefined) => (value === undefined ? '?' : percent(value))
  return alignColumns([
    row('', ({ member }) => member),
    row('UDP loss', ({ links }) =>
      links.map(({ udp }) => `${count(udp.lost)} of ${count(udp.lost + udp.heard)}`).join(', '),
    ),
    row('real-time priority', ({ isRealtime }) => (isRealtime ? 'yes' : 'no')),
    row('CPUs', ({ processors: { count: cpus, busy, stolen } }) => {
      return `${cpus}, ${share(busy)} busy, ${share(stolen)} steal`
    }),
    row('pressure', ({ waited: { cpu, memory, io } }) => {
      return `CPU ${share(cpu)}, memory ${share(memory)}, I/O ${share(io)}`
    }),
    row('memory', ({ memory }) => `${size(memory.usedBytes)} of ${size(memory.mostBytes)}`),
    row('Node.js', ({ node }) => node),
  ])
}

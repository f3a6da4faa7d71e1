/** `hotpair status`: a summary, a table of both members, and warnings. */

import { setTimeout as sleep } from 'node:timers/promises'
import { styleText } from 'node:util'
import type { Problem } from '../../api/problems.js'
import type { ResourceStatus } from '../../api/status.js'
import type { OperatorClient } from '../../operator/client.js'
import {
  isSeen,
  type MemberStatus,
  type PairStatus,
  type UnreachableStatus,
} from '../../operator/status.js'
import {
  archiveText,
  count,
  counted,
  dayAndTime,
  duration,
  size,
  storageText,
} from '../../operator/text/format.js'
import { summarizeService, usageText } from '../../operator/text/service.js'
import { peerOf } from '../../util/branded.js'
import { printable, printableData } from '../../util/printable.js'
import { parseFlags, parseOrExit } from '../args.js'
import { alignColumns, exitOnClosedOutput } from '../output.js'
import {
  type PartitionState,
  partitionsJson,
  partitionsText,
  queryPartitions,
  worstState,
} from '../partitions-status.js'
import {
  type AllPartitions,
  allPartitions,
  createClients,
  type QueryResult,
  queryFlags,
  queryPair,
  queryUsage,
  summarize,
  unreachableExitCode,
  unreachableText,
} from '../query.js'
import { serviceLines, serviceWarnings } from '../service-status.js'

const usage = `usage: hotpair status [URL [URL]] [OPTION...]

Show which member is primary and whether the standby can take over. One endpoint is enough, because
each member queries its peer. Name both to get a reply when one is down.

With a partitions file, show all partitions; the worst one decides the exit code.

options:
${queryUsage}
  --watch            Refresh every second until interrupted
  --json             Print one line of JSON with the full status of both members

examples:
  hotpair status
  hotpair status control-a:7480 control-b:7480
  hotpair status --config a.jsonc >/dev/null || send-alert

exit codes:
  0  the pair is ready for a failover
  1  the pair is at risk, down or split
  2  invalid arguments
  3  no member is reachable`

const watchIntervalMs = 1_000
const clearScreen = '\x1b[H\x1b[J'

/** Share of a queue's limit above which to warn: throttling is near. */
const maxQueueUsage = 0.5
/** Share of the last minute's heartbeats. One loss is harmless; a burst looks like a failure. */
const maxHeartbeatLoss = 0.01
/** Two weeks, which leaves time to renew a certificate. */
const expiryWarningMs = 1_209_600_000
const maxLoopStallMs = 100
const maxListedCalls = 5

/** Colour only repeats what the label says. */
const labels: Readonly<Record<PartitionState, readonly [string, 'green' | 'yellow' | 'red']>> = {
  ok: ['OK', 'green'],
  'at-risk': ['AT RISK', 'yellow'],
  down: ['DOWN', 'red'],
  split: ['SPLIT', 'red'],
  unreachable: ['UNREACHABLE', 'red'],
}

type Row = readonly [label: string, cell: (status: MemberStatus) => string]

const rows: readonly Row[] = [
  ['role', ({ role, mode, phase = mode }) => (phase === undefined ? role : `${role}, ${phase}`)],
  ['time in role', ({ at, since }) => (since === undefined ? 'unknown' : duration(at - since))],
  ['epoch', ({ epoch }) => String(epoch)],
  ['last frame', ({ counts }) => count(counts.frameNo)],
  ['lag', ({ counts }) => backlogCell(counts.lag, counts.lagMs)],
  ['unacknowledged', ({ counts }) => backlogCell(counts.unacknowledged, counts.unacknowledgedMs)],
  ['outbox', ({ counts }) => `${counted(counts.unsent, 'output')}, ${size(counts.outboxBytes)}`],
  ['peer heartbeat', heartbeatCell],
  ['data link', ({ isLinked }) => (isLinked ? 'up' : 'down')],
  ['arbiter', arbiterCell],
  ['pid', ({ unit }) => (unit.place === 'embedded' ? `${unit.pid}` : `unit ${unit.pid}`)],
]

const resourceRows = [
  resourceRow('heap', 'heapBytes', size),
  resourceRow('memory', 'memoryBytes', size),
  resourceRow('timers', 'timers', count),
  resourceRow('longest stall', 'stallMs', duration),
]

function resourceRow(label: string, name: keyof ResourceStatus, format: typeof size): Row {
  return [label, ({ resources }) => (resources ? usageText(resources[name], format) : 'unknown')]
}

/** With `--watch`, resolves only if a member rejects the token. */
export async function statusCommand(args: readonly string[]): Promise<void> {
  const options = parseOrExit(() => parseOptions(args), usage)
  if (options === 'help') return console.log(usage)
  const { target, isWatching, isJson } = options
  exitOnClosedOutput()
  const isTerminal = process.stdout.isTTY === true
  const style = { isJson, hasColour: isTerminal && !process.env['NO_COLOR'] }
  for (;;) {
    const { output, exitCode, isUnauthorized } = await ('layout' in target
      ? partitionsReport(target, style)
      : pairReport(target, style))
    process.exitCode = exitCode
    // JSON goes to standard output even if no member replied.
    const isError = exitCode === unreachableExitCode && !isJson
    if (!isWatching || isUnauthorized) return isError ? console.error(output) : console.log(output)
    console.log(isTerminal && !isJson ? `${clearScreen}${output}` : output)
    await sleep(watchIntervalMs)
  }
}

interface Style {
  readonly isJson: boolean
  readonly hasColour: boolean
}

async function pairReport(clients: readonly OperatorClient[], { isJson, hasColour }: Style) {
  const result = await queryPair(clients)
  return {
    output: isJson ? renderJson(result) : renderText(result, hasColour),
    exitCode: exitCodeOf(result.pair?.outlook.state ?? 'unreachable'),
    isUnauthorized: result.isUnauthorized,
  }
}

async function partitionsReport(target: AllPartitions, { isJson, hasColour }: Style) {
  const { layout } = target
  const results = await queryPartitions(target)
  const label = (state: PartitionState, isHeading: boolean) =>
    labelOf(state, hasColour && isHeading)
  return {
    output: isJson ? partitionsJson(layout, results) : partitionsText(layout, results, label),
    exitCode: exitCodeOf(worstState(results)),
    isUnauthorized: results.some(({ isUnauthorized }) => isUnauthorized),
  }
}

function labelOf(state: PartitionState, hasColour: boolean): string {
  const [plain, colour] = labels[state]
  return hasColour ? styleText(['bold', colour], plain) : plain
}

function parseOptions(args: readonly string[]) {
  const { values, positionals } = parseFlags(args, {
    ...queryFlags,
    watch: { type: 'boolean', default: false },
  })
  if (values.help) return 'help'
  const target =
    allPartitions(values, positionals, process.env) ??
    createClients(values, positionals, process.env)
  return { target, isWatching: values.watch, isJson: values.json }
}

function exitCodeOf(state: PartitionState): number {
  if (state === 'unreachable') return unreachableExitCode
  return state === 'ok' ? 0 : 1
}

function renderJson({ pair, failures }: QueryResult): string {
  return printable(JSON.stringify({ ...(pair && summarize(pair)), ...pair, failures }))
}

function renderText({ pair, failures }: QueryResult, hasColour: boolean): string {
  if (pair === undefined) return unreachableText(failures)
  return statusText(printableData(pair), { failures: failures.map(printable), hasColour })
}

/** The report without a final newline. The caller escapes `pair` and `failures`. */
export function statusText(
  pair: PairStatus,
  { failures, hasColour }: { readonly failures: readonly string[]; readonly hasColour: boolean },
): string {
  const { state, answer, because, reign: promotion } = summarize(pair)
  const label = labelOf(state, hasColour)
  const service = summarizeService(pair, maxListedCalls)
  const warnings = [...new Set([...pairWarnings(pair), ...failures])]
  return [
    `${label}  ${pair.pair}: ${answer}${because === undefined ? '' : `: ${because}`}`,
    ...(promotion === undefined ? [] : [promotion]),
    '',
    ...table(pair),
    ...(service === undefined ? [] : serviceLines(service)),
    ...(warnings.length === 0 ? [] : ['', 'warnings:', ...warnings.map((line) => `  ${line}`)]),
  ].join('\n')
}

function table({ members: { a, b } }: PairStatus): readonly string[] {
  const links = Math.max(...[a, b].map((status) => (isSeen(status) ? status.links.length : 0)))
  const linkRows = Array.from({ length: links }, (_, index): Row => {
    return [links === 1 ? 'link' : `link ${index + 1}`, (status) => linkCell(status, index)]
  })
  if ([a, b].some((status) => isSeen(status) && status.dataLink))
    linkRows.push(['transport', ({ dataLink }) => dataLink ?? 'unknown'])
  const hasStorage = [a, b].some((status) => isSeen(status) && status.storage !== undefined)
  const storageRows: Row[] = hasStorage ? [['storage', ({ storage }) => storageText(storage)]] : []
  if ([a, b].some((status) => isSeen(status) && status.storage?.archive))
    storageRows.push(['archive', ({ storage }) => archiveText(storage)])
  const hasResources = [a, b].some((status) => isSeen(status) && status.resources !== undefined)
  const body = [...rows, ...storageRows, ...(hasResources ? resourceRows : []), ...linkRows].map(
    ([label, cell]) => [label, ...[a, b].map((status) => (isSeen(status) ? cell(status) : '?'))],
  )
  return alignColumns([['', 'a', 'b'], ...body])
}

function backlogCell(frames: number, ms: number): string {
  return `${counted(frames, 'frame')}${frames === 0 ? '' : `, ${duration(ms)}`}`
}

function heartbeatCell({ peer }: MemberStatus): string {
  if (peer === undefined) return 'never'
  return peer.condition === 'alive' ? `${duration(peer.silentMs)} ago` : peer.condition
}

function arbiterCell({ arbiter, problems }: MemberStatus): string {
  if (arbiter === undefined) return 'none'
  if (!arbiter.isReachable) return 'unreachable'
  if (problems?.some(({ kind }) => kind === 'arbiter-unwritable')) return 'cannot write'
  return arbiter.isRecordLost ? 'record lost' : 'reachable'
}

function linkCell({ links }: MemberStatus, index: number): string {
  const link = links[index]
  if (link === undefined) return 'none'
  const { heard: received, lost, roundTripMs } = link
  if (received === 0) return 'no heartbeats'
  return `rtt ${duration(roundTripMs.p50)}, lost ${count(lost)} of ${count(lost + received)}`
}

function pairWarnings({ members, outlook }: PairStatus): readonly string[] {
  const { a, b } = members
  const seen = [a, b].filter(isSeen)
  const missing = (['a', 'b'] as const).flatMap((id) => {
    const status = members[id]
    if (isSeen(status)) return []
    return [`no status from ${id}: ${status.unseen}${peerView(members[peerOf(id)])}`]
  })
  const isShownElsewhere = ({ kind, message }: Problem) =>
    kind === 'settings-differ'
      ? seen.length === 2
      : ['results-differ', 'standby-unusable'].includes(kind) && outlook.because.includes(message)
  // A member also lists its peer's problems. Those are used only if the peer did not reply.
  const problems = seen
    .flatMap(({ member: reporter, problems = [] }) =>
      problems.filter(({ member }) => member === reporter || !isSeen(members[member])),
    )
    .filter((problem) => !isShownElsewhere(problem))
    .map(({ member, message }) => `${member} reports: ${message}`)
  const own = seen.flatMap((status) =>
    [...currentWarnings(status), ...serviceWarnings(status), ...pastWarnings(status)].map(
      (line) => `${status.member} ${line}`,
    ),
  )
  return [...missing, ...problems, ...own, ...(isSeen(a) && isSeen(b) ? differences(a, b) : [])]
}

/** Heartbeats continue when HTTP fails, so `observer` may know what became of its peer. */
function peerView(observer: MemberStatus | UnreachableStatus): string {
  if (!isSeen(observer)) return ''
  const { member, peer } = observer
  if (peer === undefined) return `; ${member} has never received a heartbeat from it`
  if (peer.condition === 'alive') return `; ${member} receives its heartbeats (${peer.role})`
  return `; ${member} reports it ${peer.condition}, last heartbeat ${duration(peer.silentMs)} ago`
}

/** Conditions that hold now. Each line follows the member's name. */
function currentWarnings(status: MemberStatus): readonly string[] {
  const { at, arbiter, record, certificate, peer, isLinked, links, queues, mixed } = status
  const lines = comparisonLines(status)
  if (status.role === 'primary' && mixed?.missingCommands?.length) {
    const names = mixed.missingCommands.slice(0, 5).join(', ')
    const effect = status.service?.database
      ? 'they would fail after a failover'
      : 'a call takes the peer out of sync'
    lines.push(`has commands that its peer lacks; ${effect}: ${names}`)
  }
  if (arbiter?.isReachable === false) lines.push(`cannot reach the arbiter (${arbiter.name})`)
  if (record?.isFailing) lines.push(`cannot write its record in ${record.path}`)
  if (certificate?.isFailing) lines.push(`cannot reload its certificate ${certificate.path}`)
  if (certificate !== undefined && certificate.validUntil - at < expiryWarningMs) {
    lines.push(`has a certificate that expires at ${dayAndTime(certificate.validUntil)}`)
  }
  if (peer?.condition === 'alive') {
    if (!isLinked) lines.push('receives heartbeats, but the data link is down')
    if (peer.vouchAgeMs > maxLoopStallMs) {
      lines.push(`reports that its peer's event loop has stalled for ${duration(peer.vouchAgeMs)}`)
    }
  }
  for (const [index, { heard: received, lost }] of links.entries()) {
    const share = lost / Math.max(1, received + lost)
    if (share <= maxHeartbeatLoss) continue
    lines.push(`lost ${(100 * share).toFixed(0)} % of recent heartbeats on link ${index + 1}`)
  }
  for (const { name, used, most: limit } of queues) {
    if (used <= maxQueueUsage * limit) continue
    lines.push(`is at ${((100 * used) / limit).toFixed(0)} % of a queue limit: ${name}`)
  }
  return lines
}

/** A difference that has taken the member out of sync is a problem, which names the command. */
function comparisonLines({ role, mixed }: MemberStatus): string[] {
  if (role !== 'standby' || mixed?.compared === undefined) return []
  const { alike, otherwise, firstOtherwise } = mixed.compared
  if (alike + otherwise === 0) return ['has not yet compared a frame with the other version']
  const rest = otherwise === 0 ? '' : `; ${otherwise} differ, first frame ${firstOtherwise}`
  return [`matches the results of the other version on ${counted(alike, 'frame')}${rest}`]
}

/** Incidents since the member started. Each line follows the member's name. */
function pastWarnings(status: MemberStatus): readonly string[] {
  const { member, refused, stateLost, skipped, orphanedFrames, orphaned, resync, counts } = status
  const { beats: heartbeats, connections, links } = refused
  const lines: string[] = []
  if (heartbeats + connections + links > 0) {
    const parts = [counted(heartbeats, 'heartbeat'), counted(connections, 'connection')]
    lines.push(`rejected ${parts.join(', ')} and ${counted(links, 'link')} since it started`)
  }
  if (stateLost) {
    const { at, formerHistory } = stateLost
    lines.push(`started with empty state at ${dayAndTime(at)}; history ${formerHistory} is lost`)
  }
  if (status.storage?.loss) {
    const { at, frameNo } = status.storage.loss
    lines.push(
      `restarted from disk at ${dayAndTime(at)}; inputs after frame ${frameNo} may be lost`,
    )
  }
  if (skipped > 0) lines.push(`skipped ${counted(skipped, 'frame')} during failovers`)
  if (orphanedFrames > 0) {
    const report = orphaned?.path === undefined ? '' : `; see ${orphaned.path}`
    lines.push(`discarded ${counted(orphanedFrames, 'frame')} of a superseded state${report}`)
  }
  if (resync?.reason === 'divergence' && resync.member === member) {
    lines.push(`diverged from its peer, most recently at ${dayAndTime(resync.at)}`)
  }
  if (counts.repeated > 0) {
    lines.push(`sent ${counted(counts.repeated, 'output')} that may have been sent before`)
  }
  return lines
}

/** Versions and most settings may differ while they are changed one member at a time. */
function differences(a: MemberStatus, b: MemberStatus): readonly string[] {
  const valuesOf = ({ hotpair, settings }: MemberStatus): Readonly<Record<string, string>> => {
    return { hotpair: hotpair ?? 'an older version', ...settings }
  }
  const [one, other] = [valuesOf(a), valuesOf(b)]
  return Object.keys(one)
    .filter((key) => key in other && one[key] !== other[key])
    .map((key) => `${key} differs: ${one[key]} on a, ${other[key]} on b${effectOf(key, a, b)}`)
}

/** What connected members do about a setting in which they differ. */
function effectOf(key: string, a: MemberStatus, b: MemberStatus): string {
  const usedBy = ({ agreed, arbiter, isLinked }: MemberStatus) => {
    const used: Record<string, unknown> = { ...agreed, arbiter: arbiter?.name ?? 'none' }
    return isLinked ? used[key] : undefined
  }
  const [one, other] = [usedBy(a), usedBy(b)]
  if (one === undefined || other === undefined) return ''
  if (one === other) return `; both use ${one}`
  const hasTwoCopies = a.storage?.secondCopy || b.storage?.secondCopy
  return `; they do not pair until both ${hasTwoCopies ? 'are restarted with' : 'have'} the same`
}

/** Summarizes the service of a pair for `hotpair status` and the status page. */

import type {
  CallStatus,
  IndexStatus,
  ServiceStatus,
  TableStatus,
  Usage,
} from '../../api/service-status.js'
import type { CertificateStatus } from '../../api/status.js'
import type { PairStatus } from '../status.js'
import { count, day, duration, size } from './format.js'

type Row = readonly string[]

interface TableUsage extends Usage {
  readonly name: string
  readonly text: string
  readonly isHigh: boolean
}

export interface ServiceSummary {
  /** A label, and a cell for each member. */
  readonly figures: readonly Row[]
  /** The most frequent calls of both members together: name, count, errors, mean and p99. */
  readonly calls: readonly Row[]
  /** The names that were called too, but are not in `calls`. */
  readonly omittedCount: number
  /** The primary's, if it has responded. */
  readonly tables: readonly TableUsage[]
  /** The same member's tables of rows: name, rows, version and indexes. */
  readonly database: readonly Row[]
}

/** These make room by dropping their oldest entries, so a busy service keeps them full. */
const evictingTables = ['sessions', 'keys', 'keyBytes', 'events', 'eventBytes']
const highUsage = 0.8

const figures: readonly (readonly [string, (service: ServiceStatus) => string | undefined])[] = [
  ['clients', ({ clients }) => usageText(clients, count)],
  ['viewers', ({ viewers }) => usageText(viewers, count)],
  ['tables', ({ database }) => database && usageText(database.bytes, size)],
  ['subscriptions', ({ subscriptions }) => count(subscriptions)],
  ['live query lag', ({ liveLagMs }) => (liveLagMs ? `${count(liveLagMs)} ms` : undefined)],
  ['events sent', ({ eventsDelivered }) => count(eventsDelivered)],
  ['HTTP bodies', ({ bodyBytes }) => usageText(bodyBytes, size)],
  ['refused', ({ refused }) => reasonsText(refused) || '0'],
  ['shed calls', ({ shed = {} }) => reasonsText(shed) || undefined],
  ['certificate', ({ certificate }) => certificate && certificateText(certificate)],
]

/** Undefined unless a member reports a service. */
export function summarizeService(
  { members, outlook }: PairStatus,
  maxCalls: number,
): ServiceSummary | undefined {
  const [a, b] = [members.a, members.b].map((each) => ('role' in each ? each.service : undefined))
  const leading = (outlook.ruler === 'b' ? b : a) ?? a ?? b
  if (leading === undefined) return undefined
  const called = mergeCalls([a, b].filter((each) => each !== undefined))
  return {
    figures: figures
      .filter(([, cell]) => [a, b].some((each) => each && cell(each)))
      .map(([label, cell]) => [
        label,
        ...[a, b].map((each) => (each ? (cell(each) ?? 'none') : '?')),
      ]),
    calls: called.slice(0, maxCalls).map(callRow),
    omittedCount: Math.max(0, called.length - maxCalls),
    database: leading.database?.tables.map(tableRow) ?? [],
    tables: Object.entries(replicatedUsage(leading)).map(([name, usage]) => ({
      ...usage,
      name,
      text: usageText(usage, name.endsWith('Bytes') ? size : count),
      isHigh: isScarce(name, usage),
    })),
  }
}

/** Everything that has a limit. The names are metric labels and must not change. */
export function resourcesOf(service: ServiceStatus): readonly (readonly [string, Usage])[] {
  const { clients, viewers, bodyBytes } = service
  return Object.entries({ clients, viewers, bodyBytes, ...replicatedUsage(service) })
}

function replicatedUsage({ tables, database }: ServiceStatus): Readonly<Record<string, Usage>> {
  return { ...(database && { tableBytes: database.bytes }), ...tables }
}

function tableRow(table: TableStatus): Row {
  const { name, rows, version, declaredVersion, isRewriting, failedRows, indexes } = table
  const notes = [
    declaredVersion !== version && `code has ${declaredVersion ?? 'none'}`,
    isRewriting && 'rewriting',
    failedRows > 0 && `${count(failedRows)} failed`,
  ]
  return [
    name,
    count(rows),
    withNotes(String(version), notes),
    indexes.map(indexText).join(', ') || 'none',
  ]
}

function indexText({ name, isUnique, isReady, hasDuplicates }: IndexStatus): string {
  return withNotes(name, [
    isUnique && 'unique',
    !isReady && 'pending',
    hasDuplicates && 'duplicates',
  ])
}

function withNotes(text: string, notes: readonly (string | false)[]): string {
  return notes.some(Boolean) ? `${text} (${notes.filter(Boolean).join(', ')})` : text
}

/** Whether a resource is near a limit at which clients or calls fail. */
export function isScarce(name: string, { used, limit }: Usage): boolean {
  return used > highUsage * limit && !evictingTables.includes(name)
}

export function usageText({ used, limit }: Usage, format: (amount: number) => string): string {
  return `${format(used)} of ${format(limit)}`
}

function reasonsText(counts: Readonly<Record<string, number>>): string {
  const reasons = Object.entries(counts).filter(([, times]) => times > 0)
  return reasons.map(([reason, times]) => `${count(times)} ${reason}`).join(', ')
}

function certificateText({ validUntil, isFailing }: CertificateStatus): string {
  return `until ${day(validUntil)}${isFailing ? ', cannot reload' : ''}`
}

interface MergedCall {
  readonly label: string
  total: number
  /** One per member. Each has its own bounds, which may differ between releases. */
  readonly parts: { readonly call: CallStatus; readonly boundsMs: readonly number[] }[]
}

function mergeCalls(services: readonly ServiceStatus[]): readonly MergedCall[] {
  const byName = new Map<string, MergedCall>()
  for (const { calls, latencyBoundsMs: boundsMs } of services) {
    for (const call of calls.filter((each) => each.count > 0)) {
      const label = call.name === '' ? `unknown ${call.kind}` : `${call.kind} ${call.name}`
      const merged = byName.get(label) ?? { label, total: 0, parts: [] }
      merged.total += call.count
      merged.parts.push({ call, boundsMs })
      byName.set(label, merged)
    }
  }
  return [...byName.values()].sort((one, other) => other.total - one.total)
}

function callRow({ label, total, parts }: MergedCall): Row {
  const sum = (read: (part: MergedCall['parts'][number]) => number | undefined) =>
    parts.reduce((subtotal, part) => subtotal + (read(part) ?? 0), 0)
  const within = (ms: number) =>
    sum(({ call, boundsMs }) => call.latencyCounts[boundsMs.findLastIndex((each) => each <= ms)])
  const bounds = parts[0]?.boundsMs ?? []
  const p99 = bounds.find((ms) => within(ms) >= 0.99 * total)
  return [
    label,
    count(total),
    count(sum(({ call }) => call.errors)),
    duration(sum(({ call }) => call.totalMs) / total),
    p99 === undefined ? `> ${duration(bounds.at(-1) ?? 0)}` : `≤ ${duration(p99)}`,
  ]
}

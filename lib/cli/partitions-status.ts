/** `hotpair status` for a partitions file: one row per partition. */

import { OperatorClient } from '../operator/client.js'
import { isSeen, type PairStatus } from '../operator/status.js'
import { count, counted } from '../operator/text/format.js'
import type { Layout, Partition } from '../partitions/layout.js'
import { type MemberId, peerOf } from '../util/branded.js'
import { printable } from '../util/printable.js'
import { alignColumns } from './output.js'
import { noClientsWarning } from './partitions-file.js'
import {
  type AllPartitions,
  type QueryResult,
  queryPair,
  type Summary,
  summarize,
} from './query.js'
import { serviceWarnings } from './service-status.js'

export type PartitionState = Summary['state'] | 'unreachable'

export interface PartitionResult extends QueryResult {
  readonly partition: Partition
  readonly state: PartitionState
  /** How the running members differ from the file. */
  readonly mismatch?: string | undefined
  /** Its service accepts no clients, and the file does not say that this is intended. */
  readonly lacksService?: boolean
}

const maxParallelQueries = 32
/** Worst first. */
const states: readonly PartitionState[] = ['split', 'down', 'unreachable', 'at-risk', 'ok']

export async function queryPartitions(target: AllPartitions): Promise<readonly PartitionResult[]> {
  const results: PartitionResult[] = []
  const remaining = target.layout.partitions.values()
  const work = async () => {
    for (const partition of remaining) results[partition.index] = await query(partition, target)
  }
  await Promise.all(Array.from({ length: maxParallelQueries }, work))
  return results
}

async function query(
  partition: Partition,
  { token, wantsClients }: AllPartitions,
): Promise<PartitionResult> {
  const seats = [partition.a, partition.b]
  const result = await queryPair(
    seats.map(({ operator }) => new OperatorClient(new URL(`http://${operator}`), token)),
  )
  const { pair } = result
  if (pair === undefined) return { ...result, partition, state: 'unreachable' }
  if (pair.pair === partition.pair) {
    const { state } = pair.outlook
    const closed = [pair.members.a, pair.members.b]
      .filter(isSeen)
      .find(({ service }) => service?.acceptsClients === false)
    const refusal =
      closed && wantsClients
        ? `member ${closed.member} accepts no clients; restart its host with this file`
        : undefined
    const mismatch = mismatchOf(partition, pair) ?? refusal
    const lacksService = closed !== undefined && wantsClients === undefined
    return {
      ...result,
      partition,
      mismatch,
      lacksService,
      state: mismatch && state === 'ok' ? 'at-risk' : state,
    }
  }
  const failures = [`its hosts run ${pair.pair}, but this file has ${partition.pair}`]
  return { ...result, pair: undefined, failures, partition, state: 'unreachable' }
}

/** A pair that is not where the file says would fail over to a host that clients do not know. */
function mismatchOf(partition: Partition, { members, outlook }: PairStatus): string | undefined {
  for (const id of ['a', 'b'] as const) {
    const { heartbeat, hostName } = partition[id]
    const addresses = [members.a, members.b].filter(isSeen).map((each) => each.addresses?.[id][0])
    const other = addresses.find((address) => address !== heartbeat)
    if (other !== undefined)
      return `the pair has member ${id} at ${other}, but this file on ${hostName}`
    if (outlook.state === 'ok' && !isSeen(members[id]))
      return `member ${id} does not answer on ${hostName}`
  }
  return undefined
}

/** The state of the worst partition. One that nobody answers for counts as down. */
export function worstState(results: readonly PartitionResult[]): PartitionState {
  if (results.every(({ state }) => state === 'unreachable')) return 'unreachable'
  const worst = states.find((state) => results.some((each) => each.state === state)) ?? 'ok'
  return worst === 'unreachable' ? 'down' : worst
}

export function partitionsJson({ name }: Layout, results: readonly PartitionResult[]): string {
  const partitions = results.map(({ partition, state, pair, failures, mismatch }) => ({
    partition: partition.index,
    hosts: { a: partition.a.hostName, b: partition.b.hostName },
    ...(pair && summarize(pair)),
    ...pair,
    state,
    failures: mismatch === undefined ? failures : [mismatch, ...failures],
  }))
  return printable(JSON.stringify({ name, state: worstState(results), partitions }))
}

/** The report without a final newline. `label` names a state. */
export function partitionsText(
  { name, hostNames }: Layout,
  results: readonly PartitionResult[],
  label: (state: PartitionState, isHeading: boolean) => string,
): string {
  const ready = results.filter(({ state }) => state === 'ok').length
  const primaries = results.map(({ partition, pair }) => {
    const primary = pair?.outlook.primary
    return primary && partition[primary].hostName
  })
  const spread = hostNames.map((host) => `${host} ${primaries.filter((at) => at === host).length}`)
  const rows = results.map((result) => [
    String(result.partition.index),
    label(result.state, false),
    ...cellsOf(result),
  ])
  const warnings = results.flatMap((result) =>
    warningsOf(result).map((text) => printable(`  partition ${result.partition.index}: ${text}`)),
  )
  if (results.some(({ lacksService }) => lacksService)) warnings.unshift(`  ${noClientsWarning}`)
  return [
    `${label(worstState(results), true)}  ${name}: ${count(ready)} of ${counted(results.length, 'partition')} can fail over`,
    `primaries: ${spread.join(', ')}`,
    '',
    ...alignColumns([['partition', 'state', 'primary', 'peer', 'last frame', 'outbox'], ...rows]),
    ...(warnings.length === 0 ? [] : ['', 'warnings:', ...warnings]),
  ].join('\n')
}

function cellsOf({ partition, pair }: PartitionResult): readonly string[] {
  const primary = pair?.outlook.primary
  if (pair === undefined || primary === undefined) return ['none', '?', '?', '?']
  const place = (id: MemberId) => `${id} on ${partition[id].hostName}`
  const [own, peer] = [pair.members[primary], pair.members[peerOf(primary)]]
  return [
    place(primary),
    printable(`${place(peerOf(primary))}, ${isSeen(peer) ? peer.role : 'unreachable'}`),
    isSeen(own) ? count(own.counts.frameNo) : '?',
    isSeen(own) ? count(own.counts.unsent) : '?',
  ]
}

function warningsOf({ pair, failures, mismatch }: PartitionResult): readonly string[] {
  if (pair === undefined) return failures
  const causes = pair.outlook.state === 'ok' ? problemsOf(pair) : [pair.outlook.because]
  const ofService = [pair.members.a, pair.members.b]
    .filter(isSeen)
    .flatMap((status) => serviceWarnings(status).map((line) => `${status.member} ${line}`))
  return [...(mismatch === undefined ? [] : [mismatch]), ...causes, ...ofService]
}

function problemsOf({ members }: PairStatus): readonly string[] {
  const problems = [members.a, members.b].filter(isSeen).flatMap(({ problems = [] }) => problems)
  return [...new Set(problems.map(({ member, message }) => `${member} reports: ${message}`))]
}

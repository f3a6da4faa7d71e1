/**
 * Applies one network fault to a pair that is in sync, waits for recovery, and
 * summarizes what the members reported. The caller decides whether that was correct.
 */

import type { MemberId, Mode, Role } from 'hotpair'
import type { Namespaces, Wire } from '../process/netns/namespaces.js'
import { type NetworkFaultName, networkFaults } from './faults.js'
import type { RecordedEvent, Stage } from './stage.js'
import { watchMachine } from './stall.js'

export interface NetworkFaultResult {
  readonly fault: NetworkFaultName
  /** The primary before the fault, and after recovery. */
  readonly before: MemberId
  readonly after: MemberId
  readonly lastsMs: number
  /** The start time, from `performance.now()`. */
  readonly at: number
  /** From the start of the fault until the pair was in sync again. */
  readonly tookMs: number
  /** The longest time without an output. */
  readonly silenceMs: number
  /** The link that carried replication before the fault, and after recovery. */
  readonly data: { readonly before: Wire; readonly after: Wire }
  /** Each change of a role or a mode: `a primary`, `b loading`, `a solo`. */
  readonly changes: readonly string[]
  /** Each verdict other than `alive`: `a unreachable`. */
  readonly verdicts: readonly string[]
  /** Members that have become primary. */
  readonly promoted: readonly MemberId[]
  /** Split brain: the peer became primary before the old primary left that role. */
  readonly bothRuled: boolean
  /** Frames discarded by the member that yielded. */
  readonly orphans: number
  /** The CPUs were overloaded, so the fault may not be the only cause of what happened. */
  readonly isOverloaded: boolean
}

/** Requires a pair that is in sync and runs in network namespaces. */
export async function runNetworkFault(
  stage: Stage,
  fault: NetworkFaultName,
  { lastsMs, signal }: { readonly lastsMs: number; readonly signal: AbortSignal },
): Promise<NetworkFaultResult> {
  const { members, network } = stage
  const before = members.primary?.member
  if (network === undefined || before === undefined) {
    throw new Error(`${fault} needs network namespaces and a primary`)
  }
  const { description, allows, inject } = networkFaults[fault]
  const wasOverloaded = watchMachine()
  const at = performance.now()
  stage.log('main', `FAULT ${fault} for ${Math.round(lastsMs)} ms: ${description}`)
  const { arbiter } = stage
  // With an arbiter, no partition may cause a split brain.
  stage.isSplit = allows === 'split' && arbiter === undefined
  if (fault === 'cut-world-primary') stage.ignoreNextGap()
  const data = dataLinkOf(stage, network)
  await inject({ network, primary: before, data, lastsMs, arbiter, signal })
  stage.log('main', 'the network is restored')
  if (fault === 'cut-world-primary') stage.ignoreNextGap()
  await members.until(() => members.isPaired, `the pair is in sync after ${fault}`, signal)
  const until = performance.now()
  const after = members.primary?.member ?? before
  // The report of discarded frames is written concurrently with the state transfer.
  const yielded = stage.since(at, 'reunion').find(({ event: { outcome } }) => outcome === 'yields')
  const isReported = () => stage.since(at, 'orphaned').length > 0
  if (yielded && yielded.event.alone > 0) {
    await members.until(isReported, `the frames discarded after ${fault} are reported`, signal)
  }
  const events = changesSince(stage, at)
  const promoted = events.roles.filter(({ role }) => role === 'primary').map(({ member }) => member)
  stage.gates.checkLateOutputs(stage.isSplit)
  stage.isSplit = false
  return {
    fault,
    before,
    after,
    lastsMs,
    at,
    promoted,
    data: { before: data, after: dataLinkOf(stage, network) },
    tookMs: Math.round(until - at),
    silenceMs: Math.round(stage.sink.longestGap(at, until)),
    changes: events.changes.map(({ member, what }) => `${member} ${what}`),
    verdicts: events.verdicts.map(({ member, verdict }) => `${member} ${verdict}`),
    bothRuled: hadSplitBrain(before, events.roles),
    orphans: stage.since(at, 'orphaned').reduce((sum, { event }) => sum + event.frameCount, 0),
    isOverloaded: wasOverloaded(),
  }
}

/** The replication link, as last reported by b, which is the member that connects. */
function dataLinkOf({ events }: Stage, network: Namespaces): Wire {
  for (const { member, event } of events.toReversed()) {
    if (member !== 'b' || event.type !== 'link' || !event.up) continue
    return network.linkTo(event.address) ?? 'link0'
  }
  return 'link0'
}

interface RoleChange {
  readonly member: MemberId
  readonly role: Role
}

/** Whether the peer reported becoming primary before the old primary reported a role change. */
function hadSplitBrain(before: MemberId, roles: readonly RoleChange[]): boolean {
  const other = roles.findIndex(({ member, role }) => member !== before && role === 'primary')
  const left = roles.findIndex(({ member }) => member === before)
  return other >= 0 && (left < 0 || left > other)
}

function changesSince(stage: Stage, at: number) {
  const roles: RoleChange[] = []
  const verdicts: { readonly member: MemberId; readonly verdict: string }[] = []
  const changes: { readonly member: MemberId; readonly what: Role | Mode }[] = []
  for (const { member, event } of stage.events.filter((each: RecordedEvent) => each.at >= at)) {
    if (event.type === 'role') {
      roles.push({ member, role: event.role })
      changes.push({ member, what: event.role })
    }
    if (event.type === 'mode') changes.push({ member, what: event.mode })
    if (event.type === 'verdict' && event.verdict !== 'alive') {
      verdicts.push({ member, verdict: event.verdict })
    }
  }
  return { roles, verdicts, changes }
}

/** Computes the data path's part of a member's status and problems. It changes nothing. */

import type { ProblemMessages } from '../api/problems.js'
import { nameOfCall } from '../api/program.js'
import type { MixedStatus, ServerCounts, SharedStatus } from '../api/status.js'
import type { ServerContext } from './context.js'
import type { Primary } from './primary.js'
import type { Standby } from './standby.js'
import type { TransferSender } from './transfer/sender.js'

/** Pair time is reported as off beyond this. Hosts with any time synchronization are far closer. */
const maxClockOffsetMs = 5_000

const tooFarBehind =
  'the joining member stays more than ackTimeoutMs behind; ' +
  'check its load, its disk and the network, or raise ackTimeoutMs'

export interface StatusParts<State>
  extends Pick<ServerContext<State>, 'options' | 'replica' | 'versions' | 'peer'> {
  readonly primary: Primary<State>
  readonly standby: Standby<State>
  readonly sender: TransferSender<State>
  readonly storage: { readonly problems: ProblemMessages } | undefined
  /** The outbox may be accessed only while the server is open. */
  isOpen(): boolean
}

export function countsOf<State>(parts: StatusParts<State>): ServerCounts {
  const { options, replica, primary, standby } = parts
  const now = options.clock.now()
  const { ledger } = replica
  const { isActive, queue, outbound, delivery } = primary
  return {
    frameNo: replica.frameNo,
    whole: replica.epochHistory.frames + standby.backlog.length,
    committed: isActive ? primary.committed : standby.acked,
    unacknowledged: outbound?.unacknowledgedCount ?? 0,
    unacknowledgedMs: now - (outbound?.waitingSince ?? now),
    lag: standby.backlog.length,
    lagMs: standby.backlog.spanMs,
    comparedAt: isActive ? primary.verification.digests.comparedAt : standby.verification.equalAt,
    waiting: queue.waitingCount,
    waitingBytes: queue.waitingBytes,
    unacknowledgedBytes: outbound?.unacknowledgedBytes ?? 0,
    heldBytes: standby.bufferedInputBytes,
    outboxBytes: parts.isOpen() ? ledger.bytes : 0,
    pending: delivery.count('pending'),
    begun: delivery.count('begun'),
    unsent: ledger.channels.pendingCount,
    suppressed: ledger.suppressedCount,
    repeated: delivery.repeatCount,
  }
}

/** The problems that replication and storage have found. */
export function causesOf<State>(parts: StatusParts<State>): ProblemMessages {
  const { options, replica, versions, primary, standby, sender, storage } = parts
  const { clock } = options
  const { isActive, outbound, verification } = primary
  const transfer = (isActive ? sender : standby.receiver).failure
  const lag = outbound?.isTooFarBehind && !versions.isPeerObserver ? tooFarBehind : undefined
  const digest = isActive ? outbound && verification.digests.failure : standby.verification.failure
  const cause = standby.verification.divergence.found?.cause
  const offsetMs = isActive ? replica.clock.offsetFrom(clock.now(), clock.wall()) : 0
  const seconds = Math.round(Math.abs(offsetMs) / 1_000)
  const offset = `ctx.now is ${seconds} s ${offsetMs > 0 ? 'ahead of' : 'behind'} the wall clock`
  return {
    ...storage?.problems,
    'transfer-failing': transfer ? `the state transfer failed: ${transfer}` : lag,
    'comparison-stopped': digest && `state comparison has stopped: ${digest}`,
    'results-differ': isActive ? undefined : standby.verification.differenceText,
    diverged: cause && `${cause}; a failover before the resync would keep that difference`,
    'deliveries-overdue': primary.delivery.overdue,
    'clock-offset': Math.abs(offsetMs) > maxClockOffsetMs ? offset : undefined,
  }
}

/** Undefined unless the state is a shared one. */
export function sharedStatusOf<State>(parts: StatusParts<State>): SharedStatus | undefined {
  const sending = parts.sender.pageProgress
  const receiving = parts.standby.receiver.pageProgress
  const incoming = receiving && ({ direction: 'in', ...receiving } as const)
  const load = sending ? ({ direction: 'out', ...sending } as const) : incoming
  return parts.replica.machine.status?.(load)
}

/** Undefined unless the peer runs different versions. */
export function mixedStatusOf<State>(parts: StatusParts<State>): MixedStatus | undefined {
  const { differences: versions, peerNames } = parts.versions
  if (versions === undefined) return undefined
  const { names, traits } = parts.replica.machine
  const prefix = nameOfCall('command', '')
  const missingCommands = names
    .filter((name) => name.startsWith(prefix) && peerNames?.has(name) === false)
    .map((name) => name.slice(prefix.length))
  const runsFrames = !parts.primary.isActive && traits.replicates === 'inputs'
  return {
    versions,
    compared: runsFrames ? parts.standby.verification.compared : undefined,
    awaitsHandover: awaitsHandover(parts),
    missingCommands,
  }
}

/** See `MixedStatus.awaitsHandover`. */
export function awaitsHandover<State>(parts: StatusParts<State>): boolean {
  const { versions, primary, standby, sender, peer } = parts
  if (versions.hasObserver) return false
  if (primary.isActive) return sender.isFollowerWaiting && !versions.migrationError
  const isWaiting = standby.verification.difference !== undefined && peer.link !== undefined
  return isWaiting && versions.canTakeState && standby.receiver.failure === undefined
}

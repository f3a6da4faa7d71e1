/**
 * Forced promotion over HTTP, for a pair that has no primary and will not get one by itself. The
 * named member starts a new history, or keeps its own if it was in sync
 * (docs/PROTOCOL.md#operator-override).
 *
 * The member itself refuses if the peer's heartbeats show that it is, or may become, primary.
 * Heartbeats can be cut off while HTTP still works, so the peer's HTTP status is checked as well.
 */

import { PairError, reasonOf } from '../../api/errors.js'
import type { Role } from '../../api/events.js'
import { judge } from '../../health/verdict.js'
import type { ClockPort } from '../../ports/clock.js'
import { elapsed, type MemberId, millis, peerOf } from '../../util/branded.js'
import {
  type OperatorClient,
  OperatorError,
  type SwitchoverAnswer,
  type SwitchoverRequest,
} from '../client.js'
import type { EventLog } from '../event-log.js'
import { heldFrames, type MemberStatus, type ServedMember } from '../status.js'
import { noPeerAddress } from './peer-proxy.js'

export interface SwitchoverParts {
  readonly member: ServedMember
  readonly eventLog: EventLog
  /** Undefined if the option `peer` is not set. */
  readonly peerClient: OperatorClient | undefined
  readonly clock: ClockPort
}

interface ForceRequest extends SwitchoverRequest {
  readonly to: MemberId
  readonly deadlineMs: number
}

/** Whether the member is primary and answers calls, so that forcing it has nothing to achieve. */
export function isAlreadyPrimary(status: Parameters<typeof judge>[0][number]): boolean {
  const { role, mode, arbiter, peer } = status
  if (role !== 'primary' || mode === 'waiting' || arbiter?.isRecordLost) return false
  if (status.problems?.some(({ kind }) => kind === 'tail-full')) return false
  return judge([status]).state !== 'down' && (mode !== 'paired' || peer?.condition === 'alive')
}

/** Whether a member that is forced in `role` keeps its history. */
export function keepsHistory(role: Role | undefined): boolean {
  return role === 'primary' || role === 'standby'
}

/**
 * Checks the peer of the member to be forced. `forcedRole` is the role of the latter, if known.
 *
 * @throws PairError `ERR_HOTPAIR_FORCE` if that peer is, follows or may become a primary.
 */
export function checkForceAllowed(
  { member, role }: Pick<MemberStatus, 'member' | 'role'>,
  forcedRole?: Role,
): void {
  if (role === 'loading' && forcedRole === 'primary') return
  if (role === 'starting' || role === 'fenced' || role === 'stopped') return
  const state = {
    primary: 'is primary',
    standby: 'may take over',
    loading: 'is receiving the state from a primary',
  }[role]
  const remedy = 'use a switchover to change roles in a working pair'
  throw new PairError('ERR_HOTPAIR_FORCE', `cannot force: member ${member} ${state}; ${remedy}`)
}

/** Promotes this member. `by` is the client's address. */
export async function forceSelf(
  parts: SwitchoverParts,
  { to, reason, deadlineMs, isDryRun }: ForceRequest,
  by: string | undefined,
): Promise<SwitchoverAnswer> {
  const { member, eventLog, clock } = parts
  await member.force({ isDryRun: true })
  const peer = await fetchPeerStatus(parts, peerOf(to))
  const { role, counts, storage } = member.status()
  if (typeof peer !== 'string') checkForceAllowed(peer, role)
  const isEmpty = role === 'starting' && (storage === undefined || storage.state === 'empty')
  const newHistory = (frames: number) =>
    `a new history from ${isEmpty ? 'empty state' : `a state of ${frames} frames`}`
  const answer = { from: undefined, to }
  if (isDryRun === true) {
    const held = typeof peer === 'string' ? `unknown: ${peer}` : `${heldFrames(peer)} frames`
    const loss = `anything that only member ${peerOf(to)} holds would be lost (${held})`
    const planned = keepsHistory(role)
      ? 'continue alone and keep its history'
      : `start ${newHistory(heldFrames({ counts, storage }))}`
    const says = `member ${to} would ${planned}; ${loss}`
    return { ...answer, isDone: false, epoch: undefined, tookMs: undefined, says }
  }
  eventLog.recordAction({ at: clock.wall(), what: 'force', to, by, reason })
  const startedAt = clock.now()
  const timeout = new AbortController()
  const timer = clock.setTimer(millis(deadlineMs), () => {
    const message =
      `member ${to} is still ${member.status().role} after ${deadlineMs} ms; the arbiter may ` +
      'yet grant its request, so check the status before you do anything else'
    timeout.abort(new PairError('ERR_HOTPAIR_ARBITER_UNKNOWN', message))
  })
  await member.force({ signal: timeout.signal }).finally(() => timer.clear())
  // Files that were unusable may have been read further since.
  const { epoch, counts: after } = member.status()
  const done = keepsHistory(role)
    ? 'kept its history'
    : `started ${newHistory(after.whole - after.frameNo)}`
  const says = `member ${to} is primary in epoch ${epoch} and has ${done}`
  return { ...answer, isDone: true, epoch, tookMs: elapsed(startedAt, clock.now()), says }
}

/** Forwards the request to the peer, which checks this member's status in turn. */
export async function forcePeer(
  parts: SwitchoverParts,
  request: ForceRequest,
  { by, timeoutMs }: { readonly by: string | undefined; readonly timeoutMs: number },
): Promise<SwitchoverAnswer> {
  const { member, eventLog, peerClient, clock } = parts
  const { to, reason, isDryRun } = request
  if (member.status().role === 'primary') checkForceAllowed(member.status())
  const peer = await fetchPeerStatus(parts, to)
  if (peerClient === undefined || typeof peer === 'string') {
    const message = `member ${to} cannot be reached from member ${peerOf(to)}: ${peer}`
    throw new OperatorError('ERR_HOTPAIR_OPERATOR', message)
  }
  if (!isAlreadyPrimary(peer)) checkForceAllowed(member.status(), peer.role)
  // The peer sees only this member's address, so the real client is recorded here.
  if (isDryRun !== true) eventLog.recordAction({ at: clock.wall(), what: 'force', to, by, reason })
  return peerClient.switchover(request, timeoutMs)
}

/** The peer's own status, or why it is unavailable. */
async function fetchPeerStatus(
  { member, peerClient }: SwitchoverParts,
  peerId: MemberId,
): Promise<MemberStatus | string> {
  if (peerClient === undefined) return noPeerAddress
  const { pair } = member.status()
  try {
    const status = await peerClient.memberStatus()
    // A `peer` address that leads back to this member would forward the request forever.
    if (status.pair === pair && status.member === peerId) return status
    return `${peerClient.url.host} is member ${status.member} of ${status.pair}`
  } catch (error) {
    return reasonOf(error)
  }
}

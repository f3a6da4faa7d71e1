/** The health of a pair, which the status, the page, the command and switchovers all use. Pure. */

import type { Status } from '../api/member.js'
import { type MemberId, peerOf } from '../util/branded.js'
import { failoverMarginMs, reasonsOf } from './readiness.js'
import { essentials, preventedBy } from './table.js'

/** Whether the pair serves, and would survive the loss of its primary. */
export interface PairHealth {
  /**
   * `ok`: it does both. `at-risk`: calls are answered, but a problem or the standby needs attention.
   * `down`: there is no primary, or it answers no calls. `split`: both members are primary.
   */
  readonly state: 'ok' | 'at-risk' | 'down' | 'split'
  /** Undefined unless there is exactly one. A member before 0.4.0 reports only `ruler`. */
  readonly primary?: MemberId | undefined
  /** The former name of `primary`. */
  readonly ruler: MemberId | undefined
  /** The reason, in English. */
  readonly because: string
  /**
   * Whether the standby would take over. `once`: no new standby could sync afterwards. `diverged`: its
   * results or state differ. Absent without one primary, and for a member before 0.4.0.
   */
  readonly failover?: 'yes' | 'once' | 'diverged' | 'no'
  /** Whether `POST /switchover` would be attempted. Absent like `failover`. */
  readonly canSwitchOver?: boolean
  /** Present if the primary's disk, certificate or code is at fault, and the standby is healthy. */
  readonly remedy?: 'switchover'
  /** Present if only the primary's use of its broker makes the pair `at-risk`. */
  readonly blockedBy?: 'broker'
}

/** One member's status. That of 0.1.0 has no problems. */
type View = Pick<Status, 'member' | 'role' | 'mode' | 'peer' | 'arbiter' | 'mixed' | 'readiness'> &
  Partial<Pick<Status, 'problems' | 'epoch' | 'storage'>>

/** The worse view counts: only the standby knows what it holds, and the primary what it has released. */
export function judge(all: readonly View[]): PairHealth {
  const views = all.filter((view) => !all.some((other) => isReplaced(view, other)))
  const [first, second] = views.filter(({ role }) => role === 'primary')
  if (second !== undefined) {
    const because = 'the members are partitioned or have just reconnected; one will then step down'
    return { state: 'split', ruler: undefined, because }
  }
  // The primary's operator server may be down while its heartbeats still arrive.
  const lead =
    first ?? views.find(({ peer }) => peer?.role === 'primary' && peer.condition === 'alive')
  if (lead !== undefined) return judgeWithPrimary(lead, views)
  // Each member also reports the problems of its peer.
  const reasons = views.flatMap(({ readiness, problems }) => reasonsOf(readiness, problems))
  return { state: 'down', ruler: undefined, because: [...new Set(reasons)].join('; ') }
}

/** With two copies, a primary of an earlier epoch can answer nothing, unless it was forced to use one. */
function isReplaced(view: View, other: View): boolean {
  const needsCopy = ({ role, storage }: View) =>
    role === 'primary' && (storage?.secondCopy?.at ?? 'waived') !== 'waived'
  return needsCopy(view) && needsCopy(other) && (view.epoch ?? 0) < (other.epoch ?? 0)
}

function judgeWithPrimary(lead: View, views: readonly View[]): PairHealth {
  const primary = lead.role === 'primary' ? lead.member : peerOf(lead.member)
  const problems = views.flatMap((view) => view.problems ?? [])
  const prevents = preventedBy(problems, primary)
  const wouldPrevent = preventedBy(problems, peerOf(primary))
  const notReady = [lead, ...views].find(({ readiness }) => !readiness.isReady)
  const blocked = views.find(seesBlockedPrimary)
  const isBlocked = blocked !== undefined || (lead.role === 'primary' && lead.readiness.isBlocked)
  const isDown = prevents('calls') || isBlocked
  const isUnexplained = notReady !== undefined && !prevents(...essentials)
  const isInSync = views.every(showsSync) && !isUnexplained

  let failover: PairHealth['failover'] = prevents('rejoin') ? 'once' : 'yes'
  if (prevents('sameResults')) failover = 'diverged'
  if (prevents('takeover') || !isInSync) failover = 'no'

  // A handover first copies the state to a peer that differs.
  const needsCopy = prevents('sameResults') || lead.mixed?.awaitsHandover === true
  const hasSuccessor = needsCopy ? !prevents('join', 'resync') : failover !== 'no'
  const canClaim = !prevents('claims') && lead.arbiter?.isReachable !== false
  // A primary without a disk steps down instead, for any standby that has one.
  const mayStepDown = prevents('calls') && lead.mode === 'paired' && !wouldPrevent('disk')
  const canSwitchOver =
    mayStepDown || (hasSuccessor && canClaim && !prevents('switchover', 'calls'))

  const state = isDown ? 'down' : notReady || prevents('room') ? 'at-risk' : 'ok'
  const { because } = (blocked ?? notReady ?? lead).readiness
  const health: PairHealth = { state, primary, ruler: primary, because, failover, canSwitchOver }
  if (failover !== 'yes') return health
  const hasNewerStandby = prevents('tables') && !wouldPrevent('tables')
  if (canSwitchOver && (hasNewerStandby || prevents('calls', 'connections', 'effects')))
    return { ...health, remedy: 'switchover' }
  return prevents('broker') && !isDown ? { ...health, blockedBy: 'broker' } : health
}

/** A follower also waits when it has lost touch with the primary, which may then serve without it. */
function seesBlockedPrimary({ readiness, peer }: View): boolean {
  if (!readiness.isBlocked || peer?.role !== 'primary') return false
  return peer.condition === 'alive' && peer.vouchAgeMs > failoverMarginMs
}

/** Before 0.4.0, `readiness` did not tell a problem from a standby that is out of sync. */
function showsSync({ readiness, role, mode, peer, arbiter }: View): boolean {
  const isPaired = (mode === 'paired' || role === 'standby') && peer?.condition === 'alive'
  return readiness.isInSync ?? (readiness.isReady || (isPaired && !arbiter?.isRecordLost))
}

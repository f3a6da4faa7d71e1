/** The safety properties, which throw `Violation`, and the terms of the liveness property. */

import { isFirstRecord } from '#lib/core/claims.js'
import { isMistaken, type Member } from './member.js'
import { hasWholeCopy } from './old-copies.js'
import { type Log, type Swap, Violation } from './server.js'
import { countOf, isRecordLost, storedFor, unitOf, type World } from './world.js'

/** Checks what must hold in every state. */
export function checkWorld(world: World): void {
  if (world.accepted) return
  const a = world.a.member
  const b = world.b.member
  if (isServing(a) && isServing(b) && a.data.release === 'all' && b.data.release === 'all') {
    throw new Violation('two members may send unacknowledged outputs')
  }
  checkMember(a, b, world)
  checkMember(b, a, world)
}

function checkMember(member: Member, peer: Member, world: World): void {
  const { state, log, life, steppedDown, primaryEpoch = 0 } = member.data
  const isComplete = log.startsWith(world.committed.frames)
  if (isServing(member) && !isComplete && !isDeposed(member, world)) {
    const isNewest = !isServing(peer) || (peer.data.primaryEpoch ?? 0) <= primaryEpoch
    if (isNewest) throw new Violation('the primary lacks what was accepted or released')
  }
  if (member.role !== 'standby' || life !== 'up' || steppedDown !== 0) return
  if (!isComplete && mayTakeOver(member, world)) {
    throw new Violation('a standby that may take over lacks what was accepted or released')
  }
  const other = peer.data.state
  if (!peer.isPaired || peer.data.life !== 'up' || other.role !== 'primary') return
  if (other.mirror === member.data.incarnation && 'epoch' in state && other.epoch !== state.epoch) {
    throw new Violation('a paired primary and its standby disagree about the epoch')
  }
}

function isServing({ data }: Member): boolean {
  return (
    data.life === 'up' && data.primaryEpoch !== undefined && data.isGateOpen && !isMistaken(data)
  )
}

function isRecorded(member: Member, world: World): boolean {
  const { data } = member
  return (
    storedFor(member, world).record?.inSync.some(
      ({ incarnation }) => incarnation === data.incarnation,
    ) ?? false
  )
}

/**
 * Whether the arbiter has replaced a paired primary, which may not know that yet. It does no harm,
 * because it commits only what its standby acknowledges, and `commit` checks that.
 */
function isDeposed(member: Member, world: World): boolean {
  if (isRecordLost(world)) return member.isPaired
  return (
    member.isPaired && storedFor(member, world).record !== undefined && !isRecorded(member, world)
  )
}

/** With an arbiter the record decides, even after a stall. */
function mayTakeOver(standby: Member, world: World): boolean {
  if (isRecordLost(world)) return false
  return storedFor(standby, world).record === undefined
    ? !standby.isInDoubt
    : isRecorded(standby, world)
}

/**
 * Checks a member that becomes solo primary, whether or not its gate is open. A hand-over can
 * arrive after its sender has taken the role back. Its receiver is then a paired primary that was
 * replaced, which `checkWorld` and `commit` cover.
 */
export function checkPromotion({ history, frames }: Log, { committed }: World): void {
  if (history !== committed.history || !frames.startsWith(committed.frames)) {
    throw new Violation('a new primary lacks what was accepted or released')
  }
}

const prematureHistory = 'a history begins although a member holds the former one'

/** Checks the start of a history against the peer of the member that begins it. */
export function checkBegin(peer: Member, world: World): void {
  const holds =
    peer.role === 'primary'
      ? !isDeposed(peer, world)
      : peer.role === 'standby' && mayTakeOver(peer, world)
  if (holds) throw new Violation(prematureHistory)
}

/** The record of a new history may replace only one whose other members have all ended. */
export function checkSwap({ expected, next, arbiter }: Swap, world: World): void {
  if (expected?.history === next.history) return
  // A second arbiter knows nothing of the pair, and its first record counts for nothing.
  const first = expected ?? next
  if (arbiter === 'second' && isFirstRecord(first) && world.first.record?.history !== first.history)
    return
  for (const { member } of [world.a, world.b]) {
    const isClaimant = next.inSync.some(
      ({ incarnation }) => incarnation === member.data.incarnation,
    )
    if (member.isLive && !isClaimant && isRecorded(member, world)) {
      throw new Violation(prematureHistory)
    }
  }
}

/** Records that the frames of `log` were accepted or released. */
export function commit(world: World, log: Log, isAlone: boolean): void {
  const { history, frames } = world.committed
  if (log.history !== history) {
    if (isAlone) throw new Violation('a solo primary continues a history that was replaced')
    return
  }
  if (frames.startsWith(log.frames)) return
  if (!log.frames.startsWith(frames)) {
    throw new Violation('two inputs were accepted under one frame number')
  }
  world.committed = log
}

/** Whether a running primary and its standby are in sync, and the arbiter, if any, agrees. */
export function isRecovered(world: World): boolean {
  const { a, b } = world
  const primary = a.member.isPaired ? a.member : b.member
  const standby = a.member.isPaired ? b.member : a.member
  if (!primary.isPaired || !primary.isRunning || !primary.data.isGateOpen) return false
  const { state } = standby.data
  if (!standby.isRunning || state.role !== 'standby') return false
  if (state.epoch !== primary.data.primaryEpoch || isRecordLost(world)) return false
  return (
    storedFor(primary, world).record === undefined ||
    (isRecorded(primary, world) && isRecorded(standby, world))
  )
}

const deaths = unitOf('deaths')
const closes = unitOf('closes')

/**
 * Whether the pair must be able to recover without an operator. It must unless a process has ended
 * and the survivor holds a state that it cannot prove to be the newest.
 */
export function mustRecover(world: World): boolean {
  if (world.accepted) return hasWholeCopy(world)
  if (countOf(world, deaths) + countOf(world, closes) === 0) return true
  const a = world.a.member
  const b = world.b.member
  if (a.data.disk && b.data.disk) return true
  const isEmpty = ({ isLive, role }: Member) => !isLive || role === 'starting'
  return (isEmpty(a) && isEmpty(b)) || mayContinue(a, world) || mayContinue(b, world)
}

/** Whether the member may continue the history without its peer. */
function mayContinue(member: Member, world: World): boolean {
  const { role, isPaired, data } = member
  if (role === 'primary' && !isPaired) return true
  if ((role !== 'primary' && role !== 'standby') || data.steppedDown !== 0) return false
  return mayTakeOver(member, world)
}

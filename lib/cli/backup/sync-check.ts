/** Decides whether the files of a member hold the current state of its pair. It does no I/O. */

import type { MemberStatus } from '../../operator/status.js'
import { counted } from '../../operator/text/format.js'
import type { ArbiterRecord } from '../../ports/arbiter.js'
import { type MemberId, peerOf } from '../../util/branded.js'
import type { FolderHolder } from './folder-holder.js'

/** The keys and kinds are part of the JSON output. */
export interface Warning {
  readonly kind: 'not-running' | 'suspended' | 'not-in-sync' | 'disk-behind' | 'unknown'
  /** The cause and the remedy. */
  readonly message: string
}

/** Of the last three, each is a string that says why it is missing, or undefined if not configured. */
export interface Evidence {
  readonly member: MemberId
  readonly folder: string
  readonly holder: FolderHolder | undefined
  readonly own: MemberStatus | string | undefined
  readonly peer: MemberStatus | string | undefined
  /** Also undefined if the arbiter has no record. */
  readonly record: ArbiterRecord | string | undefined
}

const risk = 'so its files may lack the latest inputs'

/** Undefined if the member is primary or an in-sync standby, and its disk keeps up. */
export function judge(evidence: Evidence): Warning | undefined {
  const { member, holder, own } = evidence
  if (holder?.isSuspended) {
    const cause = `is suspended (process ${holder.pid}), ${risk}`
    return warning('suspended', member, cause, 'resume it with SIGCONT')
  }
  return typeof own === 'object' ? judgeStatus(evidence, own) : judgeWithoutStatus(evidence)
}

function judgeStatus(evidence: Evidence, own: MemberStatus): Warning | undefined {
  const { member, folder, holder, peer, record } = evidence
  const { role, mode, storage } = own
  // In another container, the lock is not visible.
  if (storage === undefined || (holder === undefined && storage.folder !== folder)) {
    const cause = `runs with ${storage ? `the folder ${storage.folder}` : 'no storage'}, and no process here has locked ${folder}, ${risk}`
    return warning(storage ? 'unknown' : 'not-running', member, cause, 'check its settings')
  }
  if (role !== 'primary' && role !== 'standby') return notInSync(member, `it is ${role}`)
  const overtaken = overtakenBy(evidence, own)
  if (overtaken !== undefined) return notInSync(member, overtaken)
  if (storage.state !== 'ok') {
    const lack = counted(storage.unwrittenFrames, 'frame')
    const cause = `reports its storage as ${storage.state}, and its files lack ${lack}`
    return warning('disk-behind', member, cause, 'repair its disk')
  }
  const isCutOff = role === 'primary' ? mode === 'waiting' : own.peer?.condition !== 'alive'
  if (!isCutOff || typeof peer === 'object' || typeof record === 'object') return undefined
  const cause = `has lost its peer, which may have continued without it, ${risk}`
  return warning('unknown', member, cause, 'check hotpair status')
}

function judgeWithoutStatus(evidence: Evidence): Warning | undefined {
  const { member, holder, own, record } = evidence
  const overtaken = overtakenBy(evidence, undefined)
  if (holder === undefined) {
    const seen = own ?? 'no process that is visible here has locked its folder'
    const cause = `is not running (${seen})${overtaken ? ` and ${overtaken}` : ''}, ${risk}`
    return warning('not-running', member, cause, 'start it')
  }
  if (overtaken !== undefined) return notInSync(member, overtaken)
  if (own === undefined && !holder.isWriting) {
    return notInSync(member, 'it writes no log, because it has not joined or its disk is failing')
  }
  const failure = own ?? record
  if (typeof failure !== 'string') return undefined
  const cause = `is running, but whether it is in sync cannot be determined (${failure})`
  return warning('unknown', member, cause, 'check that address and hotpair status')
}

/** How the peer or the arbiter shows that the pair has continued without the member, if one does. */
function overtakenBy({ member, peer, record }: Evidence, own: MemberStatus | undefined) {
  const other = peerOf(member)
  if (typeof peer === 'object' && peer.role === 'primary') {
    const isRival = own?.role === 'primary'
    const isAhead = isRival ? peer.epoch >= own.epoch : peer.mode === 'solo'
    if (isAhead) return `${other} is primary without it in epoch ${peer.epoch}`
    // Both members agree, whatever the arbiter has been told so far.
    if (own?.role === 'standby' && peer.mode === 'paired') return undefined
  }
  if (typeof record !== 'object' || record.primary === member) return undefined
  // A primary that is ahead of the record has taken over since that was read.
  const isLeftOut =
    own?.role === 'primary'
      ? record.epoch > own.epoch
      : !record.inSync.some((each) => each.member === member)
  if (!isLeftOut) return undefined
  return `the arbiter names ${other} as primary without it in epoch ${record.epoch}`
}

/** For a copy that has fewer frames than the member had when the command began. */
export function missingFrames(member: MemberId, frames: number): Warning {
  const cause = `has ${counted(frames, 'frame')} more than its files`
  return warning('disk-behind', member, cause, 'check its disk and try again')
}

function notInSync(member: MemberId, reason: string): Warning {
  const cause = `is not in sync: ${reason}, ${risk}`
  return warning('not-in-sync', member, cause, 'wait until hotpair status shows it as standby')
}

function warning(
  kind: Warning['kind'],
  member: MemberId,
  ...[cause, remedy]: [string, string]
): Warning {
  const otherwise = `back up member ${peerOf(member)} on its host if that is in sync`
  return { kind, message: `member ${member} ${cause}; ${remedy}, or ${otherwise}` }
}

/** What a member has stored, and whether a state transfer may replace it. */

import { PairError } from '../api/errors.js'
import type { StorageOptions } from '../ports/storage.js'
import { type FrameLine, findLostFrames, type HeldFrames } from '../server/replica/lost-frames.js'
import type { Replica } from '../server/replica/replica.js'
import { peerOf } from '../util/branded.js'
import type { CommittedFrames } from './committed-frames.js'
import type { Flags } from './flags.js'
import type { StorageLog } from './log.js'
import type { Startup } from './startup.js'

export interface HeldParts<State> {
  readonly head: StorageOptions['head']
  readonly replica: Replica<State>
  readonly log: StorageLog
  readonly flags: Flags
  readonly startup: Startup<State>
  readonly isRestored: boolean
  /** Known only to a former primary that has not restarted since. */
  acceptedFrames(): number | undefined
  committed(): CommittedFrames
}

/** See `TransferStorage.held`. */
export function heldFramesOf<State>(parts: HeldParts<State>): HeldFrames | undefined {
  const { head, replica, log, flags, startup, isRestored } = parts
  const { heldHistory: history, epochHistory } = replica
  const { epochs } = epochHistory
  const { member, settings } = head
  const hasArbiter = (settings['arbiter'] ?? 'none') !== 'none'
  const own = { member, history, hasArbiter, isRestored }
  const { blocked } = startup
  if (blocked?.mark) {
    const { frameEpoch: epoch, frames, isSolo, areAccepted = false } = blocked.mark
    const unread = epoch > replica.epoch ? [{ epoch, at: epochHistory.frames }] : []
    const end = { epochs: [...epochs, ...unread], frames, isUnread: true }
    if (isSolo) return { ...own, ...end, areAccepted: true }
    // Frames that a damaged disk cannot give are not worth an outage, unless they are known to count.
    const isDamaged = blocked.error.code === 'ERR_HOTPAIR_STORAGE_DAMAGED'
    return {
      ...own,
      ...end,
      areAccepted: areAccepted && !isDamaged,
      committed: blocked.committed,
    }
  }
  if (history === undefined) return undefined
  const accepted = parts.acceptedFrames()
  const frames = accepted ?? Math.max(epochHistory.frames, log.frames)
  const { isSolo, areAccepted = false } = flags.current
  if (accepted !== undefined || isSolo) return { ...own, epochs, frames, areAccepted: true }
  const { frames: committed, uncertain } = parts.committed()
  return { ...own, epochs, frames, areAccepted, committed, uncertain }
}

/** Throws `ERR_HOTPAIR_STORAGE_NEWER` if only an operator may replace the stored frames by `next`. */
export function refuseOlderState<State>(parts: HeldParts<State>, next: FrameLine): void {
  const { head, startup } = parts
  const held = heldFramesOf(parts)
  const isOwnSnapshot = startup.isRecovering && !startup.blocked
  const lost = held && !isOwnSnapshot ? findLostFrames(held, next) : undefined
  if (!held || !lost?.needsOperator) return
  const { member: own } = head
  const [primary, common] = [peerOf(own), held.frames - lost.count]
  // The primary's status shows only the first 270 characters or so.
  const cause = held.isRestored
    ? `member ${own}'s backup is ahead of the primary`
    : 'the primary started from an older state'
  const remedies = [
    `to keep ${own}'s, stop ${primary} and force ${own}`,
    `to keep ${primary}'s, stop ${own} and move its storage files away`,
  ]
  const text =
    `${cause}: after ${common} common frames, member ${own} has stored ${lost.count} more, and member ` +
    `${primary} has ${next.frames - common} others; both are kept; ` +
    (held.isRestored ? remedies.toReversed() : remedies).join('; ')
  throw new PairError('ERR_HOTPAIR_STORAGE_NEWER', text)
}

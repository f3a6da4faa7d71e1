/**
 * The rules by which members with `storage` choose the state to continue from when neither is
 * primary (docs/PROTOCOL.md#26). `roles/starting.ts` acts on them.
 *
 * A member needs proof that its state is the newest: the peer's own report, or a log which says
 * that the peer was not in sync. The history continues only if nothing that was accepted or sent can
 * be missing. Otherwise a new one begins, so that no output number is used twice.
 */

import { type MemberId, nextEpoch } from '../util/branded.js'
import { arbiterRecord, isAbandoned } from './claims.js'
import { isFromObserver } from './presence.js'
import type {
  CoreConfig,
  PairRecord,
  RecoveredState,
  StartingState,
  State,
  StoredState,
} from './state.js'

/**
 * - `wins`, `loses`: one member continues, and its peer loads from it.
 * - `tie`: both are empty, so the draw decides.
 * - `pending`: one is still reading its disk.
 * - `stuck`: only an operator can decide.
 */
export type Comparison = 'wins' | 'loses' | 'tie' | 'pending' | 'stuck'

/** A member without `storage` counts as empty. */
const empty: StoredState = { kind: 'empty' }

/** Compares the disks of two starting members. At most one of them wins. */
export function compareStored(state: StartingState, config: CoreConfig): Comparison {
  const [own, other] = [state.stored ?? empty, state.peer?.presence.stored ?? empty]
  if (own.kind === 'recovering' || other.kind === 'recovering') return 'pending'
  if (own.kind === 'recovered' && other.kind === 'recovered') {
    return compareRecovered(own, other, config)
  }
  if (isNewerDiskGone(state, config.self)) return 'stuck'
  if (own.kind === 'recovered') return covers(own, other) ? 'wins' : 'stuck'
  if (other.kind === 'recovered') return covers(other, own) ? 'loses' : 'stuck'
  return own.kind === 'empty' && other.kind === 'empty' ? 'tie' : 'stuck'
}

function compareRecovered(
  own: RecoveredState,
  other: RecoveredState,
  config: CoreConfig,
): Comparison {
  if (isSplitBrain(own, other) && config.reunion === 'halt') return 'stuck'
  // Within an epoch, the solo primary beats a follower that has more frames on its disk. If it lost,
  // its log would still allow it to start alone.
  const lead =
    (isSplitBrain(own, other) ? own.frames - other.frames : 0) ||
    own.epoch - other.epoch ||
    Number(own.isSolo) - Number(other.isSolo) ||
    own.frames - other.frames ||
    Number(own.isComplete) - Number(other.isComplete) ||
    (wasPrimary(own, config.self) ? 1 : -1)
  return lead > 0 ? 'wins' : 'loses'
}

/** Whether the peer has restarted empty, although the arbiter shows that it ran without this member. */
export function isNewerDiskGone(state: StartingState, self: MemberId): boolean {
  const { stored, peer } = state
  const record = arbiterRecord(state)
  if (stored?.kind !== 'recovered' || peer?.presence.isBlank !== true) return false
  if (record === undefined || record.epoch <= stored.epoch) return false
  return record.inSync.every(
    ({ member, incarnation }) => member !== self && incarnation !== peer.incarnation,
  )
}

function isSplitBrain(own: RecoveredState, other: RecoveredState): boolean {
  return own.isSolo && other.isSolo && own.history === other.history
}

/** Whether `own` has every frame that an empty or unusable disk is known to have had. */
function covers(own: RecoveredState, other: StoredState): boolean {
  if (other.kind !== 'unusable' || (own.isSolo && own.epoch >= other.epoch)) return true
  return (own.epoch - other.frameEpoch || own.frames - other.frames) >= 0
}

function wasPrimary({ epoch }: RecoveredState, member: MemberId): boolean {
  return nextEpoch(epoch, member) === epoch + 2
}

/**
 * Whether `force()` may prefer this member's state to that of its starting peer, which will not
 * continue by itself: it is unusable, or waits for an operator too.
 */
export function mayOverrulePeer(state: State): boolean {
  const other = state.peer?.presence.stored
  if (state.role !== 'starting') return true
  const own = state.stored ?? empty
  if (other?.kind === 'unusable') return own.kind !== 'empty'
  if (other?.kind !== 'recovered') return false
  return own.kind === 'recovered' ? isSplitBrain(own, other) : !covers(other, own)
}

/** Whether a member may continue from `own` although its peer is absent. */
export function mayResumeAlone(
  state: StartingState,
  own: RecoveredState,
  config: CoreConfig,
): boolean {
  if (!config.hasArbiter && config.onLoss === 'go') return true
  return isProvenAlone(state, own, config)
}

/** A later epoch without this member, wherever it is recorded, outdates the claim of its log. */
function isProvenAlone(state: StartingState, own: RecoveredState, { self }: CoreConfig): boolean {
  const agrees = (record: PairRecord | undefined) =>
    record === undefined ||
    record.epoch < own.epoch ||
    record.inSync.every(({ member }) => member === self)
  const isPeerOlder = (state.peer?.presence.epoch ?? 0) <= own.epoch
  return own.isSolo && isPeerOlder && agrees(state.record) && agrees(arbiterRecord(state))
}

/**
 * Whether a member with an empty disk may begin a history although its peer is absent. An empty disk
 * proves nothing: it may be a replacement, or not mounted.
 */
export function mayBeginEmpty(state: StartingState, config: CoreConfig): boolean {
  const { peer, record } = state
  if (peer?.condition === 'alive' && isFromObserver(peer.presence)) return true
  if (!config.hasArbiter) return config.onLoss === 'go'
  return record === undefined && typeof state.kept !== 'object'
}

/** Whether the arbiter has just made the peer primary, and its heartbeats do not show that yet. */
export function isPeerGranted(state: StartingState): boolean {
  const { peer } = state
  const record = arbiterRecord(state)
  if (record === undefined || isAbandoned(record, peer)) return false
  return record.inSync.every(({ incarnation }) => incarnation === peer?.incarnation)
}

/** Whether `own` has everything that either member accepted or sent. */
export function hasEverything(
  state: StartingState,
  own: RecoveredState,
  config: CoreConfig,
): boolean {
  const other = storedOfPeer(state)
  if (!own.isComplete || (other.kind === 'recovered' && other.isSolo)) return false
  return isProvenAlone(state, own, config) || ('isComplete' in other && other.isComplete)
}

/** Whether this member was the last primary, so that its peer sent nothing afterwards. */
export function wasLastPrimary(
  state: StartingState,
  own: RecoveredState,
  config: CoreConfig,
): boolean {
  return wasPrimary(own, config.self) && (state.peer?.presence.epoch ?? 0) <= own.epoch
}

/** A report counts only while its sender is alive. It may have become primary since. */
function storedOfPeer({ peer }: StartingState): StoredState {
  return (peer?.condition === 'alive' ? peer.presence.stored : undefined) ?? empty
}

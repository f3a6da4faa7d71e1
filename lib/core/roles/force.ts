/**
 * `force()`: the operator asserts that no other member is or will become primary
 * (docs/PROTOCOL.md#operator-override).
 *
 * A starting or fenced member begins a new history, regardless of `onLoss` and the record. A
 * standby or primary that is blocked only because the arbiter lost its record and the peer is gone
 * takes over or goes solo as usual. So does one whose restarted peer cannot give its consent while
 * the arbiter is unreachable.
 *
 * The core refuses if it sees a live peer that is or may become primary. With an arbiter, the
 * member first replaces whatever record the arbiter holds.
 */

import { epochOf, nextEpoch } from '../../util/branded.js'
import { claim, isSuperseded, mayClaim, needsSecondDisk } from '../claims.js'
import { compareStored, isBackupHeld, isPeerWithoutLog, mayOverrulePeer } from '../cold-start.js'
import type { Effect, Transition } from '../effect.js'
import type { Event } from '../event.js'
import { foldersOf } from '../former-folders.js'
import type {
  CoreConfig,
  FencedState,
  PairRecord,
  PrimaryState,
  StandbyState,
  StartingState,
  State,
} from '../state.js'
import {
  chain,
  go,
  newHistory,
  nextOwnEpoch,
  recordOf,
  stay,
  withoutWaiver,
  withWaiver,
} from '../transition.js'
import { awaitsTail, isCandidate, stopWaiting } from './election.js'
import { beginFromState } from './fenced.js'
import { storeFolders } from './new-folders.js'
import { awaitsConsent, continueUnclaimed } from './outage.js'
import { withoutForce, withSalvage } from './salvage.js'
import { beginAsFirst, recovering } from './starting.js'

type Waiting = StartingState | FencedState
type InSync = StandbyState | PrimaryState

export function onForceAsked(state: State, event: Event, config: CoreConfig): Transition<State> {
  if ((isInSync(state) || state.role === 'starting') && awaitsSecondDisk(state, config))
    return waiveSecondDisk(state, event, config)
  if (awaitsConsent(state)) return allowForFork(continueUnclaimed(state, config), config)
  if (!mayBeForced(state, config) || isPeerWinning(state, config)) return stay(state)
  // Before `opened`, nothing says yet that the files are unread.
  if (config.hasStorage && state.role === 'starting' && !state.stored) return stay(state)
  if (state.role === 'starting' && state.stored?.kind === 'unusable') {
    const next = { ...withSalvage(state, state.stored), stored: recovering, isForced: true }
    const { isFormer } = state.stored
    return go(next, { type: 'recover', isSalvaging: true, ...(isFormer && { isFormer }) })
  }
  if (!config.hasArbiter && isWaiting(state))
    return beginForced(state, forcedRecord(state, event, config), config)
  // Read the record again. `lost` is kept until the reply, so that it survives a cancellation.
  const kept = state.kept === 'lost' ? state.kept : undefined
  return go({ ...state, isForced: true, kept }, { type: 'read-arbiter' })
}

/**
 * Whether `force()` chooses one copy. A primary may be unable to write the tail, for example at its
 * quota. Any other member must lack both the witness and a peer that could serve or vote.
 */
export function awaitsSecondDisk(state: State, config: CoreConfig): boolean {
  const { peer, outage, kept } = state
  if (!needsSecondDisk(state)) return false
  if (state.role === 'primary' && state.mode !== 'paired')
    return outage !== undefined || state.claim === undefined
  const isPeerLost = peer?.condition !== 'alive' || peer.presence.role === 'stopped'
  if (isInSync(state)) return isPeerLost && (outage !== undefined || kept === 'lost')
  const hasLog = state.role === 'starting' && state.stored?.kind === 'recovered'
  return hasLog && outage !== undefined && !mayPeerBePrimary(state, config)
}

/** A record without a tail lets no other member claim. If the witness is away, `recordSolo` writes it later. */
function waiveSecondDisk(
  state: InSync | StartingState,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  if (state.role === 'starting')
    return beginForced(withWaiver(state), forcedRecord(state, event, config), config)
  if (state.role === 'primary' && state.repair) {
    // The lost record may have had a later epoch, which the peer remembers.
    const highest = epochOf(Math.max(state.highest, Math.floor(event.wall)))
    return allowForFork(continueUnclaimed(withWaiver({ ...state, highest }), config), config)
  }
  if (!mayClaim(state, config) || state.outage)
    return allowForFork(continueUnclaimed(withWaiver(state), config), config)
  const record = recordOf(state.history, nextOwnEpoch(state, config), config)
  return claim(state, { type: 'go-solo', isWaived: true }, record, event)
}

/** Call after every event. Tells the server if an operator's choice of one copy begins or ends. */
export function applyWaiver(
  from: State,
  { state: to, effects }: Transition<State>,
): Transition<State> {
  const state = to.role === 'primary' ? to : withoutWaiver(to)
  const isWaived = state.twoCopies?.isWaived === true
  if (isWaived === (from.twoCopies?.isWaived === true)) return { state, effects }
  const effect: Effect = { type: 'waive-copy', isWaived }
  return { state, effects: isWaived ? [effect, ...effects] : [...effects, effect] }
}

/** The record that a forced member could not read may have been a grant to its peer. */
export function allowForFork(forced: Transition<State>, config: CoreConfig): Transition<State> {
  const mark = (effect: Effect): Effect =>
    effect.type === 'take-over' || effect.type === 'go-solo' ? { ...effect, mayFork: true } : effect
  return config.hasStorage ? { ...forced, effects: forced.effects.map(mark) } : forced
}

/** After a split brain, the winner begins by itself unless `reunion` is `'halt'`. */
export function isPeerWinning(state: State, config: CoreConfig): boolean {
  if (state.role !== 'starting' || state.peer?.condition !== 'alive') return false
  // Of two backups, the operator chooses either.
  if (isBackupHeld(state) && isPeerWithoutLog(state)) return false
  return compareStored(state, config) === 'loses'
}

/** Continues a `force()` that had to salvage the log first. */
export function resumeForce(state: State, event: Event, config: CoreConfig): Transition<State> {
  if (state.role !== 'starting' || !state.isForced) return stay(state)
  return onForceAsked({ ...state, isForced: false }, event, config)
}

/** Cancels a `force()` that is waiting for the arbiter, so that a late reply starts nothing. */
export function cancelForce(from: State): Transition<State> {
  const state = from.role === 'starting' ? withoutForce(from) : from
  return stay('isForced' in state && state.isForced ? { ...state, isForced: false } : state)
}

/** Makes the claim of a forced member, once the arbiter's record has been read. */
export function claimForced(
  state: Waiting | InSync,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  const next: Waiting | InSync = { ...state, isForced: false }
  if (next.claim !== undefined || mayPeerBePrimary(next, config)) return stay(next)
  if (isCandidate(next) && awaitsTail(next)) return stopWaiting(next, config)
  if (isWaiting(next)) {
    const record = forcedRecord(next, event, config)
    return claim(next, { type: 'begin', cause: 'forced' }, record, event)
  }
  // Another forced member has already continued. The role's usual handling applies.
  if (isSuperseded(next, config)) return stay(next)
  const record = recordOf(next.history, nextOwnEpoch(next, config), config)
  const verdict = next.peer?.condition === 'unreachable' ? 'unreachable' : 'process-gone'
  const purpose =
    next.role === 'primary'
      ? ({ type: 'go-solo' } as const)
      : ({ type: 'take-over', verdict } as const)
  const { state: claiming, effects } = claim(next, purpose, record, event)
  const overLost = claiming.claim && ({ ...claiming.claim, isOverLost: true } as const)
  return { state: { ...claiming, claim: overLost }, effects }
}

/** Begins a new history from the held state, or from `init()` if there is none. */
export function beginForced(
  state: Waiting,
  record: PairRecord,
  config: CoreConfig,
): Transition<State> {
  const begun =
    state.role === 'fenced'
      ? beginFromState(state, record, config, 'forced')
      : beginAsFirst(state, record, config, 'forced')
  // The operator may have preferred a backup or a former folder to the member's last one.
  return chain(begun, (next) =>
    next.twoCopies || next.folders
      ? storeFolders(next, { ...foldersOf(next), [config.self]: record.epoch })
      : stay(next),
  )
}

export function isWaiting(state: State): state is Waiting {
  return state.role === 'starting' || state.role === 'fenced'
}

function isInSync(state: State): state is InSync {
  return state.role === 'standby' || state.role === 'primary'
}

/**
 * Whether the member is waiting or blocked by a lost record, and no claim or peer is in the way.
 * Without `config`, the peer counts as having the same settings.
 */
export function mayBeForced(state: State, config?: CoreConfig): boolean {
  const isBlocked = isWaiting(state) || (isInSync(state) && state.kept === 'lost')
  return (
    isBlocked &&
    state.claim === undefined &&
    !isDiskInTheWay(state) &&
    !mayPeerBePrimary(state, config)
  )
}

/** A member never starts from `init()` over files that it has not read or cannot use. */
export function isDiskInTheWay(state: State): boolean {
  const stored = state.role === 'starting' ? state.stored : undefined
  return stored?.kind === 'recovering' || (stored?.kind === 'unusable' && !stored.isSalvageable)
}

/** Whether a live peer holds state and is or may become primary. */
function mayPeerBePrimary(state: State, config: CoreConfig | undefined): boolean {
  const { peer, role } = state
  if (peer?.condition !== 'alive' || peer.presence.isBlank) return false
  const { role: peerRole } = peer.presence
  if (peerRole === 'starting') return !mayOverrulePeer(state, config)
  // A peer that loads from this primary holds nothing that the primary lacks.
  if (peerRole === 'loading') return role !== 'primary'
  // A fenced peer will load from the forced member.
  return peerRole !== 'stopped' && peerRole !== 'fenced'
}

function forcedRecord(state: Waiting, event: Event, config: CoreConfig): PairRecord {
  // Like any first epoch, it must exceed those that receivers may remember.
  const above = epochOf(Math.max(state.highest, Math.floor(event.wall)))
  const epoch =
    state.role === 'fenced' ? nextOwnEpoch(state, config) : nextEpoch(above, config.self)
  return recordOf(newHistory(event), epoch, config)
}

/**
 * The `fenced` role: the member holds state but may not act on it, because it stepped down or
 * stalled while the peer may have been primary (docs/PROTOCOL.md#stalls-and-hangs).
 *
 * It loads as soon as there is a primary. If there is none, `onLoss` decides. A former primary
 * resumes if its standby has stepped down too.
 */

import { arbiterRecord, claim, mayClaim, readIfUnknown } from '../claims.js'
import type { Transition } from '../effect.js'
import type { Event, RoleEvent } from '../event.js'
import type { CoreConfig, FencedState, PairRecord, Presence, State } from '../state.js'
import {
  announce,
  assertNever,
  emitRole,
  go,
  hasSteppedDown,
  loadFrom,
  newHistory,
  nextOwnEpoch,
  primaryPeer,
  recordOf,
  soloPrimary,
  stay,
} from '../transition.js'
import { offeredEpoch } from './offered-epoch.js'
import { continueAsWinner, isInSplitBrain, onRivalHeard, onWorkCounted } from './split-brain.js'
import { mayBegin, startAgain } from './starting.js'
import { refuseSwitchover, stepDownFromOffer } from './switchover.js'
import { resumeAsPrimary } from './takeover.js'

export function onFenced(
  state: FencedState,
  event: RoleEvent,
  config: CoreConfig,
): Transition<State> {
  switch (event.type) {
    case 'heard': {
      if (isInSplitBrain(state)) return onRivalHeard(state, config)
      const livePrimary = primaryPeer(state, config)
      if (livePrimary) return loadFrom(state, livePrimary, config, 'heard-primary', state.renounced)
      if (mayResume(state, config)) return resume(state, event, config)
      const offered = offeredEpoch(state.peer, state.renounced, config)
      return offered === undefined ? stay(state) : go({ ...state, renounced: offered })
    }
    case 'timer':
      return event.name === 'start' && mayBeginOnLoss(state, config)
        ? beginOnLoss(state, event, config)
        : stay(state)
    case 'found':
      if (isInSplitBrain(state)) return continueAsWinner(state, config)
      return mayBeginOnLoss(state, config)
        ? go(state, { type: 'set-timer', name: 'start', delay: config.startWindow })
        : stay(state)
    case 'hung':
      return isInSplitBrain(state) ? continueAsWinner(state, config) : stay(state)
    case 'weighed':
      return isInSplitBrain(state) ? onWorkCounted(state, event, config) : stay(state)
    case 'handed-over':
    case 'resume-asked':
      return stepDownFromOffer(state, event.epoch, config)
    case 'switchover-asked':
      return refuseSwitchover(state)
    case 'opened':
    case 'link-up':
    case 'link-down':
    case 'load-asked':
    case 'resume-refused':
    case 'load-offered':
    case 'load-installed':
    case 'load-failed':
    case 'near':
    case 'covered':
    case 'told-in-sync':
    case 'out-of-step':
    case 'ack-timeout':
    case 'stuck':
    case 'disk-failed':
    case 'broker-lost':
    case 'disk-changed':
    case 'vouched':
    case 'fenced':
    case 'stalled':
    case 'switchover-cancelled':
    case 'drained':
      return stay(state)
    default:
      return assertNever(event)
  }
}

/**
 * Returns to `starting` if the peer has restarted from its disk, so that the rules of a cold start
 * decide. Call it after every event: the peer's heartbeats may not change again.
 */
export function compareIfPeerRestarted(
  state: FencedState,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  const { peer, isHalted, claim: pending } = state
  const hasPeerRestarted = peer?.condition === 'alive' && peer.presence.stored !== undefined
  if (!config.hasStorage || !hasPeerRestarted || isHalted) return stay(state)
  if (pending === undefined) return startAgain(state, event, config)
  return state.outage ? go(state, { type: 'withdraw-claim' }) : stay(state)
}

/**
 * Whether a former primary may resume: it holds everything that was accepted or sent, and the peer
 * will not continue.
 */
export function mayResume(state: FencedState, config: CoreConfig): boolean {
  const { record, peer, epoch } = state
  if (config.onSuspect === 'halt' || state.isHalted) return false
  if (peer?.condition !== 'alive' || record?.epoch !== epoch) return false
  const { presence, incarnation } = peer
  if (presence.role === 'primary' || presence.role === 'standby') return false
  if (!record.inSync.some((holder) => holder.incarnation === incarnation)) return false
  return record.primary === config.self
    ? hasStandbySteppedDown(state, presence, config)
    : config.hasArbiter && isHandoverLost(state, presence)
}

/**
 * Whether this member's standby stepped down from the shared epoch without entering a later one.
 *
 * Both step down if the primary requests it and then stalls or hangs before the reply, or if the
 * arbiter grants the standby an epoch after it has stepped down. A standby that halted before a
 * suspect frame looks the same, which is why `mayResume` excludes `onSuspect: 'halt'`.
 */
function hasStandbySteppedDown(
  { epoch, highest, highestAtAsk }: FencedState,
  presence: Presence,
  { hasArbiter }: CoreConfig,
): boolean {
  // Up to `highestAtAsk`, epochs were only reserved before pairing: a peer with a folder reserves
  // up to 1,000.
  const hasSeenLaterEpoch = highest > epoch && highest > highestAtAsk
  // With an arbiter, a later epoch may be a mere claim, and the record shows its outcome.
  return (
    (hasArbiter || !hasSeenLaterEpoch) &&
    presence.epoch === epoch &&
    hasSteppedDown(presence, epoch)
  )
}

/**
 * Whether this member's hand-over was lost: the peer still holds the former epoch's state and has
 * stepped down from the offered epoch.
 */
function isHandoverLost({ epoch, history }: FencedState, presence: Presence): boolean {
  return presence.history === history && presence.epoch < epoch && presence.renounced >= epoch
}

/**
 * Resumes as primary. With an arbiter, the member claims first: a claim by the peer may have
 * removed it from the record, or still may, and the peer's replacement would then begin a new
 * history.
 */
export function resume(state: FencedState, event: Event, config: CoreConfig): Transition<State> {
  if (!config.hasArbiter) return resumeAsPrimary(state, config)
  if (!mayClaim(state, config)) return readIfUnknown(state)
  const record = recordOf(state.history, nextOwnEpoch(state, config), config)
  return claim(state, { type: 'take-back' }, record, event)
}

/** A halted member never continues on its own: it might run into the suspect frame. */
export function mayBeginOnLoss(state: FencedState, config: CoreConfig): boolean {
  return (config.onLoss === 'go' || state.isDisplaced === true) && !state.isHalted
}

/** Applies `onLoss: 'go'`. The history is new because nothing proves that the state is current. */
function beginOnLoss(state: FencedState, event: Event, config: CoreConfig): Transition<State> {
  const { peer } = state
  // A primary with different settings cannot be loaded from, but it is still a primary.
  if (peer?.condition === 'alive' && peer.presence.role === 'primary') return stay(state)
  // A standby is in sync and will take over.
  if (peer?.condition === 'alive' && peer.presence.role === 'standby') {
    return go(state, { type: 'set-timer', name: 'start', delay: config.startWindow })
  }
  const record = recordOf(newHistory(event), nextOwnEpoch(state, config), config)
  if (!config.hasArbiter) return beginFromState(state, record, config)
  if (state.kept === undefined) return readIfUnknown(state)
  if (!mayBegin(state, arbiterRecord(state), config)) return stay(state)
  return claim(state, { type: 'begin', cause: 'peer-lost' }, record, event)
}

/**
 * Becomes solo primary of a new history, from the held state and buffered frames. A suspect frame
 * is skipped unless `onSuspect` is `'retry'`.
 */
export function beginFromState(
  state: FencedState,
  { history, epoch }: PairRecord,
  config: CoreConfig,
  cause: 'peer-lost' | 'forced' = 'peer-lost',
): Transition<State> {
  const next = soloPrimary(state, history, epoch, config)
  const { suspect } = state
  const isSkipped = suspect !== undefined && config.onSuspect !== 'retry'
  return go(
    next,
    { type: 'store-record', record: next.record },
    announce(next, config),
    { type: 'begin-history', history, epoch, over: 'state', ...(isSkipped && { skip: suspect }) },
    { type: 'open-gate' },
    emitRole(state, next, cause),
    { type: 'emit-mode', mode: 'solo', epoch },
  )
}

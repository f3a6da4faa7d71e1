/**
 * The `loading` role: the member receives a state transfer and cannot take over. Only the primary's
 * `in-sync` message, sent after pairing, makes it a standby (docs/PROTOCOL.md#state-transfer-and-pairing).
 */

import { epochOf, millis } from '../../util/branded.js'
import type { Effect, Transition } from '../effect.js'
import type { Event, RoleEvent } from '../event.js'
import { steadyDelay } from '../resync.js'
import type { CoreConfig, LoadingState, Presence, StandbyState, State } from '../state.js'
import {
  announce,
  assertNever,
  chain,
  commonFields,
  emitRole,
  fence,
  go,
  hasSteppedDown,
  isFresh,
  loadFrom,
  primaryPeer,
  stay,
} from '../transition.js'
import { onPrimaryRecovered, wouldTakeOver } from './observer.js'
import { offeredEpoch } from './offered-epoch.js'
import { startAgain } from './starting.js'
import { refuseSwitchover, stepDownFromOffer } from './switchover.js'

export function onLoading(
  state: LoadingState,
  event: RoleEvent,
  config: CoreConfig,
): Transition<State> {
  switch (event.type) {
    case 'heard':
      return onHeard(state, event, config)
    case 'found':
      return onPrimaryLost(state, event, config)
    case 'stalled':
      return go({ ...state, distrustsBefore: event.seq })
    case 'link-up':
      return event.incarnation === state.primary && !state.isHeldOff
        ? go(state, { type: 'clear-timer', name: 'ask' }, { type: 'request-transfer' })
        : stay(state)
    case 'link-down':
      // Buffered frames were accepted, so they are kept until the next transfer is requested.
      return go({ ...state, phase: 'asking' }, { type: 'stop-acknowledging' })
    case 'load-installed':
      return onInstalled(state, event, config)
    case 'out-of-step':
      // Lag is expected while catching up, and the member is not in sync yet.
      return event.reason === 'lag' ? stay(state) : retryLater(state)
    case 'load-failed':
      return retryLater(state, event.isLasting)
    case 'fenced':
      return event.epoch === state.epoch && state.phase === 'catching-up'
        ? retryLater({ ...state, renounced: state.epoch })
        : stay(state)
    case 'resume-refused':
      return retryLater(state)
    case 'timer':
      if (event.name === 'hang' && isReplaceable(state)) return onPrimaryLost(state, event, config)
      return event.name === 'ask' ? onRetryTimer(state) : stay(state)
    case 'load-offered':
      return chain(go(state, { type: 'clear-timer', name: 'ask' }), onRetryTimer)
    case 'told-in-sync':
      return event.epoch === state.epoch && state.phase === 'catching-up'
        ? becomeStandby(state, config)
        : stay(state)
    case 'handed-over':
    case 'resume-asked':
      return stepDownFromOffer(state, event.epoch, config)
    case 'switchover-asked':
      return refuseSwitchover(state)
    case 'hung':
      return isReplaceable(state)
        ? go(state, { type: 'set-timer', name: 'hang', delay: config.ackTimeout })
        : wouldTakeOver(state, 'hung', config)
    case 'vouched':
      return onPrimaryRecovered(state)
    case 'opened':
    case 'load-asked':
    case 'near':
    case 'covered':
    case 'ack-timeout':
    case 'stuck':
    case 'disk-failed':
    case 'broker-lost':
    case 'disk-changed':
    case 'switchover-cancelled':
    case 'drained':
    case 'weighed':
      return stay(state)
    default:
      return assertNever(event)
  }
}

/** With two copies, this member and the witness can continue without a hung primary. */
function isReplaceable({ twoCopies, peer }: LoadingState): boolean {
  return (
    twoCopies !== undefined && peer?.hungIn !== undefined && peer.presence.hasTwoCopies === true
  )
}

/** Backs off exponentially, because each attempt makes the primary walk its whole state. */
function retryLater(state: LoadingState, isLasting = false): Transition<State> {
  // During the resync back-off nothing is requested, so the failure is of an abandoned transfer.
  if (state.isHeldOff) return stay(state)
  const [first, max] = isLasting ? [4_000, 30_000] : [20, 2_000]
  const delay = millis(Math.min(max, first * 2 ** Math.min(state.failures, 10)))
  // An observer is no longer ready if its installed snapshot is dropped. A failed request changes
  // nothing.
  const standsIn = state.phase === 'asking' ? state.standsIn : undefined
  return go(
    { ...state, phase: 'asking', failures: state.failures + 1, standsIn },
    { type: 'abandon-transfer' },
    { type: 'set-timer', name: 'ask', delay },
  )
}

/** Never repeats the request once a snapshot is installed, because `in-sync` may be in transit. */
function onRetryTimer(state: LoadingState): Transition<State> {
  const next: LoadingState = { ...state, isHeldOff: false }
  const shouldRequest = state.phase === 'asking' && state.link === state.primary
  return shouldRequest ? go(next, { type: 'request-transfer' }) : go(next)
}

/**
 * The data link can overtake the heartbeats. A snapshot of an epoch that they have not announced
 * yet is accepted, because it comes from the same authenticated primary.
 */
function onInstalled(
  state: LoadingState,
  { epoch, history }: Extract<Event, { type: 'load-installed' }>,
  { isObserver }: CoreConfig,
): Transition<State> {
  const isOtherHistory = epoch === state.epoch && history !== state.history
  if (state.link !== state.primary || epoch < state.epoch || isOtherHistory) return stay(state)
  const highest = epochOf(Math.max(state.highest, epoch))
  const phase = 'catching-up'
  const standsIn = isObserver ? (state.standsIn ?? 'ready') : undefined
  return go({ ...state, phase, epoch, history, highest, hasState: true, standsIn })
}

function onHeard(state: LoadingState, event: Event, config: CoreConfig): Transition<State> {
  const livePrimary = primaryPeer(state, config)
  if (livePrimary === undefined) {
    return isOfferAheadOfLink(state, config) ? stay(state) : onPrimaryLost(state, event, config)
  }
  if (livePrimary.presence.epoch === state.epoch) {
    const next = steppedDownIfAsked(state, livePrimary.presence, config)
    const isTrusted = state.distrustsBefore !== undefined && isFresh(state)
    if (!isTrusted) return go(next)
    const trusting: LoadingState = { ...next, distrustsBefore: undefined }
    const isHung = livePrimary.hungIn !== undefined
    return isHung ? wouldTakeOver(trusting, 'hung', config) : go(trusting)
  }
  // This heartbeat predates the epoch of the installed snapshot.
  if (livePrimary.incarnation === state.primary && livePrimary.presence.epoch < state.epoch)
    return stay(state)
  // The primary has a new epoch, so the running transfer belongs to one that has ended.
  const restarted = loadFrom(state, livePrimary, config, 'higher-epoch', state.renounced)
  const isHeldOff = restarted.state.role === 'loading' && restarted.state.isHeldOff
  const cleared: readonly Effect[] = isHeldOff ? [] : [{ type: 'clear-timer', name: 'ask' }]
  const effects: readonly Effect[] = [
    { type: 'abandon-transfer' },
    ...cleared,
    ...restarted.effects,
  ]
  return { state: restarted.state, effects }
}

/**
 * The primary may have paired just as this member lost its stream. It then holds all calls until
 * the step-down, and the next transfer request can be a whole back-off away.
 */
function steppedDownIfAsked(
  state: LoadingState,
  { askRenounce, inSync }: Presence,
  config: CoreConfig,
): LoadingState {
  const isAsked = askRenounce === state.epoch && inSync === config.incarnation
  const isDue = isAsked && state.phase === 'asking' && state.renounced < state.epoch
  return isDue ? { ...state, renounced: state.epoch } : state
}

/**
 * Whether the primary's heartbeats offer this member an epoch. Only a member in sync gets an offer,
 * so they have overtaken `in-sync` and `hand-over` on the data link. If those messages are lost,
 * the sender will request a step-down.
 */
function isOfferAheadOfLink({ phase, peer, epoch }: LoadingState, config: CoreConfig): boolean {
  if (phase !== 'catching-up' || peer === undefined) return false
  const { renounced, askRenounce } = peer.presence
  const isOffered = offeredEpoch(peer, epoch, config) !== undefined
  return isOffered && renounced < peer.presence.epoch && askRenounce !== epoch
}

/** The primary is gone, unreachable or no longer primary. */
function onPrimaryLost(state: LoadingState, event: Event, config: CoreConfig): Transition<State> {
  const keepsState = state.hasState && !config.isObserver
  const dropped: readonly Effect[] = [
    ...observerReport(state, event, config).effects,
    // Keep the buffered frames if this member may later continue from its state.
    { type: keepsState ? 'stop-acknowledging' : 'abandon-transfer' },
    { type: 'clear-timer', name: 'ask' },
  ]
  // Step down from any epoch that the primary offered while this member was still in sync.
  const steppedDown = offeredEpoch(state.peer, state.renounced, config) ?? state.renounced
  const next = keepsState
    ? fence(state, state, config, 'peer-lost', steppedDown)
    : startAgain(state, event, config)
  return { state: next.state, effects: [...dropped, ...next.effects] }
}

/** Lets an observer report that a standby would take over now. */
function observerReport(
  state: LoadingState,
  event: Event,
  config: CoreConfig,
): Transition<LoadingState> {
  if (event.type === 'found') return wouldTakeOver(state, event.verdict, config)
  const isSteppedDown = state.peer !== undefined && hasSteppedDown(state.peer.presence, state.epoch)
  return isSteppedDown ? wouldTakeOver(state, 'renounced', config) : stay(state)
}

function becomeStandby(state: LoadingState, config: CoreConfig): Transition<State> {
  const next: StandbyState = {
    ...commonFields(state),
    // `in-sync` proves that the arbiter has since granted a record that names this member.
    kept: state.kept === 'lost' ? undefined : state.kept,
    role: 'standby',
    primary: state.primary,
    epoch: state.epoch,
    history: state.history,
    resyncs: state.lost?.inARow ?? 0,
    distrustsBefore: state.distrustsBefore,
    handover: undefined,
  }
  const effects: Effect[] = [announce(next, config), emitRole(state, next, 'paired')]
  // The record last read may predate the one that names this member, and would permit no claim.
  if (config.hasArbiter) effects.push({ type: 'read-arbiter' })
  if (next.resyncs > 0) {
    effects.push({ type: 'set-timer', name: 'steady', delay: steadyDelay(config) })
  }
  return go(next, ...effects)
}

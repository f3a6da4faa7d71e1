/**
 * The `standby` role: the only one that may take over, and only while certain to be in sync.
 *
 * A takeover requires the primary's step-down, the arbiter's grant or, without an arbiter, a
 * verdict. After the standby's own heartbeat thread has stalled for a window, a verdict is not
 * enough: the primary may have gone solo, released outputs and died meanwhile, and a takeover would
 * lose that work. The standby first needs a reply to a later heartbeat that confirms it as in sync
 * (docs/PROTOCOL.md#stalls-and-hangs).
 */

import type { ResyncReason, RoleCause, Verdict } from '../../api/events.js'
import { millis } from '../../util/branded.js'
import { claim, isSuperseded, mayClaim, noDelay, readIfUnknown } from '../claims.js'
import type { Effect, Transition } from '../effect.js'
import type { Event, RoleEvent } from '../event.js'
import { emitResync, nextResync } from '../resync.js'
import type { CoreConfig, LoadingState, Presence, StandbyState, State } from '../state.js'
import {
  announce,
  assertNever,
  commonFields,
  emitRole,
  fence,
  go,
  hasSteppedDown,
  isAlive,
  isFresh,
  loadFrom,
  nextOwnEpoch,
  primaryPeer,
  recordOf,
  requiresClaim,
  stay,
} from '../transition.js'
import { isOffer, offeredEpoch } from './offered-epoch.js'
import {
  acceptHandover,
  declineOffer,
  mayAcceptHandover,
  refuseSwitchover,
  revokeHandover,
} from './switchover.js'
import { takeOver, wouldHalt } from './takeover.js'

export function onStandby(
  state: StandbyState,
  event: RoleEvent,
  config: CoreConfig,
): Transition<State> {
  switch (event.type) {
    case 'heard':
      return onHeard(state, event, config)
    case 'found':
      return onPrimaryLost(state, event.verdict, event, config)
    case 'stalled':
      return go({ ...state, distrustsBefore: event.seq })
    case 'link-up':
      return event.incarnation === state.primary
        ? go(state, { type: 'request-resume' })
        : stay(state)
    case 'resume-refused':
      return stepDownAndResync(state, 'refused', event, config)
    case 'load-failed':
      return stepDownAndResync(state, 'dropped', event, config)
    case 'out-of-step':
      return stepDownAndResync(state, event.reason, event, config)
    case 'fenced':
      return event.epoch === state.epoch
        ? stepDownAndResync(state, 'asked', event, config)
        : stay(state)
    case 'hung':
    case 'vouched':
      // `presenceOf` derives the step-down request from `peer.hungIn`.
      return stay(state)
    case 'handed-over':
      return onHandedOver(state, event, config)
    case 'resume-asked':
      // The peer is standby in an epoch that it offered to this member: the hand-over was lost with
      // the previous link.
      return isOffer(event.epoch, state.epoch, config)
        ? declineOffer(state, event.epoch, config)
        : stay(state)
    case 'timer':
      if (event.name === 'steady') return go({ ...state, resyncs: 0 })
      if (event.name !== 'handover') return stay(state)
      return state.handover ? revokeHandover(state) : onHandoverTimeout(state, config)
    case 'switchover-asked':
      return refuseSwitchover(state)
    case 'switchover-cancelled':
    case 'drained':
    case 'told-in-sync':
    case 'opened':
    case 'link-down':
    case 'load-asked':
    case 'load-offered':
    case 'load-installed':
    case 'near':
    case 'covered':
    case 'ack-timeout':
    case 'stuck':
    case 'disk-failed':
    case 'broker-lost':
    case 'disk-changed':
    case 'weighed':
      return stay(state)
    default:
      return assertNever(event)
  }
}

function onHeard(
  state: StandbyState,
  event: Extract<Event, { type: 'heard' }>,
  config: CoreConfig,
): Transition<State> {
  const { presence } = event
  if (offeredEpoch(state.peer, state.epoch, config) !== undefined) {
    return onOffer(state, event, config)
  }
  if (presence.epoch > state.epoch) return onSuperseded(state, config)
  // A primary that steps down from this epoch never went solo from it, so this member is in sync.
  if (hasPeerSteppedDown(state, presence)) return takeOverAfterStepDown(state, event, config)
  if (presence.role !== 'primary') return stay(state)
  if (presence.askRenounce === state.epoch) return stepDownAndResync(state, 'asked', event, config)
  const isConfirmed = presence.epoch === state.epoch && presence.inSync === config.incarnation
  const isHandoverDone = state.handover !== undefined && isConfirmed
  return trust(isHandoverDone ? { ...state, handover: undefined } : state, isConfirmed)
}

/** Takes over after a step-down. If the heartbeat may predate a stall, waits for the next one. */
export function takeOverAfterStepDown(
  state: StandbyState,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  const { peer, epoch } = state
  if (!isFresh(state)) return stay(state)
  const verdict = peer?.hungIn === undefined ? 'renounced' : 'hung'
  const isClaimed =
    config.hasArbiter && peer !== undefined && requiresClaim(state, peer.presence, epoch)
  return isClaimed ? claimTakeover(state, verdict, event, config) : takeOver(state, verdict, config)
}

/** Whether the peer stepped down from this epoch or, after a hand-over, from the former one. */
export function hasPeerSteppedDown({ epoch, handover }: StandbyState, presence: Presence): boolean {
  if (hasSteppedDown(presence, epoch)) return true
  return handover !== undefined && hasSteppedDown(presence, handover.former)
}

/** Ends the doubt after a stall, once a more recent heartbeat confirms this member as in sync. */
function trust(state: StandbyState, isConfirmed: boolean): Transition<StandbyState> {
  const isTrusted = state.distrustsBefore !== undefined && isFresh(state) && isConfirmed
  return isTrusted ? go({ ...state, distrustsBefore: undefined }) : stay(state)
}

/**
 * The heartbeats offer an epoch whose `hand-over` has not arrived; they can overtake the data link.
 * The member waits. If the message is lost and its sender is alive, the sender asks to resume on a
 * new link or requests a step-down. If the sender is lost, this member takes over. Stepping down
 * sooner would leave no primary if the sender has just died.
 */
function onOffer(
  state: StandbyState,
  event: Extract<Event, { type: 'heard' }>,
  config: CoreConfig,
): Transition<State> {
  const { presence } = event
  if (presence.renounced >= presence.epoch) {
    // The peer also stepped down from the offered epoch, and nothing has been accepted since.
    return takeOverAfterStepDown(state, event, config)
  }
  const isAsked = presence.askRenounce === state.epoch
  if (isAsked || state.distrustsBefore !== undefined)
    return declineOffer(state, presence.epoch, config)
  // Two windows, so that a verdict, which takes at most one, comes first.
  return go(state, { type: 'set-timer', name: 'handover', delay: millis(2 * config.window) })
}

/** Declines an offered epoch if its `hand-over` has not arrived although the sender is alive. */
function onHandoverTimeout(state: StandbyState, config: CoreConfig): Transition<State> {
  const { peer } = state
  const epoch = offeredEpoch(peer, state.epoch, config)
  if (epoch === undefined || peer?.condition !== 'alive') return stay(state)
  return peer.presence.renounced >= epoch ? stay(state) : declineOffer(state, epoch, config)
}

function onHandedOver(
  state: StandbyState,
  event: Extract<Event, { type: 'handed-over' }>,
  config: CoreConfig,
): Transition<State> {
  if (mayAcceptHandover(state, event, config)) return acceptHandover(state, event, config)
  return isOffer(event.epoch, state.epoch, config)
    ? declineOffer(state, event.epoch, config)
    : stay(state)
}

/**
 * The peer reached a later epoch without this member, which may therefore lack accepted inputs or
 * released outputs, whether or not the peer is still primary.
 */
export function onSuperseded(state: StandbyState, config: CoreConfig): Transition<State> {
  const livePrimary = primaryPeer(state, config)
  const next = livePrimary
    ? loadFrom(state, livePrimary, config, 'higher-epoch', state.epoch)
    : fence(state, state, config, 'higher-epoch', state.epoch)
  return { state: next.state, effects: [{ type: 'stop-acknowledging' }, ...next.effects] }
}

/** Handles a verdict on the primary: claims, or takes over directly if there is no arbiter. */
export function onPrimaryLost(
  state: StandbyState,
  verdict: Verdict,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  if (config.hasArbiter) return claimTakeover(state, verdict, event, config)
  return state.distrustsBefore === undefined
    ? takeOver(state, verdict, config)
    : fenceOutdated(state, config, 'peer-lost')
}

/**
 * Claims the primary role. This is safe even after a stall, because the record names this member
 * only if nobody continued without it. A primary that may be alive gets a head start.
 */
function claimTakeover(
  state: StandbyState,
  verdict: Verdict | 'renounced',
  event: Event,
  config: CoreConfig,
): Transition<State> {
  if (isSuperseded(state, config)) return fenceOutdated(state, config, 'higher-epoch')
  if (!mayClaim(state, config)) return readIfUnknown(state)
  if (wouldHalt(state, config)) return takeOver(state, verdict, config)
  const record = recordOf(state.history, nextOwnEpoch(state, config), config)
  const delay = verdict === 'unreachable' ? config.headStart : noDelay
  return claim(state, { type: 'take-over', verdict }, record, event, delay)
}

/** Fences a standby whose state may be outdated and that has no primary to load from yet. */
function fenceOutdated(
  state: StandbyState,
  config: CoreConfig,
  cause: RoleCause,
): Transition<State> {
  const next = fence(state, state, config, cause, state.epoch)
  return { state: next.state, effects: [{ type: 'stop-acknowledging' }, ...next.effects] }
}

/** Steps down from this epoch and requests a new transfer, at once or after the back-off. */
export function stepDownAndResync(
  state: StandbyState,
  reason: ResyncReason,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  // A loading member would wait for a verdict that has come already. A request has revoked it.
  if (reason !== 'asked' && !isAlive(state, state.primary))
    return fenceOutdated(state, config, 'peer-lost')
  const lost = nextResync(reason, state.resyncs, event, config)
  const isHeldOff = lost.wait > 0
  const cause: RoleCause = reason === 'asked' ? 'renounced' : 'resync'
  const next: LoadingState = {
    ...commonFields(state),
    role: 'loading',
    phase: 'asking',
    primary: state.primary,
    epoch: state.epoch,
    history: state.history,
    hasState: true,
    renounced: state.epoch,
    failures: 0,
    lost,
    isHeldOff,
    distrustsBefore: undefined,
    standsIn: undefined,
  }
  const effects: Effect[] = [
    { type: 'stop-acknowledging' },
    announce(next, config),
    { type: 'abandon-transfer' },
    emitRole(state, next, cause),
    emitResync(config.self, lost),
  ]
  if (isHeldOff) effects.push({ type: 'set-timer', name: 'ask', delay: lost.wait })
  else if (next.link === next.primary) effects.push({ type: 'request-transfer' })
  return { state: next, effects }
}

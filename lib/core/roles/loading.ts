/**
 * A member that takes the state over from a primary. It is never promotable: only the primary's
 * word on the data stream, after pairing, makes it a standby (docs/PROTOCOL.md#4).
 */

import { epochOf, millis } from '../../util/branded.js'
import type { Effect, Transition } from '../effect.js'
import type { Event, RoleEvent } from '../event.js'
import { steadyDelay } from '../resync.js'
import type { CoreConfig, LoadingState, StandbyState, State } from '../state.js'
import {
  announce,
  assertNever,
  common,
  emitRole,
  fence,
  go,
  hasRenounced,
  isFresh,
  loadFrom,
  primaryPeer,
  stay,
} from '../transition.js'
import { grantedEpoch } from './granted-epoch.js'
import { hasComeRound, wouldTakeOver } from './observer.js'
import { startAgain } from './starting.js'
import { refuseSwitchover, renounceNamed } from './switchover.js'

export function onLoading(
  state: LoadingState,
  event: RoleEvent,
  config: CoreConfig,
): Transition<State> {
  switch (event.type) {
    case 'heard':
      return onHeard(state, event, config)
    case 'found':
      return lost(state, event, config)
    case 'stalled':
      return go({ ...state, distrustsBefore: event.seq })
    case 'link-up':
      return event.incarnation === state.primary && !state.isHeldOff
        ? go(state, { type: 'clear-timer', name: 'ask' }, { type: 'ask-load' })
        : stay(state)
    case 'link-down':
      // What is held was accepted: it is kept until another load is asked for.
      return go({ ...state, phase: 'asking' }, { type: 'stop-acknowledging' })
    case 'load-installed':
      return onInstalled(state, event, config)
    case 'out-of-step':
      // Whoever loads may lag: it is not in sync before it has caught up.
      return event.reason === 'lag' ? stay(state) : askLater(state)
    case 'load-failed':
      return askLater(state, event.isLasting)
    case 'resume-refused':
      return askLater(state)
    case 'timer':
      return event.name === 'ask' ? onAsk(state) : stay(state)
    case 'told-in-sync':
      return event.epoch === state.epoch && state.phase === 'catching-up'
        ? follow(state, config)
        : stay(state)
    case 'handed-over':
      return renounceNamed(state, event.epoch, config)
    case 'resume-asked':
      return renounceNamed(state, event.epoch, config)
    case 'switchover-asked':
      return refuseSwitchover(state)
    case 'hung':
      return wouldTakeOver(state, 'hung', config)
    case 'vouched':
      return hasComeRound(state)
    case 'opened':
    case 'load-asked':
    case 'near':
    case 'covered':
    case 'ack-timeout':
    case 'stuck':
    case 'fenced':
    case 'switchover-cancelled':
    case 'drained':
    case 'weighed':
    case 'close-asked':
    case 'broken':
      return stay(state)
    default:
      return assertNever(event)
  }
}

/** Backs off exponentially: each attempt costs the primary a walk over its whole state. */
function askLater(state: LoadingState, isLasting = false): Transition<State> {
  // It speaks of what was given up: nothing has been asked for since.
  if (state.isHeldOff) return stay(state)
  const [first, max] = isLasting ? [4_000, 30_000] : [20, 2_000]
  const delay = millis(Math.min(max, first * 2 ** Math.min(state.failures, 10)))
  // What was in place is given up; a load that was only asked for says nothing of it.
  const standsIn = state.phase === 'asking' ? state.standsIn : undefined
  return go(
    { ...state, phase: 'asking', failures: state.failures + 1, standsIn },
    { type: 'drop-load' },
    { type: 'set-timer', name: 'ask', delay },
  )
}

/**
 * A load that is in place is followed, never asked for again: the word "in sync" may be on its way.
 */
function onAsk(state: LoadingState): Transition<State> {
  const next: LoadingState = { ...state, isHeldOff: false }
  const isWanted = state.phase === 'asking' && state.link === state.primary
  return isWanted ? go(next, { type: 'ask-load' }) : go(next)
}

/**
 * The data link can be quicker than the beats: the load of a reign that they have yet to speak of
 * is as good, since it comes from the same primary, which has proved who it is.
 */
function onInstalled(
  state: LoadingState,
  { epoch, history }: Extract<Event, { type: 'load-installed' }>,
  { isObserver }: CoreConfig,
): Transition<State> {
  const isOther = epoch === state.epoch && history !== state.history
  if (state.link !== state.primary || epoch < state.epoch || isOther) return stay(state)
  const highest = epochOf(Math.max(state.highest, epoch))
  const phase = 'catching-up'
  const standsIn = isObserver ? (state.standsIn ?? 'ready') : undefined
  return go({ ...state, phase, epoch, history, highest, hasState: true, standsIn })
}

function onHeard(state: LoadingState, event: Event, config: CoreConfig): Transition<State> {
  const ruling = primaryPeer(state, config)
  if (ruling === undefined) {
    return isAheadOfItsWord(state, config) ? stay(state) : lost(state, event, config)
  }
  if (ruling.presence.epoch === state.epoch) {
    const isTrusted = state.distrustsBefore !== undefined && isFresh(state)
    if (!isTrusted) return stay(state)
    const trusting: LoadingState = { ...state, distrustsBefore: undefined }
    const isHung = ruling.hungIn !== undefined
    return isHung ? wouldTakeOver(trusting, 'hung', config) : go(trusting)
  }
  // Said before the reign whose load is in place.
  if (ruling.incarnation === state.primary && ruling.presence.epoch < state.epoch)
    return stay(state)
  // Another reign of the same primary: the load under way belongs to a reign that has ended.
  const again = loadFrom(state, ruling, config, 'higher-epoch', state.renounced)
  const isHeldOff = again.state.role === 'loading' && again.state.isHeldOff
  const cleared: readonly Effect[] = isHeldOff ? [] : [{ type: 'clear-timer', name: 'ask' }]
  const effects: readonly Effect[] = [{ type: 'drop-load' }, ...cleared, ...again.effects]
  return { state: again.state, effects }
}

/**
 * The primary says that it has given its rule to this member, which it gives only to one in sync:
 * its beats have overtaken that word on the data stream, and the hand-over behind it. If they are
 * lost, their sender asks to renounce.
 */
function isAheadOfItsWord({ phase, peer, epoch }: LoadingState, config: CoreConfig): boolean {
  if (phase !== 'catching-up' || peer === undefined) return false
  const { renounced, askRenounce } = peer.presence
  const isNamed = grantedEpoch(peer, epoch, config) !== undefined
  return isNamed && renounced < peer.presence.epoch && askRenounce !== epoch
}

/** The primary is gone, unreachable, or rules no more. */
function lost(state: LoadingState, event: Event, config: CoreConfig): Transition<State> {
  const goesOn = state.hasState && !config.isObserver
  const dropped: readonly Effect[] = [
    ...observed(state, event, config).effects,
    // Whoever goes on processes what it holds.
    { type: goesOn ? 'stop-acknowledging' : 'drop-load' },
    { type: 'clear-timer', name: 'ask' },
  ]
  // It may have given its rule to this member, which was in sync then and is not any more.
  const named = grantedEpoch(state.peer, state.renounced, config) ?? state.renounced
  const then = goesOn
    ? fence(state, state, config, 'peer-lost', named)
    : startAgain(state, event, config)
  return { state: then.state, effects: [...dropped, ...then.effects] }
}

/** What a member that observes has to say of that. */
function observed(state: LoadingState, event: Event, config: CoreConfig): Transition<LoadingState> {
  if (event.type === 'found') return wouldTakeOver(state, event.verdict, config)
  const isRenounced = state.peer !== undefined && hasRenounced(state.peer.presence, state.epoch)
  return isRenounced ? wouldTakeOver(state, 'renounced', config) : stay(state)
}

function follow(state: LoadingState, config: CoreConfig): Transition<State> {
  const next: StandbyState = {
    ...common(state),
    // Whoever is told that it is in sync stands in a record that was granted since.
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
  // The record that was read last may be older than the one that names this member, and from an
  // older one it could claim nothing.
  if (config.hasArbiter) effects.push({ type: 'read-arbiter' })
  if (next.resyncs > 0) {
    effects.push({ type: 'set-timer', name: 'steady', delay: steadyDelay(config) })
  }
  return go(next, ...effects)
}

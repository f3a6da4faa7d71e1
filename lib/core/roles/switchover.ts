/**
 * The planned switchover, on both members (docs/PROTOCOL.md#switchover).
 *
 * Until it sends `hand-over`, the primary cancels whenever the standby stops being ready. After
 * that, silence reverses nothing, because the peer may be primary. The former primary returns only
 * like any standby, after a step-down or a verdict. A member must therefore step down from any
 * offered epoch that it will not use.
 */

import type { SwitchoverOutcome } from '../../api/events.js'
import {
  type Epoch,
  elapsed,
  epochOf,
  type Incarnation,
  type Instant,
  nextEpoch,
  peerOf,
} from '../../util/branded.js'
import { claim, mayClaim } from '../claims.js'
import type { Effect, Transition } from '../effect.js'
import type { Event } from '../event.js'
import type {
  CoreConfig,
  PairRecord,
  PeerView,
  PrimaryState,
  StandbyState,
  State,
} from '../state.js'
import {
  announce,
  commonFields,
  emitRole,
  fence,
  go,
  isAlive,
  noEpoch,
  recordOf,
  stay,
} from '../transition.js'
import { isOffer } from './offered-epoch.js'

/** Whether the standby is alive, connected, certainly in sync and not asked to step down. */
function isStandbyReady(state: PrimaryState): boolean {
  const { mode, mirror, link, distrustsBefore, hasAsked } = state
  const isConnected = mirror !== undefined && link === mirror && isAlive(state, mirror)
  return mode === 'paired' && isConnected && distrustsBefore === undefined && !hasAsked
}

/** Pauses input, so that everything already accepted can drain. */
export function beginSwitchover(
  state: PrimaryState,
  event: Extract<Event, { type: 'switchover-asked' }>,
  config: CoreConfig,
): Transition<State> {
  if (state.switchingSince !== undefined || !isStandbyReady(state)) return refuseSwitchover(state)
  if (config.hasArbiter && !mayClaim(state, config)) return refuseSwitchover(state)
  return go(
    { ...state, switchingSince: event.now },
    { type: 'set-timer', name: 'drain', delay: event.deadline },
    { type: 'pause-input' },
  )
}

export function refuseSwitchover(state: State): Transition<State> {
  return go(state, emitSwitchover(state, 'not-possible', undefined))
}

/** Cancels a running switchover. `endSwitchover` resumes input and reports the outcome. */
export function cancelSwitchover(state: PrimaryState): Transition<State> {
  return state.switchingSince === undefined
    ? stay(state)
    : go({ ...state, switchingSince: undefined })
}

/** Hands over after draining. With an arbiter it claims first, and can cancel until the grant. */
export function onDrained(
  state: PrimaryState,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  const { switchingSince, mirror, peer } = state
  if (switchingSince === undefined || mirror === undefined || !peer) return stay(state)
  const record = handoverRecord(state, peer, config)
  if (!config.hasArbiter) return handOver(state, { switchingSince, mirror }, record, config)
  if (!mayClaim(state, config)) return cancelSwitchover(state)
  return claim(state, { type: 'hand-over' }, record, event)
}

/** The record after the switchover: the peer is primary, and both members are in sync. */
function handoverRecord(
  { history, highest }: PrimaryState,
  { incarnation, claimed }: PeerView,
  config: CoreConfig,
): PairRecord {
  const successor = peerOf(config.self)
  const inSync = [
    { member: successor, incarnation },
    { member: config.self, incarnation: config.incarnation },
  ]
  // The peer accepts no epoch below one that it has claimed.
  const epoch = nextEpoch(epochOf(Math.max(highest, claimed)), successor)
  return { history, epoch, primary: successor, inSync }
}

/**
 * Hands over after the grant, if the switchover is still running with the same ready standby.
 * Otherwise returns undefined, which is safe because the record names both members as in sync.
 */
export function onHandoverGranted(
  state: PrimaryState,
  record: PairRecord,
  config: CoreConfig,
): Transition<State> | undefined {
  const { switchingSince, mirror } = state
  const isRecorded = record.inSync.some(({ incarnation }) => incarnation === mirror)
  const isDue = isRecorded && isStandbyReady(state)
  if (switchingSince === undefined || mirror === undefined || !isDue) return undefined
  return handOver(state, { switchingSince, mirror }, record, config)
}

/**
 * Closes the gate, records the peer as primary of a new epoch and sends `hand-over`. This member is
 * then the standby, in sync from the first frame of that epoch.
 */
function handOver(
  state: PrimaryState,
  { switchingSince: since, mirror }: { switchingSince: Instant; mirror: Incarnation },
  record: PairRecord,
  config: CoreConfig,
): Transition<State> {
  const { epoch: former, history } = state
  const { epoch } = record
  const next: StandbyState = {
    ...commonFields(state),
    role: 'standby',
    primary: mirror,
    epoch,
    history,
    distrustsBefore: undefined,
    handover: { former, phase: 'sent', since },
    resyncs: 0,
    record,
    highest: epoch,
  }
  return go(
    next,
    { type: 'clear-timer', name: 'drain' },
    { type: 'close-gate' },
    { type: 'store-record', record },
    { type: 'hand-over', former, epoch },
    announce(next, config),
    { type: 'set-timer', name: 'handover', delay: config.window },
    emitRole(state, next, 'switchover'),
  )
}

/**
 * The hand-over is unconfirmed after a window, so ask the peer to step down from the former epoch.
 * Its heartbeat thread can do that even if its event loop hangs. A peer that has become primary has
 * left that epoch and ignores the request.
 */
export function revokeHandover(state: StandbyState): Transition<State> {
  const { handover } = state
  if (handover?.phase !== 'sent') return stay(state)
  return go({ ...state, handover: { ...handover, phase: 'asked' } })
}

/**
 * Runs after every event. If the transition ended a switchover, or the standby is no longer ready,
 * resumes input and reports the outcome.
 */
export function endSwitchover(
  from: State,
  { state, effects }: Transition<State>,
  event: Event,
): Transition<State> {
  const since = pendingSince(from)
  if (since === undefined) return { state, effects }
  if (state.role === 'primary' && pendingSince(state) !== undefined && !isStandbyReady(state)) {
    return endSwitchover(from, { state: { ...state, switchingSince: undefined }, effects }, event)
  }
  // The nested step for a new incarnation of the peer may have reported the outcome already.
  const isReported = effects.some((effect) => effect.type === 'emit-switchover')
  if (isReported || pendingSince(state) !== undefined) return { state, effects }
  const report = emitSwitchover(state, outcomeOf(from, state, event), elapsed(since, event.now))
  if (from.role !== 'primary') {
    return { state, effects: [{ type: 'clear-timer', name: 'handover' }, ...effects, report] }
  }
  // Resume input first, because a closing member must settle the inputs that it holds.
  const released: Effect[] = [{ type: 'clear-timer', name: 'drain' }, { type: 'resume-input' }]
  if (state.claim?.purpose.type === 'hand-over') released.push({ type: 'withdraw-claim' })
  return { state, effects: [...released, ...effects, report] }
}

function pendingSince(state: State): Instant | undefined {
  if (state.role === 'primary') return state.switchingSince
  return state.role === 'standby' ? state.handover?.since : undefined
}

function outcomeOf(from: State, to: State, event: Event): SwitchoverOutcome {
  if (to.role === 'stopped') return 'closed'
  if (from.role === 'primary') {
    if (to.role !== 'primary') return 'unknown'
    if (event.type === 'timer') return 'timeout'
    return event.type === 'switchover-cancelled' ? 'cancelled' : 'standby-lost'
  }
  if (to.role === 'primary') return 'refused'
  const isPeerPrimary = to.peer?.condition === 'alive' && to.peer.presence.role === 'primary'
  return isPeerPrimary ? 'done' : 'unknown'
}

function emitSwitchover(
  state: State,
  outcome: SwitchoverOutcome,
  tookMs: number | undefined,
): Effect {
  const epoch = 'epoch' in state ? state.epoch : noEpoch
  return { type: 'emit-switchover', outcome, epoch, tookMs: tookMs ?? 0 }
}

/** Whether this standby is exactly where the `hand-over` says, and has not stalled. */
export function mayAcceptHandover(
  state: StandbyState,
  event: Extract<Event, { type: 'handed-over' }>,
  config: CoreConfig,
): boolean {
  const isFromPrimary = event.incarnation === state.primary && event.former === state.epoch
  const isNext = isOffer(event.epoch, state.epoch, config)
  const isTrusted = state.distrustsBefore === undefined && event.isExact
  return isFromPrimary && isNext && isTrusted && event.epoch >= state.highest
}

/**
 * Becomes primary by hand-over. It starts paired, because the former primary holds the same state
 * and follows.
 */
export function acceptHandover(
  state: StandbyState,
  { epoch, incarnation: mirror }: Extract<Event, { type: 'handed-over' }>,
  config: CoreConfig,
): Transition<State> {
  const { history } = state
  const record = recordOf(history, epoch, config, {
    member: peerOf(config.self),
    incarnation: mirror,
  })
  const next: PrimaryState = {
    ...commonFields(state),
    role: 'primary',
    epoch,
    history,
    mode: 'paired',
    mirror,
    hasAsked: false,
    isGiven: false,
    switchingSince: undefined,
    distrustsBefore: undefined,
    highest: epoch,
    record,
  }
  return go(
    next,
    { type: 'stop-acknowledging' },
    { type: 'clear-timer', name: 'handover' },
    { type: 'store-record', record },
    announce(next, config),
    { type: 'open-gate' },
    { type: 'accept-hand-over', epoch, standby: mirror },
    emitRole(state, next, 'switchover'),
    { type: 'emit-mode', mode: 'paired', epoch },
  )
}

/** Steps down from the offered `epoch`, which allows the former primary to take the role back. */
export function declineOffer(
  state: StandbyState,
  epoch: Epoch,
  config: CoreConfig,
): Transition<State> {
  const fenced = fence(state, state, config, 'renounced', epoch)
  const effects: readonly Effect[] = [
    { type: 'stop-acknowledging' },
    { type: 'clear-timer', name: 'handover' },
  ]
  return { state: fenced.state, effects: [...effects, ...fenced.effects] }
}

/** Like `declineOffer`, for a member that has already stepped down from its own epoch. */
export function stepDownFromOffer<Of extends State & { readonly renounced: Epoch }>(
  state: Of,
  epoch: Epoch,
  config: CoreConfig,
): Transition<State> {
  return isOffer(epoch, state.renounced, config) ? go({ ...state, renounced: epoch }) : stay(state)
}

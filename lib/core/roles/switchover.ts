/**
 * The planned switchover, on both members (docs/PROTOCOL.md#17).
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
  common,
  emitRole,
  fence,
  go,
  isAlive,
  noEpoch,
  recordOf,
  stay,
} from '../transition.js'
import { isNamedFor } from './granted-epoch.js'

/** Whether the standby is alive, connected, certainly in sync and not asked to step down. */
function isClear(state: PrimaryState): boolean {
  const { mode, mirror, link, distrustsBefore, hasAsked } = state
  const isThere = mirror !== undefined && link === mirror && isAlive(state, mirror)
  return mode === 'paired' && isThere && distrustsBefore === undefined && !hasAsked
}

/** Pauses input, so that everything already accepted can drain. */
export function beginSwitchover(
  state: PrimaryState,
  event: Extract<Event, { type: 'switchover-asked' }>,
  config: CoreConfig,
): Transition<State> {
  if (state.switchingSince !== undefined || !isClear(state)) return refuseSwitchover(state)
  if (config.hasArbiter && !mayClaim(state, config)) return refuseSwitchover(state)
  return go(
    { ...state, switchingSince: event.now },
    { type: 'set-timer', name: 'drain', delay: event.deadline },
    { type: 'hold-intake' },
  )
}

export function refuseSwitchover(state: State): Transition<State> {
  return go(state, tellSwitchover(state, 'not-possible', undefined))
}

/** Cancels a running switchover. `endSwitchover` resumes input and reports the outcome. */
export function giveSwitchoverUp(state: PrimaryState): Transition<State> {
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
  const record = recordOfHeir(state, peer, config)
  if (!config.hasArbiter) return handOver(state, { switchingSince, mirror }, record, config)
  if (!mayClaim(state, config)) return giveSwitchoverUp(state)
  return claim(state, { type: 'hand-over' }, record, event)
}

/** The record after the switchover: the peer is primary, and both members are in sync. */
function recordOfHeir(
  { history, highest }: PrimaryState,
  { incarnation, claimed }: PeerView,
  config: CoreConfig,
): PairRecord {
  const heir = peerOf(config.self)
  const inSync = [
    { member: heir, incarnation },
    { member: config.self, incarnation: config.incarnation },
  ]
  // The peer accepts no epoch below one that it has claimed.
  const epoch = nextEpoch(epochOf(Math.max(highest, claimed)), heir)
  return { history, epoch, primary: heir, inSync }
}

/**
 * Hands over after the grant, if the switchover is still running with the same ready standby.
 * Otherwise returns undefined, which is safe because the record names both members as in sync.
 */
export function handOverGranted(
  state: PrimaryState,
  record: PairRecord,
  config: CoreConfig,
): Transition<State> | undefined {
  const { switchingSince, mirror } = state
  const isMirror = record.inSync.some(({ incarnation }) => incarnation === mirror)
  const isDue = isMirror && isClear(state)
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
    ...common(state),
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
export function askForHandover(state: StandbyState): Transition<State> {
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
  if (state.role === 'primary' && pendingSince(state) !== undefined && !isClear(state)) {
    return endSwitchover(from, { state: { ...state, switchingSince: undefined }, effects }, event)
  }
  // The nested step for a new incarnation of the peer may have reported the outcome already.
  const isTold = effects.some((effect) => effect.type === 'tell-switchover')
  if (isTold || pendingSince(state) !== undefined) return { state, effects }
  const told = tellSwitchover(state, outcomeOf(from, state, event), elapsed(since, event.now))
  if (from.role !== 'primary') {
    return { state, effects: [{ type: 'clear-timer', name: 'handover' }, ...effects, told] }
  }
  // Resume input first, because a closing member must settle the inputs that it holds.
  const released: Effect[] = [{ type: 'clear-timer', name: 'drain' }, { type: 'release-intake' }]
  if (state.claim?.purpose.type === 'hand-over') released.push({ type: 'withdraw-claim' })
  return { state, effects: [...released, ...effects, told] }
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
  const rules = to.peer?.condition === 'alive' && to.peer.presence.role === 'primary'
  return rules ? 'done' : 'unknown'
}

function tellSwitchover(
  state: State,
  outcome: SwitchoverOutcome,
  tookMs: number | undefined,
): Effect {
  const epoch = 'epoch' in state ? state.epoch : noEpoch
  return { type: 'tell-switchover', outcome, epoch, tookMs: tookMs ?? 0 }
}

/** Whether this standby is exactly where the `hand-over` says, and has not stalled. */
export function mayTake(
  state: StandbyState,
  event: Extract<Event, { type: 'handed-over' }>,
  config: CoreConfig,
): boolean {
  const isOurs = event.incarnation === state.primary && event.former === state.epoch
  const isNext = isNamedFor(event.epoch, state.epoch, config)
  const isTrusted = state.distrustsBefore === undefined && event.isExact
  return isOurs && isNext && isTrusted && event.epoch >= state.highest
}

/**
 * Becomes primary by hand-over. It starts paired, because the former primary holds the same state
 * and follows.
 */
export function take(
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
    ...common(state),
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
    { type: 'succeed', epoch, mirror },
    emitRole(state, next, 'switchover'),
    { type: 'tell-mode', mode: 'paired', epoch },
  )
}

/** Steps down from the offered `epoch`, which allows the former primary to take the role back. */
export function refuse(state: StandbyState, epoch: Epoch, config: CoreConfig): Transition<State> {
  const fenced = fence(state, state, config, 'renounced', epoch)
  const effects: readonly Effect[] = [
    { type: 'stop-acknowledging' },
    { type: 'clear-timer', name: 'handover' },
  ]
  return { state: fenced.state, effects: [...effects, ...fenced.effects] }
}

/** Like `declineOffer`, for a member that has already stepped down from its own epoch. */
export function renounceNamed<Of extends State & { readonly renounced: Epoch }>(
  state: Of,
  epoch: Epoch,
  config: CoreConfig,
): Transition<State> {
  return isNamedFor(epoch, state.renounced, config)
    ? go({ ...state, renounced: epoch })
    : stay(state)
}

/**
 * The `primary` role (docs/PROTOCOL.md#running-without-a-standby).
 *
 * A primary never assumes that it may send unacknowledged outputs. A solo primary may because its
 * record names nobody else. A paired one goes solo, always in a new epoch, only after the standby
 * steps down, the arbiter grants a claim or, without an arbiter, a verdict on the standby.
 */

import type { RoleCause } from '../../api/events.js'
import { type Epoch, type Incarnation, type Millis, millis } from '../../util/branded.js'
import { diskEpochOf, hasTail } from '../../util/claim-id.js'
import {
  arbiterRecord,
  claim,
  isSuperseded,
  mayClaim,
  needsSecondDisk,
  noDelay,
  readIfUnknown,
} from '../claims.js'
import type { Effect, Transition } from '../effect.js'
import type { Event, RoleEvent } from '../event.js'
import type { CoreConfig, PrimaryState, State, TwoCopies } from '../state.js'
import {
  announce,
  assertNever,
  chain,
  demotion,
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
  willPeerGiveWay,
} from '../transition.js'
import { giveWay, isPairOlder, mayGiveWay } from './give-way.js'
import { admitFolder } from './new-folders.js'
import { offeredEpoch } from './offered-epoch.js'
import {
  dropFollower,
  emitPaired,
  onCovered,
  onFollowerLate,
  onNear,
  startTransfer,
  stepDownTimer,
} from './pairing.js'
import { enterSplitBrain, rivalOf } from './split-brain.js'
import { beginSwitchover, cancelSwitchover, onDrained } from './switchover.js'

export function onPrimary(
  state: PrimaryState,
  event: RoleEvent,
  config: CoreConfig,
): Transition<State> {
  switch (event.type) {
    case 'heard':
      return onHeard(state, event, config)
    case 'found':
      return onFound(state, event, config)
    case 'stalled':
      return onStalled(state, event.seq, config)
    case 'timer':
      return onTimer(state, event, config)
    case 'switchover-asked':
      return beginSwitchover(state, event, config)
    case 'switchover-cancelled':
      return cancelSwitchover(state)
    case 'drained':
      return onDrained(state, event, config)
    case 'link-down':
      return onLinkDown(state, event.incarnation)
    case 'load-asked':
      return mayGiveWay(state, event, config)
        ? giveWay(state, event, config)
        : onLoadAsked(state, event, config)
    case 'resume-asked':
      return isCurrentFollower(state, event) && state.mode === 'paired'
        ? go(state, { type: 'resume-stream', to: event.incarnation }, emitPaired(state))
        : go(state, { type: 'refuse-resume' })
    case 'near':
      return onNear(state, event.incarnation, config)
    case 'covered':
      return onCovered(state, event, config)
    case 'ack-timeout':
      return onFollowerLate(state, event, config)
    case 'hung':
      // An idle standby owes no acknowledgement, and gets as much time as a busy one.
      return state.mode === 'paired'
        ? go(state, { type: 'set-timer', name: 'hang', delay: config.ackTimeout })
        : onFollowerLate(state, event, config)
    case 'stuck':
      return maySwitchWhenStuck(state, event.hasDelivered, config)
        ? stepDownAndFence(state, config, 'deliver-stuck')
        : stay(state)
    case 'disk-failed':
    case 'broker-lost':
      if (event.type === 'disk-failed' && mayYield(state)) {
        const twoCopies = { ...state.twoCopies, isYielding: true } as const
        return stepDownAndFence({ ...state, twoCopies }, config, event.type)
      }
      return mayStandbyTakeOver(state) ? stepDownAndFence(state, config, event.type) : stay(state)
    case 'fenced':
      return event.epoch === state.epoch
        ? stepDownAndFence(state, config, 'renounced')
        : stay(state)
    case 'disk-changed':
    case 'vouched':
    case 'opened':
    case 'link-up':
    case 'resume-refused':
    case 'load-offered':
    case 'load-installed':
    case 'load-failed':
    case 'told-in-sync':
    case 'handed-over':
    case 'out-of-step':
    case 'weighed':
      return stay(state)
    default:
      return assertNever(event)
  }
}

function onTimer(
  state: PrimaryState,
  event: Extract<Event, { type: 'timer' }>,
  config: CoreConfig,
): Transition<State> {
  const { name } = event
  const { dropped, peer, mode } = state
  if (name === 'drain') return cancelSwitchover(state)
  if (name === 'hang' && peer?.hungIn !== undefined) return onFollowerLate(state, event, config)
  // The request may not reach a standby whose heartbeats still arrive.
  if (name === 'step-down' && state.hasAsked && config.hasArbiter) {
    return chain(go(state, stepDownTimer(config)), (next) => onStandbyLost(next, event, config))
  }
  if (name === 'rejoin' && dropped)
    return go({ ...state, dropped: { ...dropped, isHeldOff: false } })
  return name === 'reopen' && mode !== 'paired' ? reopen(state) : stay(state)
}

function isCurrentFollower(
  state: PrimaryState,
  request: Extract<Event, { type: 'resume-asked' }>,
): boolean {
  return (
    request.incarnation === state.mirror &&
    request.epoch === state.epoch &&
    request.history === state.history
  )
}

function onHeard(
  state: PrimaryState,
  event: Extract<Event, { type: 'heard' }>,
  config: CoreConfig,
): Transition<State> {
  const { presence, incarnation } = event
  if (isPairOlder(state)) return giveWay(state, event, config)
  if (willPeerGiveWay(state)) return stay(state)
  const rival = rivalOf(state, config)
  // A closing member accepts nothing, so it can let the rival count first. See `isRivalIdle`.
  if (config.isClosing && rival && rival.presence.weight === undefined) return stay(state)
  // A hung rival could not take part. When it recovers, it announces the split brain itself.
  if (rival !== undefined && rival.hungIn === undefined)
    return enterSplitBrain(state, rival, config)
  // A later primary that is no rival took over from this member and holds all of its state.
  const isAbove = presence.role === 'primary' && presence.epoch > state.epoch
  if (rival === undefined && isAbove) return yieldToPeer(state, config)
  // The peer's disk shows that it has taken over, which the arbiter may be unable to say.
  const hasLaterLog = presence.stored?.kind === 'recovered' && presence.epoch > state.epoch
  const isReplaceable = state.mode === 'paired' || needsSecondDisk(state)
  if (hasLaterLog && isReplaceable && presence.history === state.history)
    return stepDownAndFence(state, config, 'higher-epoch')
  // The peer offered an epoch that was never used, and would consider itself in sync in it. Move
  // above that epoch.
  const hasUnusedOffer = offeredEpoch(state.peer, state.epoch, config) !== undefined
  if (hasUnusedOffer && state.mode !== 'paired')
    return state.twoCopies ? claimSolo(state, event, config) : goSolo(state, config)
  const isFollower = incarnation === state.mirror
  if (state.mode === 'paired' && isFollower && hasSteppedDown(presence, state.epoch)) {
    if (config.hasArbiter && requiresClaim(state, presence, state.epoch))
      return onStandbyLost(state, event, config)
    // The standby stepped down from this epoch for good, so it cannot have taken over. That also
    // makes it safe to reopen the gate after a stall.
    return chain(goSolo(state, config), reopen)
  }
  if (state.distrustsBefore === undefined || !isFresh(state)) return stay(state)
  if (state.mode !== 'paired') return reopen(state)
  if (!isFollower) return stay(state)
  // A peer that reached a later epoch has superseded this member, whatever its role is now.
  return presence.epoch > state.epoch
    ? stepDownAndFence(state, config, 'higher-epoch')
    : reopen(state)
}

function onFound(
  state: PrimaryState,
  event: Extract<Event, { type: 'found' }>,
  config: CoreConfig,
): Transition<State> {
  if (state.mirror !== event.incarnation) return stay(state)
  return state.mode === 'paired' ? onStandbyLost(state, event, config) : dropFollower(state)
}

/**
 * Whether to step down because a receiver is unreachable from this member. The standby must be able
 * to take over at once. A primary that itself followed a step-down stays until a delivery on that
 * channel has succeeded, so that the roles do not flap while the receiver is down.
 */
function maySwitchWhenStuck(
  state: PrimaryState,
  hasDelivered: boolean,
  config: CoreConfig,
): boolean {
  if (config.onStuckDeliver !== 'switch' || (state.isGiven && !hasDelivered)) return false
  return mayStandbyTakeOver(state)
}

/** Whether the peer of an unpaired primary could continue with the witness. */
function mayYield(state: PrimaryState): state is PrimaryState & { twoCopies: TwoCopies } {
  const { peer, mode } = state
  const isAble = peer?.condition === 'alive' && peer.presence.hasTwoCopies === true
  return isAble && mode !== 'paired' && needsSecondDisk(state)
}

function mayStandbyTakeOver(state: PrimaryState): boolean {
  const { peer, mirror, link, mode, distrustsBefore } = state
  if (mode !== 'paired' || distrustsBefore !== undefined || mirror === undefined) return false
  if (link !== mirror || peer?.incarnation !== mirror || peer.condition !== 'alive') return false
  const { role, epoch } = peer.presence
  return role === 'standby' && epoch === state.epoch && peer.hungIn === undefined
}

/**
 * Steps down and becomes fenced, for when the peer's actions are unknown or it cannot be followed.
 */
export function stepDownAndFence(
  state: PrimaryState,
  config: CoreConfig,
  cause: RoleCause,
): Transition<State> {
  const fenced = fence(state, state, config, cause, state.epoch)
  return { state: fenced.state, effects: [...demotion, ...fenced.effects] }
}

/** The gate expired during a stall, in which the peer may have taken over. */
function onStalled(state: PrimaryState, seq: bigint, config: CoreConfig): Transition<State> {
  const next: PrimaryState = { ...state, distrustsBefore: seq }
  if (state.mode === 'paired') return go(next, { type: 'close-gate' })
  return go(
    next,
    { type: 'close-gate' },
    { type: 'set-timer', name: 'reopen', delay: config.window },
  )
}

/** Reopens the gate if a stall had closed it. */
export function reopen(state: PrimaryState): Transition<PrimaryState> {
  if (state.distrustsBefore === undefined) return stay(state)
  const effects: Effect[] = [{ type: 'clear-timer', name: 'reopen' }, { type: 'open-gate' }]
  // `covered` is ignored after a stall, so request it again.
  if (state.mode === 'pairing') effects.push({ type: 'begin-pairing' })
  return go({ ...state, distrustsBefore: undefined }, ...effects)
}

function onLinkDown(state: PrimaryState, incarnation: Incarnation): Transition<State> {
  if (state.mirror !== incarnation) return stay(state)
  if (state.mode !== 'paired') return dropFollower(state)
  return go(state, { type: 'emit-mode', mode: 'waiting', epoch: state.epoch })
}

function onLoadAsked(
  state: PrimaryState,
  event: Extract<Event, { type: 'load-asked' }>,
  config: CoreConfig,
): Transition<State> {
  const from = event.incarnation
  const isHeldOff = state.dropped?.follower === from && state.dropped.isHeldOff
  // Stream only to a peer whose heartbeats arrive: the detector could not report the loss of any
  // other.
  if (state.distrustsBefore !== undefined || !isAlive(state, from) || isHeldOff) {
    return go(state, { type: 'postpone-transfer' })
  }
  if (state.mode === 'paired') {
    // The standby's own request, on the authenticated link, proves that it has given up its in-sync
    // status. A request from another incarnation must wait for the verdict on the standby.
    if (state.mirror !== from || !isClaimKnown(state, config))
      return go(state, { type: 'postpone-transfer' })
    return chain(goSolo(state, config), (solo) => startTransfer(solo, from))
  }
  const dropped = state.mirror === undefined ? stay(state) : dropFollower(state)
  return chain(dropped, (solo) => {
    const admission = admitFolder(solo, from, event, config)
    if (admission === undefined) return startTransfer(solo, from)
    return go(admission.state, ...admission.effects, { type: 'postpone-transfer' })
  })
}

/**
 * With an arbiter, going solo without a claim is safe only if the standby made none. Its heartbeats
 * show that reliably only once they report it as loading.
 */
function isClaimKnown(state: PrimaryState, { hasArbiter }: CoreConfig): boolean {
  const { peer, epoch } = state
  if (!hasArbiter) return true
  return peer?.presence.role === 'loading' && !requiresClaim(state, peer.presence, epoch)
}

/**
 * Handles the loss of the standby. Without an arbiter the verdict suffices. An arbiter knows
 * whether the peer claimed first, so a claim is safe even after a stall.
 */
export function onStandbyLost(
  state: PrimaryState,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  if (!config.hasArbiter) {
    if (state.distrustsBefore === undefined) return goSolo(state, config)
    // During the stall the peer may have taken over and then died, so the verdict proves nothing.
    return stepDownAndFence(state, config, 'peer-lost')
  }
  if (isSuperseded(state, config)) return stepDownAndFence(state, config, 'higher-epoch')
  return claimSolo(state, event, config)
}

/** Claims a new epoch with only this member in sync. */
export function claimSolo(
  state: PrimaryState,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  if (!mayClaim(state, config)) return readIfUnknown(state)
  const record = recordOf(state.history, nextOwnEpoch(state, config), config)
  return claim(state, { type: 'go-solo' }, record, event, delayOfClaim(state, config))
}

/**
 * A closing member does not wait for a peer that is gone, and without storage its state ends with it. If a
 * firewall has caused that verdict, the standby has the only other copy, and its claim must come first.
 */
function delayOfClaim({ peer }: PrimaryState, config: CoreConfig): Millis {
  if (!config.isDiscarding || peer?.condition !== 'process-gone') return noDelay
  return millis(config.window + 2 * config.headStart)
}

/**
 * Tells the arbiter what a solo primary did without a claim: that it continued after its peer
 * stepped down, and that its epoch is on its disk. Nothing waits for the reply. A later cold start
 * needs the record to recognize an outdated disk (docs/PROTOCOL.md#arbitration).
 */
export function recordSolo(
  state: PrimaryState,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  const kept = arbiterRecord(state)
  const { mode, epoch, history, diskEpoch } = state
  if (mode !== 'solo' || kept === undefined || kept.epoch > epoch) return stay(state)
  if (!mayClaim(state, config)) return stay(state)
  // Pairing was granted too late. Only a new epoch removes a member from the record.
  if (kept.epoch === epoch && kept.inSync.length > 1) {
    const isOver = config.hasStorage && state.mirror === undefined
    return isOver ? claimSolo(state, event, config) : stay(state)
  }
  const isBehind = kept.epoch < epoch || (diskEpoch === epoch && diskEpochOf(kept.claim) !== epoch)
  if (!isBehind && hasTail(kept) === needsSecondDisk(state)) return stay(state)
  return claim(state, { type: 'record-solo' }, recordOf(history, epoch, config), event)
}

/**
 * Goes solo in a new epoch of the same history. The caller must have a step-down, a verdict or the
 * arbiter's grant of the epoch `granted`.
 */
export function goSolo(
  state: PrimaryState,
  config: CoreConfig,
  granted?: Epoch,
): Transition<PrimaryState> {
  const epoch = granted ?? nextOwnEpoch(state, config)
  const record = recordOf(state.history, epoch, config)
  const next: PrimaryState = {
    ...state,
    epoch,
    record,
    highest: epoch,
    mode: 'solo',
    mirror: undefined,
    hasAsked: false,
    switchingSince: undefined,
  }
  return go(
    next,
    { type: 'store-record', record },
    announce(next, config),
    { type: 'drop-stream' },
    { type: 'go-solo', epoch },
    { type: 'emit-mode', mode: 'solo', epoch },
  )
}

function yieldToPeer(state: PrimaryState, config: CoreConfig): Transition<State> {
  const livePrimary = primaryPeer(state, config)
  // A primary with different settings cannot be loaded from, but this member must still step down.
  if (livePrimary === undefined) return stepDownAndFence(state, config, 'higher-epoch')
  const next = loadFrom(state, livePrimary, config, 'higher-epoch', state.epoch)
  return { state: next.state, effects: [...demotion, ...next.effects] }
}

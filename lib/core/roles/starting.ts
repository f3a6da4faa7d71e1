/**
 * The `starting` role: an empty member looks for its peer, and begins a history only if nobody else
 * can hold one (docs/PROTOCOL.md#startup-and-peer-identification).
 *
 * - If the peer is primary, the member loads from it.
 * - If the peer holds state, the member waits for it to become primary.
 * - If both are empty, each draws a number, and the higher wins once it has been echoed.
 * - If no peer appears within the start window, the member becomes primary.
 *
 * A member with `storage` first recovers its state, and `../cold-start.ts` has the last word.
 */

import { type Epoch, epochOf, millis, nextEpoch } from '../../util/branded.js'
import { arbiterRecord, claim, readIfUnknown } from '../claims.js'
import {
  checkAgainstFolder,
  compareStored,
  hasEverything,
  isBackupHeld,
  isOverriding,
  isPeerBehind,
  isPeerGranted,
  isPermitted,
  mayBeginEmpty,
  mayResumeAlone,
  needsVote,
  usesTail,
  wasLastPrimary,
} from '../cold-start.js'
import type { Effect, HistoryStart, Transition } from '../effect.js'
import type { Event, RoleEvent, VoteFile } from '../event.js'
import { discountFormerPeer, hasFormerFolder } from '../former-folders.js'
import { isHistoryInDoubt } from '../history-order.js'
import { isFromObserver, isPaired } from '../presence.js'
import type {
  Consent,
  CoreConfig,
  FencedState,
  LoadingState,
  PairRecord,
  PrimaryState,
  RecoveredState,
  StartingState,
  State,
  StoredState,
} from '../state.js'
import {
  announce,
  assertNever,
  chain,
  commonFields,
  drawFrom,
  emitRole,
  go,
  loadFrom,
  newHistory,
  noEpoch,
  primaryPeer,
  recordOf,
  soloPrimary,
  stay,
} from '../transition.js'
import { countLog } from './salvage.js'
import { refuseSwitchover } from './switchover.js'

type BeginCause = 'draw-won' | 'first-up' | 'forced' | 'recovered'

export const recovering: StoredState = { kind: 'recovering' }

export function onStarting(
  state: StartingState,
  event: RoleEvent,
  config: CoreConfig,
): Transition<State> {
  switch (event.type) {
    case 'opened':
      return opened(
        {
          ...withVote({ ...state, ...event.remembered }, event, config),
          ...(event.permit && { permit: event.permit }),
        },
        config,
      )
    case 'heard':
      return decideFromPeer(state, event, config)
    case 'vouched':
      return state.twoCopies ? decideFromPeer(state, event, config) : stay(state)
    case 'found':
      return onPeerLost(state, event, config)
    case 'stalled':
      // Draw again: an echo from before the stall must not decide the draw.
      return go({ ...state, draw: drawFrom(event, config) })
    case 'timer':
      if (event.name === 'recovery') return onPeerSlow(state, event, config)
      return event.name === 'start' ? onStartWindow(state, event, config) : stay(state)
    case 'disk-changed':
      return recoverAgain(state)
    case 'switchover-asked':
      return refuseSwitchover(state)
    case 'switchover-cancelled':
    case 'drained':
    case 'handed-over':
    case 'link-up':
    case 'link-down':
    case 'load-asked':
    case 'resume-asked':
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
    case 'hung':
    case 'fenced':
    case 'weighed':
      return stay(state)
    default:
      return assertNever(event)
  }
}

/**
 * Returns to `starting`: without a state to continue from, with `storage` to compare the state with
 * that of a restarted peer, or as a primary that gives way.
 */
export function startAgain(
  state: LoadingState | FencedState | PrimaryState,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  const isPrimary = state.role === 'primary'
  const renounced = isPrimary ? state.epoch : state.renounced
  const next: StartingState = {
    ...commonFields(state),
    role: 'starting',
    phase: 'listening',
    draw: drawFrom(event, config),
    ...(config.hasStorage && { stored: recovering, renounced }),
    ...(isPrimary && { hasGivenWay: true }),
  }
  const cause = isPrimary ? 'reunion' : 'peer-lost'
  const effects = [announce(next, config), emitRole(state, next, cause), startTimer(config)]
  const skip = 'suspect' in state && config.onSuspect === 'skip' ? { skip: state.suspect } : {}
  if (!config.hasStorage) return go(next, ...effects)
  // A lost record would block every claim. The disks decide now, as they do after a restart.
  const reread: Effect[] = next.kept === 'lost' ? [{ type: 'read-arbiter' }] : []
  const kept = next.kept === 'lost' ? undefined : next.kept
  return go({ ...next, kept }, ...effects, ...reread, { type: 'recover', ...skip })
}

/** A `force()` that is under way was meant for the former state, and lapses. */
function recoverAgain(from: StartingState): Transition<State> {
  if (from.claim !== undefined || from.stored?.kind === 'recovering') return stay(from)
  const { outdated: _, isForced: __, hasGivenWay: ___, ...state } = from
  return go({ ...state, stored: recovering }, { type: 'recover' })
}

export function onRecovering(
  state: State,
  { isStalled, end }: Extract<Event, { type: 'recovering' }>,
): Transition<State> {
  if (state.role !== 'starting' || state.stored?.kind !== 'recovering') return stay(state)
  // The folder shows that this disk is an old copy, so the newer one may be brought back.
  const isCurrent = end !== undefined && end.epoch >= (state.diskEpoch ?? 0)
  const notes = { ...(isStalled && { isStalled }), ...(isCurrent && { end }) }
  return go({ ...state, stored: { kind: 'recovering', ...notes } })
}

/** The start window begins anew, because it may have passed during the recovery. */
export function onRecovered(
  from: State,
  event: Extract<Event, { type: 'recovered' }>,
  config: CoreConfig,
): Transition<State> {
  if (from.role !== 'starting' || from.stored?.kind !== 'recovering') return stay(from)
  const state = withRecoveredFolders(from, event, config)
  const hasGivenWay = state.hasGivenWay && event.stored.kind === 'recovered'
  const found = hasGivenWay ? { ...event.stored, hasGivenWay } : event.stored
  const highest = epochOf(Math.max(state.highest, 'epoch' in found ? found.epoch : 0))
  const counted = countLog(state, found)
  const listening = listen(
    { ...counted, ...checkAgainstFolder(state, counted.stored, config), highest },
    config,
  )
  const timer = config.hasArbiter ? [recoveryTimer(config)] : []
  return chain(go(listening.state, ...listening.effects, ...timer), (next) =>
    decideFromPeer(next, event, config),
  )
}

/** The peer may have been heard before, and need not announce its disk again. */
function withRecoveredFolders(
  from: StartingState,
  { voteFile, loggedFolders }: Extract<Event, { type: 'recovered' }>,
  config: CoreConfig,
): StartingState {
  const voted = voteFile ? withVote(from, voteFile, config) : from
  const state = loggedFolders ? { ...voted, loggedFolders } : voted
  return state.peer ? { ...state, peer: discountFormerPeer(state.peer, state, config.self) } : state
}

/** A comparison of both disks is worth some patience, because it reveals an old copy. */
function recoveryTimer({ startWindow }: CoreConfig): Effect {
  return { type: 'set-timer', name: 'recovery', delay: millis(5 * startWindow) }
}

/** A peer that hangs or cannot read its disk counts as absent. So does one that has nothing newer. */
function onPeerSlow(state: StartingState, event: Event, config: CoreConfig): Transition<State> {
  const { peer } = state
  const waiting = go(state, recoveryTimer(config))
  const other = peer?.presence.stored
  const isStalled = other?.kind === 'recovering' && other.isStalled
  const isSlow = peer?.hungIn !== undefined || isStalled || other?.kind === 'unusable'
  if (!isSlow && !isPeerBehind(state, config)) return waiting
  return chain(waiting, (next) => tryResumeAlone(next, event, config))
}

/** A peer in a restart loop must not restart the start window forever, unless it may be newer. */
function onPeerLost(
  state: StartingState,
  event: Extract<Event, { type: 'found' }>,
  config: CoreConfig,
): Transition<State> {
  const presence = state.peer?.presence
  if (presence && isFromObserver(presence)) return stay(state)
  const listening = listen(state, config)
  if (event.verdict !== 'process-gone' || presence?.stored?.kind !== 'recovering') return listening
  if (presence.stored.end && !isPeerBehind(state, config)) return listening
  return chain(listening, (next) => tryResumeAlone(next, event, config))
}

/** Continues as if the peer were absent, if that is allowed. */
function tryResumeAlone(state: StartingState, event: Event, config: CoreConfig): Transition<State> {
  const { stored } = state
  if (config.isObserver || stored?.kind !== 'recovered') return stay(state)
  return mayResumeAlone(state, stored, config)
    ? tryResume(state, stored, event, config)
    : stay(state)
}

export function startTimer({ startWindow }: CoreConfig): Effect {
  return { type: 'set-timer', name: 'start', delay: startWindow }
}

function withVote(
  state: StartingState,
  { vote = noEpoch, formerWitness, folders, sharedHistory }: VoteFile,
  config: CoreConfig,
): StartingState {
  const highest = epochOf(Math.max(state.highest, vote, ...Object.values(folders ?? {})))
  const { salvaged } = state.twoCopies ?? {}
  const twoCopies = {
    vote,
    ...(salvaged && { salvaged }),
    ...(formerWitness && { formerWitness }),
    ...(sharedHistory && { sharedHistory }),
  }
  const noted = folders && { folders, storedFolders: folders }
  return { ...state, highest, ...noted, ...(config.hasTwoCopies && { twoCopies }) }
}

function opened(state: StartingState, config: CoreConfig): Transition<State> {
  const next = config.hasStorage ? { ...state, stored: recovering } : state
  const recovery: Effect[] = config.hasStorage ? [{ type: 'recover' }] : []
  const listening = go(next, announce(next, config), startTimer(config), ...recovery)
  return config.hasArbiter ? chain(listening, readIfUnknown) : listening
}

/** Decides what to do from the peer's latest heartbeat. */
export function decideFromPeer(
  state: StartingState,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  const { peer, stored } = state
  // A pending claim may still be granted, so its outcome comes first while it is needed.
  const isClaiming = state.claim !== undefined && state.claim.purpose.type !== 'retire'
  const isElected = state.twoCopies !== undefined && peer?.presence.role === 'primary'
  if (peer?.condition !== 'alive' || (isClaiming && !hasConsent(state) && !isElected))
    return stay(state)
  if (stored?.kind === 'recovering') return stay(state)
  const livePrimary = primaryPeer(state, config)
  // A primary that is still paired with the former process may need this one's consent first.
  const isBlocked =
    config.hasArbiter &&
    peer.presence.mode === 'paired' &&
    peer.presence.inSync !== config.incarnation
  if (livePrimary && !isBlocked)
    return loadFrom(state, livePrimary, config, 'heard-primary', noEpoch)
  const { role, settings, draw, drawEcho } = peer.presence
  // The observer's new incarnation may prove that the member being waited for is gone.
  if (isFromObserver(peer.presence))
    return state.phase === 'waiting' ? listen(state, config) : stay(state)
  if (role === 'stopped') return event.type === 'heard' ? onPeerStopped(state, config) : stay(state)
  if (config.hasArbiter && isPaired(peer.presence)) {
    const timer: Effect = { type: 'set-timer', name: 'retire', delay: config.window }
    return chain(wait(state), (next) => go(next, timer))
  }
  if (role !== 'starting') return wait(state)
  // The comparison of the disks would tell a member that ran alone nothing more.
  const isSolo = stored?.kind === 'recovered' && stored.isSolo
  if (isSolo && drawEcho === state.draw && isPeerBehind(state, config) && !isPeerGranted(state))
    return chain(wait(state), (next) => tryResumeAlone(next, event, config))
  if (settings !== config.settings) return wait(state)
  if (draw === 0n || drawEcho !== state.draw) return go({ ...state, phase: 'drawing' })
  const comparison = compareStored(state, config)
  if (comparison === 'wins' && stored?.kind === 'recovered' && !config.isObserver) {
    return onWin(state, stored, event, config)
  }
  if (comparison !== 'tie') return wait(state)
  // After an unused grant the record names only this member, so the peer could not begin.
  const isGranted =
    !stored && arbiterRecord(state)?.inSync.every((each) => each.incarnation === config.incarnation)
  // Nor could a peer that has heard of this member's unused first start, with no arbiter to ask.
  const hasPeerHeard = !config.hasArbiter && 'lostEpoch' in (peer.presence.stored ?? {})
  if (state.draw > draw || isGranted || hasPeerHeard)
    return tryBeginHistory(state, event, config, 'draw-won')
  if (state.draw < draw) return wait(state)
  return go({ ...state, phase: 'drawing', draw: drawFrom(event, config) })
}

/**
 * The peer's heartbeats go on while it closes its storage. A member that starts only with proof need not
 * wait for their end. Any other would leave the peer no time to restart with the newer state.
 */
function onPeerStopped(state: StartingState, config: CoreConfig): Transition<State> {
  const needsProof =
    state.stored?.kind === 'recovered' && (config.hasArbiter || config.onLoss === 'wait')
  return needsProof && state.phase !== 'listening' ? listen(state, config) : stay(state)
}

function onWin(
  state: StartingState,
  stored: RecoveredState,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  if (isPeerGranted(state)) return wait(state)
  if (!hasConsent(state)) return tryResume(state, stored, event, config)
  const next = {
    ...state,
    highest: epochOf(Math.max(state.highest, state.peer.presence.consent.highest)),
  }
  return beginAsFirst(next, resumedRecord(next, stored, event, config), config, 'recovered')
}

/** Whether the peer's consent replaces the claim, because the arbiter cannot decide. */
function hasConsent(
  state: StartingState,
): state is StartingState & { peer: { presence: { consent: Consent } } } {
  const { outage, kept, peer, stored, twoCopies } = state
  if (twoCopies) return false
  if ((outage !== 'lasting' && kept !== 'lost') || stored?.kind !== 'recovered') return false
  return peer?.presence.consent?.epoch === stored.epoch
}

function listen(state: StartingState, config: CoreConfig): Transition<StartingState> {
  return go({ ...state, phase: 'listening' }, startTimer(config))
}

/** The peer is or may become primary, so there is nothing to decide until it is lost. */
function wait(state: StartingState): Transition<StartingState> {
  if (state.phase === 'waiting') return stay(state)
  return go({ ...state, phase: 'waiting' }, { type: 'clear-timer', name: 'start' })
}

function onStartWindow(state: StartingState, event: Event, config: CoreConfig): Transition<State> {
  const { peer, stored } = state
  if (config.isObserver) return wait(state)
  if (stored?.kind === 'recovering') return stay(state)
  // With a starting peer, the draw decides. A stopped peer or an observer counts as absent.
  const isAbsent = peer?.condition !== 'alive' || isFromObserver(peer.presence)
  if (!isAbsent && peer.presence.role !== 'stopped') return stay(state)
  if (stored?.kind === 'recovered' && mayResumeAlone(state, stored, config)) {
    return tryResume(state, stored, event, config)
  }
  const isEmpty = stored === undefined || (stored.kind === 'empty' && mayBeginEmpty(state, config))
  // A damaged record may have named the peer, and only the arbiter's can stand in for it.
  const isUnsure = state.hasGivenWay || (state.isDamaged && arbiterRecord(state) === undefined)
  return isEmpty && !isUnsure ? tryBeginHistory(state, event, config, 'first-up') : wait(state)
}

/** The recovered state keeps its history if nothing can be missing from it. */
function resumedRecord(
  state: StartingState,
  stored: RecoveredState,
  event: Event,
  config: CoreConfig,
): PairRecord {
  const fresh = newHistoryRecord(state, event, config)
  return hasEverything(state, stored, config) ? { ...fresh, history: stored.history } : fresh
}

function tryResume(
  state: StartingState,
  stored: RecoveredState,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  if (usesTail(state) && state.election?.tail !== 'closed') return stay(state)
  if (needsVote(state, config.self) || isBackupHeld(state)) return stay(state)
  if (state.twoCopies && hasFormerFolder(state, config.self)) return stay(state)
  if (isHistoryInDoubt(state, config.self)) return stay(state)
  const record = resumedRecord(state, stored, event, config)
  if (!config.hasArbiter) return beginAsFirst(state, record, config, 'recovered')
  if (state.kept === undefined) return go(state, startTimer(config))
  return claim(state, { type: 'begin', cause: 'recovered' }, record, event)
}

/**
 * Begins or claims a new history if the record allows it. `onLoss` never overrides an arbiter.
 * Until its record has been read, the member tries again after each start window.
 */
function tryBeginHistory(
  state: StartingState,
  event: Event,
  config: CoreConfig,
  cause: 'draw-won' | 'first-up',
): Transition<State> {
  if (!config.hasArbiter) {
    if (cause === 'first-up' && !mayBegin(state, state.record, config) && config.onLoss === 'wait')
      return wait(state)
    return beginAsFirst(state, newHistoryRecord(state, event, config), config, cause)
  }
  if (state.claim !== undefined) return stay(state)
  if (state.kept === undefined) return go(state, startTimer(config))
  if (!mayBegin(state, arbiterRecord(state), config) || isArbiterBehindFolder(state, config))
    return wait(state)
  return claim(state, { type: 'begin', cause }, newHistoryRecord(state, event, config), event)
}

/**
 * Whether the member's folder has a newer record than the arbiter, naming a possible holder of the
 * state. The arbiter has then lost data, and its record does not justify a new history.
 */
function isArbiterBehindFolder(state: StartingState, config: CoreConfig): boolean {
  const { record } = state
  if (record === undefined || record.epoch <= (arbiterRecord(state)?.epoch ?? 0)) return false
  return !mayBegin(state, record, config)
}

/**
 * Whether every in-sync incarnation in `record` is known to be gone, so a new history may begin.
 */
export function mayBegin(
  state: State,
  record: PairRecord | undefined,
  config: CoreConfig,
): boolean {
  const { peer } = state
  // A peer that held state and is merely silent may be primary.
  const isGone = isPeerGone(state)
  if (peer && peer.condition !== 'alive' && !isGone && !peer.presence.isBlank) return false
  if (record === undefined) return true
  return record.inSync.every((holder) => {
    // This member has either just started or given up its in-sync status.
    if (holder.member === config.self) return true
    if (peer === undefined) return false
    if (peer.incarnation === holder.incarnation) return isGone
    // The arbiter may name an incarnation that started after the peer's last heartbeat.
    const isCurrent = peer.condition === 'alive' && peer.presence.role !== 'stopped'
    return isCurrent || state.role !== 'starting' || !config.hasArbiter
  })
}

/**
 * A firewall or a proxy can refuse connections just as a dead process does. An empty member would
 * wipe the state by acting on that, so it also needs the peer's own announcement that it stopped.
 */
function isPeerGone({ role, peer }: State): boolean {
  if (peer?.condition !== 'process-gone') return false
  return role !== 'starting' || peer.presence.role === 'stopped'
}

/**
 * The record of a new history. Its first epoch comes from the wall clock, so that even without a
 * durable record, receivers see a higher epoch than in earlier histories (docs/PROTOCOL.md#epochs-and-histories).
 */
function newHistoryRecord(state: StartingState, event: Event, config: CoreConfig): PairRecord {
  return recordOf(newHistory(event), firstEpoch(state.highest, event, config), config)
}

export function firstEpoch(highest: number, { wall }: Event, { self }: CoreConfig): Epoch {
  return nextEpoch(epochOf(Math.max(highest, Math.floor(wall))), self)
}

/** Whether the peer may have been in sync, and this member continues without comparing the disks. */
function isUncompared(state: StartingState, config: CoreConfig, replaced?: PairRecord): boolean {
  const { stored, peer } = state
  if (stored?.kind !== 'recovered') return false
  // A failed disk misses the join, and the epoch in which its member has lost that standby.
  const hasMissedEpoch = stored.isSolo && stored.isComplete && (replaced?.epoch ?? 0) > stored.epoch
  if (!hasMissedEpoch && !isPermitted(state, stored, config)) return false
  return peer?.presence.stored === undefined || compareStored(state, config) !== 'wins'
}

/** Whether the member begins alone with nothing, and no record has shown that its peer has nothing either. */
function isPairAssumedNew(
  { stored, peer }: StartingState,
  cause: BeginCause,
  replaced: PairRecord | undefined,
): boolean {
  if (cause === 'first-up') return replaced === undefined || stored !== undefined
  return (
    cause === 'recovered' &&
    peer === undefined &&
    stored?.kind === 'recovered' &&
    stored.frames === 0
  )
}

/** Becomes solo primary, starting from the recovered state or else from `init()`. */
export function beginAsFirst(
  state: StartingState,
  record: PairRecord,
  config: CoreConfig,
  cause: BeginCause,
  replaced?: PairRecord,
): Transition<State> {
  const stored = state.outdated ?? state.stored
  const override =
    cause === 'forced' || isOverriding(state, config) ? ({ isOverriding: true } as const) : {}
  const uncompared = isUncompared(state, config, replaced) && ({ isUncompared: true } as const)
  const origin: Omit<HistoryStart, 'history' | 'epoch'> =
    stored?.kind === 'recovered'
      ? {
          over: 'stored',
          wasLastPrimary: wasLastPrimary(state, stored, config),
          ...override,
          ...uncompared,
        }
      : { over: 'nothing' }
  const isAssumed = config.hasArbiter && isPairAssumedNew(state, cause, replaced)
  const next = {
    ...soloPrimary(state, record.history, record.epoch, config),
    ...(isAssumed && ({ assumesNewPair: true } as const)),
  }
  return becomePrimary(state, { next, origin, cause }, config)
}

interface Beginning {
  readonly next: ReturnType<typeof soloPrimary>
  readonly origin: Omit<HistoryStart, 'history' | 'epoch'>
  readonly cause: BeginCause
}

export function becomePrimary(
  state: StartingState,
  { next, origin, cause }: Beginning,
  config: CoreConfig,
): Transition<State> {
  const { history, epoch } = next
  return go(
    next,
    { type: 'clear-timer', name: 'start' },
    { type: 'store-record', record: next.record },
    announce(next, config),
    { type: 'begin-history', history, epoch, ...origin },
    { type: 'open-gate' },
    emitRole(state, next, cause),
    { type: 'emit-mode', mode: 'solo', epoch },
  )
}

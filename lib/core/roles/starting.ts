/**
 * A blank member: it looks for the other one, and begins a history only if nobody can hold one.
 *
 * Hears a primary: loads. Hears a member with state: leaves the rule to it. Hears another blank
 * one: both draw a number, and the draw is decided when each has echoed both. Hears none for the
 * start window: first up is primary (docs/PROTOCOL.md#2).
 */

import { epochOf, nextEpoch } from '../../util/branded.js'
import { claim, keptRecord, readFirst } from '../claims.js'
import type { Effect, Transition } from '../effect.js'
import type { Event, RoleEvent } from '../event.js'
import { observes } from '../presence.js'
import type { CoreConfig, LoadingState, PairRecord, StartingState, State } from '../state.js'
import {
  announce,
  assertNever,
  chain,
  common,
  drawFrom,
  emitRole,
  go,
  loadFrom,
  newHistory,
  noEpoch,
  primaryPeer,
  recordOf,
  soloEpoch,
  stay,
} from '../transition.js'
import { refuseSwitchover } from './switchover.js'

export function onStarting(
  state: StartingState,
  event: RoleEvent,
  config: CoreConfig,
): Transition<State> {
  switch (event.type) {
    case 'opened':
      return opened({ ...state, ...event.remembered }, config)
    case 'heard':
      return lookAround(state, event, config)
    case 'found':
      // One that starts again and again would hold this member back for ever.
      return state.peer && observes(state.peer.presence) ? stay(state) : listen(state, config)
    case 'stalled':
      // A number that was echoed before this member stood still decides nothing any more.
      return go({ ...state, draw: drawFrom(event, config) })
    case 'timer':
      return event.name === 'start' ? onStartWindow(state, event, config) : stay(state)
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
    case 'load-installed':
    case 'load-failed':
    case 'near':
    case 'covered':
    case 'told-in-sync':
    case 'out-of-step':
    case 'ack-timeout':
    case 'stuck':
    case 'hung':
    case 'vouched':
    case 'fenced':
    case 'weighed':
    case 'close-asked':
    case 'broken':
      return stay(state)
    default:
      return assertNever(event)
  }
}

/** A member that held no whole state looks for another one again. */
export function startAgain(
  state: LoadingState,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  const next: StartingState = {
    ...common(state),
    role: 'starting',
    phase: 'listening',
    draw: drawFrom(event, config),
  }
  return go(next, announce(next, config), emitRole(state, next, 'peer-lost'), startTimer(config))
}

export function startTimer({ startWindow }: CoreConfig): Effect {
  return { type: 'set-timer', name: 'start', delay: startWindow }
}

function opened(state: StartingState, config: CoreConfig): Transition<State> {
  const then = go(state, announce(state, config), startTimer(config))
  return config.hasArbiter ? chain(then, readFirst) : then
}

/** What follows from the other member as it was heard last. */
export function lookAround(
  state: StartingState,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  const { peer } = state
  // A claim that may come true is followed to its end first.
  if (peer?.condition !== 'alive' || state.claim !== undefined) return stay(state)
  const ruling = primaryPeer(state, config)
  if (ruling) return loadFrom(state, ruling, config, 'heard-primary', noEpoch)
  const { role, settings, draw, drawEcho } = peer.presence
  // Its start may have proved gone whom this member waits for.
  if (observes(peer.presence))
    return state.phase === 'waiting' ? listen(state, config) : stay(state)
  if (role === 'stopped') return stay(state)
  if (role !== 'starting' || settings !== config.settings) return wait(state)
  if (draw === 0n || drawEcho !== state.draw) return go({ ...state, phase: 'drawing' })
  if (state.draw > draw) return wantHistory(state, event, config, 'draw-won')
  if (state.draw < draw) return wait(state)
  return go({ ...state, phase: 'drawing', draw: drawFrom(event, config) })
}

function listen(state: StartingState, config: CoreConfig): Transition<StartingState> {
  return go({ ...state, phase: 'listening' }, startTimer(config))
}

/** The other one rules, or will: until it is lost there is nothing to decide. */
function wait(state: StartingState): Transition<State> {
  if (state.phase === 'waiting') return stay(state)
  return go({ ...state, phase: 'waiting' }, { type: 'clear-timer', name: 'start' })
}

function onStartWindow(state: StartingState, event: Event, config: CoreConfig): Transition<State> {
  const { peer } = state
  if (config.isObserver) return wait(state)
  // A peer that draws will be decided by the draw; one that stopped, or observes, is as good as
  // unheard.
  const isUnheard = peer?.condition !== 'alive' || observes(peer.presence)
  if (!isUnheard && peer.presence.role !== 'stopped') return stay(state)
  return wantHistory(state, event, config, 'first-up')
}

/**
 * Where an arbiter keeps the record, nothing overrules it. Until it has been read, and while it is
 * asked, this member looks again after each start window.
 */
function wantHistory(
  state: StartingState,
  event: Event,
  config: CoreConfig,
  cause: 'draw-won' | 'first-up',
): Transition<State> {
  if (!config.hasArbiter) {
    if (cause === 'first-up' && !mayBegin(state, state.record, config) && config.onLoss === 'wait')
      return wait(state)
    return begin(state, recordOfNew(state, event, config), config, cause)
  }
  if (state.claim !== undefined) return stay(state)
  if (state.kept === undefined) return go(state, startTimer(config))
  if (!mayBegin(state, keptRecord(state), config) || isWarned(state, config)) return wait(state)
  return claim(state, { type: 'begin', cause }, recordOfNew(state, event, config), event)
}

/**
 * The arbiter keeps less than this member's own folder, which names one that may hold the state:
 * what was entrusted to the arbiter is lost, and is no licence.
 */
function isWarned(state: StartingState, config: CoreConfig): boolean {
  const { record } = state
  if (record === undefined || record.epoch <= (keptRecord(state)?.epoch ?? 0)) return false
  return !mayBegin(state, record, config)
}

/** Whether every holder of the recorded history is known to be gone: then a new one may begin. */
export function mayBegin(
  state: State,
  record: PairRecord | undefined,
  config: CoreConfig,
): boolean {
  const { peer } = state
  // A member that was heard with a state, and cannot be heard any more, may rule.
  const isGone = isPeerGone(state)
  if (peer && peer.condition !== 'alive' && !isGone && !peer.presence.isBlank) return false
  if (record === undefined) return true
  return record.inSync.every((holder) => {
    // Whoever asks has not begun yet, or has given up what it held.
    if (holder.member === config.self) return true
    if (peer === undefined) return false
    if (peer.incarnation === holder.incarnation) return isGone
    // The arbiter may name an incarnation that started after the peer was last heard.
    return peer.condition === 'alive' || state.role !== 'starting' || !config.hasArbiter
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
 * A new history. Without a durable record the first reign comes from the wall clock, so that
 * receivers which remember an earlier history see a higher one (docs/PROTOCOL.md#3).
 */
function recordOfNew(state: StartingState, event: Event, config: CoreConfig): PairRecord {
  const above = epochOf(Math.max(state.highest, Math.floor(event.wall)))
  return recordOf(newHistory(event), nextEpoch(above, config.self), config)
}

/** Rules alone, by `record`, from an empty state. */
export function begin(
  state: StartingState,
  record: PairRecord,
  config: CoreConfig,
  cause: 'draw-won' | 'first-up' | 'forced',
): Transition<State> {
  const { history, epoch } = record
  const next = soloEpoch(state, history, epoch, config)
  return go(
    next,
    { type: 'clear-timer', name: 'start' },
    { type: 'store-record', record: next.record },
    announce(next, config),
    { type: 'begin', history, epoch, over: 'nothing' },
    { type: 'open-gate' },
    emitRole(state, next, cause),
    { type: 'tell-mode', mode: 'solo', epoch },
  )
}

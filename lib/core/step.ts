/**
 * The role state machine: `step(state, event, config)` returns the next state and its effects.
 *
 * It is pure and total: it uses no clock, randomness or I/O, and throws for no event in any state.
 * Each step first updates what is known about the peer and drops events about a former incarnation.
 * It then calls the handler of the current role in `roles/`, and finally announces what changed.
 */

import { type Epoch, epochOf, type Incarnation, peerOf } from '../util/branded.js'
import { claimedEpoch, isForLoss } from './claims.js'
import type { Effect, Transition } from './effect.js'
import type { ArbiterEvent, Event } from './event.js'
import { presenceOf, withClaims } from './presence.js'
import { emitResync, newlyLost } from './resync.js'
import { onAnswer } from './roles/arbiter-replies.js'
import { onFenced } from './roles/fenced.js'
import { onForceAsked, takeForceBack } from './roles/force.js'
import { onLoading } from './roles/loading.js'
import { onPrimary } from './roles/primary.js'
import { onStandby } from './roles/standby.js'
import { onStarting } from './roles/starting.js'
import { endSwitchover } from './roles/switchover.js'
import type { CoreConfig, PeerView, Presence, StartingState, State, StoppedState } from './state.js'
import { announce, chain, common, emitRole, go, isAlive, noEpoch, stay } from './transition.js'

/**
 * Larger epochs from the peer are ignored. Every new epoch must exceed all known ones, so a value
 * near 2^53 would leave none to use. This limit leaves two billion per member.
 */
const highestHeard = 2 ** 53 - 2 ** 32

/** The state in which a member starts, before `opened`. */
export function initialState(draw: bigint): StartingState {
  return {
    role: 'starting',
    phase: 'listening',
    draw,
    peer: undefined,
    link: undefined,
    record: undefined,
    highest: epochOf(0),
    highestAtAsk: epochOf(0),
    kept: undefined,
    claim: undefined,
  }
}

/** Applies one event. The runtime stores the returned state and executes the effects in order. */
export function step(state: State, said: Event, config: CoreConfig): Transition<State> {
  const event = said.type === 'heard' ? withClaims(said) : said
  if (event.type === 'close-asked' || event.type === 'broken')
    return endSwitchover(state, stop(state, event.type, config), event)
  const known = observe(state, event, config)
  if (known === undefined) return stay(state)
  const decided = chain(known, (seen) => decide(seen, event, config))
  return sayWhatChanged(state, endSwitchover(state, decided, event), config)
}

function decide(state: State, event: Event, config: CoreConfig): Transition<State> {
  if (isAnswer(event)) return onAnswer(state, event, config)
  if (event.type === 'force-asked') return onForceAsked(state, event, config)
  if (event.type === 'force-cancelled') return takeForceBack(state)
  switch (state.role) {
    case 'starting':
      return onStarting(state, event, config)
    case 'loading':
      return onLoading(state, event, config)
    case 'standby':
      return onStandby(state, event, config)
    case 'primary':
      return onPrimary(state, event, config)
    case 'fenced':
      return onFenced(state, event, config)
    case 'stopped':
      return stay(state)
  }
}

function isAnswer(event: Event): event is ArbiterEvent {
  return ['kept', 'granted', 'refused', 'withdrawn'].includes(event.type)
}

/** Updates what is known about the peer. Returns undefined to drop a stale or repeated event. */
function observe(state: State, event: Event, config: CoreConfig): Transition<State> | undefined {
  if (state.role === 'stopped') return stay(state)
  switch (event.type) {
    case 'heard':
      return hear(state, event, config)
    case 'found': {
      const { peer } = state
      if (peer?.incarnation !== event.incarnation || peer.condition === 'process-gone')
        return undefined
      if (peer.condition === event.verdict) return undefined
      return stay({ ...state, peer: { ...peer, condition: event.verdict } })
    }
    case 'hung':
    case 'vouched':
      return noteHung(state, event.incarnation, 'frameNo' in event ? event.frameNo : undefined)
    case 'link-up':
      return stay({ ...state, link: event.incarnation })
    case 'link-down':
      return state.link === event.incarnation ? stay({ ...state, link: undefined }) : undefined
    case 'load-asked':
      return state.link === event.incarnation ? stay(above(state, event.highest)) : undefined
    case 'resume-asked':
    case 'resume-refused':
    case 'near':
    case 'covered':
    case 'told-in-sync':
    case 'handed-over':
      return state.link === event.incarnation ? stay(state) : undefined
    default:
      return stay(state)
  }
}

/** Raises `highest`, so that future epochs lie above any that the peer may have used. */
function above(state: State, highest: Epoch | undefined): State {
  const isBelieved = highest !== undefined && highest <= highestHeard && highest > state.highest
  return isBelieved ? { ...state, highest, highestAtAsk: highest } : state
}

/** Ignores hang reports about a peer that is lost or unknown, since they mean nothing then. */
function noteHung(
  state: State,
  incarnation: Incarnation,
  hungIn: number | undefined,
): Transition<State> | undefined {
  const { peer } = state
  if (peer === undefined || !isAlive(state, incarnation) || peer.hungIn === hungIn) return undefined
  return stay({ ...state, peer: { ...peer, hungIn } })
}

/**
 * Applies a heartbeat. A new incarnation proves that the former one is gone (docs/PROTOCOL.md#2),
 * so that verdict is processed first, as a step of its own.
 */
function hear(
  state: State,
  event: Extract<Event, { type: 'heard' }>,
  config: CoreConfig,
): Transition<State> | undefined {
  if (Math.max(event.presence.epoch, event.presence.renounced) > highestHeard) return undefined
  const former = state.peer
  const isNewborn = former !== undefined && former.incarnation !== event.incarnation
  const before =
    isNewborn && former.condition !== 'process-gone'
      ? step(state, found(event, former.incarnation), config)
      : stay(state)
  return chain(before, (then) => {
    const peer: PeerView = {
      incarnation: event.incarnation,
      presence: event.presence,
      answered: event.answered,
      condition: 'alive',
      claimed: epochOf(Math.max(isNewborn ? 0 : (former?.claimed ?? 0), event.presence.claimed)),
      hungIn: isAlive(then, event.incarnation) ? then.peer?.hungIn : undefined,
    }
    const highest = Math.max(then.highest, event.presence.epoch, event.presence.renounced)
    const lost = newlyLost(isNewborn ? undefined : former?.presence, event.presence)
    const told = lost ? [emitResync(peerOf(config.self), lost)] : []
    // The peer was only unreachable and is back, so a claim caused by its loss is obsolete.
    const isBack = then.peer?.condition === 'unreachable' && isForLoss(then.claim)
    const effects: Effect[] = isBack ? [...told, { type: 'withdraw-claim' }] : told
    return go({ ...then, peer, highest: epochOf(highest) }, ...effects)
  })
}

function found(event: Event, incarnation: Incarnation): Event {
  const { now, wall, entropy } = event
  return { type: 'found', incarnation, verdict: 'process-gone', now, wall, entropy }
}

/**
 * Adds an `announce` effect if the presence differs from the last one announced, so that no handler
 * can forget it. A step can change it twice, when a heartbeat comes from a new incarnation.
 *
 * The announcement precedes any claim: if the process dies in between, its unit can then step down
 * from the claimed epoch.
 */
function sayWhatChanged(
  from: State,
  { state, effects }: Transition<State>,
  config: CoreConfig,
): Transition<State> {
  const before = effects.findLast((effect) => effect.type === 'announce')
  const said = before?.presence ?? presenceOf(from, config)
  if (from === state || isSame(said, presenceOf(state, config))) return { state, effects }
  const asked = effects.findIndex((effect) => effect.type === 'claim')
  const at = asked < 0 ? effects.length : asked
  return { state, effects: effects.toSpliced(at, 0, announce(state, config)) }
}

function isSame(one: Presence, other: Presence): boolean {
  return (
    one.role === other.role &&
    one.mode === other.mode &&
    one.isBlank === other.isBlank &&
    one.epoch === other.epoch &&
    one.history === other.history &&
    one.draw === other.draw &&
    one.drawEcho === other.drawEcho &&
    one.inSync === other.inSync &&
    one.renounced === other.renounced &&
    one.claimed === other.claimed &&
    one.askRenounce === other.askRenounce &&
    one.lost === other.lost &&
    one.weight === other.weight
  )
}

/** The epoch from which a stopping member steps down, or already has, including a pending claim. */
function renouncedBy(state: State): Epoch {
  const isActive = state.role === 'primary' || state.role === 'standby'
  const held = 'renounced' in state ? state.renounced : noEpoch
  return epochOf(Math.max(isActive ? state.epoch : held, claimedEpoch(state)))
}

/**
 * Stops the member. A primary or standby steps down, so that the peer can continue at once. A
 * primary first waits for running deliveries, unless it stops because of an internal failure.
 */
function stop(state: State, why: 'close-asked' | 'broken', config: CoreConfig): Transition<State> {
  if (state.role === 'stopped') return stay(state)
  const next: StoppedState = {
    ...common(state),
    role: 'stopped',
    epoch: 'epoch' in state ? state.epoch : noEpoch,
    renounced: renouncedBy(state),
  }
  const effects: Effect[] = [{ type: 'stop-intake' }]
  if (state.role === 'primary' && why === 'close-asked') effects.push({ type: 'settle' })
  effects.push({ type: 'close-gate' })
  if (state.role === 'primary') effects.push({ type: 'demote' })
  if (state.role === 'standby') effects.push({ type: 'stop-acknowledging' })
  effects.push(
    announce(next, config),
    emitRole(state, next, why === 'broken' ? 'invariant' : 'closed'),
    { type: 'stop' },
  )
  return { state: next, effects }
}

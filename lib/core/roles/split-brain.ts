/**
 * Two members that have ruled apart meet again: both stop, and one of them goes on
 * (docs/PROTOCOL.md#9).
 *
 * That can only be without an arbiter, after each was found lost by the other. What each has done
 * since is known to itself alone. So both give up their duties, count what they hold, and say it in
 * their beats; from the two counts both decide alike, without a further word. Whoever goes on does
 * so in a reign above both, and the other one loads from it.
 */

import type { ReunionOutcome, Weight } from '../../api/events.js'
import type { Epoch } from '../../util/branded.js'
import type { Effect, Transition } from '../effect.js'
import type { CoreConfig, FencedState, PeerView, PrimaryState, State } from '../state.js'
import { chain, fence, go, loadFrom, primaryPeer, standDown, stay } from '../transition.js'
import { takeBack } from './takeover.js'

type Meeting = FencedState & { readonly met: Epoch }

/**
 * The other one, if it rules alone as this member does, or did until it met this one. One that is
 * paired holds nothing that this one lacks: the lower reign yields.
 */
export function rivalOf(state: PrimaryState, config: CoreConfig): PeerView | undefined {
  const { peer, mode, epoch } = state
  if (config.hasArbiter || mode === 'paired' || peer?.condition !== 'alive') return undefined
  const { presence } = peer
  if (presence.settings !== config.settings) return undefined
  const isRuling = presence.role === 'primary' && presence.mode === 'solo'
  return isRuling || presence.weight?.against === epoch ? peer : undefined
}

/** Stops, and counts what is held here. */
export function meet(
  state: PrimaryState,
  { presence }: PeerView,
  config: CoreConfig,
): Transition<State> {
  const fenced = fence(state, state, config, 'reunion', state.epoch)
  const next: FencedState = { ...fenced.state, met: presence.epoch }
  return go(next, ...standDown, ...fenced.effects, { type: 'weigh' })
}

/** Whether it has met the other one, and is yet to learn who goes on. */
export function isMeeting(state: FencedState): state is Meeting {
  return state.met !== undefined
}

/** It has counted what it holds. */
export function onWeighed(
  state: Meeting,
  { alone, from, whole }: Omit<Weight, 'against'>,
  config: CoreConfig,
): Transition<State> {
  return compare({ ...state, weight: { against: state.met, alone, from, whole } }, config)
}

/** The other one was heard. */
export function onRivalHeard(state: Meeting, config: CoreConfig): Transition<State> {
  const ruling = primaryPeer(state, config)
  if (ruling !== undefined && ruling.presence.epoch > state.met) {
    const loading = loadFrom(state, ruling, config, 'reunion', state.renounced)
    return chain(go(state, told('yields', state)), () => loading)
  }
  const role = state.peer?.presence.role
  // It rules until it has heard that this member has met it.
  if (role === 'primary') return stay(state)
  return role === 'fenced' ? compare(state, config) : goOn(state, config)
}

/** Decides as soon as both counts are known: the other one decides the same from the same two. */
function compare(state: Meeting, config: CoreConfig): Transition<State> {
  const { weight, peer, history, epoch, met } = state
  const theirs = peer?.presence.weight
  if (weight === undefined || theirs?.against !== epoch || peer?.presence.epoch !== met)
    return stay(state)
  const isOneLine = peer.presence.history === history
  const own = isOneLine ? workOf(weight, theirs) : weight.whole
  const other = isOneLine ? workOf(theirs, weight) : theirs.whole
  if (own > 0 && other > 0 && config.reunion === 'halt') {
    return go({ ...decided(state), isHalted: true }, told('halts', state))
  }
  const isMore = own === other ? epoch > met : own > other
  return isMore ? goOn(state, config) : go(decided(state), told('yields', state))
}

/**
 * What `one` has and `other` has not. Of the frames that were on their way when they parted, some
 * may have arrived: they are common as far as both began from them.
 */
function workOf(one: Weight, other: Weight): number {
  return one.alone + Math.max(0, one.from - other.from)
}

/** What it has said stays in its beats, for the other one decides by it. */
function decided({ met: _, ...state }: Meeting): FencedState {
  return state
}

/**
 * This member has more, or the other one is lost, or hangs: whoever is left has the right by that
 * finding, as it had before they met.
 */
export function goOn(state: Meeting, config: CoreConfig): Transition<State> {
  return chain(go(state, told('goes-on', state)), () => takeBack(state, config, 'reunion'))
}

function told(outcome: ReunionOutcome, { epoch, weight, peer }: Meeting): Effect {
  return { type: 'tell-reunion', outcome, epoch, own: weight, other: peer?.presence.weight }
}

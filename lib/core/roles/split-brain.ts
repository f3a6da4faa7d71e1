/**
 * Split-brain resolution: two primaries reconnect, both stop, and one continues
 * (docs/PROTOCOL.md#split-brain).
 *
 * This happens only without an arbiter, after each reached a verdict on the other. Neither knows
 * what its peer has done since. Both therefore become fenced, count their work and announce it in
 * their heartbeats. Each computes the same result from the two counts, without further messages.
 * The winner continues in an epoch above both, and the loser loads from it.
 */

import type { ReunionOutcome, SplitBrainWork } from '../../api/events.js'
import type { Epoch } from '../../util/branded.js'
import type { Effect, Transition } from '../effect.js'
import { isClosing } from '../presence.js'
import type { CoreConfig, FencedState, PeerView, PrimaryState, State } from '../state.js'
import { chain, demotion, fence, go, loadFrom, primaryPeer, stay } from '../transition.js'
import { startTimer } from './starting.js'
import { resumeAsPrimary } from './takeover.js'

type Work = Omit<SplitBrainWork, 'against'>
type SplitBrainState = FencedState & { readonly met: Epoch }

/**
 * The peer, if both are solo primaries, or it was one until it detected this member. If either is
 * paired there is no rival: a paired primary released nothing that its standby lacks, so the lower
 * epoch simply yields.
 */
export function rivalOf(state: PrimaryState, config: CoreConfig): PeerView | undefined {
  const { peer, mode, epoch } = state
  if (config.hasArbiter || mode === 'paired' || peer?.condition !== 'alive') return undefined
  const { presence } = peer
  if (presence.settings !== config.settings) return undefined
  // The peer has paired since, and could go solo again only in a later epoch.
  if (presence.history === state.history && presence.epoch <= (state.followed ?? 0))
    return undefined
  const isSoloPrimary = presence.role === 'primary' && presence.mode === 'solo'
  return isSoloPrimary || presence.weight?.against === epoch ? peer : undefined
}

/** Becomes fenced and has the server count this member's work. */
export function enterSplitBrain(
  state: PrimaryState,
  { presence }: PeerView,
  config: CoreConfig,
): Transition<State> {
  const fenced = fence(state, state, config, 'reunion', state.epoch)
  const next: FencedState = { ...fenced.state, met: presence.epoch }
  return go(next, ...demotion, ...fenced.effects, { type: 'count-work' })
}

/** Whether the member is in a split brain whose winner is not known yet. */
export function isInSplitBrain(state: FencedState): state is SplitBrainState {
  return state.met !== undefined
}

export function onWorkCounted(
  state: SplitBrainState,
  { alone, from, whole }: Work,
  config: CoreConfig,
): Transition<State> {
  return compare({ ...state, weight: { against: state.met, alone, from, whole } }, config)
}

export function onRivalHeard(state: SplitBrainState, config: CoreConfig): Transition<State> {
  const livePrimary = primaryPeer(state, config)
  if (livePrimary !== undefined && livePrimary.presence.epoch > state.met) {
    const loading = loadFrom(yielded(state), livePrimary, config, 'reunion', state.renounced)
    return chain(go(state, emitOutcome('yields', state)), () => loading)
  }
  const role = state.peer?.presence.role
  // The rival stays primary until it has detected the split brain too.
  if (role === 'primary') return stay(state)
  return role === 'fenced' ? compare(state, config) : continueAsWinner(state, config)
}

/** Picks the winner once both counts are known. The peer reaches the same result. */
function compare(state: SplitBrainState, config: CoreConfig): Transition<State> {
  const { weight, peer, history, epoch, met } = state
  const peerWeight = peer?.presence.weight
  if (weight === undefined || peerWeight?.against !== epoch || peer?.presence.epoch !== met)
    return stay(state)
  const isSameHistory = peer.presence.history === history
  const own = isSameHistory ? workOf(weight, peerWeight) : weight.whole
  const other = isSameHistory ? workOf(peerWeight, weight) : peerWeight.whole
  if (own > 0 && other > 0 && config.reunion === 'halt') {
    return go({ ...resolved(state), isHalted: true }, emitOutcome('halts', state))
  }
  const isWinner = own === other ? epoch > met : own > other
  if (isWinner) return continueAsWinner(state, config)
  const next = yielded(state)
  const timers = next.isDisplaced ? [startTimer(config)] : []
  return go(next, emitOutcome('yields', state), ...timers)
}

function yielded(state: SplitBrainState): FencedState {
  const isDisplaced = state.peer !== undefined && isClosing(state.peer.presence)
  return { ...resolved(state), ...(isDisplaced && { isDisplaced }) }
}

/**
 * Whether the rival has counted no work. Only then does a closing member announce its own: the rival
 * loses no call by yielding, and can take the state over afterwards.
 */
export function isRivalIdle({ peer, history }: FencedState, own: Work): boolean {
  const weight = peer?.presence.weight
  if (weight === undefined) return false
  return (peer?.presence.history === history ? workOf(weight, own) : weight.whole) === 0
}

/**
 * The frames that `one` has and `other` lacks. Frames in flight at the partition are common to both
 * as far as both had them when they went solo.
 */
function workOf(one: Work, other: Work): number {
  return one.alone + Math.max(0, one.from - other.from)
}

/** Ends the resolution, but keeps `weight` in the heartbeats because the peer still needs it. */
function resolved({ met: _, ...state }: SplitBrainState): FencedState {
  return state
}

/**
 * Resumes as primary because this member won, or because the rival is lost or hung. In that case
 * the verdict allows it to run solo, as it did before they reconnected.
 */
export function continueAsWinner(state: SplitBrainState, config: CoreConfig): Transition<State> {
  return chain(go(state, emitOutcome('goes-on', state)), () =>
    resumeAsPrimary(state, config, 'reunion'),
  )
}

function emitOutcome(outcome: ReunionOutcome, { epoch, weight, peer }: SplitBrainState): Effect {
  return { type: 'emit-split-brain', outcome, epoch, own: weight, other: peer?.presence.weight }
}

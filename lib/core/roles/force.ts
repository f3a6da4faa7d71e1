/**
 * An operator's word that nobody else rules or will (docs/PROTOCOL.md#23).
 *
 * A member that waits begins a history of its own, whatever `onLoss` and the record say. One that
 * is in sync and waits only for a right, because the arbiter has lost its record and the other
 * member is gone, gets the right by that word: it takes over, or goes on alone, as ever.
 *
 * The rules believe it as far as they cannot see the contrary: beside a member that lives and
 * rules, or may, nobody is forced. With an arbiter the record is changed first, from whatever it
 * keeps.
 */

import { epochOf, nextEpoch } from '../../util/branded.js'
import { claim, isSuperseded } from '../claims.js'
import type { Transition } from '../effect.js'
import type { Event } from '../event.js'
import type {
  CoreConfig,
  FencedState,
  PairRecord,
  PrimaryState,
  StandbyState,
  StartingState,
  State,
} from '../state.js'
import { go, newHistory, nextOwnEpoch, recordOf, stay } from '../transition.js'
import { begin as beginOver } from './fenced.js'
import { begin } from './starting.js'

type Waiting = StartingState | FencedState
type InSync = StandbyState | PrimaryState

export function onForceAsked(state: State, event: Event, config: CoreConfig): Transition<State> {
  if (!mayBeForced(state)) return stay(state)
  if (!config.hasArbiter && isWaiting(state))
    return beginForced(state, recordOfForced(state, event, config), config)
  // What it keeps is read anew. That it has lost its record is known until then, and if the word is
  // taken back.
  const kept = state.kept === 'lost' ? state.kept : undefined
  return go({ ...state, isForced: true, kept }, { type: 'read-arbiter' })
}

/** Whoever has waited for the arbiter in vain does not begin when it answers later. */
export function takeForceBack(state: State): Transition<State> {
  return stay('isForced' in state && state.isForced ? { ...state, isForced: false } : state)
}

/** The arbiter was read for a member that was forced. */
export function claimForced(
  state: Waiting | InSync,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  const next: Waiting | InSync = { ...state, isForced: false }
  if (next.claim !== undefined || isBesideHolder(next)) return stay(next)
  if (isWaiting(next)) {
    const record = recordOfForced(next, event, config)
    return claim(next, { type: 'begin', cause: 'forced' }, record, event)
  }
  // Somebody else has gone on, by a word like this one: that is seen to as ever.
  if (isSuperseded(next, config)) return stay(next)
  const record = recordOf(next.history, nextOwnEpoch(next, config), config)
  const verdict = next.peer?.condition === 'unreachable' ? 'unreachable' : 'process-gone'
  const purpose =
    next.role === 'primary'
      ? ({ type: 'go-solo' } as const)
      : ({ type: 'take-over', verdict } as const)
  const { state: claiming, effects } = claim(next, purpose, record, event)
  const overLost = claiming.claim && ({ ...claiming.claim, isOverLost: true } as const)
  return { state: { ...claiming, claim: overLost }, effects }
}

/** Over the state that is there, or from none. */
export function beginForced(
  state: Waiting,
  record: PairRecord,
  config: CoreConfig,
): Transition<State> {
  return state.role === 'fenced'
    ? beginOver(state, record, config, 'forced')
    : begin(state, record, config, 'forced')
}

export function isWaiting(state: State): state is Waiting {
  return state.role === 'starting' || state.role === 'fenced'
}

function isInSync(state: State): state is InSync {
  return state.role === 'standby' || state.role === 'primary'
}

/** It waits, or would need a right that nobody gives, and hears nobody who holds anything. */
export function mayBeForced(state: State): boolean {
  const mayWant = isWaiting(state) || (isInSync(state) && state.kept === 'lost')
  return mayWant && state.claim === undefined && !isBesideHolder(state)
}

/** The other one rules, or may. */
function isBesideHolder({ peer, role }: State): boolean {
  if (peer?.condition !== 'alive' || peer.presence.isBlank) return false
  const { role: theirs } = peer.presence
  // One that loads from this primary holds what that one has given it.
  if (theirs === 'loading') return role !== 'primary'
  // One that waits as well loads from whoever was forced.
  return theirs !== 'stopped' && theirs !== 'fenced'
}

function recordOfForced(state: Waiting, event: Event, config: CoreConfig): PairRecord {
  // As any first reign: above what receivers may remember.
  const above = epochOf(Math.max(state.highest, Math.floor(event.wall)))
  const epoch =
    state.role === 'fenced' ? nextOwnEpoch(state, config) : nextEpoch(above, config.self)
  return recordOf(newHistory(event), epoch, config)
}

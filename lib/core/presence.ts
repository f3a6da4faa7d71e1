/**
 * What a member says of itself in its beats: a function of its state, so that no rule can forget to
 * say it.
 */

import { type Epoch, epochOf } from '../util/branded.js'
import { claimedEpoch } from './claims.js'
import type { Event } from './event.js'
import type { CoreConfig, Presence, StandbyState, State } from './state.js'

type HeardEvent = Extract<Event, { type: 'heard' }>

const none: Epoch = epochOf(0)

/** What a member that observes draws, and says in every role; no other one draws it. */
export const observersDraw = 1n

/** Whether who says that only observes: it never rules, so nobody has to wait for it. */
export function observes({ draw }: Presence): boolean {
  return draw === observersDraw
}

/**
 * The reign that the beat thread may renounce on its own while `state` holds, 0 for none: both
 * members are in sync then, so the other one can go on (docs/PROTOCOL.md#8).
 */
export function renounceable(state: State): Epoch {
  // A reign that was claimed goes with it, as the beats say: see `withClaims`.
  if (state.role === 'standby') return state.epoch
  return state.role === 'primary' && state.mode === 'paired' ? state.epoch : none
}

/**
 * Whether this standby wants its primary to renounce: it hangs, says that this member is in sync,
 * and there is no reason to doubt that.
 */
function isPrimaryHung(state: StandbyState, config: CoreConfig): boolean {
  const { peer, distrustsBefore } = state
  if (peer?.incarnation !== state.primary || peer.condition !== 'alive') return false
  if (peer.hungIn === undefined || distrustsBefore !== undefined) return false
  const { role, epoch, inSync } = peer.presence
  return role === 'primary' && epoch === state.epoch && inSync === config.incarnation
}

/** The reign in which this standby asks the other one to renounce. */
function askedBy(state: StandbyState, config: CoreConfig): Epoch {
  const { epoch, handover } = state
  if (handover?.phase === 'asked') return handover.former
  return isPrimaryHung(state, config) ? epoch : none
}

/** What a claim may yet give to `state`; what a fenced member wants itself it does not give up. */
function claimedBy(state: State): Epoch {
  const type = state.claim?.purpose.type
  const isWanted = state.role === 'fenced' && (type === 'take-back' || type === 'begin')
  return isWanted ? none : claimedEpoch(state)
}

/**
 * What is heard as it is meant: whoever has renounced its reign gives up what it has claimed in it,
 * too, also where a beat thread renounced for a server that is dead.
 */
export function withClaims(heard: HeardEvent): HeardEvent {
  const { epoch, renounced, claimed } = heard.presence
  if (renounced === none || renounced !== epoch || claimed <= epoch) return heard
  return { ...heard, presence: { ...heard.presence, renounced: claimed } }
}

/** What the beats of a member in `state` say. */
export function presenceOf(state: State, config: CoreConfig): Presence {
  const base = {
    role: state.role,
    mode: undefined,
    isBlank: true,
    epoch: none,
    history: undefined,
    draw: config.isObserver ? observersDraw : 0n,
    drawEcho: 0n,
    inSync: undefined,
    renounced: none,
    claimed: claimedBy(state),
    askRenounce: none,
    lost: undefined,
    weight: undefined,
    settings: config.settings,
  } satisfies Presence
  switch (state.role) {
    case 'starting':
      return {
        ...base,
        draw: state.draw,
        drawEcho: state.peer?.condition === 'alive' ? state.peer.presence.draw : 0n,
      }
    case 'loading':
      return {
        ...base,
        // Nobody waits for a state that will never rule.
        isBlank: !state.hasState || config.isObserver === true,
        epoch: state.epoch,
        history: state.history,
        renounced: state.renounced,
        lost: state.lost,
      }
    case 'standby':
      return {
        ...base,
        isBlank: false,
        epoch: state.epoch,
        history: state.history,
        askRenounce: askedBy(state, config),
      }
    case 'primary':
      return {
        ...base,
        mode: state.mode === 'paired' ? 'paired' : 'solo',
        isBlank: false,
        epoch: state.epoch,
        history: state.history,
        inSync: state.mode === 'paired' ? state.mirror : undefined,
        askRenounce: state.hasAsked ? state.epoch : none,
      }
    case 'fenced':
      return {
        ...base,
        isBlank: false,
        epoch: state.epoch,
        history: state.history,
        renounced: state.renounced,
        weight: state.weight,
      }
    case 'stopped':
      return { ...base, epoch: state.epoch, renounced: state.renounced }
  }
}

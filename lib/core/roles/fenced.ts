/**
 * A member that holds a state and may not act on it: it renounced, or slept while the other may
 * have ruled. It loads as soon as somebody rules; when nobody does, `onLoss` decides
 * (docs/PROTOCOL.md#8). A former primary goes on when its standby says that it has renounced too.
 */

import { claim, keptRecord, mayClaim, readFirst } from '../claims.js'
import type { Transition } from '../effect.js'
import type { Event, RoleEvent } from '../event.js'
import type { CoreConfig, FencedState, PairRecord, Presence, State } from '../state.js'
import {
  announce,
  assertNever,
  emitRole,
  go,
  hasRenounced,
  loadFrom,
  newHistory,
  nextOwnEpoch,
  primaryPeer,
  recordOf,
  soloEpoch,
  stay,
} from '../transition.js'
import { grantedEpoch } from './granted-epoch.js'
import { goOn as goOnAlone, isMeeting, onRivalHeard, onWeighed } from './split-brain.js'
import { mayBegin } from './starting.js'
import { refuseSwitchover, renounceNamed } from './switchover.js'
import { takeBack } from './takeover.js'

export function onFenced(
  state: FencedState,
  event: RoleEvent,
  config: CoreConfig,
): Transition<State> {
  switch (event.type) {
    case 'heard': {
      if (isMeeting(state)) return onRivalHeard(state, config)
      const ruling = primaryPeer(state, config)
      if (ruling) return loadFrom(state, ruling, config, 'heard-primary', state.renounced)
      if (isGivenBack(state, config)) return goBack(state, event, config)
      const named = grantedEpoch(state.peer, state.renounced, config)
      return named === undefined ? stay(state) : go({ ...state, renounced: named })
    }
    case 'timer':
      return event.name === 'start' && mayGoOn(state, config)
        ? goOn(state, event, config)
        : stay(state)
    case 'found':
      if (isMeeting(state)) return goOnAlone(state, config)
      return mayGoOn(state, config)
        ? go(state, { type: 'set-timer', name: 'start', delay: config.startWindow })
        : stay(state)
    case 'hung':
      return isMeeting(state) ? goOnAlone(state, config) : stay(state)
    case 'weighed':
      return isMeeting(state) ? onWeighed(state, event, config) : stay(state)
    case 'handed-over':
    case 'resume-asked':
      return renounceNamed(state, event.epoch, config)
    case 'switchover-asked':
      return refuseSwitchover(state)
    case 'opened':
    case 'link-up':
    case 'link-down':
    case 'load-asked':
    case 'resume-refused':
    case 'load-installed':
    case 'load-failed':
    case 'near':
    case 'covered':
    case 'told-in-sync':
    case 'out-of-step':
    case 'ack-timeout':
    case 'stuck':
    case 'vouched':
    case 'fenced':
    case 'stalled':
    case 'switchover-cancelled':
    case 'drained':
    case 'close-asked':
    case 'broken':
      return stay(state)
    default:
      return assertNever(event)
  }
}

/** Nothing was accepted or sent that is not held here, and the other one will not go on. */
export function isGivenBack(state: FencedState, config: CoreConfig): boolean {
  const { record, peer, epoch } = state
  if (config.onSuspect === 'halt' || state.isHalted) return false
  if (peer?.condition !== 'alive' || record?.epoch !== epoch) return false
  const { presence, incarnation } = peer
  if (presence.role === 'primary' || presence.role === 'standby') return false
  if (!record.inSync.some((holder) => holder.incarnation === incarnation)) return false
  return record.primary === config.self
    ? isRenouncedByMirror(state, presence, config)
    : config.hasArbiter && isNeverTaken(state, presence)
}

/**
 * The standby of this member's own reign has renounced it, and was in none above. Both renounce
 * when the primary asks for it and then sleeps, or hangs, before it has heard the answer; or
 * because the arbiter has granted the standby a reign when that one had given its place up. A
 * standby that halted before a suspect frame looks the same from here.
 */
function isRenouncedByMirror(
  { epoch, highest, highestAtAsk }: FencedState,
  presence: Presence,
  { hasArbiter }: CoreConfig,
): boolean {
  // A member with a folder may have used reigns up to a thousand above, before it was paired.
  const isSeen = highest > epoch && highest > highestAtAsk
  // What was seen above may be a claim: the arbiter knows what became of it.
  return (hasArbiter || !isSeen) && presence.epoch === epoch && hasRenounced(presence, epoch)
}

/**
 * This member has handed its reign over, and the other one, which was never told, holds the former
 * reign still and has given up the one that it was to rule.
 */
function isNeverTaken({ epoch, history }: FencedState, presence: Presence): boolean {
  return presence.history === history && presence.epoch < epoch && presence.renounced >= epoch
}

/**
 * With an arbiter its record must name this member first. A claim of the other one may have left it
 * out, or may do so yet: whoever is started in the place of that one would begin a new history.
 */
export function goBack(state: FencedState, event: Event, config: CoreConfig): Transition<State> {
  if (!config.hasArbiter) return takeBack(state, config)
  if (!mayClaim(state, config)) return readFirst(state)
  const record = recordOf(state.history, nextOwnEpoch(state, config), config)
  return claim(state, { type: 'take-back' }, record, event)
}

/** Whoever halted before a suspect frame would go on into it. */
export function mayGoOn(state: FencedState, config: CoreConfig): boolean {
  return config.onLoss === 'go' && !state.isHalted
}

/** Policy `go`: a new history over what is there, because nothing proves that it is all. */
function goOn(state: FencedState, event: Event, config: CoreConfig): Transition<State> {
  const { peer } = state
  // One that rules with other settings cannot be loaded from; it rules all the same.
  if (peer?.condition === 'alive' && peer.presence.role === 'primary') return stay(state)
  // One that stands by is in sync, and will rule.
  if (peer?.condition === 'alive' && peer.presence.role === 'standby') {
    return go(state, { type: 'set-timer', name: 'start', delay: config.startWindow })
  }
  const record = recordOf(newHistory(event), nextOwnEpoch(state, config), config)
  if (!config.hasArbiter) return begin(state, record, config)
  if (state.kept === undefined) return readFirst(state)
  if (!mayBegin(state, keptRecord(state), config)) return stay(state)
  return claim(state, { type: 'begin', cause: 'peer-lost' }, record, event)
}

/**
 * Rules alone, by `record`, over the state that is there, and what is held beside it: but for a
 * frame that hung the former primary, unless that is to be tried again.
 */
export function begin(
  state: FencedState,
  { history, epoch }: PairRecord,
  config: CoreConfig,
  cause: 'peer-lost' | 'forced' = 'peer-lost',
): Transition<State> {
  const next = soloEpoch(state, history, epoch, config)
  const { suspect } = state
  const isLeftOut = suspect !== undefined && config.onSuspect !== 'retry'
  return go(
    next,
    { type: 'store-record', record: next.record },
    announce(next, config),
    { type: 'begin', history, epoch, over: 'state', ...(isLeftOut && { skip: suspect }) },
    { type: 'open-gate' },
    emitRole(state, next, cause),
    { type: 'tell-mode', mode: 'solo', epoch },
  )
}

/**
 * A solo primary has changed to another arbiter, or to none (docs/PROTOCOL.md#differing-settings). The new one may
 * have no record, or that of an unrelated history. The primary replaces it before it pairs.
 */

import type { Incarnation } from '../../util/branded.js'
import { arbiterRecord, claim, isFirstRecord, needsSecondDisk } from '../claims.js'
import type { Transition } from '../effect.js'
import type { Event } from '../event.js'
import { isFromObserver } from '../presence.js'
import type { CoreConfig, PrimaryState, State } from '../state.js'
import { chain, go, nextOwnEpoch, recordOf, stay } from '../transition.js'
import { leaveWitness, noArbiter } from './new-witness.js'

/**
 * Whether to adopt the arbiter that the incarnation `from` has named. Nobody else is in sync with a
 * solo primary, so no claim at the former arbiter can matter. A peer with a state in memory may have
 * the better one. An arbiter is given up only if both agree. With two copies, the former witness's tail
 * could still elect the peer, so both members must restart (`new-witness.ts`).
 */
export function shouldChangeArbiter(
  state: State,
  arbiters: Readonly<Record<'used' | 'configured' | 'peer', string>>,
  from: Incarnation | undefined,
): boolean {
  const { peer, link } = state
  if (arbiters.used === arbiters.peer || state.role !== 'primary' || state.mode !== 'solo')
    return false
  if (needsSecondDisk(state)) return false
  if (!peer || link !== from || peer.incarnation !== from || isFromObserver(peer.presence))
    return false
  const isJoining = peer.presence.role === 'starting' || peer.presence.role === 'loading'
  return isJoining && (arbiters.peer !== noArbiter || arbiters.configured === noArbiter)
}

/** A claim at the former arbiter names no other live member, so it may still be applied there. */
export function onArbiterChanged(state: State, config: CoreConfig): Transition<State> {
  if (state.role !== 'primary' || state.mode !== 'solo') return stay(state)
  const { hasNewArbiter: _, outage: __, ...rest } = state
  const next: PrimaryState = { ...rest, kept: undefined, claim: undefined }
  if (!config.hasArbiter) return go(next)
  const adopted = go({ ...next, hasNewArbiter: true }, { type: 'read-arbiter' })
  return chain(adopted, leaveWitness)
}

/**
 * Whether the record that was read last says nothing about this primary: it predates its use of the
 * arbiter, or an empty peer has written it after the arbiter lost the true one.
 */
export function hasForeignRecord(state: PrimaryState): boolean {
  const record = arbiterRecord(state)
  if (record?.history === state.history) return false
  return state.hasNewArbiter ?? (state.mode !== 'paired' && !!record && isFirstRecord(record))
}

/** Whether this primary began its history by force or with its peer's consent, and the arbiter is back. */
function isHistoryUnrecorded(state: PrimaryState): boolean {
  const { kept, mode, history, epoch } = state
  if (mode === 'paired' || kept === undefined || kept === 'lost') return false
  if (kept === 'nothing') return !needsSecondDisk(state)
  // An equal epoch is a grant that a former process has not used.
  return kept.history !== history && kept.epoch <= epoch
}

/** Call after every event. */
export function recordAtNewArbiter(
  state: PrimaryState,
  event: Event,
  config: CoreConfig,
): Transition<PrimaryState> {
  const { hasNewArbiter, ...recorded } = state
  const isForeign = hasForeignRecord(state)
  if (hasNewArbiter && !isForeign) return stay(recorded)
  if (!isForeign && !isHistoryUnrecorded(state)) return stay(state)
  const { history, epoch } = state
  // A record's epoch never decreases.
  return (arbiterRecord(state)?.epoch ?? 0) < epoch
    ? claim(state, { type: 'record-solo' }, recordOf(history, epoch, config), event)
    : claim(
        state,
        { type: 'go-solo' },
        recordOf(history, nextOwnEpoch(state, config), config),
        event,
      )
}

/** Whether closing a member would discard the only current copy of the state. */

import { isFromObserver } from './presence.js'
import type { CoreConfig, State } from './state.js'

export function holdsLastCopy(state: State): boolean {
  const peer = state.peer?.condition === 'alive' ? state.peer.presence : undefined
  if (state.role === 'primary') return state.mode !== 'paired' || peer?.role !== 'standby'
  if (state.role !== 'standby' && state.role !== 'fenced') return false
  return peer === undefined || peer.isBlank
}

/** Whether a primary with the last copy has a peer that is on its way to becoming the standby. */
export function isPeerJoining(state: State, config: CoreConfig): boolean {
  const { role, peer } = state
  if (role !== 'primary' || peer?.condition !== 'alive' || !holdsLastCopy(state)) return false
  const { presence } = peer
  return (
    presence.role !== 'stopped' &&
    presence.settings === config.settings &&
    !isFromObserver(presence)
  )
}

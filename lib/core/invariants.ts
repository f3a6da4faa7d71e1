/**
 * The invariants of every state and transition, checked in tests and in production.
 *
 * On a violation the runtime stops the member: an outage can be repaired, whereas conflicting
 * outputs from two primaries cannot.
 */

import type { CoreConfig, PrimaryState, State } from './state.js'

/** Describes the first invariant that `to` or the transition violates; undefined if all hold. */
export function brokenInvariant(from: State, to: State, config: CoreConfig): string | undefined {
  return brokenState(to, config) ?? brokenTransition(from, to)
}

function brokenState(state: State, config: CoreConfig): string | undefined {
  if ('epoch' in state && state.epoch > state.highest && state.role !== 'stopped') {
    return 'the epoch is above the highest known epoch'
  }
  const isActive = state.role === 'primary' || state.role === 'standby'
  if (isActive && config.isObserver) return 'an observer is primary or standby'
  if (state.role !== 'primary') return undefined
  return brokenPrimary(state, config)
}

function brokenPrimary(state: PrimaryState, config: CoreConfig): string | undefined {
  const { record } = state
  if ((state.epoch % 2 === 1) !== (config.self === 'a'))
    return "the primary's epoch has the peer's parity"
  if (record === undefined) return 'the primary has no record'
  if (
    record.epoch !== state.epoch ||
    record.history !== state.history ||
    record.primary !== config.self
  ) {
    return "the primary's record names another epoch, history or primary"
  }
  if (!record.inSync.some((holder) => holder.incarnation === config.incarnation)) {
    return "the primary's record does not name it as in sync"
  }
  const isPaired = state.mode === 'paired'
  if (isPaired !== record.inSync.length > 1)
    return 'the mode and the record disagree about the standby'
  if (state.mode !== 'solo' && state.mirror === undefined)
    return 'the primary is pairing or paired without a follower'
  if (!isPaired && state.switchingSince !== undefined)
    return 'a switchover is running without a standby'
  return undefined
}

function brokenTransition(from: State, to: State): string | undefined {
  if (to.highest < from.highest) return 'the highest known epoch decreased'
  if (from.role === 'stopped' && to.role !== 'stopped') return 'a stopped member changed its role'
  if (from.role === 'loading' && to.role === 'primary') return 'a loading member became primary'
  if (to.role !== 'primary') return undefined
  if (from.role === 'primary') {
    if (to.epoch < from.epoch) return "the primary's epoch decreased"
    if (from.mode === 'paired' && to.mode === 'solo' && to.epoch === from.epoch) {
      return 'a paired primary went solo without a new epoch'
    }
    return undefined
  }
  // Heartbeats can announce a handed-over epoch before it is accepted, so it may equal `highest`.
  const isHandedOver = from.role === 'standby' && to.mode === 'paired' && to.epoch > from.epoch
  // So may a claimed or proposed epoch, which has raised `highest`.
  const isProposed = from.role === 'starting' && from.election?.vote === to.epoch
  const isKnown = isHandedOver || isProposed || from.claim?.record.epoch === to.epoch
  const isAbove = isKnown ? to.epoch >= from.highest : to.epoch > from.highest
  return isAbove ? undefined : 'the new epoch is not above all known epochs'
}

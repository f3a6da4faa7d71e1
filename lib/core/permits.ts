/**
 * Decides which permit a member leaves on its disk for its next process (docs/PROTOCOL.md#two-of-three).
 *
 * That process cannot know what this one did last, so each permit forbids something while it may be
 * on the disk. Under `claim`, the peer does not continue on a mere step-down. Under `consent`, this
 * member makes no claim. The first is therefore held while the arbiter answers, and the second while
 * it does not.
 */

import { type Millis, millis } from '../util/branded.js'
import { isBoundByPermit, isInSync, partnerOf } from './claims.js'
import type { Effect, Transition } from './effect.js'
import type { CoreConfig, Permit, State } from './state.js'
import { announce, go, stay } from './transition.js'

/** Longer than an arbiter's restart, or than the hosts of one site take to lose power. */
export function outageDelay({ window }: CoreConfig): Millis {
  return millis(4 * window)
}

/** Call after every event. */
export function updatePermit<Of extends State>(state: Of, config: CoreConfig): Transition<Of> {
  const { permit } = state
  if (permit?.isRevoked || state.role === 'stopped') return stay(state)
  if (permit !== undefined)
    return isWanted(state, permit, config) ? stay(state) : revokePermit(state, config)
  const kind = config.permitKind
  if (kind === undefined || !isInSync(state) || !partnerOf(state)?.honoursPermit) return stay(state)
  const next = { ...state, permit: { kind, epoch: state.epoch } }
  if (state.claim !== undefined || !isWanted(state, next.permit, config)) return stay(state)
  return go(next, announce(next, config), { type: 'store-permit', permit: next.permit })
}

function isWanted(state: State, { kind, epoch }: Permit, config: CoreConfig): boolean {
  if (state.role === 'starting') return config.hasArbiter
  if (!isInSync(state)) {
    // The permit serves a new solo primary until its log says solo.
    return kind === 'claim' && state.role === 'primary' && state.diskEpoch !== state.epoch
  }
  if (epoch !== state.epoch) return false
  if (kind === 'claim') return state.outage !== 'lasting' && !state.isDiverged
  return state.outage !== undefined && partnerOf(state) !== undefined
}

export function revokePermit<Of extends State>(state: Of, config: CoreConfig): Transition<Of> {
  const { permit } = state
  if (permit === undefined || permit.isRevoked) return stay(state)
  const timer = isBoundByPermit(state) ? [permitTimer(config)] : []
  return go(
    { ...state, permit: { ...permit, isRevoked: true } },
    { type: 'remove-permit' },
    ...timer,
  )
}

export function permitTimer(config: CoreConfig): Effect {
  return { type: 'set-timer', name: 'permit', delay: outageDelay(config) }
}

/** Wrong versions of `step`. A search that misses them would prove nothing. */

import { step } from '#lib/core/step.js'
import { epochOf } from '#lib/util/branded.js'
import type { Bounds } from './world.js'

export interface Mutation {
  readonly bounds: Bounds
  readonly decide: typeof step
  /** The property that must fail. */
  readonly expected: RegExp
}

const lostInput = /^(the|a) .* lacks what was accepted|^two inputs|^two members may send/
const arbitrated = { hasArbiter: true, isEstablished: true, restartsLate: true }
const short = { ...arbitrated, endsAtTransfer: true }

export const mutations: Readonly<Record<string, Mutation>> = {
  'a stalled follower believes an old "in sync"': {
    bounds: { stalls: 1 },
    expected: lostInput,
    decide: (state, event, config) =>
      state.role === 'loading' && event.type === 'stalled'
        ? { state, effects: [] }
        : step(state, event, config),
  },
  'a primary continues without a standby that is late': {
    bounds: { stepDowns: 1 },
    expected: lostInput,
    decide: (state, event, config) => {
      if (event.type !== 'ack-timeout' || !state.peer) return step(state, event, config)
      const { incarnation } = state.peer
      return step(state, { ...event, type: 'found', incarnation, verdict: 'unreachable' }, config)
    },
  },
  'a member forgets that its heartbeat thread stepped down': {
    bounds: { stepDowns: 1, hangs: 1 },
    expected: lostInput,
    decide: (state, event, config) =>
      event.type === 'fenced' ? { state, effects: [] } : step(state, event, config),
  },
  'a follower becomes standby before in-sync': {
    bounds: { deaths: 1 },
    expected: lostInput,
    decide: (state, event, config) => {
      const next = step(state, event, config)
      if (event.type !== 'load-installed' || next.state.role !== 'loading') return next
      const { incarnation } = next.state.peer ?? config
      return step(next.state, { ...event, type: 'told-in-sync', incarnation }, config)
    },
  },
  'two empty members do not echo the draw': {
    bounds: { frames: 0, deaths: 1 },
    expected: /^the pair cannot recover/,
    decide: (state, event, config) => {
      const next = step(state, event, config)
      if (next.state.role !== 'starting' || event.type !== 'heard') return next
      return { ...next, effects: next.effects.filter(({ type }) => type !== 'announce') }
    },
  },
  'a grant that a closed peer has used counts as abandoned': {
    bounds: { ...arbitrated, stalls: 1, closes: 1 },
    expected: /^a new primary lacks what was accepted/,
    decide: (state, event, config) => {
      if (event.type !== 'heard' || event.presence.role !== 'stopped' || state.role !== 'primary') {
        return step(state, event, config)
      }
      const epoch = epochOf(Math.min(event.presence.epoch, state.epoch))
      return step(state, { ...event, presence: { ...event.presence, epoch } }, config)
    },
  },
  'a verdict replaces the claim': {
    bounds: { ...arbitrated, partitions: 1 },
    expected: lostInput,
    decide: (state, event, config) =>
      step(state, event, { ...config, hasArbiter: event.type !== 'found' }),
  },
  'a restarted member ignores who is in sync in the record': {
    bounds: { hasArbiter: true, isEstablished: true, deaths: 1 },
    expected: /^a history begins/,
    decide: (state, event, config) =>
      state.role === 'starting' && event.type === 'kept' && event.kept
        ? step(state, { ...event, kept: { ...event.kept, inSync: [] } }, config)
        : step(state, event, config),
  },
  'a primary claims nothing at the arbiter that it has adopted': {
    bounds: { isEstablished: true, hasNewArbiter: true, deaths: 1 },
    expected: /^the pair cannot recover/,
    decide: (state, event, config) => {
      const next = step(state, event, config)
      const isNew = next.state.role === 'primary' && next.state.hasNewArbiter
      return isNew
        ? { ...next, effects: next.effects.filter(({ type }) => type !== 'claim') }
        : next
    },
  },
  'a step-down replaces the claim despite a claim permit': {
    bounds: { ...short, permitKind: 'claim', closes: 1 },
    expected: lostInput,
    decide: (state, event, config) => {
      if (event.type !== 'heard') return step(state, event, config)
      const { hasClaimPermit: _, ...presence } = event.presence
      return step(state, { ...event, presence }, config)
    },
  },
  'a restarted member consents whatever its former process did': {
    bounds: { ...short, partitions: 1, deaths: 1, outages: 1 },
    expected: lostInput,
    decide: (state, event, config) => {
      if (event.type !== 'heard' || state.role !== 'starting') return step(state, event, config)
      return step(
        { ...state, permit: { kind: 'consent', epoch: event.presence.epoch } },
        event,
        config,
      )
    },
  },
  'a paired primary restores a lost record without its standby': {
    bounds: { ...short, frames: 0, partitions: 1, losses: 1 },
    expected: lostInput,
    decide: (state, event, config) => {
      const { peer } = state
      if (state.role !== 'primary' || !state.repair || !peer) return step(state, event, config)
      const presence = { ...peer.presence, repairNonce: state.repair.nonce }
      return step({ ...state, peer: { ...peer, presence } }, event, config)
    },
  },
  'a start by permit counts as an override': {
    bounds: { ...arbitrated, permitKind: 'claim', oldDisks: 1 },
    expected: /^a member gives up an accepted input/,
    decide: (state, event, config) => {
      const next = step(state, event, config)
      const override = (effect) =>
        effect.isUncompared ? { ...effect, isOverriding: true } : effect
      return { ...next, effects: next.effects.map(override) }
    },
  },
  'a restarted member ignores the recorded position': {
    bounds: { ...arbitrated, permitKind: 'claim', oldDisks: 1 },
    expected: /^a member claims from behind/,
    decide: (state, event, config) =>
      event.type === 'recovered' && 'frames' in event.stored
        ? step(state, { ...event, stored: { ...event.stored, frames: 1 } }, config)
        : step(state, event, config),
  },
  'a primary never gives way to a peer that is ahead': {
    bounds: { ...arbitrated, permitKind: 'claim', oldDisks: 1 },
    expected: /^the pair cannot recover/,
    decide: (state, event, config) => step(state, { ...event, isAhead: undefined }, config),
  },
  'a primary yields to an empty one at a new arbiter': {
    bounds: { ...arbitrated, hasNewArbiter: true, startsUnheard: true, deaths: 1 },
    expected: /^the pair cannot recover|lacks what was accepted/,
    decide: (state, event, config) =>
      event.type === 'heard' && event.presence.role === 'primary'
        ? step(state, { ...event, presence: { ...event.presence, draw: 0n } }, config)
        : step(state, event, config),
  },
  'a standby ignores the grant of its claim': {
    bounds: { ...arbitrated, deaths: 1 },
    expected: /^the pair cannot recover/,
    decide: (state, event, config) =>
      state.role === 'standby' && event.type === 'granted'
        ? { state, effects: [] }
        : step(state, event, config),
  },
}

/** Canaries that each take out a rule by which the pair stays available; see `canaries.ts`. */

import type { Event } from '#lib/core/event.js'
import type { Presence, State } from '#lib/core/state.js'
import type { Wraps } from '../world.js'
import { over } from './over.js'

/** The core misses the events that `isIgnored` selects. */
function ignoring(isIgnored: (event: Event, state: State) => boolean): () => Wraps {
  return () => ({
    step: (own) => (state, event, config) =>
      isIgnored(event, state) ? { state, effects: [] } : own(state, event, config),
  })
}

/** The core gets each event as `change` returns it. */
export function changing(change: (event: Event) => Event): Wraps {
  return { step: (own) => (state, event, config) => own(state, change(event), config) }
}

/** The peer's heartbeats lack `field`. */
export function withoutHeard(field: keyof Presence): Wraps {
  return changing((event) =>
    event.type === 'heard'
      ? { ...event, presence: { ...event.presence, [field]: undefined } }
      : event,
  )
}

export const availabilityCanaries: Readonly<Record<string, () => Wraps>> = {
  'hung-joiner-kept': ignoring(
    ({ type }, { mode }) => mode === 'pairing' && (type === 'hung' || type === 'ack-timeout'),
  ),
  'joiner-not-armed': () => ({
    heartbeat: (own, member) =>
      over(own, { arm: (epoch) => member.role === 'loading' || own.arm(epoch) }),
  }),
  'step-down-awaited-for-ever': ignoring(
    ({ type, name }) => type === 'timer' && name === 'step-down',
  ),
  'consent-ignored': () => withoutHeard('consent'),
  'lost-record-not-restored': ignoring(({ type }) => type === 'record-lost'),
}

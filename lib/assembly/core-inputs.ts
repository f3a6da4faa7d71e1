/** Translates the events of the server into inputs of the core. */

import type { CoreInput } from '../core/event.js'
import type { ServerEvents } from '../ports/server.js'
import type { Incarnation } from '../util/branded.js'

/** Handles every server event except the four that go to the user. */
export function coreInputsFromServer(
  self: Incarnation,
  post: (input: CoreInput) => void,
): Omit<ServerEvents, 'fault' | 'takeover' | 'skipped' | 'orphaned'> {
  return {
    transferRequested: (incarnation, highest, isAhead, isRestored) => {
      const held = { ...(isAhead && { isAhead }), ...(isRestored && { isRestored }) }
      post({ type: 'load-asked', incarnation, highest, ...held })
    },
    resumeRequested: (incarnation, epoch, history) =>
      post({ type: 'resume-asked', incarnation, epoch, history }),
    resumeRefused: (incarnation) => post({ type: 'resume-refused', incarnation }),
    snapshotInstalled: (epoch, history) => post({ type: 'load-installed', epoch, history }),
    transferFailed: (isLasting = false) => post({ type: 'load-failed', isLasting }),
    nearlyCaughtUp: (incarnation) => post({ type: 'near', incarnation }),
    caughtUp: (incarnation) => post({ type: 'covered', incarnation }),
    inSyncReceived: (addressee, incarnation, epoch) => {
      if (addressee === self) post({ type: 'told-in-sync', incarnation, epoch })
    },
    lostSync: (reason) => post({ type: 'out-of-step', reason }),
    transferOffered: () => post({ type: 'load-offered' }),
    ackTimeout: () => post({ type: 'ack-timeout' }),
    deliveryStuck: (hasDelivered) => post({ type: 'stuck', hasDelivered }),
    recovered: (stored) => post({ type: 'recovered', stored }),
    recovering: (isStalled, end) => post({ type: 'recovering', isStalled, ...(end && { end }) }),
    diverged: (isDiverged) => post({ type: 'diverged', isDiverged }),
    stored: (epoch) => post({ type: 'stored', epoch }),
    diskChanged: () => post({ type: 'disk-changed' }),
    stateReleased: () => post({ type: 'state-released' }),
    brokerLost: () => post({ type: 'broker-lost' }),
    diskFailed: () => post({ type: 'disk-failed' }),
    tailChecked: (tail) => post({ type: 'tail-checked', tail }),
    drained: () => post({ type: 'drained' }),
    workCounted: (work) => post({ type: 'weighed', ...work }),
    handedOver: (incarnation, former, epoch, isExact) =>
      post({ type: 'handed-over', incarnation, former, epoch, isExact }),
  }
}

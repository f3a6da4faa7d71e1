/**
 * What a server reports, as events of the rules: the one place where the two vocabularies meet.
 */

import type { CoreInput } from '../core/event.js'
import type { ServerEvents } from '../ports/server.js'
import type { Incarnation } from '../util/branded.js'

/** Reports of the server that are for the rules; faults and takeovers are the host's to tell. */
export function coreInputsFromServer(
  self: Incarnation,
  post: (happening: CoreInput) => void,
): Omit<ServerEvents, 'fault' | 'takeover' | 'skipped' | 'orphaned'> {
  return {
    loadAsked: (incarnation, highest) => post({ type: 'load-asked', incarnation, highest }),
    resumeAsked: (incarnation, epoch, history) =>
      post({ type: 'resume-asked', incarnation, epoch, history }),
    resumeRefused: (incarnation) => post({ type: 'resume-refused', incarnation }),
    loadInstalled: (epoch, history) => post({ type: 'load-installed', epoch, history }),
    loadFailed: (isLasting = false) => post({ type: 'load-failed', isLasting }),
    near: (incarnation) => post({ type: 'near', incarnation }),
    covered: (incarnation) => post({ type: 'covered', incarnation }),
    inSyncReceived: (addressee, incarnation, epoch) => {
      if (addressee === self) post({ type: 'told-in-sync', incarnation, epoch })
    },
    outOfStep: (reason) => post({ type: 'out-of-step', reason }),
    ackTimeout: () => post({ type: 'ack-timeout' }),
    stuck: (hasDelivered) => post({ type: 'stuck', hasDelivered }),
    drained: () => post({ type: 'drained' }),
    weighed: (weight) => post({ type: 'weighed', ...weight }),
    handedOver: (incarnation, former, epoch, isExact) =>
      post({ type: 'handed-over', incarnation, former, epoch, isExact }),
  }
}

/**
 * Back-off for a standby that repeatedly loses sync (docs/PROTOCOL.md#running-without-a-standby).
 *
 * Each transfer makes the primary walk its whole state, and a nondeterministic application or a
 * slow member would request transfers forever. The first two resyncs start at once. From the third,
 * the standby waits increasingly long and both members raise a fault.
 */

import type { ResyncReason } from '../api/events.js'
import { type MemberId, type Millis, millis } from '../util/branded.js'
import type { Effect } from './effect.js'
import type { EventContext } from './event.js'
import type { CoreConfig, Presence, ResyncInfo } from './state.js'

/** The number of consecutive resyncs at which the back-off and the fault begin. */
export const resyncFaultThreshold = 3
/** The count stops here, long after the wait has reached its maximum. */
const maxInARow = 100
/** Upper bound of the first wait. It doubles with each further resync. */
const firstWaitWindows = 1
/** Upper bound of any wait: 30 s with the default window. */
const maxWaitWindows = 60
/** Time in sync that resets the count: enough for several transfers of a typical state. */
const steadyWindows = 10

/** Describes the next resync of a standby that has had `previous` consecutive ones. */
export function nextResync(
  reason: ResyncReason,
  previous: number,
  context: EventContext,
  config: CoreConfig,
): ResyncInfo {
  const inARow = Math.min(maxInARow, previous + 1)
  return { reason, inARow, wait: backOff(inARow, context, config) }
}

/** Jitters between half and all of the bound, to avoid falling in step with a periodic cause. */
function backOff(inARow: number, { entropy }: EventContext, { window }: CoreConfig): Millis {
  if (inARow < resyncFaultThreshold) return millis(0)
  const windows = Math.min(maxWaitWindows, firstWaitWindows * 2 ** (inARow - resyncFaultThreshold))
  const jitter = Number(BigInt.asUintN(32, entropy)) / 2 ** 32
  return millis(Math.ceil(window * windows * (0.5 + jitter / 2)))
}

/** The wait of a follower whose pairing has failed. Each attempt delays calls, so none is free. */
export function rejoinDelay(inARow: number, context: EventContext, config: CoreConfig): Millis {
  return backOff(resyncFaultThreshold + inARow, context, config)
}

/** How long a standby must stay in sync until its resync count is reset. */
export function steadyDelay({ window }: CoreConfig): Millis {
  return millis(steadyWindows * window)
}

export function emitResync(member: MemberId, lost: ResyncInfo): Effect {
  return { type: 'emit-resync', member, ...lost }
}

/** The resync that `now` reports, unless the same incarnation already reported it in `before`. */
export function newResync(before: Presence | undefined, now: Presence): ResyncInfo | undefined {
  const { lost } = now
  const known = before?.lost
  return lost?.inARow === known?.inARow && lost?.reason === known?.reason ? undefined : lost
}

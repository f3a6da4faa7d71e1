/** Publishes the core's transitions on a diagnostics channel. It is free without subscribers. */

import { channel } from 'node:diagnostics_channel'
import type { CoreInput } from '../core/event.js'
import type { State } from '../core/state.js'

const transitions = channel('hotpair:core:transition')

/** Publishes `{ from, happening, to }`, where the fixed key `happening` holds the input. */
export function traceTransition(from: State, input: CoreInput, to: State): void {
  if (transitions.hasSubscribers) transitions.publish({ from, happening: input, to })
}

/** Delays the close of a primary until a joining peer has the state. */

import { isPeerJoining } from '../core/last-copy.js'
import type { CoreConfig, State } from '../core/state.js'
import type { ClockPort } from '../ports/clock.js'
import { millis } from '../util/branded.js'

const pollMs = millis(10)

interface ShutdownOptions {
  readonly clock: ClockPort
  readonly runtime: { readonly state: State; readonly config: CoreConfig }
  readonly timeoutMs: number
  /** The peer cannot join however long the wait is. */
  readonly isHopeless?: () => boolean
}

/** Calls `close` once: within this call if there is nothing to wait for. */
export function afterTransfer(options: ShutdownOptions, close: () => void): void {
  const { clock, runtime, timeoutMs, isHopeless } = options
  const deadline = clock.now() + timeoutMs
  const poll = (): void => {
    const isWaiting = isPeerJoining(runtime.state, runtime.config) && clock.now() < deadline
    if (isWaiting && !isHopeless?.()) clock.setTimer(pollMs, poll)
    else close()
  }
  poll()
}

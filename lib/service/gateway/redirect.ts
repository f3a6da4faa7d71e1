/**
 * Moves a primary's clients to its standby before a handover (docs/PROTOCOL.md#switchover). It only
 * lowers this member's rank, so every release of the client follows, and one without the standby stays.
 */

import { statusIntervalMs } from '../../calls/messages.js'
import type { ClockPort } from '../../ports/clock.js'
import type { ClientRedirect } from '../../server/switchover.js'

/** For the clients to move, and for the standby to catch up with their first calls. */
export const defaultRedirectMs = 30

interface RedirectOptions {
  readonly clock: ClockPort
  /** 0 leaves the clients alone. */
  readonly redirectMs: number
  /** Announces the rank of a primary that has changed it. */
  readonly onChange: () => void
}

export class Redirect implements ClientRedirect {
  isActive = false
  /** When the last submitted request of a remote client had arrived. */
  calledAt: number = Number.NEGATIVE_INFINITY
  readonly #options: RedirectOptions

  constructor(options: RedirectOptions) {
    this.#options = options
  }

  begin(): number {
    const { clock, redirectMs } = this.#options
    if (redirectMs === 0 || clock.now() - this.calledAt >= statusIntervalMs) return 0
    this.#set(true)
    return redirectMs
  }

  end(): void {
    if (this.isActive) this.#set(false)
  }

  #set(isActive: boolean): void {
    this.isActive = isActive
    this.#options.onChange()
  }
}

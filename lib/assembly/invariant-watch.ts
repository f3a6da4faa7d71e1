/** Reports the first broken invariant of a running member's data path. The member keeps running. */

import { PairError } from '../api/errors.js'
import type { ClockPort } from '../ports/clock.js'
import { millis } from '../util/branded.js'

interface WatchOwner {
  /** Must be cheap, and change nothing. */
  brokenInvariant(): string | undefined
  fault(error: PairError): void
}

export class InvariantWatch {
  readonly #clock: ClockPort
  readonly #owner: WatchOwner
  /** `reported` is final, because later violations are likely to follow from the first. */
  #phase: 'watching' | 'confirming' | 'reported' = 'watching'

  constructor(clock: ClockPort, owner: WatchOwner) {
    this.#clock = clock
    this.#owner = owner
  }

  /**
   * Invariants hold once deferred work has run. Periodic timers share one callback of the event loop,
   * so another one may have left such work. A violation therefore counts only in a callback of its own.
   */
  check(): void {
    if (this.#phase !== 'watching' || this.#owner.brokenInvariant() === undefined) return
    this.#phase = 'confirming'
    this.#clock.setTimer(millis(0), () => this.#confirm())
  }

  #confirm(): void {
    const broken = this.#owner.brokenInvariant()
    this.#phase = broken === undefined ? 'watching' : 'reported'
    if (broken === undefined) return
    const text = `an internal check has failed: ${broken}; this member keeps running; restart it while its peer is in sync, and report this as a bug`
    this.#owner.fault(new PairError('ERR_HOTPAIR_INVARIANT_WARNING', text))
  }
}

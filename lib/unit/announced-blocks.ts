/**
 * Merges announced blocks of the event loop into the single deadline that the heartbeat thread
 * knows.
 *
 * The library announces a block when it takes or installs a snapshot, and the application can
 * announce its own. Blocks may overlap, and each ends independently.
 */

import type { ClockPort } from '../ports/clock.js'

export class AnnouncedBlocks {
  readonly #clock: ClockPort
  /** Receives the milliseconds until the last block ends, or 0 if there is none. */
  readonly #report: (ms: number) => void
  readonly #deadlines = new Set<{ readonly at: number }>()
  #totalMs = 0
  /** The span that is announced and not yet in `#totalMs`. */
  #from = 0
  #until = 0

  constructor(clock: ClockPort, report: (ms: number) => void) {
    this.#clock = clock
    this.#report = report
  }

  /** For how long blocks have been announced, in total. */
  get totalMs(): number {
    return this.#totalMs + Math.min(this.#clock.now(), this.#until) - this.#from
  }

  /** Announces a block of at most `maxMs`. Returns an idempotent function that ends it early. */
  announce(maxMs: number): () => void {
    const deadline = { at: this.#clock.now() + maxMs }
    this.#deadlines.add(deadline)
    this.#update()
    return () => {
      if (this.#deadlines.delete(deadline)) this.#update()
    }
  }

  #update(): void {
    const now = this.#clock.now()
    let last: number = now
    for (const deadline of this.#deadlines) {
      // A block that was never ended expires at its deadline.
      if (deadline.at <= now) this.#deadlines.delete(deadline)
      else last = Math.max(last, deadline.at)
    }
    this.#totalMs += Math.min(now, this.#until) - this.#from
    this.#from = now
    this.#until = last
    this.#report(last - now)
  }
}

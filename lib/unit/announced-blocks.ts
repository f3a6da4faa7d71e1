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
  readonly #deadlines = new Map<object, number>()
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
    const owner = {}
    this.set(owner, maxMs)
    return () => {
      if (this.#deadlines.has(owner)) this.set(owner, 0)
    }
  }

  /** Replaces the block of `owner`. 0 ends it, even if an interrupt has cut the last call short. */
  set(owner: object, maxMs: number): void {
    this.#deadlines.set(owner, this.#clock.now() + maxMs)
    this.#update()
  }

  #update(): void {
    const now = this.#clock.now()
    let last: number = now
    for (const [owner, deadline] of this.#deadlines) {
      // A block that was never ended expires at its deadline.
      if (deadline <= now) this.#deadlines.delete(owner)
      else last = Math.max(last, deadline)
    }
    this.#totalMs += Math.min(now, this.#until) - this.#from
    this.#from = now
    this.#until = last
    this.#report(last - now)
  }
}

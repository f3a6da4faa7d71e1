/**
 * JIT warm-up: runs takeovers and a switchover on a simulated pair in this process, so that their
 * code is already compiled when a real takeover needs it.
 *
 * V8 compiles a function at its first call and discards the code after some garbage collections
 * without a call. A takeover runs once, so compiling would be more than half of the time from a failure
 * to the first output (docs/COMPONENT-BENCHMARKS.md). The simulation runs the production core, runtime and
 * server with a simulated network, clock and application, and shares no state with the real member.
 */

import type { ClockPort, Timer } from '../ports/clock.js'
import type { OpenLink } from '../ports/link.js'
import { millis } from '../util/branded.js'
import { loseLinks } from './warmup-links.js'
import type { CreateSimulation } from './warmup-simulation.js'

/** The least time between runs, short enough that V8 keeps the compiled code. */
const intervalMs = 30_000
/** Between the slices of a later run. Calls wait for this member, and need the processor more. */
const restMs = millis(4)

/** What the member's takeover involves besides the core and the server. */
export interface WarmupParts {
  readonly hasUnit?: boolean
  readonly hasArbiter?: boolean
  /** Undefined if data links stay with Node.js. */
  readonly openLink?: OpenLink | undefined
  /** Default: that of an `app`. */
  readonly loadSimulation?: (() => Promise<CreateSimulation>) | undefined
}

const loadAppSimulation = async () => (await import('./warmup-simulation.js')).simulateApp

export class Warmup {
  readonly #clock: ClockPort
  readonly #isWanted: () => boolean
  readonly #parts: WarmupParts
  /** Only a full garbage collection clears it, and only that discards code. */
  #canary = new WeakRef({})
  #timer: Timer | undefined
  #running: Promise<void> = Promise.resolve()
  #isClosed = false
  /** Completed runs. */
  count = 0

  /** `isWanted` is checked before every run but the first: a primary does not need the warm-up. */
  constructor(clock: ClockPort, isWanted: () => boolean, parts: WarmupParts = {}) {
    this.#clock = clock
    this.#parts = parts
    this.#isWanted = isWanted
  }

  /** Runs the simulation in the background, now and periodically until `close`. */
  start(): void {
    this.#running = this.#runOnce()
      .catch(() => {})
      .then(() => this.#scheduleNext())
  }

  /** Resolves when the current run has stopped. */
  close(): Promise<void> {
    this.#isClosed = true
    this.#timer?.clear()
    return this.#running
  }

  #scheduleNext(): void {
    if (this.#isClosed) return
    // Only now, or a collection that the run has caused would ask for the next.
    this.#canary = new WeakRef({})
    this.#timer = this.#clock.setTimer(millis(intervalMs), () => {
      if (this.#isWanted() && this.#canary.deref() === undefined) this.start()
      else this.#scheduleNext()
    })
  }

  async #runOnce(): Promise<void> {
    const { loadSimulation = loadAppSimulation } = this.#parts
    const create = await loadSimulation()
    const clock = this.#clock
    const nextTurn = (run: () => void) =>
      this.count === 0 ? clock.nextTurn(run) : void clock.setTimer(restMs, run)
    const simulation = create({
      ...this.#parts,
      clock: { now: () => clock.now(), nextTurn },
      isCancelled: () => this.#isClosed,
    })
    // Without memory for its outboxes a run fails, which only makes a takeover slower.
    if (await simulation.run().catch(() => false)) this.count += 1
    simulation.close()
    if (!this.#isClosed) await loseLinks(this.#parts.openLink)
  }
}

/**
 * Slowly repeats the live queries that a change has not touched. A read set cannot show a variable outside
 * the tables or a saved reference to the clock, and such a query must not keep an old result for ever.
 */

import type { ClockPort, Timer } from '../../../ports/clock.js'
import { millis } from '../../../util/branded.js'

/** From a change to the start of a round. */
const delayMs = millis(5_000)
const stepMs = 1
/** A pause in multiples of the step before it. */
const pauseFactor = 100
const minCostMs = 0.05

export class Rechecks<Query> {
  readonly #clock: ClockPort
  readonly #recheck: (query: Query) => number
  /** The number of changes before each query's last run, in ascending order. */
  readonly #queries = new Map<Query, number>()
  #changeCount = 0
  #timer: Timer | undefined

  /** `recheck` returns the expected milliseconds of the run. */
  constructor(clock: ClockPort, recheck: (query: Query) => number) {
    this.#clock = clock
    this.#recheck = recheck
  }

  /** Call after a run. The query must be absent. */
  add(query: Query): void {
    this.#queries.set(query, this.#changeCount)
  }

  delete(query: Query): void {
    this.#queries.delete(query)
  }

  onChange(): void {
    this.#changeCount += 1
    if (this.#timer === undefined && this.#queries.size > 0) this.#scheduleRound()
  }

  close(): void {
    this.#queries.clear()
    this.#timer?.clear()
  }

  #scheduleRound(): void {
    this.#timer = this.#clock.setTimer(delayMs, () => this.#step(this.#changeCount))
  }

  /** A round takes the queries that ran before the change `end`. */
  #step(end: number): void {
    let spentMs = 0
    for (const [query, changeCount] of this.#queries) {
      if (changeCount >= end || spentMs >= stepMs) break
      this.#queries.delete(query)
      spentMs += Math.max(minCostMs, this.#recheck(query))
    }
    this.#timer = undefined
    if (spentMs > 0)
      this.#timer = this.#clock.setTimer(millis(pauseFactor * spentMs), () => this.#step(end))
    else if (end < this.#changeCount) this.#scheduleRound()
  }
}

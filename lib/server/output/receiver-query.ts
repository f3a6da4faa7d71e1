/**
 * Asks the receiver which in-doubt outputs it already has, concurrently and with one deadline.
 *
 * Any output without a `true` answer by then counts as not received. That is safe, because it is
 * resent under the same number.
 */

import { reasonOf } from '../../api/errors.js'
import type { App, Output } from '../../api/options.js'
import type { ClockPort, Timer } from '../../ports/clock.js'
import { millis } from '../../util/branded.js'

export interface ReceiverQueryOptions {
  readonly wasReceived: NonNullable<App<never>['wasReceived']>
  readonly clock: ClockPort
  readonly timeoutMs: number
}

export interface QueryResult {
  /** The numbers of the outputs that the receiver has. */
  readonly received: ReadonlySet<number>
  /** Why some answers are missing, or undefined if none is. */
  readonly failure: string | undefined
}

export class ReceiverQuery {
  readonly #abort = new AbortController()
  readonly #received = new Set<number>()
  readonly #deadline: Timer
  readonly #done: (result: QueryResult) => void
  #failure: string | undefined
  #outstanding: number
  #isDone = false

  /** All `outputs` belong to one channel. `done` is called once, unless `cancel` comes first. */
  constructor(
    outputs: readonly Output[],
    { wasReceived, clock, timeoutMs }: ReceiverQueryOptions,
    done: (result: QueryResult) => void,
  ) {
    this.#done = done
    this.#outstanding = outputs.length
    this.#deadline = clock.setTimer(millis(timeoutMs), () => {
      this.#failure = `no answer within ${timeoutMs} ms`
      this.#finish()
    })
    for (const output of outputs) void this.#query(output, wasReceived)
  }

  /** Aborts the outstanding queries and ignores their answers. */
  cancel(): void {
    this.#isDone = true
    this.#deadline.clear()
    this.#abort.abort()
  }

  async #query(output: Output, wasReceived: ReceiverQueryOptions['wasReceived']): Promise<void> {
    try {
      const answer: unknown = await wasReceived(output, { signal: this.#abort.signal })
      if (answer === true) this.#received.add(output.number)
      else if (answer !== false) this.#failure ??= 'its answer was neither true nor false'
    } catch (error) {
      this.#failure ??= reasonOf(error)
    }
    this.#outstanding -= 1
    if (this.#outstanding === 0) this.#finish()
  }

  #finish(): void {
    if (this.#isDone) return
    this.cancel()
    this.#done({ received: new Set(this.#received), failure: this.#failure })
  }
}

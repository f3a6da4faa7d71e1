/** Repeats the requests of a command during a short outage of the store. */

import { reasonOf } from '../../api/errors.js'
import type { ClockPort } from '../../ports/clock.js'
import { millis } from '../../util/branded.js'
import { isBusy, isNetworkFailure } from './failure.js'

/** For each request, from its first failure. */
export const maxOutageMs = 120_000
const firstRetryMs = 250
const maxRetryMs = 5_000
const reportEveryMs = 30_000

export interface RetryParts {
  readonly clock: Pick<ClockPort, 'now' | 'setTimer'>
  /** Called when a request is first repeated, but only once for those that fail at about the same time. */
  onRetry(reason: string): void
}

export class Retries {
  readonly #parts: RetryParts
  /** Until then, a failure of the network more likely means a wrong endpoint. */
  #hasAnswered = false
  /** A request has failed for good, so the others must not keep the command running. */
  #hasFailed = false
  #reportedAt = -Infinity

  constructor(parts: RetryParts) {
    this.#parts = parts
  }

  async run<Result>(request: () => Promise<Result>): Promise<Result> {
    const { clock } = this.#parts
    let endsAt = Infinity
    for (let attempt = 0; ; attempt += 1) {
      try {
        const result = await request()
        this.#hasAnswered = true
        return result
      } catch (error) {
        endsAt = Math.min(endsAt, clock.now() + maxOutageMs)
        this.#hasAnswered ||= isBusy(error)
        const mayPass = isBusy(error) || (this.#hasAnswered && isNetworkFailure(error))
        this.#hasFailed ||= !mayPass || clock.now() >= endsAt
        if (this.#hasFailed) throw error
        if (attempt === 0) this.#report(error)
        const waitMs = millis(Math.min(maxRetryMs, firstRetryMs * 2 ** attempt))
        await new Promise<void>((done) => clock.setTimer(waitMs, done))
      }
    }
  }

  #report(error: unknown): void {
    const { clock, onRetry } = this.#parts
    if (clock.now() < this.#reportedAt + reportEveryMs) return
    this.#reportedAt = clock.now()
    onRetry(reasonOf(error))
  }
}

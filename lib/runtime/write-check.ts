/**
 * Finds an arbiter that answers reads but cannot write, such as one with a full disk. An idle
 * pair writes nothing, so without a probe this would first show during a failover.
 */

import { reasonOf } from '../api/errors.js'
import type { ArbiterPort } from '../ports/arbiter.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { type Millis, millis } from '../util/branded.js'

/** Between probes while writes succeed. */
const intervalMs = millis(5_000)
/** Before the first probe, and before the one that confirms a failure. */
const confirmMs = millis(250)
/** Between probes while writes fail. */
const retryMs = millis(1_000)

export class WriteCheck {
  /** Why the arbiter cannot write; undefined while it can, or while it is unreachable. */
  failure: string | undefined
  readonly #arbiter: ArbiterPort
  readonly #clock: ClockPort
  readonly #onResult: () => void
  /** Undefined during a probe. */
  #timer: Timer | undefined
  /** Consecutive failed probes. */
  #failures = 0
  /** The error of the last claim. It stands in for a probe while there is no record to rewrite. */
  #claimError: unknown
  #isClosed = false

  /** `onResult` is called whenever `failure` may have changed. */
  constructor(arbiter: ArbiterPort, clock: ClockPort, onResult: () => void = () => {}) {
    this.#arbiter = arbiter
    this.#clock = clock
    this.#onResult = onResult
    this.#schedule(confirmMs)
  }

  /** Reports the end of a claim, with `error` if it failed. */
  onClaimResult(error?: unknown): void {
    const isFirstFailure = error !== undefined && this.#claimError === undefined
    this.#claimError = error
    if (error === undefined) this.failure = undefined
    if (isFirstFailure && this.#timer) this.#schedule(confirmMs)
    this.#onResult()
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.clear()
  }

  #schedule(delay: Millis): void {
    this.#timer?.clear()
    if (!this.#isClosed) this.#timer = this.#clock.setTimer(delay, () => void this.#check())
  }

  async #check(): Promise<void> {
    this.#timer = undefined
    const error = await this.#probe().catch(() => undefined)
    this.#failures = error === undefined ? 0 : this.#failures + 1
    // A single failure may be an arbiter that restarted between the read and the write.
    if (this.#failures === 1) return this.#schedule(confirmMs)
    this.failure =
      error === undefined ? undefined : `the arbiter cannot write: ${explanationOf(error)}`
    this.#schedule(error === undefined ? intervalMs : retryMs)
    if (!this.#isClosed) this.#onResult()
  }

  /** Resolves with the error of a write that changes nothing. Rejects if the read fails. */
  async #probe(): Promise<unknown> {
    const arbiter = this.#arbiter
    const record = await arbiter.read()
    const writing = arbiter.probeWrite?.() ?? (record && arbiter.swap(record, record))
    if (writing === undefined) return this.#claimError
    return writing.then(
      () => undefined,
      (error: unknown) => error,
    )
  }
}

/** Prefers the arbiter's own explanation to the client's error message. */
function explanationOf(error: unknown): string {
  return error instanceof Error && typeof error.cause === 'string' ? error.cause : reasonOf(error)
}

/** The waits and retries of background work that can be cancelled, and why it is failing. */

import { isPairError, reasonOf } from '../../api/errors.js'
import type { ClockPort } from '../../ports/clock.js'
import { millis } from '../../util/branded.js'

const firstRetryMs = 100
const maxRetryMs = 5_000
/** Stores answer some requests with an error in normal operation. */
const quietAttempts = 3

export class Tasks {
  /** Changes with each failed attempt. */
  failureCount = 0
  readonly #clock: ClockPort
  readonly #onChange: () => void
  readonly #failures = new Map<unknown, string>()
  readonly #waits = new Set<{ readonly isWakeable: boolean; end(): void }>()
  #isCancelled = false

  constructor(clock: ClockPort, onChange: () => void) {
    this.#clock = clock
    this.#onChange = onChange
  }

  get failure(): string | undefined {
    return this.#failures.values().next().value
  }

  /** Sets or clears the failure of `task`. */
  setFailure(task: unknown, failure: string | undefined): void {
    if (failure === this.#failures.get(task)) return
    if (failure === undefined) this.#failures.delete(task)
    else this.#failures.set(task, failure)
    this.#onChange()
  }

  /** Repeats `run` until it succeeds, is cancelled or fails when it no longer `isUseful`. */
  async retry<Result>(
    run: () => Promise<Result>,
    isUseful: () => boolean = () => true,
  ): Promise<Result> {
    try {
      for (let attempt = 1; ; attempt += 1) {
        this.throwIfCancelled()
        try {
          return await run()
        } catch (error) {
          if (!isUseful()) throw error
          this.failureCount += 1
          const reason =
            isPairError(error) && error.code !== 'ERR_HOTPAIR_ARCHIVE'
              ? `archiving has stopped: ${error.message} (${error.code})`
              : reasonOf(error)
          if (attempt > quietAttempts) this.setFailure(run, reason)
          await this.#wait(Math.min(maxRetryMs, firstRetryMs * 2 ** (attempt - 1)), false)
        }
      }
    } finally {
      this.setFailure(run, undefined)
    }
  }

  /** Resolves at the next `wake`, or after `ms`. */
  untilWoken(ms?: number): Promise<void> {
    return this.#wait(ms && Math.max(1, ms), true)
  }

  wake(): void {
    for (const wait of [...this.#waits]) if (wait.isWakeable) wait.end()
  }

  cancel(): void {
    this.#isCancelled = true
    for (const wait of [...this.#waits]) wait.end()
  }

  throwIfCancelled(): void {
    if (this.#isCancelled) throw new Error('cancelled')
  }

  async #wait(ms: number | undefined, isWakeable: boolean): Promise<void> {
    this.throwIfCancelled()
    await new Promise<void>((resolve) => {
      const end = () => {
        timer?.clear()
        this.#waits.delete(wait)
        resolve()
      }
      const timer = ms === undefined ? undefined : this.#clock.setTimer(millis(ms), end)
      const wait = { isWakeable, end }
      this.#waits.add(wait)
    })
    this.throwIfCancelled()
  }
}

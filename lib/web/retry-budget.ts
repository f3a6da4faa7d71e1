/** Bounds the requests that a client repeats at a pair which may be overloaded: a token bucket. */

import { steadyMs } from './clock.js'

const maxTokens = 10
/** More than one call uses, whose retries back off to a second. */
const tokensPerSecond = 2
const tokensPerAnswer = 0.1
/** Above its cost, so that a backlog of retries drains quickly once they succeed. */
const tokensPerRecovery = 2

export class RetryBudget {
  /** Called in order as answers earn tokens. */
  readonly waiting: Set<() => void> = new Set()
  #tokens = maxTokens
  #refilledAt = steadyMs()

  take(): boolean {
    const now = steadyMs()
    this.#add(((now - this.#refilledAt) * tokensPerSecond) / 1_000)
    this.#refilledAt = now
    if (this.#tokens < 1) return false
    this.#tokens -= 1
    return true
  }

  onAnswer(wasRefused: boolean): void {
    this.#add(wasRefused ? tokensPerRecovery : tokensPerAnswer)
    for (const retry of this.waiting) {
      if (this.#tokens < 1) return
      this.waiting.delete(retry)
      retry()
    }
  }

  #add(tokens: number): void {
    this.#tokens = Math.min(maxTokens, this.#tokens + tokens)
  }
}

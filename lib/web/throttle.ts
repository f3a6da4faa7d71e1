/**
 * Limits a client's concurrent calls of one name while a member sheds them. Even a request that is shed
 * costs the member time, so the surplus must stay in the client.
 */

import { shedErrors } from '../calls/queueing.js'
import { setTimer } from './clock.js'

const minLimit = 2
/** As in TCP, the limit halves at a loss and grows slowly, which keeps the member's queue short. */
const growthPerAnswer = 0.1
/** The limit ends after this time without a shed call, unless calls still wait and are answered. */
const limitMs = 2_000
/** The wait for a place before a refusal. It also keeps a loop of retries from spinning. */
const maxWaitMs = 250

export interface Throttled {
  start(): void
  /** It must then `leave`. */
  refuse(): void
}

export class Throttle {
  readonly #onIdle: () => void
  /** Each with the `#halvings` at its start. Calls that were sent before a halving cause no other. */
  readonly #started = new Map<Throttled, number>()
  #halvings = 0
  /** Each with the function that clears its timer. */
  readonly #waiting = new Map<Throttled, (() => void) | undefined>()
  /** The newest starts first, because it has the most time left. It may hold calls that have left. */
  #stack: Throttled[] = []
  #limit = Number.POSITIVE_INFINITY
  /** The member refuses calls. Otherwise they wait until their timeouts, here as there. */
  #refuses = false
  #clearLimit: (() => void) | undefined

  constructor(onIdle: () => void) {
    this.#onIdle = onIdle
  }

  enter(call: Throttled): void {
    this.#waiting.set(call, this.#refuses ? setTimer(maxWaitMs, call.refuse) : undefined)
    this.#stack.push(call)
    this.#startWaiting()
  }

  onShed(call: Throttled, code: string): void {
    if (this.#started.get(call) === this.#halvings) {
      this.#halvings += 1
      this.#limit = Math.max(minLimit, Math.min(this.#limit, this.#started.size) / 2)
    }
    this.#refuses ||= code === shedErrors.refused.code
    this.#keepLimit()
  }

  onAnswer(): void {
    this.#limit += growthPerAnswer
  }

  leave(call: Throttled): void {
    if (!this.#started.delete(call) && !this.#endWait(call)) return
    if (this.#stack.length > 2 * this.#waiting.size) this.#stack = [...this.#waiting.keys()]
    this.#startWaiting()
    if (this.#started.size > 0) return
    this.#clearLimit?.()
    this.#onIdle()
  }

  #keepLimit(): void {
    const limit = this.#limit
    this.#clearLimit?.()
    this.#clearLimit = setTimer(limitMs, () => {
      if (this.#waiting.size > 0 && this.#limit > limit) return this.#keepLimit()
      this.#limit = Number.POSITIVE_INFINITY
      this.#refuses = false
      this.#startWaiting()
    })
  }

  #endWait(call: Throttled): boolean {
    this.#waiting.get(call)?.()
    return this.#waiting.delete(call)
  }

  #startWaiting(): void {
    while (this.#started.size < this.#limit) {
      const call = this.#stack.pop()
      if (call === undefined) return
      if (!this.#endWait(call)) continue
      this.#started.set(call, this.#halvings)
      call.start()
    }
  }
}

/**
 * Hands a call of an access hook that has missed its deadline to the next request with the same arguments
 * (docs/ACCESS.md#slow-checks). A call cannot be cancelled, so clients that try again would otherwise add
 * to the queue of a slow session store faster than it is served.
 */

import type { ClockPort } from '../../ports/clock.js'
import { millis } from '../../util/branded.js'
import { isThenable } from '../../util/thenable.js'

export const undecided: unique symbol = Symbol('undecided')

/** About the time for which a client waits for a new connection. */
export const hookDeadlineMs = 2_000
/** A client comes back within this time. A late answer is used for as long. */
const returnMs = 2 * hookDeadlineMs
const maxAgeMs = 600_000
const maxKeys = 100_000

export interface Question {
  readonly hook: () => unknown
  readonly timeoutMs: number
  /** Equal only if the hook gets the same arguments. Without it, a late answer is dropped. */
  readonly key?: string | undefined
}

/** The calls that one request and its repetitions have started. The first answer counts. */
interface Check {
  readonly startedAt: number
  lastStartedAt: number
  /** Of its last call, among all calls. */
  lastNumber: number
  running: number
  answer?: { readonly value: unknown; readonly at: number }
  /** Of the request that waits for it. */
  onAnswer?: ((value: unknown) => void) | undefined
}

export class HookRuns {
  readonly #clock: ClockPort
  /** By key, those whose request has given up. Each serves one other request, as a token may be for one use. */
  readonly #late = new Map<string, Check[]>()
  readonly #deadlines: Set<() => void>
  #count = 0
  #newestAnswered = 0
  #answeredAt = Number.NEGATIVE_INFINITY

  /** `deadlines` gets a function for each timer, which fires it early. */
  constructor(clock: ClockPort, deadlines: Set<() => void>) {
    this.#clock = clock
    this.#deadlines = deadlines
  }

  /** Resolves with the answer or `undecided`. It rejects only if a call that it has started does. */
  async ask({ hook, timeoutMs, key }: Question): Promise<unknown> {
    const now = this.#clock.now()
    const late = key === undefined ? undefined : this.#takeLate(key)
    if (late?.answer) return late.answer.value
    const check = late ?? { startedAt: now, lastStartedAt: now, lastNumber: 0, running: 0 }
    let own: Promise<unknown> | undefined
    if (late === undefined || this.#mayBeLost(late)) {
      const returned = hook()
      if (!isThenable(returned)) return returned
      own = Promise.resolve(returned)
      this.#follow(check, own)
    }
    const value = await this.#await(check, { own, timeoutMs })
    if (value === undecided && key !== undefined) this.#keepLate(key, check)
    return value
  }

  /** The store has answered a later call, or none for some time. Otherwise this one is in its queue. */
  #mayBeLost({ lastStartedAt, lastNumber }: Check): boolean {
    const silentMs = this.#clock.now() - Math.max(lastStartedAt, this.#answeredAt)
    return lastNumber < this.#newestAnswered || silentMs >= returnMs
  }

  #follow(check: Check, call: Promise<unknown>): void {
    const number = ++this.#count
    check.lastStartedAt = this.#clock.now()
    check.lastNumber = number
    check.running += 1
    const onAnswer = (value: unknown) => {
      this.#newestAnswered = Math.max(this.#newestAnswered, number)
      this.#answeredAt = this.#clock.now()
      check.answer ??= { value, at: this.#answeredAt }
      check.onAnswer?.(value)
    }
    // A late error, such as a timeout of the store, says nothing about the token.
    const onError = () => {
      check.running -= 1
    }
    call.then(onAnswer, onError)
  }

  #await(
    check: Check,
    { own, timeoutMs }: { readonly own: Promise<unknown> | undefined; readonly timeoutMs: number },
  ): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const end = () => {
        timer.clear()
        this.#deadlines.delete(expire)
        if (check.onAnswer === onAnswer) check.onAnswer = undefined
      }
      const onAnswer = (value: unknown) => {
        end()
        resolve(value)
      }
      const expire = () => onAnswer(undecided)
      const timer = this.#clock.setTimer(millis(timeoutMs), expire)
      this.#deadlines.add(expire)
      check.onAnswer = onAnswer
      own?.catch((error: unknown) => {
        end()
        reject(error)
      })
    })
  }

  #takeLate(key: string): Check | undefined {
    const [first, ...others] = this.#late.get(key)?.filter((each) => this.#isUsable(each)) ?? []
    if (others.length > 0) this.#late.set(key, others)
    else this.#late.delete(key)
    return first
  }

  #keepLate(key: string, check: Check): void {
    const others = this.#late.get(key) ?? []
    this.#late.delete(key)
    for (const [oldest, checks] of this.#late) {
      if (this.#late.size < maxKeys && checks.some((each) => this.#isUsable(each))) break
      this.#late.delete(oldest)
    }
    this.#late.set(key, [...others, check])
  }

  #isUsable({ startedAt, running, answer }: Check): boolean {
    const now = this.#clock.now()
    return answer ? now - answer.at < returnMs : running > 0 && now - startedAt < maxAgeMs
  }
}

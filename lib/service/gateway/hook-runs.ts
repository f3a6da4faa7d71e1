/**
 * Limits the running calls of one access hook (docs/ACCESS.md#slow-checks). A call cannot be cancelled,
 * so clients that try again would add to the queue of a slow session store faster than it is served.
 */

import type { ClockPort } from '../../ports/clock.js'
import { millis } from '../../util/branded.js'
import { isThenable } from '../../util/thenable.js'

export const undecided: unique symbol = Symbol('undecided')

/** About the time for which a client waits for a new connection. */
export const hookDeadlineMs = 2_000
/** From the start of a run. It bounds how long a late answer can admit a token that has been revoked. */
const lateMs = 2 * hookDeadlineMs
/** A run counts for `hookDeadlineMs` at most, so even the lower limit starts two in a second. */
const minLimit = 4
const maxLimit = 1_024

export interface Question {
  readonly hook: () => unknown
  readonly timeoutMs: number
  /** Equal only if the hook gets the same arguments. Without it, a late answer is dropped. */
  readonly key?: string | undefined
}

interface Run {
  readonly startedAt: number
  /** Counts the runs. */
  readonly number: number
  readonly answer: Promise<unknown>
}

export class HookRuns {
  readonly #clock: ClockPort
  /** Those that count against the limit, oldest first. */
  readonly #running = new Set<Run>()
  /** By key, those whose request has given up. Each serves one other request, as a token may be for one use. */
  readonly #late = new Map<string, Run>()
  /** The requests that wait to start a run, oldest first. */
  readonly #queue: (() => void)[] = []
  readonly #deadlines: Set<() => void>
  /** Requests that have left the queue, and are about to start their run. */
  #startingCount = 0
  /** Falls to `minLimit` when a run misses its deadline, and rises by one for each that meets it. */
  #limit = maxLimit
  #runCount = 0
  #newestAnswered = 0
  /** Set while a timer waits for the oldest run to stop counting. */
  #clearTimer: (() => void) | undefined

  /** `deadlines` gets a function for each timer, which fires it early. */
  constructor(clock: ClockPort, deadlines: Set<() => void>) {
    this.#clock = clock
    this.#deadlines = deadlines
  }

  /** Resolves with the answer or `undecided`, or rejects as the hook does. That runs in the caller's asynchronous context. */
  async ask({ hook, timeoutMs, key }: Question): Promise<unknown> {
    const clock = this.#clock
    const deadline = clock.now() + timeoutMs
    let leftMs = timeoutMs
    const late = key === undefined ? undefined : this.#takeLate(key)
    if (late) {
      const ms = Math.min(leftMs, late.startedAt + lateMs - clock.now())
      const value = await this.#within(ms, late.answer)
      if (value !== undecided) return value
      if (ms === leftMs) return this.#keepLate(key, late)
      leftMs = deadline - clock.now()
    }
    if (!this.#hasRoom()) {
      if (!(await this.#awaitRoom(leftMs))) return undecided
      this.#startingCount -= 1
      leftMs = deadline - clock.now()
    }
    const run = this.#start(hook, timeoutMs)
    if (!('answer' in run)) return run.value
    const value = await this.#within(leftMs, run.answer)
    if (value !== undecided) return value
    // The store is not behind if it has answered a later run, or if this one has had little time.
    if (run.number > this.#newestAnswered && leftMs > timeoutMs / 2) this.#limit = minLimit
    return this.#keepLate(key, run)
  }

  #start(hook: Question['hook'], timeoutMs: number): Run | { readonly value: unknown } {
    const startedAt = this.#clock.now()
    const number = ++this.#runCount
    try {
      const returned = hook()
      if (!isThenable(returned)) return { value: returned }
      const run = { startedAt, number, answer: Promise.resolve(returned) }
      const end = () => this.#onAnswer(run, timeoutMs)
      this.#running.add(run)
      run.answer.then(end, end)
      return run
    } finally {
      this.#admit()
    }
  }

  #onAnswer(run: Run, timeoutMs: number): void {
    if (this.#clock.now() - run.startedAt < timeoutMs)
      this.#limit = Math.min(maxLimit, this.#limit + 1)
    this.#newestAnswered = Math.max(this.#newestAnswered, run.number)
    this.#running.delete(run)
    this.#admit()
  }

  #hasRoom(): boolean {
    const isFull = () => this.#running.size + this.#startingCount >= this.#limit
    if (!isFull()) return true
    for (const run of this.#running) {
      if (this.#clock.now() < run.startedAt + hookDeadlineMs) break
      this.#running.delete(run)
    }
    return !isFull()
  }

  /** If it resolves with true, the request is counted as starting. */
  #awaitRoom(ms: number): Promise<boolean> {
    return new Promise((resolve) => {
      const admit = () => {
        clear()
        this.#startingCount += 1
        resolve(true)
      }
      const clear = this.#setDeadline(ms, () => {
        this.#queue.splice(this.#queue.indexOf(admit), 1)
        this.#admit()
        resolve(false)
      })
      this.#queue.push(admit)
      this.#admit()
    })
  }

  /** The newest request comes first, because it has the most time left for the answer. */
  #admit(): void {
    while (this.#queue.length > 0 && this.#hasRoom()) this.#queue.pop()?.()
    this.#clearTimer?.()
    this.#clearTimer = undefined
    const [oldest] = this.#queue.length > 0 ? this.#running : []
    if (oldest === undefined) return
    const ms = oldest.startedAt + hookDeadlineMs - this.#clock.now()
    this.#clearTimer = this.#setDeadline(Math.max(1, ms), () => this.#admit())
  }

  #takeLate(key: string): Run | undefined {
    if (this.#late.size === 0) return undefined
    const run = this.#late.get(key)
    this.#late.delete(key)
    return run && this.#isUsable(run) ? run : undefined
  }

  #keepLate(key: string | undefined, run: Run): typeof undecided {
    for (const [other, each] of this.#late) {
      if (this.#isUsable(each)) break
      this.#late.delete(other)
    }
    if (key === undefined) return undecided
    // Of two runs, the earlier is answered first.
    const kept = this.#takeLate(key)
    this.#late.set(key, kept && kept.number < run.number ? kept : run)
    return undecided
  }

  #isUsable({ startedAt }: Run): boolean {
    return this.#clock.now() < startedAt + lateMs
  }

  #within(ms: number, pending: Promise<unknown>): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const clear = this.#setDeadline(ms, () => resolve(undecided))
      void pending.then(resolve, reject).then(clear)
    })
  }

  /** Returns what cancels it. */
  #setDeadline(ms: number, onExpired: () => void): () => void {
    const clear = () => {
      timer.clear()
      this.#deadlines.delete(expire)
    }
    const expire = () => {
      clear()
      onExpired()
    }
    const timer = this.#clock.setTimer(millis(Math.max(0, ms)), expire)
    this.#deadlines.add(expire)
    return clear
  }
}

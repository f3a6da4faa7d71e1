/**
 * A bounded amount that requests reserve parts of, and wait for in order. A caller who holds little
 * passes the queue, and draws on a reserve beyond the limit.
 */

import { isWithinShare } from '../replicated/shares.js'

interface Waiter {
  readonly amount: number
  admit(): void
}

interface Account {
  used: number
  readonly waiting: Set<Waiter>
}

export class Semaphore {
  readonly limit: number
  used = 0
  readonly #waiting = new Set<Waiter>()
  /** Of the callers who hold or await something. */
  readonly #accounts = new Map<string | undefined, Account>()

  constructor(limit: number) {
    this.limit = limit
  }

  get waitingCount(): number {
    return this.#waiting.size
  }

  /** Whether `caller` may join a queue that is meant for `maxWaiting`. */
  mayWait(maxWaiting: number, caller?: string): boolean {
    const own = this.#accounts.get(caller)?.waiting.size ?? 0
    return isWithinShare({ limit: maxWaiting, total: this.#waiting.size, own })
  }

  tryAcquire(amount: number, caller?: string): boolean {
    const own = this.#accounts.get(caller)
    const isFree = this.#waiting.size === 0 && this.used + amount <= this.limit
    if (!isFree && (own?.waiting.size || !this.#fitsReserve(amount, own?.used ?? 0))) return false
    if (amount > 0) this.#add(amount, this.#accountOf(caller))
    return true
  }

  /** Resolves with false, and reserves nothing, if `signal` aborts first. */
  async acquire(amount: number, signal: AbortSignal, caller?: string): Promise<boolean> {
    if (signal.aborted) return false
    if (this.tryAcquire(amount, caller)) return true
    return await new Promise((resolve) => {
      const account = this.#accountOf(caller)
      const queues = [this.#waiting, account.waiting]
      const leave = () => {
        for (const queue of queues) queue.delete(waiter)
        this.release(0, caller)
        resolve(false)
      }
      const admit = () => {
        for (const queue of queues) queue.delete(waiter)
        this.#add(amount, account)
        signal.removeEventListener('abort', leave)
        resolve(true)
      }
      const waiter = { amount, admit }
      for (const queue of queues) queue.add(waiter)
      signal.addEventListener('abort', leave)
    })
  }

  release(amount: number, caller?: string): void {
    const account = this.#accountOf(caller)
    this.#add(-amount, account)
    for (const waiter of this.#waiting) {
      if (this.used + waiter.amount > this.limit) break
      waiter.admit()
    }
    for (const waiter of account.waiting) {
      if (!this.#fitsReserve(waiter.amount, account.used)) break
      waiter.admit()
    }
    if (account.used === 0 && account.waiting.size === 0) this.#accounts.delete(caller)
  }

  /** All but the last unit of `amount` count as taken, so that it stays within the reserve. */
  #fitsReserve(amount: number, own: number): boolean {
    const { limit, used } = this
    return isWithinShare({ limit, total: Math.max(limit, used + amount - 1), own })
  }

  #add(amount: number, account: Account): void {
    this.used += amount
    account.used += amount
  }

  #accountOf(caller: string | undefined): Account {
    const account = this.#accounts.get(caller) ?? { used: 0, waiting: new Set() }
    this.#accounts.set(caller, account)
    return account
  }
}

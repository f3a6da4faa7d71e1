/** A bounded amount that requests reserve parts of, and wait for in order. */

interface Waiter {
  readonly amount: number
  admit(): void
}

export class Semaphore {
  readonly limit: number
  used = 0
  readonly #waiting = new Set<Waiter>()

  constructor(limit: number) {
    this.limit = limit
  }

  get waitingCount(): number {
    return this.#waiting.size
  }

  tryAcquire(amount: number): boolean {
    if (this.#waiting.size > 0 || this.used + amount > this.limit) return false
    this.used += amount
    return true
  }

  /** Resolves with false, and reserves nothing, if `signal` aborts first. */
  async acquire(amount: number, signal: AbortSignal): Promise<boolean> {
    if (signal.aborted) return false
    if (this.tryAcquire(amount)) return true
    return await new Promise((resolve) => {
      const leave = () => {
        this.#waiting.delete(waiter)
        this.release(0)
        resolve(false)
      }
      const admit = () => {
        signal.removeEventListener('abort', leave)
        resolve(true)
      }
      const waiter = { amount, admit }
      this.#waiting.add(waiter)
      signal.addEventListener('abort', leave)
    })
  }

  release(amount: number): void {
    this.used -= amount
    for (const waiter of this.#waiting) {
      if (this.used + waiter.amount > this.limit) return
      this.#waiting.delete(waiter)
      this.used += waiter.amount
      waiter.admit()
    }
  }
}

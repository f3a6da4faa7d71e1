/** Does one connection's work in order, as a budget allows. */

import { Deque } from '../../util/deque.js'
import type { TurnBudget } from './turn-budget.js'

export class PacedQueue {
  readonly #budget: TurnBudget
  readonly #queued = new Deque<{ readonly cost: number; readonly work: () => void }>()

  constructor(budget: TurnBudget) {
    this.#budget = budget
  }

  get isEmpty(): boolean {
    return this.#queued.length === 0
  }

  /** Spends `cost` if work may be done now. Work without a cost waits only for earlier work here. */
  admits(cost: number): boolean {
    if (!this.isEmpty || (cost > 0 && this.#budget.isSpent)) return false
    this.#budget.spend(cost)
    return true
  }

  add(cost: number, work: () => void): void {
    if (this.admits(cost)) return work()
    this.#queued.push({ cost, work })
    this.#budget.run(this.#flush)
  }

  readonly #flush = (): void => {
    while (!this.#budget.isSpent) {
      const next = this.#queued.shift()
      if (next === undefined) return
      this.#budget.spend(next.cost)
      next.work()
    }
    if (!this.isEmpty) this.#budget.run(this.#flush)
  }
}

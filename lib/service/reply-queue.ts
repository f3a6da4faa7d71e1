/** Sends one connection's answers in order, the large ones as the turn's budget allows. */

import { Deque } from '../util/deque.js'
import { messageCost, smallBytes, type TurnBudget } from './turn-budget.js'

export class ReplyQueue {
  readonly #budget: TurnBudget
  readonly #total: { answerBytes: number }
  readonly #queued = new Deque<{ readonly bytes: number; readonly send: () => void }>()

  /** What is queued counts towards `total`. */
  constructor(budget: TurnBudget, total: { answerBytes: number }) {
    this.#budget = budget
    this.#total = total
  }

  add(bytes: number, send: () => void): void {
    if (bytes <= smallBytes && this.#queued.length === 0) return send()
    this.#queued.push({ bytes, send })
    this.#total.answerBytes += bytes
    this.#budget.run(this.#flush)
  }

  readonly #flush = (): void => {
    while (!this.#budget.isSpent) {
      const next = this.#queued.shift()
      if (next === undefined) return
      this.#total.answerBytes -= next.bytes
      this.#budget.spend(next.bytes + messageCost)
      next.send()
    }
    if (this.#queued.length > 0) this.#budget.run(this.#flush)
  }
}

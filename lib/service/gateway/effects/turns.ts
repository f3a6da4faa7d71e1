/** A queue in which callers take turns, so that one caller's backlog delays no other. */

import { Deque } from '../../../util/deque.js'

export class Turns<Item extends { readonly caller: string | undefined }> {
  /** None of these queues is empty. */
  readonly #byCaller = new Map<string | undefined, Deque<Item>>()
  readonly #order = new Deque<Deque<Item>>()

  get isEmpty(): boolean {
    return this.#order.length === 0
  }

  push(item: Item): void {
    const queue = this.#byCaller.get(item.caller) ?? new Deque<Item>()
    if (queue.length === 0) {
      this.#byCaller.set(item.caller, queue)
      this.#order.push(queue)
    }
    queue.push(item)
  }

  shift(): Item | undefined {
    const queue = this.#order.shift()
    const item = queue?.shift()
    if (queue?.length) this.#order.push(queue)
    else this.#byCaller.delete(item?.caller)
    return item
  }
}

/** The one promise that answers the inputs of `Member.receiveBatch`. */

import type { Received, ReceivedBatch } from '../api/member.js'
import type { InputResolver } from '../server/input/queue.js'

export class BatchAnswer implements InputResolver {
  readonly #resolve: (received: ReceivedBatch) => void
  readonly reject: (error: Error) => void
  #unanswered: number
  #duplicates = 0

  /** `count` is at least 1. After a rejection, it is never reached. */
  constructor(
    count: number,
    resolve: (received: ReceivedBatch) => void,
    reject: (error: Error) => void,
  ) {
    this.#unanswered = count
    this.#resolve = resolve
    this.reject = reject
  }

  resolve({ epoch, duplicate }: Received): void {
    if (duplicate) this.#duplicates += 1
    this.#unanswered -= 1
    if (this.#unanswered === 0) this.#resolve({ epoch, duplicates: this.#duplicates })
  }
}

/**
 * Decides how many polls of the event loop a batch of calls waits for. Sending one costs as much as running
 * several calls, and an empty poll much less than one. So a small batch waits while each poll adds to it.
 */

const enoughCalls = 32
const maxPolls = 8

export class Gathering {
  /** The last batch had several calls. Otherwise none waits. */
  isCrowded = false
  #count = 0
  #polls = 0

  /** Returns false if the `count` waiting calls leave now. */
  waits(count: number, mayWait = true): boolean {
    const isGrowing = count > this.#count && count < enoughCalls && this.#polls < maxPolls
    const waits = mayWait && this.isCrowded && isGrowing
    this.#count = waits ? count : 0
    this.#polls = waits ? this.#polls + 1 : 0
    if (!waits && count > 0) this.isCrowded = count > 1
    return waits
  }
}

/**
 * The explored graph in typed arrays, at about 50 bytes per state.
 *
 * A state is known by a 64-bit hash only. Among ten million states, two share one with a
 * probability of about 3 in a million.
 */

/** A growing list of 32-bit integers. */
class Ints {
  #values = new Int32Array(1024)
  length = 0

  push(value: number): void {
    if (this.length === this.#values.length) {
      const values = new Int32Array(2 * this.length)
      values.set(this.#values)
      this.#values = values
    }
    this.#values[this.length++] = value
  }

  at(index: number): number {
    return this.#values[index] ?? 0
  }
}

/** States are numbered in the order in which they are added, and must be expanded in that order. */
export class Graph {
  /** Open addressing. A slot is the two halves of a hash, and the state's number plus 1. */
  #slots = new Int32Array(3 * 1024)
  readonly #parents = new Ints()
  readonly #transitions = new Ints()
  /** The edges of state `n` are `#targets` from `#firstEdge[n]` up to `#firstEdge[n + 1]`. */
  readonly #firstEdge = new Ints()
  readonly #targets = new Ints()

  get size(): number {
    return this.#parents.length
  }

  /** The number of the state with this hash. For a new one it is `size`, and `add` must follow. */
  numberOf(low: number, high: number): number {
    if (4 * this.size > this.#slots.length) this.#grow()
    return this.#insert(low, high, this.size)
  }

  add(parent: number, transition: number): void {
    this.#parents.push(parent)
    this.#transitions.push(transition)
  }

  /** Begins the edges of the next state. */
  expand(): void {
    this.#firstEdge.push(this.#targets.length)
  }

  addEdge(target: number): void {
    this.#targets.push(target)
  }

  /** The transitions by which `state` was first reached. */
  pathTo(state: number): number[] {
    const path: number[] = []
    for (let at = state; at > 0; at = this.#parents.at(at)) path.push(this.#transitions.at(at))
    return path.reverse()
  }

  /** Sets `reaches` to 1 for each state from which edges lead to one of `goals`. */
  markReaching(goals: readonly number[], reaches: Uint8Array): void {
    for (const goal of goals) reaches[goal] = 1
    // Most edges lead to a higher number, so a few passes from the end suffice.
    for (let hasChanged = true; hasChanged;) {
      hasChanged = false
      let end = this.#targets.length
      for (let state = this.size - 1; state >= 0; state -= 1) {
        const first = this.#firstEdge.at(state)
        for (let edge = first; edge < end && reaches[state] === 0; edge += 1) {
          if (reaches[this.#targets.at(edge)] === 0) continue
          reaches[state] = 1
          hasChanged = true
        }
        end = first
      }
    }
  }

  #insert(low: number, high: number, number: number): number {
    const slots = this.#slots
    const mask = slots.length / 3 - 1
    for (let slot = low & mask; ; slot = (slot + 1) & mask) {
      const at = 3 * slot
      const found = slots[at + 2] ?? 0
      if (found !== 0 && slots[at] === low && slots[at + 1] === high) return found - 1
      if (found !== 0) continue
      slots[at] = low
      slots[at + 1] = high
      slots[at + 2] = number + 1
      return number
    }
  }

  #grow(): void {
    const old = this.#slots
    this.#slots = new Int32Array(2 * old.length)
    for (let at = 0; at < old.length; at += 3) {
      const found = old[at + 2] ?? 0
      if (found !== 0) this.#insert(old[at] ?? 0, old[at + 1] ?? 0, found - 1)
    }
  }
}

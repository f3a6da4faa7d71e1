/**
 * A binary min-heap ordered by `isBefore`. It is not stable: if the order of equal elements
 * matters, `isBefore` must break the tie.
 */

export class Heap<T> {
  readonly #isBefore: (a: T, b: T) => boolean
  readonly #items: T[] = []

  constructor(isBefore: (a: T, b: T) => boolean) {
    this.#isBefore = isBefore
  }

  get length(): number {
    return this.#items.length
  }

  /** The minimum. */
  get first(): T | undefined {
    return this.#items[0]
  }

  push(item: T): void {
    const items = this.#items
    let index = items.push(item) - 1
    while (index > 0) {
      const parent = (index - 1) >> 1
      const above = items[parent]
      if (above === undefined || !this.#isBefore(item, above)) break
      items[index] = above
      index = parent
    }
    items[index] = item
  }

  /** Removes and returns the minimum. */
  shift(): T | undefined {
    const items = this.#items
    const first = items[0]
    const last = items.pop()
    if (last === undefined || items.length === 0) return first
    let index = 0
    for (;;) {
      const left = items[2 * index + 1]
      const right = items[2 * index + 2]
      if (left === undefined) break
      const isRight = right !== undefined && this.#isBefore(right, left)
      const child = isRight ? right : left
      if (!this.#isBefore(child, last)) break
      items[index] = child
      index = 2 * index + (isRight ? 2 : 1)
    }
    items[index] = last
    return first
  }

  /** Removes the elements for which `isKept` returns false. */
  filter(isKept: (item: T) => boolean): void {
    const kept = this.#items.filter(isKept)
    this.clear()
    for (const item of kept) this.push(item)
  }

  clear(): void {
    this.#items.length = 0
  }
}

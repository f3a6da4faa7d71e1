/** The live queries that wait for a run. Callers take turns, so that one with many cannot hold up the others. */

interface Owned {
  readonly call: { readonly caller?: string | undefined }
}

export class DueQueue<Item extends Owned> {
  /** In the order of their turns. No set is empty. */
  readonly #byCaller = new Map<string | undefined, Set<Item>>()
  /** When each was added, oldest first. */
  readonly #addedAt = new Map<Item, number>()

  get size(): number {
    return this.#addedAt.size
  }

  /** Infinite if it is empty. */
  get oldestAt(): number {
    return this.#addedAt.values().next().value ?? Number.POSITIVE_INFINITY
  }

  add(item: Item, now: number): void {
    const { caller } = item.call
    this.#byCaller.set(caller, (this.#byCaller.get(caller) ?? new Set<Item>()).add(item))
    this.#addedAt.set(item, now)
  }

  /** Returns whether it was here. */
  delete(item: Item): boolean {
    const items = this.#byCaller.get(item.call.caller)
    if (items?.delete(item) && items.size === 0) this.#byCaller.delete(item.call.caller)
    return this.#addedAt.delete(item)
  }

  /** Removes and yields items for as long as `fits` admits them. */
  *takeWhile(fits: (item: Item) => boolean): Generator<Item> {
    for (const [caller, items] of this.#byCaller) {
      const [item] = items
      if (item === undefined || !fits(item)) return
      this.delete(item)
      if (this.#byCaller.delete(caller)) this.#byCaller.set(caller, items)
      yield item
    }
  }
}

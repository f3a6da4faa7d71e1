/**
 * A bounded set, such as of connections, that callers share. While there is room, one caller may take
 * all of it. After that, the caller with the most makes way for one with fewer.
 */

type Caller = string | undefined

export class Slots<Holder> implements Iterable<Holder> {
  readonly #limit: number
  readonly #evict: (holder: Holder) => void
  readonly #callers = new Map<Holder, Caller>()
  /** Oldest first. No set is empty. */
  readonly #byCaller = new Map<Caller, Set<Holder>>()

  /** `evict` gets a holder that has just lost its slot. */
  constructor(limit: number, evict: (holder: Holder) => void) {
    this.#limit = limit
    this.#evict = evict
  }

  get size(): number {
    return this.#callers.size
  }

  /** Returns false if there is no slot for this caller. */
  take(holder: Holder, caller: Caller): boolean {
    const own = this.#byCaller.get(caller) ?? new Set()
    const isFull = this.size >= this.#limit
    // With a difference of one, two callers would evict each other in turn.
    const evicted = isFull ? this.#newestOfLargest(own.size + 2) : undefined
    if (isFull && evicted === undefined) return false
    this.#callers.set(holder, caller)
    this.#byCaller.set(caller, own.add(holder))
    if (evicted !== undefined && this.delete(evicted)) this.#evict(evicted)
    return true
  }

  delete(holder: Holder): boolean {
    const caller = this.#callers.get(holder)
    const own = this.#byCaller.get(caller)
    if (own?.delete(holder) && own.size === 0) this.#byCaller.delete(caller)
    return this.#callers.delete(holder)
  }

  [Symbol.iterator](): Iterator<Holder> {
    return this.#callers.keys()
  }

  #newestOfLargest(minSize: number): Holder | undefined {
    let largest = new Set<Holder>()
    for (const each of this.#byCaller.values()) if (each.size > largest.size) largest = each
    return largest.size >= minSize ? [...largest].at(-1) : undefined
  }
}

/**
 * A queue in a ring buffer, which avoids the cost of `Array.shift`.
 *
 * The capacity is a power of two. It doubles when the queue is full and halves when less than an
 * eighth is used, so a steady load allocates nothing. The capacity is at most eight times the
 * length, or `minShrinkSlots`.
 */

const initialSlots = 16
/** A ring of up to this size never shrinks, because it would probably grow again. */
const minShrinkSlots = 4_096

export class Deque<T> {
  #slots: (T | undefined)[] = new Array<T | undefined>(initialSlots).fill(undefined)
  #head = 0
  #length = 0

  get length(): number {
    return this.#length
  }

  push(item: T): void {
    if (this.#length === this.#slots.length) this.#resize(2 * this.#length)
    this.#slots[this.#slotOf(this.#length)] = item
    this.#length += 1
  }

  /** The element at `index`, counted from the front. */
  at(index: number): T | undefined {
    if (index < 0 || index >= this.#length) return undefined
    return this.#slots[this.#slotOf(index)]
  }

  /** Replaces the element at `index`, which must exist. */
  set(index: number, item: T): void {
    this.#slots[this.#slotOf(index)] = item
  }

  get first(): T | undefined {
    return this.#length === 0 ? undefined : this.#slots[this.#head]
  }

  get last(): T | undefined {
    return this.at(this.#length - 1)
  }

  /** Inserts `item` before the element at `index`, or at the end if there is none. */
  insert(index: number, item: T): void {
    this.push(item)
    const place = Math.min(index, this.#length - 1)
    if (place < this.#length / 2) {
      // The front part is shorter, so undo the push and move that part instead.
      this.#slots[this.#slotOf(this.#length - 1)] = undefined
      this.#head = this.#slotOf(this.#slots.length - 1)
      this.#move(0, place, 1)
    } else this.#move(this.#length - 1, place, -1)
    this.#slots[this.#slotOf(place)] = item
  }

  shift(): T | undefined {
    if (this.#length === 0) return undefined
    const item = this.#slots[this.#head]
    this.#slots[this.#head] = undefined
    this.#head = this.#slotOf(1)
    this.#length -= 1
    const { length } = this.#slots
    if (length > minShrinkSlots && this.#length < length / 8) this.#resize(length / 2)
    return item
  }

  clear(): void {
    this.#slots = new Array<T | undefined>(initialSlots).fill(undefined)
    this.#head = 0
    this.#length = 0
  }

  *[Symbol.iterator](): Generator<T> {
    for (let index = 0; index < this.#length; index += 1) {
      const item = this.at(index)
      if (item !== undefined) yield item
    }
  }

  #slotOf(index: number): number {
    return (this.#head + index) & (this.#slots.length - 1)
  }

  /** Shifts elements by one place towards `from`, overwriting it and freeing `to`. */
  #move(from: number, to: number, step: 1 | -1): void {
    for (let index = from; index !== to; index += step) {
      this.#slots[this.#slotOf(index)] = this.#slots[this.#slotOf(index + step)]
    }
  }

  #resize(count: number): void {
    const slots = new Array<T | undefined>(count).fill(undefined)
    for (let index = 0; index < this.#length; index += 1) slots[index] = this.at(index)
    this.#slots = slots
    this.#head = 0
  }
}

/**
 * The frame number and digest of each unsent output of a channel, oldest first. The outbox has
 * their data. A backlog costs 12 bytes per output here, and nothing on the JavaScript heap.
 */

const initialSlots = 64
/** A ring of up to this size never shrinks, because it would probably grow again. */
const minShrinkSlots = 4_096

export class PendingIndex {
  /** Two rings whose size is a power of two. */
  #frameNos = new Float64Array(initialSlots)
  #digests = new Uint32Array(initialSlots)
  #head = 0
  #length = 0

  get length(): number {
    return this.#length
  }

  /** The frame that produced the output at `index`, or undefined beyond the ends. */
  frameAt(index: number): number | undefined {
    return index >= 0 && index < this.#length ? this.#frameNos[this.#slotOf(index)] : undefined
  }

  digestAt(index: number): number {
    return this.#digests[this.#slotOf(index)] ?? 0
  }

  /** The number of outputs of frames up to `frameNo`. */
  countUpTo(frameNo: number): number {
    let [low, high] = [0, this.#length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((this.frameAt(middle) ?? frameNo) <= frameNo) low = middle + 1
      else high = middle
    }
    return low
  }

  push(frameNo: number, digest: number): void {
    if (this.#length === this.#frameNos.length) this.#resize(2 * this.#length)
    const slot = this.#slotOf(this.#length)
    this.#frameNos[slot] = frameNo
    this.#digests[slot] = digest
    this.#length += 1
  }

  /** Removes the oldest `count` outputs, or all if there are fewer. */
  drop(count: number): void {
    const dropped = Math.min(count, this.#length)
    this.#head = this.#slotOf(dropped)
    this.#length -= dropped
    const slots = this.#frameNos.length
    if (slots > minShrinkSlots && this.#length < slots / 8) this.#resize(slots / 2)
  }

  #slotOf(index: number): number {
    return (this.#head + index) & (this.#frameNos.length - 1)
  }

  #resize(slots: number): void {
    this.#frameNos = this.#unwrap(this.#frameNos, new Float64Array(slots))
    this.#digests = this.#unwrap(this.#digests, new Uint32Array(slots))
    this.#head = 0
  }

  #unwrap<Ring extends Float64Array | Uint32Array>(from: Ring, to: Ring): Ring {
    const first = from.subarray(this.#head, this.#head + this.#length)
    to.set(first)
    to.set(from.subarray(0, this.#length - first.length), first.length)
    return to
  }
}

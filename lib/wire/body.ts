/**
 * Reads the fields of a packet body, in the order in which `PacketWriter` wrote them.
 *
 * Input may be truncated or forged, so no read throws. A read past the end or over a limit returns
 * zero or an empty value and marks the reader as broken. A decoder reads all its fields and checks
 * `isComplete` once. `of` reuses the reader for the next body without allocating.
 */

const empty = new Uint8Array(0)
const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

// Converts eight bytes to a float or bigint. Copying is cheaper than a DataView per body.
const scratch = new DataView(new ArrayBuffer(8))

/** A cursor over a body. */
export class BodyReader {
  #body: Uint8Array = empty
  #at = 0
  #isBroken = false
  // The last string read, and its bytes.
  #cachedBytes: Uint8Array = empty
  #cachedText = ''

  /** Resets the reader to the first byte of `body`. */
  of(body: Uint8Array): this {
    this.#body = body
    this.#at = 0
    this.#isBroken = false
    return this
  }

  /** Whether every read so far succeeded. */
  get isValid(): boolean {
    return !this.#isBroken
  }

  /** Whether every read succeeded and the whole body was consumed. */
  get isComplete(): boolean {
    return !this.#isBroken && this.#at === this.#body.length
  }

  u8(): number {
    const at = this.#advance(1)
    return this.#body[at] ?? 0
  }

  u16(): number {
    const at = this.#advance(2)
    return (this.#body[at] ?? 0) | ((this.#body[at + 1] ?? 0) << 8)
  }

  u32(): number {
    const at = this.#advance(4)
    const body = this.#body
    const low = (body[at] ?? 0) | ((body[at + 1] ?? 0) << 8) | ((body[at + 2] ?? 0) << 16)
    return low + (body[at + 3] ?? 0) * 0x100_0000
  }

  u48(): number {
    const low = this.u32()
    return low + this.u16() * 0x1_0000_0000
  }

  u64(): bigint {
    this.#fillScratch()
    return scratch.getBigUint64(0, true)
  }

  f64(): number {
    this.#fillScratch()
    return scratch.getFloat64(0, true)
  }

  /** `count` bytes as a view of the body. */
  raw(count: number): Uint8Array {
    const at = this.#advance(count)
    return this.#isBroken ? empty : this.#body.subarray(at, at + count)
  }

  /** A u32 length, at most `limit`, and that many bytes as a view of the body. */
  bytes(limit: number): Uint8Array {
    return this.raw(this.#bounded(this.u32(), limit))
  }

  /** A u16 length, at most `limit`, and that many bytes of well-formed UTF-8. */
  string(limit: number): string {
    const length = this.#bounded(this.u16(), limit)
    const at = this.#advance(length)
    if (this.#isBroken || length === 0) return ''
    // Every frame carries its source name, which is usually the same as in the previous frame.
    if (this.#isCached(at, length)) return this.#cachedText
    this.#cachedBytes = this.#body.slice(at, at + length)
    try {
      this.#cachedText = utf8.decode(this.#cachedBytes)
    } catch {
      this.#isBroken = true
      this.#cachedBytes = empty
      this.#cachedText = ''
    }
    return this.#cachedText
  }

  /** `count` is untrusted. Reading stops at the end of the body, so a forged one costs nothing. */
  list<Item>(count: number, read: () => Item): Item[] {
    const items: Item[] = []
    while (items.length < count && !this.#isBroken) items.push(read())
    return items
  }

  /** The remaining bytes, as a view of the body. */
  rest(): Uint8Array {
    return this.raw(this.#body.length - this.#at)
  }

  #isCached(at: number, length: number): boolean {
    const bytes = this.#cachedBytes
    if (bytes.length !== length) return false
    for (let i = 0; i < length; i++) if (bytes[i] !== this.#body[at + i]) return false
    return true
  }

  // Skips `count` bytes and returns their offset. If they are missing it returns the end of the
  // body, where reads yield zero.
  #advance(count: number): number {
    const at = this.#at
    if (this.#isBroken || at + count > this.#body.length) {
      this.#isBroken = true
      return this.#body.length
    }
    this.#at = at + count
    return at
  }

  #bounded(count: number, limit: number): number {
    if (count <= limit) return count
    this.#isBroken = true
    return 0
  }

  #fillScratch(): void {
    const at = this.#advance(8)
    for (let i = 0; i < 8; i++) scratch.setUint8(i, this.#body[at + i] ?? 0)
  }
}

/**
 * Length-prefixed framing of a byte stream. The first byte of a packet's body is its type.
 *
 *     0          4      5                      4 + length
 *     ├ u32 length ┼ type ┼ fields, little-endian ┤   1 ≤ length ≤ limit
 *
 * The decoder accepts arbitrary chunks. It copies only a packet that spans chunks, into a single
 * buffer bounded by the packet limit. The writer collects the packets of one event loop turn in a
 * slab and returns them in one piece, without an allocation per packet.
 *
 * Invalid input is reported as a value. Only misuse by the caller throws.
 */

/** The length prefix. */
export const packetHeaderBytes = 4

/** A framing error, after which the rest of the stream cannot be decoded. */
export type PacketFault = 'empty' | 'too-long'

// The initial size of the buffer for a packet that spans chunks. It doubles as bytes arrive, so a
// forged length alone costs no memory. A buffer that has grown is dropped after use.
const stagingBytes = 65_536

const empty = new Uint8Array(0)

/** Splits a stream of chunks into packet bodies. */
export class PacketDecoder {
  #limit: number
  #fault: PacketFault | undefined
  #isStopped = false
  // The first #staged bytes hold the incomplete packet, header included.
  #staging: Uint8Array = empty
  #staged = 0

  constructor(limit: number) {
    this.#limit = limit
  }

  /** Sets the maximum body length, from the next packet on. */
  set limit(limit: number) {
    this.#limit = limit
  }

  /** Bytes buffered for an incomplete packet. */
  get bufferedBytes(): number {
    return this.#staged
  }

  /** Stops decoding, including the rest of the current chunk. */
  stop(): void {
    this.#isStopped = true
    this.#staging = empty
    this.#staged = 0
  }

  /**
   * Calls `onBody` for each packet that `chunk` completes. A body is a view, valid only during that
   * call. Returns the framing error, if any, and keeps returning it on later calls.
   */
  push(chunk: Uint8Array, onBody: (body: Uint8Array) => void): PacketFault | undefined {
    let at = this.#staged === 0 ? 0 : this.#finishStaged(chunk, onBody)
    // Read once: `buffer` is slow, and so is `subarray`.
    const { buffer, byteOffset } = chunk
    while (this.#fault === undefined && !this.#isStopped && at < chunk.length) {
      const left = chunk.length - at
      if (left < packetHeaderBytes) return this.#stage(chunk, at, chunk.length)
      const end = at + packetHeaderBytes + lengthAt(chunk, at)
      if (!this.#checkLength(end - at - packetHeaderBytes)) break
      if (end > chunk.length) return this.#stage(chunk, at, chunk.length)
      onBody(
        new Uint8Array(buffer, byteOffset + at + packetHeaderBytes, end - at - packetHeaderBytes),
      )
      at = end
    }
    return this.#fault
  }

  // Continues the staged packet with the start of `chunk`. Returns the offset of the next packet.
  #finishStaged(chunk: Uint8Array, onBody: (body: Uint8Array) => void): number {
    let at = 0
    if (this.#staged < packetHeaderBytes) {
      at = Math.min(packetHeaderBytes - this.#staged, chunk.length)
      this.#stage(chunk, 0, at)
      if (this.#staged < packetHeaderBytes) return at
    }
    const length = lengthAt(this.#staging, 0)
    if (!this.#checkLength(length)) return at
    const missing = packetHeaderBytes + length - this.#staged
    const end = Math.min(at + missing, chunk.length)
    this.#stage(chunk, at, end)
    if (end - at < missing) return end
    const staging = this.#staging
    this.#staged = 0
    if (staging.length > stagingBytes) this.#staging = empty
    onBody(staging.subarray(packetHeaderBytes, packetHeaderBytes + length))
    return end
  }

  #checkLength(length: number): boolean {
    if (length === 0) this.#fault = 'empty'
    else if (length > this.#limit) this.#fault = 'too-long'
    if (this.#fault !== undefined) this.stop()
    return this.#fault === undefined
  }

  #stage(chunk: Uint8Array, from: number, to: number): undefined {
    const needed = this.#staged + to - from
    if (needed > this.#staging.length) {
      const larger = new Uint8Array(Math.max(stagingBytes, this.#staging.length * 2, needed))
      larger.set(this.#staging.subarray(0, this.#staged))
      this.#staging = larger
    }
    this.#staging.set(chunk.subarray(from, to), this.#staged)
    this.#staged = needed
  }
}

/** The length of a packet's body. Requires four bytes at `at`. */
export function lengthAt(bytes: Uint8Array, at: number): number {
  const low = (bytes[at] as number) | ((bytes[at + 1] as number) << 8)
  return low + (bytes[at + 2] as number) * 0x1_0000 + (bytes[at + 3] as number) * 0x100_0000
}

// Many turns share a slab: 64 KiB holds about 240 frames of 256 bytes. Smaller slabs would be
// allocated more often, and with larger ones a single queued packet would pin much memory.
export const slabBytes = 65_536

const maxReusedBytes = 16 * slabBytes

const allocateSlab = () => Buffer.allocUnsafeSlow(slabBytes)

// Every frame has a source name. Up to this length, a loop is faster than two calls into Node.js.
const maxCopiedText = 40

/** The largest value that `u48` accepts. */
export const maxU48: number = 2 ** 48 - 1

/**
 * Collects packets: call `begin(type)`, the fields in order and `end()`, then `take()` once per
 * turn.
 *
 * Writing a field outside a packet, or calling `take` inside one, throws. Bytes returned by `take`
 * are never modified afterwards.
 */
export class PacketWriter {
  readonly #limit: number
  readonly #nextSlab: () => Buffer
  #slab: Buffer = Buffer.alloc(0)
  #view: DataView = new DataView(this.#slab.buffer, this.#slab.byteOffset, 0)
  // Slab offsets: [taken, open) holds complete packets and [open, at) the one being written. #open
  // is -1 between packets.
  #taken = 0
  #open = -1
  #at = 0

  /**
   * `limit` is the maximum body length that the reader accepts. `nextSlab` supplies `slabBytes` of
   * memory when a slab is full. It may recycle a slab that nothing reads any more.
   */
  constructor(limit: number, nextSlab: () => Buffer = allocateSlab) {
    this.#limit = limit
    this.#nextSlab = nextSlab
  }

  /** Bytes collected since the last `take`. */
  get byteLength(): number {
    return this.#at - this.#taken
  }

  begin(type: number): this {
    if (this.#open !== -1) throw new Error('a packet is already open; call end() first')
    this.#open = this.#at
    const at = this.#reserve(packetHeaderBytes + 1)
    this.#view.setUint8(at + packetHeaderBytes, type)
    return this
  }

  /**
   * Completes the current packet. If its body exceeds the limit, discards it and throws a
   * RangeError. Earlier packets are kept.
   */
  end(): this {
    const open = this.#open
    if (open === -1) throw new Error('no packet is open; call begin() first')
    const length = this.#at - open - packetHeaderBytes
    this.#open = -1
    if (length > this.#limit) {
      this.#at = open
      throw new RangeError(`a packet body of ${length} bytes is over the limit of ${this.#limit}`)
    }
    this.#view.setUint32(open, length, true)
    return this
  }

  u8(value: number): this {
    const at = this.#reserve(1)
    this.#view.setUint8(at, value)
    return this
  }

  u16(value: number): this {
    const at = this.#reserve(2)
    this.#view.setUint16(at, value, true)
    return this
  }

  u32(value: number): this {
    const at = this.#reserve(4)
    this.#view.setUint32(at, value, true)
    return this
  }

  /** An integer from 0 to 2^48 - 1: frame numbers, output numbers and epochs. */
  u48(value: number): this {
    if (!(value >= 0 && value <= maxU48)) throw new RangeError(`${value} does not fit in 48 bits`)
    const at = this.#reserve(6)
    // setUint32 discards the high bits itself, which is faster than a remainder.
    this.#view.setUint32(at, value, true)
    this.#view.setUint16(at + 4, value / 0x1_0000_0000, true)
    return this
  }

  u64(value: bigint): this {
    const at = this.#reserve(8)
    this.#view.setBigUint64(at, value, true)
    return this
  }

  f64(value: number): this {
    const at = this.#reserve(8)
    this.#view.setFloat64(at, value, true)
    return this
  }

  /** Bytes without a length prefix. The reader must know their length. */
  raw(value: Uint8Array): this {
    const at = this.#reserve(value.length)
    this.#slab.set(value, at)
    return this
  }

  /** A u32 length and the bytes. */
  bytes(value: Uint8Array): this {
    return this.u32(value.length).raw(value)
  }

  /** A u16 length and the text in UTF-8. */
  string(value: string): this {
    if (value === '') return this.u16(0)
    if (value.length <= maxCopiedText && this.#tryAscii(value)) return this
    const length = Buffer.byteLength(value)
    if (length > 0xffff) throw new RangeError(`a string of ${length} bytes exceeds 65,535`)
    this.u16(length)
    const at = this.#reserve(length)
    this.#slab.write(value, at)
    return this
  }

  /** Returns all packets since the last call as one view, which may be empty. */
  take(): Uint8Array {
    if (this.#open !== -1) throw new Error('a packet is still open; call end() first')
    const packets = this.#slab.subarray(this.#taken, this.#at)
    this.#taken = this.#at
    if (this.#slab.length > slabBytes) this.#adopt(Buffer.alloc(0))
    return packets
  }

  /** The bytes that `take` would return. They are valid until `clear`. */
  peek(): Uint8Array {
    return new Uint8Array(this.#view.buffer, this.#view.byteOffset + this.#taken, this.byteLength)
  }

  /** Drops the packets since the last `take`, and reuses their memory. Call it between packets. */
  clear(): void {
    this.#at = this.#taken
    if (this.#slab.length > maxReusedBytes) this.#adopt(Buffer.alloc(0))
  }

  // Writes nothing and returns false unless `value` is ASCII.
  #tryAscii(value: string): boolean {
    const { length } = value
    const at = this.#reserve(2 + length)
    const slab = this.#slab
    let bits = 0
    for (let index = 0; index < length; index += 1) {
      const code = value.charCodeAt(index)
      bits |= code
      slab[at + 2 + index] = code
    }
    this.#view.setUint16(at, length, true)
    if (bits > 0x7f) this.#at = at
    return bits <= 0x7f
  }

  // Reserves `count` bytes and returns their offset. This may replace the slab, so callers must
  // read #slab and #view afterwards.
  #reserve(count: number): number {
    if (this.#open === -1) throw new Error('no packet is open; call begin() first')
    if (this.#at + count > this.#slab.length) this.#grow(count)
    const at = this.#at
    this.#at = at + count
    return at
  }

  #grow(count: number): void {
    const pending = this.#slab.subarray(this.#taken, this.#at)
    const open = this.#open - this.#taken
    const needed = pending.length + count
    this.#adopt(needed > slabBytes ? Buffer.allocUnsafeSlow(needed * 2) : this.#nextSlab())
    this.#slab.set(pending)
    this.#at = pending.length
    this.#open = open
  }

  #adopt(slab: Buffer): void {
    this.#slab = slab
    this.#view = new DataView(slab.buffer, slab.byteOffset, slab.byteLength)
    this.#taken = 0
    this.#at = 0
  }
}

/** Reuses each of `count` slabs in turn. Its packets must have been written by then. */
export function slabRing(count: number): () => Buffer {
  const slabs: Buffer[] = []
  return () => {
    const slab = (slabs.length >= count && slabs.shift()) || allocateSlab()
    slabs.push(slab)
    return slab
  }
}

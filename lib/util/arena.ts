/**
 * Copies small byte arrays into shared slabs.
 *
 * A separate `ArrayBuffer` for each frame and output costs two off-heap allocations and work for
 * the garbage collector, whereas a view of a slab is one small object. A slab lives as long as any
 * view of it, so an arena suits data that is released roughly in allocation order. Memory use is
 * then the live data plus two slabs. The arena never overwrites bytes that it has handed out.
 */

/** About 120 frames of 256 bytes. A smaller slab is allocated more often; a larger pins more. */
const slabBytes = 32_768
/** Larger arrays get their own buffer, so that little is wasted at the end of a slab. */
const maxSlabCopyBytes = slabBytes / 8
/** Copies are aligned to this many bytes, so that any typed array can view them. */
const alignment = 8

export class Arena {
  #slab = new Uint8Array(0)
  /** Cached, because reading `buffer` calls into the engine's C++ code. */
  #buffer = this.#slab.buffer
  #offset = 0

  copy(data: Uint8Array): Uint8Array {
    const { length } = data
    // An empty copy avoids the slab, which may have been detached: even an empty view would throw.
    if (length > maxSlabCopyBytes || length === 0) return new Uint8Array(data)
    if (this.#offset + length > this.#slab.length) {
      this.#slab = new Uint8Array(slabBytes)
      this.#buffer = this.#slab.buffer
      this.#offset = 0
    }
    const offset = this.#offset
    this.#offset = offset + Math.ceil(length / alignment) * alignment
    this.#slab.set(data, offset)
    return new Uint8Array(this.#buffer, offset, length)
  }
}

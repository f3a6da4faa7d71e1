/**
 * Checks the structure of MessagePack data before it is decoded. The decoder has no depth limit, and
 * allocates an array for whatever length a header claims.
 */

/** Levels of objects, arrays, maps and sets in a value. */
export const maxDepth = 64

/** Extension types. The payload of `map` and `set` is an encoded array. */
export const extensionTypes = { bigint: 1, date: 2, map: 3, set: 4 } as const

/** The bytes after the heads 0xca (float 32) to 0xd3 (int 64). */
export const numberBytes: readonly number[] = [4, 8, 1, 2, 4, 8, 1, 2, 4, 8]

/** Throws a RangeError unless `bytes` is exactly one value of at most `maxDepth` levels. */
export function checkStructure(bytes: Uint8Array): void {
  new StructureCheck(bytes).run()
}

class StructureCheck {
  readonly #bytes: Uint8Array
  #at = 0

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  run(): void {
    this.#value(0)
    if (this.#at !== this.#bytes.length) throw malformed()
  }

  #value(depth: number): void {
    const head = this.#uint(1)
    if (head < 0x80 || head >= 0xe0 || head === 0xc0 || head === 0xc2 || head === 0xc3) return
    if (head < 0x90) this.#values(2 * (head - 0x80), depth)
    else if (head < 0xa0) this.#values(head - 0x90, depth)
    else if (head < 0xc0) this.#at += head - 0xa0
    else if (head === 0xc1) throw malformed()
    else if (head < 0xc7) this.#skip(this.#uint(1 << (head - 0xc4)))
    else if (head < 0xca) this.#extension(this.#uint(1 << (head - 0xc7)), depth)
    else if (head < 0xd4) this.#at += numberBytes[head - 0xca] ?? 0
    else if (head < 0xd9) this.#extension(1 << (head - 0xd4), depth)
    else if (head < 0xdc) this.#skip(this.#uint(1 << (head - 0xd9)))
    else if (head < 0xde) this.#values(this.#uint(2 << (head - 0xdc)), depth)
    else this.#values(2 * this.#uint(2 << (head - 0xde)), depth)
  }

  #values(count: number, depth: number): void {
    if (depth === maxDepth) throw tooDeep()
    for (let index = 0; index < count; index += 1) this.#value(depth + 1)
  }

  #skip(length: number): void {
    this.#at += length
  }

  #extension(length: number, depth: number): void {
    const type = this.#uint(1)
    const end = this.#at + length
    if (type !== extensionTypes.map && type !== extensionTypes.set) return this.#skip(length)
    // Only an array adds a level, so anything else could nest without bound.
    const head = this.#bytes[this.#at] ?? 0
    if (head >> 4 !== 9 && head !== 0xdc && head !== 0xdd) throw malformed()
    this.#value(depth)
    if (this.#at !== end) throw malformed()
  }

  /** Reads a big-endian number. Every value starts with one, so this also catches a skip too far. */
  #uint(length: number): number {
    let value = 0
    for (let index = 0; index < length; index += 1) {
      const byte = this.#bytes[this.#at++]
      if (byte === undefined) throw malformed()
      value = value * 256 + byte
    }
    return value
  }
}

export function malformed(): RangeError {
  return new RangeError('the data is malformed')
}

export function tooDeep(): RangeError {
  return new RangeError(`it is circular, or nested more than ${maxDepth} levels deep`)
}

/** Copies of a file with one inverted bit. */

export function flipped(bytes: Uint8Array, bit: number): Uint8Array {
  const copy = new Uint8Array(bytes)
  copy[bit >> 3] = (bytes[bit >> 3] ?? 0) ^ (1 << (bit & 7))
  return copy
}

export function everyFlip(bytes: Uint8Array): Uint8Array[] {
  return Array.from({ length: 8 * bytes.length }, (_, bit) => flipped(bytes, bit))
}

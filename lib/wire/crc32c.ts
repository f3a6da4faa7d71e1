/**
 * CRC-32C in plain TypeScript (slicing-by-4).
 *
 * It serves records, journal reading, the simulator (which runs without the addon) and tests that
 * need an independent reference. It is about ten times slower than the C++ version, so it must stay
 * off the output path.
 */

const polynomial = 0x82f63b78

const tableOf = (next: (byte: number) => number) =>
  Uint32Array.from({ length: 256 }, (_, byte) => next(byte))

/** `tableN` holds the CRC of a byte that is followed by N zero bytes. */
const table0 = tableOf((byte) => {
  let crc = byte
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? polynomial : 0)
  return crc
})
const table1 = tableOf((byte) => shifted(at(table0, byte)))
const table2 = tableOf((byte) => shifted(at(table1, byte)))
const table3 = tableOf((byte) => shifted(at(table2, byte)))

function at(table: Uint32Array, byte: number): number {
  return table[byte & 0xff] as number
}

function shifted(crc: number): number {
  return (crc >>> 8) ^ at(table0, crc)
}

/** The CRC-32C of `data`. To continue a checksum, pass that of the preceding bytes. */
export function crc32c(data: Uint8Array, previous = 0): number {
  const { length } = data
  let crc = ~previous
  let index = 0
  // No helper calls: a takeover runs this before V8 has optimized it.
  for (; index + 4 <= length; index += 4) {
    crc ^=
      (data[index] as number) |
      ((data[index + 1] as number) << 8) |
      ((data[index + 2] as number) << 16) |
      ((data[index + 3] as number) << 24)
    crc =
      (table3[crc & 0xff] as number) ^
      (table2[(crc >>> 8) & 0xff] as number) ^
      (table1[(crc >>> 16) & 0xff] as number) ^
      (table0[crc >>> 24] as number)
  }
  for (; index < length; index += 1) crc = (crc >>> 8) ^ at(table0, crc ^ (data[index] as number))
  return ~crc >>> 0
}

/**
 * For `bytes` that end with the little-endian checksum of the rest: the index of the one bit, counted
 * from the lowest of the first byte, whose inversion would make that checksum right.
 */
export function findFlippedBit(bytes: Uint8Array): number | undefined {
  const stored = new DataView(bytes.buffer, bytes.byteOffset).getInt32(bytes.length - 4, true)
  const syndrome = stored ^ crc32c(bytes.subarray(0, -4))
  let effect = 1 << 31
  for (let bit = 8 * bytes.length - 1; bit >= 0; bit--) {
    if (effect === syndrome) return bit
    effect = (effect >>> 1) ^ (effect & 1 ? polynomial : 0)
  }
  return undefined
}

/**
 * The entry by which a log says how many of its frames are committed (docs/PROTOCOL.md#entries). It is a
 * `part` entry that earlier releases take for a slice of an unknown version, and ignore.
 *
 *     9 bytes prefix │ u32 length │ u8 version (128) │ u48 position
 */

const start = Uint8Array.of(0, 0, 0, 0, 0, 0, 1, 0, 0, 7, 0, 0, 0, 128)
const positionBytes = 6

export function encodeCommitted(position: number): Uint8Array {
  const bytes = Buffer.allocUnsafe(start.length + positionBytes)
  bytes.set(start)
  bytes.writeUIntLE(position, start.length, positionBytes)
  return bytes
}

/** Returns undefined if the `part` entry holds anything else. */
export function decodeCommitted(bytes: Uint8Array): number | undefined {
  if (bytes.length !== start.length + positionBytes) return undefined
  if (start.some((byte, at) => bytes[at] !== byte)) return undefined
  return Buffer.from(bytes).readUIntLE(start.length, positionBytes)
}

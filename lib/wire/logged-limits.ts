/**
 * The entry by which a log changes the replica's limits (docs/PROTOCOL.md#entries). Only a member with
 * `storage.copies: 2` writes it, where others write a snapshot. Like a committed position, it is a `part`.
 *
 *     9 bytes prefix │ u32 length │ u8 version (129) │ 6 × u48 (position, then the limits in order)
 */

const start = Uint8Array.of(0, 0, 0, 0, 0, 0, 1, 0, 0, 37, 0, 0, 0, 129)
const keys = ['frames', 'outboxBytes', 'sources', 'channels', 'timers', 'inFlight'] as const

/** They hold for the frames after `frames`. */
export type LoggedLimits = Readonly<Record<(typeof keys)[number], number>>

export function encodeLimits(limits: LoggedLimits): Uint8Array {
  const bytes = Buffer.allocUnsafe(start.length + 6 * keys.length)
  bytes.set(start)
  for (const [index, key] of keys.entries())
    bytes.writeUIntLE(limits[key], start.length + 6 * index, 6)
  return bytes
}

/** Returns undefined if the `part` entry holds anything else. */
export function decodeLimits(bytes: Uint8Array): LoggedLimits | undefined {
  if (bytes.length !== start.length + 6 * keys.length) return undefined
  if (start.some((byte, at) => bytes[at] !== byte)) return undefined
  const read = (index: number) => Buffer.from(bytes).readUIntLE(start.length + 6 * index, 6)
  return Object.fromEntries(keys.map((key, index) => [key, read(index)])) as LoggedLimits
}

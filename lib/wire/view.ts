/**
 * A faster `subarray` for the receive path. `subarray` looks up the species of its result, and for
 * a Buffer runs two constructors.
 */
export function viewOf(bytes: Uint8Array, from: number, to: number): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset + from, to - from)
}

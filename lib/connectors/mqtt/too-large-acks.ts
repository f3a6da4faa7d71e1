/**
 * Mosquitto does not announce its `message_size_limit`. It answers a larger message with a PUBACK
 * whose reason is "packet too large". MQTT allows that reason in other packets only, so the `mqtt`
 * package would drop the connection without telling which message it was.
 *
 *     0       1       2               4       5
 *     +-------+-------+---------------+-------+
 *     | 0x40  | length| packet ID     | reason| properties …
 *     +-------+-------+---------------+-------+
 */

const puback = 0x40
const packetTooLarge = 0x95
const unspecifiedError = 0x80

export class TooLargeAcks {
  readonly #packetIds = new Set<number | undefined>()
  #part: 'type' | 'length' | 'body' = 'type'
  #type = 0
  #length = 0
  /** The bytes read of the current part. */
  #offset = 0
  #packetId = 0

  /** Replaces that reason with a valid one. Call it with each chunk before the package parses it. */
  rewrite(chunk: Uint8Array): void {
    for (let at = 0; at < chunk.length; at += 1) {
      const byte = chunk[at] ?? 0
      if (this.#part === 'type') this.#readType(byte)
      else if (this.#part === 'length') this.#readLength(byte)
      else chunk[at] = this.#readBody(byte)
    }
  }

  /** Whether the reason was replaced for this packet. It is true only once. */
  take(packetId: number | undefined): boolean {
    return this.#packetIds.delete(packetId)
  }

  #readType(byte: number): void {
    this.#type = byte
    this.#length = 0
    this.#offset = 0
    this.#part = 'length'
  }

  /** Seven bits per byte, lowest first. The top bit announces another byte. */
  #readLength(byte: number): void {
    this.#length += (byte & 0x7f) * 128 ** this.#offset
    this.#offset += 1
    if (byte >= 0x80) return
    this.#offset = 0
    this.#part = this.#length > 0 ? 'body' : 'type'
  }

  /** Returns the byte that the package should see. */
  #readBody(byte: number): number {
    const offset = this.#offset
    this.#offset += 1
    if (this.#offset === this.#length) this.#part = 'type'
    if (offset < 2) this.#packetId = ((this.#packetId << 8) | byte) & 0xffff
    if (this.#type !== puback || offset !== 2 || byte !== packetTooLarge) return byte
    this.#packetIds.add(this.#packetId)
    return unspecifiedError
  }
}

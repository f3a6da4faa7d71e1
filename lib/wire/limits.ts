/**
 * Protocol limits, which bound the memory and time that an unauthenticated client or a faulty peer
 * can consume. They are not configurable. Lengths of strings are in UTF-8 bytes.
 */

/**
 * The maximum packet body before authentication. The largest real hello is under 4 KiB, so a
 * quarter of this would be tight, while four times as much would let eight pending clients occupy
 * 512 KiB.
 */
export const maxHandshakeBytes = 16_384

/** 64 characters of up to 4 bytes. */
export const maxPairNameBytes = 256

/** Settings in one hello. */
export const maxSettings = 64

export const maxSettingKeyBytes = 64

/** Values are versions and numbers, never documents. */
export const maxSettingValueBytes = 256

/** The sender truncates a longer refusal message. */
export const maxRefusalBytes = 4_096

/** Packet types 1 to 15 belong to the handshake. Link messages start here. */
export const firstLinkType = 16

/** Snapshot bytes per chunk: enough for throughput, without delaying frames for long. */
export const chunkBytes = 262_144

/** Room for headers and a source name around the largest payload. */
const packetOverheadBytes = 4_096

/** The maximum packet body on a link whose inputs have at most `inputBytes`. */
export function packetLimit(inputBytes: number): number {
  return Math.max(inputBytes, chunkBytes) + packetOverheadBytes
}

/** The packet limit at the largest `limits.inputBytes`. A forwarded input has the peer's limit. */
export const maxPacketBytes: number = packetLimit(64 * 1_048_576)

export const maxSourceNameBytes = 512

/** An upper bound on the bytes of a frame packet other than its source and data. */
export const frameOverheadBytes = 64

/** Snapshots are written in parts of this size, each copied and checksummed in about 0.1 ms. */
export const partBytes = 262_144

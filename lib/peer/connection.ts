/** What a link needs of its connection, which is a `PacketSocket` or a `NativeConnection`. */

import type { Acknowledger } from '../ports/peer.js'
import { type Millis, millis } from '../util/branded.js'
import type { Address } from '../util/net.js'
import type { PacketFault } from '../wire/packet.js'

/** Receives the events of a connection. */
export interface PacketReceiver {
  /** One packet body, valid during the call. */
  body(body: Uint8Array): void
  /** The framing is broken. No more bodies follow. */
  fault(fault: PacketFault): void
  /** The write buffer is empty again after exceeding the socket's high-water mark. */
  drained(): void
  /** The connection ended without a local close. Called once, after the last body. */
  ended(reason: string): void
}

// Time allowed for flushing on close, and for reading to end after a failed write. On a working
// network both take one round trip.
export const lingerMs: Millis = millis(250)

// Closing a socket runs up to 1.5 ms of rarely used code. A takeover is over by then.
export const teardownDelayMs: Millis = millis(20)

export interface Connection {
  readonly remote: Address
  receiver: PacketReceiver
  readonly acknowledger?: Acknowledger
  readonly bufferedBytes: number
  /** See `PeerLink.hasCopiedWrites`. */
  readonly hasCopiedWrites?: boolean
  /** Whether a part of the next packet has arrived. */
  readonly isInsidePacket: boolean
  /** Whether `drained` will be called. */
  readonly willDrain: boolean
  write(bytes: Uint8Array): void
  /** Calls `done` after a full event loop turn in which no data arrived. */
  whenQuiet(done: () => void): void
  /** Closes gracefully: flushes for up to `lingerMs`, discards input and stops all callbacks. */
  finish(): void
  /** Stops all callbacks. A link's socket closes after `teardownDelayMs`, any other at once. */
  destroy(): void
  /** Closes the socket now if that was deferred. */
  completeTeardown(): void
}

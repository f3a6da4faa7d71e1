/**
 * The port to the peer: one authenticated data link at a time, which carries whole packets in both
 * directions without interpreting them. Types only.
 *
 * `lib/peer` implements it on TCP and TLS, and `lib/sim` in memory. The other end of a link has
 * proved the pair's secret and agrees on version, pair and settings.
 */

import type { ErrorCode } from '../api/errors.js'
import type { Hello } from '../wire/hello.js'
import type { SideStream } from './region.js'

/** The peer's side of the handshake, already validated. */
export interface PeerHello extends Omit<Hello, 'oldestProtocol'> {
  /** The newest protocol version that both members support. */
  readonly protocol: number
}

/** A request for a side connection, which carries the pages of one shared state transfer. */
export interface SideRequest {
  /** The number of the transfer request. */
  readonly requestNo: number
  readonly end: 'sender' | 'receiver'
  /** The connection is up, and the callee now owns it. */
  opened(side: SideStream): void
  /** The connection timed out or was refused. */
  failed(reason: string): void
}

/** The follower's position after all packets that it has been given, and how far it may lag. */
export interface AckDelegation {
  readonly epoch: number
  /** The last frame received, and the last processed. */
  readonly received: number
  readonly processed: number
  /** The last progress message, and the last with notices. */
  readonly progressNo: number
  readonly awaitedProgressNo: number
  /** The last acknowledgement. It counts only in the first delegation after a revocation. */
  readonly acked: Acknowledged
  /** No later frame is acknowledged. */
  readonly maxFrameNo: number
  /** No frame is acknowledged once more than this has followed. Negative if the backlog is full. */
  readonly roomBytes: number
}

export interface Acknowledged {
  readonly frameNo: number
  readonly progressNo: number
}

/**
 * A thread that buffers a standby's packets, acknowledges them and answers `ask-index`, whatever the
 * event loop does (docs/PROTOCOL.md#the-native-link). It halts at a packet that is not one of `streamTypes`, and at
 * a frame or progress message that is out of order or malformed, until the first delegation after
 * that packet's delivery.
 */
export interface Acknowledger {
  /**
   * Starts the thread or moves its limits, and returns the last frame acknowledged. Until `revoke`, the
   * caller sends no acknowledgement, and packets may reach it up to 2 ms late. Returns undefined if the
   * thread cannot be used now. Inside `packet`, it changes nothing.
   */
  delegate(delegation: AckDelegation): number | undefined
  /**
   * No acknowledgement follows. Passes every packet that one has covered to `packet` before it returns,
   * even inside that callback. A link does so itself before it goes down, also after a protocol
   * violation. Returns the last acknowledgement, also afterwards.
   */
  revoke(): Acknowledged
  /**
   * Passes on what is acknowledged so far, except inside `packet`, and leaves the delegation. For 20 ms after
   * this or a write, somebody may be waiting for packets, so none is delayed.
   */
  collect(): void
  /** The last `ask-index` that the thread has answered, or 0. */
  readonly answeredAsk: number
}

/** One authenticated connection to the peer. */
export interface PeerLink {
  /** The remote `host:port`. */
  readonly address: string
  readonly hello: PeerHello
  /** Only a native link has one. */
  readonly acknowledger?: Acknowledger | undefined
  /**
   * Writes whole packets (`PacketWriter.take`) and takes ownership of `bytes`. Returns false above
   * the high-water mark: write only replies until `drained`. Once the link is down, it does nothing
   * and returns true.
   */
  write(bytes: Uint8Array): boolean
  /** Bytes written but not yet passed to the operating system. */
  readonly bufferedBytes: number
  /** The link refers to no written bytes any more. If set, its `write` also makes no callback. */
  readonly hasCopiedWrites?: boolean
  /** Whether a part of the next packet has arrived, so that more data is about to follow. */
  readonly isInsidePacket?: boolean
  /**
   * For a takeover: stops writing, passes the packets that have already arrived to `packet`, and
   * closes the link. Resolves when the connection ends, a full event loop turn brings no data, or
   * `limitMs` has passed. If the connection has ended, `linkDown` may follow a little later. Never
   * rejects.
   */
  readOut(limitMs: number): Promise<void>
  /**
   * Opens a side connection to the same process. Both members must request it, whichever of them
   * dials. Replaces an earlier pending request, and returns a function that cancels this one. The
   * callbacks never run synchronously, after cancellation or after the link is down.
   */
  openSide(request: SideRequest): () => void
  /**
   * Closes the link at once on this side. Written data is still flushed for a short time.
   * Idempotent.
   */
  close(reason: string): void
}

/** Why a connection was refused. The message is worded to be true on both members. */
export interface PeerRefusal {
  readonly code: ErrorCode
  readonly message: string
  readonly address: string
}

/** The port's callbacks. They run on the event loop, never inside `open`, `dialNow` or `write`. */
export interface PeerHandlers {
  /** A link is up. Any previous link has already been reported down. */
  linkUp(link: PeerLink): void
  /**
   * One whole packet, type byte first. `body` is valid only during the call. Throw
   * `ERR_HOTPAIR_PEER_PROTOCOL` to close the link.
   */
  packet(link: PeerLink, body: Uint8Array): void
  /** The write buffer is empty. Called only after `write` has returned false. */
  drained(link: PeerLink): void
  /**
   * Called once per `linkUp`, after the link's last packet. `PeerLink.close` calls it
   * synchronously.
   */
  linkDown(link: PeerLink, reason: string): void
  /**
   * A connection was refused, or an address cannot be resolved. The same refusal is not repeated
   * until a link has been up.
   */
  refused(refusal: PeerRefusal): void
}

/** Counts since `open`, for status and metrics. */
export interface PeerCounters {
  readonly dials: number
  readonly dialFailures: number
  readonly accepted: number
  /** Links that came up. */
  readonly links: number
  /** Connections that used the hotpair protocol and were refused. */
  readonly refusals: number
  /** Connections that used another protocol or ended during the handshake. */
  readonly unauthenticated: number
  /** Connections closed during the handshake to make room for newer ones. */
  readonly evicted: number
  /** Links closed because the peer violated the protocol. */
  readonly protocolFaults: number
  readonly packetsReceived: number
  /** Side connections that came up. */
  readonly sides: number
}

/** The data connection of one member. */
export interface PeerPort {
  /**
   * Listens on this member's data addresses and, on member `b`, starts dialling. Rejects with
   * `ERR_HOTPAIR_ADDRESS_IN_USE`, `ERR_HOTPAIR_ADDRESS` or `ERR_HOTPAIR_CLOSED`, leaving nothing
   * open.
   */
  open(handlers: PeerHandlers): Promise<void>
  /**
   * Dials at once and resets the back-off, for when the peer is known to be up. Does nothing while
   * a link is up, or on the listening member.
   */
  dialNow(): void
  counters(): PeerCounters
  /**
   * Closes the link and stops listening and dialling. Resolves when all sockets are closed.
   * Idempotent.
   */
  close(): Promise<void>
}

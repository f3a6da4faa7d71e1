/**
 * The addon's end of an established data link (native/datalink): its socket, TLS, framing and
 * acknowledging thread. `lib/peer` makes a `PeerLink` of it. Types only.
 */

/** Every method but `close` throws `ERR_HOTPAIR_CLOSED` after that. */
export interface LinkHandle {
  /**
   * Moves whole packets, with their headers, and returns their size. A size above that of `into` is
   * what the next packet needs. After the last packet it returns why the input has ended: -1 closed,
   * -2 TLS failed, -3 an empty packet, -4 a packet over the limit.
   */
  read(into: Uint8Array): number
  /**
   * Returns -1 if the kernel has all bytes. Otherwise it returns how many it took: after `onReady`,
   * write the rest, even if that is empty.
   */
  write(bytes: Uint8Array): number
  /** Takes the fields of `Delegation` in acknowledger.hpp. Returns the last frame acknowledged, or -1. */
  delegate(numbers: Float64Array): number
  /** Stores the last acknowledgement's frame and progress, and returns the bytes of input up to it. */
  revoke(numbers: Float64Array): number
  /** Ends the delay of packets for a while. Returns the same count as `revoke`. */
  hurry(): number
  answeredAsk(): number
  endOutput(): void
  /** Of the first system call that failed, or 0. */
  errno(): number
  /** Ends the thread and closes the socket. Until then, the handle keeps the process alive. */
  close(): void
}

export interface LinkRequest {
  /** A connected socket, which is duplicated. */
  readonly descriptor: number
  readonly maxBodyBytes: number
  /** The types of packet that do not halt the thread. */
  readonly streamTypes: readonly number[]
  /** The key has 32 bytes. The session's keys are replaced after `renewalBytes`. */
  readonly tls:
    | { readonly key: Uint8Array; readonly isClient: boolean; readonly renewalBytes?: number }
    | undefined
  /** There may be something to read, or room to write. It must call `read`. */
  onReady(): void
}

/** Throws `ERR_HOTPAIR_NATIVE` or `ERR_HOTPAIR_NO_MEMORY`. */
export type OpenLink = (request: LinkRequest) => LinkHandle

/** A connection that carries whole messages in order, and its form within one process. */

import { systemClock } from '../runtime/clock.js'

export interface Link {
  /**
   * The message is copied, and leaves after the current code has run. With `atOnce`, it may leave
   * during this call, and within a process even arrive. That is for one which no other will join.
   */
  send(message: Uint8Array, atOnce?: boolean): void
  /** Whether so much is unsent that the sender should wait for `onDrain`. */
  readonly isCongested: boolean
  /** Only a socket has these. */
  readonly unsentBytes?: number
  readonly remoteAddress?: string | undefined
  /** Grows while data arrives, also within a long message. */
  readonly receivedBytes: number
  /** Stops or resumes reading. Messages that were already read still arrive. */
  setPaused(isPaused: boolean): void
  /** Sets the longest message to accept. */
  setLimit(maxBytes: number): void
  /** Sends what is queued and closes. The handler is not called again. */
  close(): void
}

export interface LinkHandler {
  /** `message` is valid only during the call, and until another is encoded. */
  onMessage(message: Uint8Array): void
  /** A message is empty or longer than the limit, and nothing further can be read. */
  onInvalid(): void
  onDrain(): void
  onClose(cause: Error | undefined): void
}

/** Starts to connect. A failure arrives as `onClose`, and never during this call. */
export type Dial = (handler: LinkHandler) => Link

/** One end of a link within a process. `carry` runs its argument later, in order, at the far end. */
export class LocalLink implements Link {
  readonly isCongested = false
  receivedBytes = 0
  handler: LinkHandler | undefined
  #peer: LocalLink | undefined
  readonly #carry: (arrive: () => void) => void
  /** A message that is sent `atOnce` needs no carrying. */
  #isDirect = false
  #inTransit = 0

  constructor(carry: (arrive: () => void) => void, peer?: LocalLink) {
    this.#carry = carry
    this.#peer = peer
    if (peer) peer.#peer = this
  }

  /** Returns the end for `handler`. `accept` is given the other. */
  static pair(
    carry: (arrive: () => void) => void,
    handler: LinkHandler,
    accept: (far: Link) => LinkHandler,
  ): LocalLink {
    const near = new LocalLink(carry)
    const far = new LocalLink(carry, near)
    near.handler = handler
    far.handler = accept(far)
    return near
  }

  /** The same without any delay, for a member's own client. */
  static direct(handler: LinkHandler, accept: (far: Link) => LinkHandler): Link {
    const near = LocalLink.pair(systemClock.defer, handler, accept)
    for (const end of [near, near.#peer]) if (end) end.#isDirect = true
    return near
  }

  send(message: Uint8Array, atOnce = false): void {
    const peer = this.#peer
    if (peer === undefined) return
    if (atOnce && this.#isDirect && this.#inTransit === 0) return peer.#receive(message)
    const copy = Buffer.from(message)
    this.#inTransit += 1
    this.#carry(() => {
      this.#inTransit -= 1
      peer.#receive(copy)
    })
  }

  #receive(message: Uint8Array): void {
    this.receivedBytes += message.length
    this.handler?.onMessage(message)
  }

  /** The far end is our own client, which bounds what it sends. */
  setPaused(): void {}

  setLimit(): void {}

  close(): void {
    const peer = this.#peer
    this.#peer = undefined
    this.handler = undefined
    if (peer === undefined) return
    this.#carry(() => {
      const { handler } = peer
      peer.handler = undefined
      peer.#peer = undefined
      handler?.onClose(undefined)
    })
  }
}

/**
 * Carries a member's own calls, and so those of its HTTP clients, over the data link to its primary.
 * A member with other code may stay out of sync until a switchover, and cannot answer meanwhile.
 */

import type { Link, LinkHandler } from '../../calls/link.js'
import type { ClockPort } from '../../ports/clock.js'
import type { RelayListener } from '../../server/server.js'
import { chunkBytes } from '../../wire/limits.js'
import type { RelayMessage } from '../../wire/upgrade-messages.js'

interface RelayOptions {
  readonly clock: ClockPort
  /** Returns false if the data link is congested. */
  readonly send: (message: RelayMessage) => boolean
  /** Takes a connection from the peer. */
  readonly accept: (link: Link) => LinkHandler
}

const noBytes = new Uint8Array(0)

export class Relay implements RelayListener {
  readonly #options: RelayOptions
  /** Each member has at most one connection to its peer. */
  #outgoing: RelayLink | undefined
  #incoming: RelayLink | undefined
  #lastConnection = 0

  constructor(options: RelayOptions) {
    this.#options = options
  }

  dial(handler: LinkHandler): Link {
    const link = new RelayLink(this.#options, true, ++this.#lastConnection)
    link.handler = handler
    link.write('open')
    this.#outgoing = link
    return link
  }

  onMessage({ isRequest, connection, action, bytes }: RelayMessage): void {
    if (isRequest && action === 'open') {
      this.#incoming?.end()
      this.#incoming = new RelayLink(this.#options, false, connection)
      this.#incoming.handler = this.#options.accept(this.#incoming)
      return
    }
    const link = isRequest ? this.#incoming : this.#outgoing
    if (link?.connection !== connection) return
    if (action === 'close') link.end()
    else link.receive(bytes, action === 'last-part')
  }

  onWritable(): void {
    for (const link of [this.#incoming, this.#outgoing]) link?.onWritable()
  }

  onLinkDown(): void {
    for (const link of [this.#incoming, this.#outgoing]) link?.end()
  }
}

class RelayLink implements Link {
  readonly connection: number
  isCongested = false
  receivedBytes = 0
  /** Undefined once the connection has ended. */
  handler: LinkHandler | undefined
  readonly #options: RelayOptions
  readonly #isRequest: boolean
  readonly #parts: Uint8Array[] = []

  constructor(options: RelayOptions, isRequest: boolean, connection: number) {
    this.#options = options
    this.#isRequest = isRequest
    this.connection = connection
  }

  send(message: Uint8Array): void {
    for (let at = 0; at < message.length && this.handler; at += chunkBytes) {
      const action = at + chunkBytes < message.length ? 'part' : 'last-part'
      this.write(action, message.subarray(at, at + chunkBytes))
    }
  }

  write(action: RelayMessage['action'], bytes: Uint8Array = noBytes): void {
    const ends = { isRequest: this.#isRequest, connection: this.connection }
    if (!this.#options.send({ type: 'relay', ...ends, action, bytes })) this.isCongested = true
  }

  /** The far end is a member's own client, which bounds what it sends. */
  setPaused(): void {}

  setLimit(): void {}

  close(): void {
    if (this.handler) this.write('close')
    this.handler = undefined
  }

  receive(bytes: Uint8Array, isLast: boolean): void {
    this.receivedBytes += bytes.length
    this.#parts.push(isLast ? bytes : new Uint8Array(bytes))
    if (isLast) this.handler?.onMessage(Buffer.concat(this.#parts.splice(0)))
  }

  onWritable(): void {
    const wasCongested = this.isCongested
    this.isCongested = false
    if (wasCongested) this.handler?.onDrain()
  }

  /** The other end has closed the connection, or the data link is down. */
  end(): void {
    const { handler } = this
    this.handler = undefined
    if (handler) this.#options.clock.defer(() => handler.onClose(undefined))
  }
}

/** A `Link` over TCP or TLS. Each message has a length prefix, and one write carries a turn's. */

import type { Socket } from 'node:net'
import { systemClock } from '../runtime/clock.js'
import { millis } from '../util/branded.js'
import { PacketDecoder, packetHeaderBytes } from '../wire/packet.js'
import type { Link, LinkHandler } from './link.js'

/** Enough for a `hello`, which is all that an unauthenticated client may send. */
const initialLimit = 4_096
const congestedBytes = 1_048_576
/** How long a closed link waits for its last messages to be read. */
const lingerMs = millis(1_000)

export class SocketLink implements Link {
  handler: LinkHandler | undefined
  receivedBytes = 0
  readonly #socket: Socket
  readonly #decoder = new PacketDecoder(initialLimit)
  #unsent = Buffer.alloc(0)
  /** `#unsent` holds messages from `#from` up to `#to`. Earlier bytes belong to the socket. */
  #from = 0
  #to = 0
  #error: Error | undefined

  constructor(socket: Socket) {
    this.#socket = socket
    socket.setNoDelay(true)
    socket.on('data', this.receive)
    socket.on('drain', () => this.handler?.onDrain())
    socket.on('error', (error) => {
      this.#error = error
      this.#onEnd()
    })
    // Waiting for `close` would add a turn of the event loop to every failover.
    socket.on('end', this.#onEnd).on('close', this.#onEnd)
  }

  get isCongested(): boolean {
    return this.#socket.writableLength + this.#to - this.#from > congestedBytes
  }

  readonly receive = (chunk: Uint8Array): void => {
    this.receivedBytes += chunk.length
    if (this.#decoder.push(chunk, this.#onMessage) !== undefined) this.handler?.onInvalid()
  }

  send(message: Uint8Array): void {
    const pending = this.#to - this.#from
    if (pending === 0) systemClock.defer(this.#flush)
    const size = packetHeaderBytes + message.length
    if (this.#to + size > this.#unsent.length) {
      const larger = Buffer.allocUnsafe(Math.max(initialLimit, 2 * pending + size))
      this.#unsent.copy(larger, 0, this.#from, this.#to)
      this.#unsent = larger
      this.#from = 0
      this.#to = pending
    }
    this.#unsent.writeUInt32LE(message.length, this.#to)
    this.#unsent.set(message, this.#to + packetHeaderBytes)
    this.#to += size
  }

  setPaused(isPaused: boolean): void {
    if (isPaused) this.#socket.pause()
    else this.#socket.resume()
  }

  setLimit(maxBytes: number): void {
    this.#decoder.limit = maxBytes
  }

  close(): void {
    const socket = this.#socket
    this.handler = undefined
    this.#decoder.stop()
    if (socket.destroyed || socket.connecting) return void socket.destroy()
    this.#flush()
    // Closing with unread data would reset the connection, and lose the last messages.
    socket.resume().end()
    const timer = systemClock.setTimer(lingerMs, () => socket.destroy())
    socket.once('close', () => timer.clear())
  }

  readonly #onMessage = (message: Uint8Array): void => this.handler?.onMessage(message)

  readonly #flush = (): void => {
    if (this.#to === this.#from) return
    const wasCongested = this.isCongested
    if (this.#socket.writable) this.#socket.write(this.#unsent.subarray(this.#from, this.#to))
    this.#from = this.#to
    if (this.#unsent.length > initialLimit) {
      this.#unsent = Buffer.alloc(0)
      this.#from = 0
      this.#to = 0
    }
    // A write that the kernel takes whole is followed by no `drain` event.
    if (wasCongested && !this.isCongested) this.handler?.onDrain()
  }

  readonly #onEnd = (): void => {
    const { handler } = this
    this.handler = undefined
    handler?.onClose(this.#error)
    this.#socket.destroy()
  }
}

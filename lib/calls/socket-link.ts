/** A `Link` over TCP or TLS. Each message has a length prefix, and one write carries a turn's. */

import type { Socket } from 'node:net'
import { systemClock } from '../runtime/clock.js'
import { millis } from '../util/branded.js'
import { readIntoOneBuffer } from '../util/net.js'
import { PacketDecoder, packetHeaderBytes } from '../wire/packet.js'
import type { Link, LinkHandler } from './link.js'

/** Enough for a `hello`, which is all that an unauthenticated client may send. */
const initialLimit = 4_096
const congestedBytes = 1_048_576
/** How long a closed link waits for its last messages to be read. */
const lingerMs = millis(1_000)

/**
 * Each read is consumed before the next, so all connections share it. Node.js 26 would allocate 64 KiB
 * for each TLS record, which causes several full garbage collections a second.
 */
export const readBuffer: Uint8Array = new Uint8Array(65_536)

export class SocketLink implements Link {
  handler: LinkHandler | undefined
  receivedBytes = 0
  readonly #socket: Socket
  readonly #decoder = new PacketDecoder(initialLimit)
  #unsent: Buffer[] = []
  #unsentBytes = 0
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

  /** For a socket that a server has just accepted. A client passes `readBuffer` as `onread`. */
  static accept(socket: Socket): SocketLink {
    const link = new SocketLink(socket)
    if (socket.readableLength === 0)
      readIntoOneBuffer(socket, readBuffer, (length) =>
        link.receive(readBuffer.subarray(0, length)),
      )
    return link
  }

  get isCongested(): boolean {
    return this.unsentBytes > congestedBytes
  }

  get unsentBytes(): number {
    return this.#socket.writableLength + this.#unsentBytes
  }

  get remoteAddress(): string | undefined {
    return this.#socket.remoteAddress
  }

  readonly receive = (chunk: Uint8Array): void => {
    this.receivedBytes += chunk.length
    if (this.#decoder.push(chunk, this.#onMessage) !== undefined) this.handler?.onInvalid()
  }

  send(message: Uint8Array): void {
    const packet = Buffer.allocUnsafe(packetHeaderBytes + message.length)
    packet.writeUInt32LE(message.length)
    packet.set(message, packetHeaderBytes)
    this.#unsentBytes += packet.length
    if (this.#unsent.push(packet) === 1) systemClock.defer(this.#flush)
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
    const socket = this.#socket
    const packets = this.#unsent
    const wasCongested = this.isCongested
    this.#unsent = []
    this.#unsentBytes = 0
    if (!socket.writable) return
    if (packets.length > 1) socket.cork()
    for (const packet of packets) socket.write(packet)
    socket.uncork()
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

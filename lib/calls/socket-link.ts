/** A `Link` over TCP or TLS. Each message has a length prefix, and one write carries a turn's. */

import { Buffer } from 'node:buffer'
import { writeSync } from 'node:fs'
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
const readMemory = readBuffer.buffer
const readView = new DataView(readMemory)
/** Holds a packet for the time of one system call. */
const writeBuffer = new Uint8Array(65_536)
const writeView = new DataView(writeBuffer.buffer)

/** Other runtimes imitate the handle of a socket, but may buffer what is written to it. */
const hasDescriptors = !('bun' in process.versions || 'deno' in process.versions)

export class SocketLink implements Link {
  handler: LinkHandler | undefined
  receivedBytes = 0
  readonly #socket: Socket & { readonly _handle?: { readonly fd?: number } | null }
  /** Negative with TLS, and where there is none. Undefined until it is first needed. */
  #descriptor: number | undefined
  /** 0 once nothing more may be read. */
  #limit = initialLimit
  /** The stream may hold data. */
  #hasStreamed = false
  readonly #decoder = new PacketDecoder(initialLimit)
  #unsent: Buffer[] = []
  #unsentBytes = 0
  #error: Error | undefined

  constructor(socket: Socket) {
    this.#socket = socket
    socket.setNoDelay(true)
    socket.on('data', this.#receive)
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
    if (socket.readableLength === 0) readIntoOneBuffer(socket, readBuffer, link.onRead)
    return link
  }

  get isCongested(): boolean {
    return this.unsentBytes > congestedBytes
  }

  get unsentBytes(): number {
    return (this.#hasStreamed ? this.#socket.writableLength : 0) + this.#unsentBytes
  }

  get remoteAddress(): string | undefined {
    return this.#socket.remoteAddress
  }

  /** The callback of `onread`. Bun 1.3 fills a buffer of its own. */
  readonly onRead = (length: number, filled: Uint8Array = readBuffer): boolean => {
    const bodyBytes = length - packetHeaderBytes
    const isOnePacket =
      filled === readBuffer &&
      this.#decoder.bufferedBytes === 0 &&
      readView.getUint32(0, true) === bodyBytes
    if (isOnePacket && bodyBytes > 0 && bodyBytes <= this.#limit) {
      this.receivedBytes += length
      this.handler?.onMessage(new Uint8Array(readMemory, packetHeaderBytes, bodyBytes))
    } else this.#receive(filled.subarray(0, length))
    return true
  }

  readonly #receive = (chunk: Uint8Array): void => {
    this.receivedBytes += chunk.length
    if (this.#decoder.push(chunk, this.#onMessage) === undefined) return
    this.#limit = 0
    this.handler?.onInvalid()
  }

  send(message: Uint8Array, atOnce = false): void {
    const length = packetHeaderBytes + message.length
    const isDue = atOnce && this.#unsentBytes === 0 && length <= writeBuffer.length
    if (isDue && this.#canBypassStream()) {
      writeView.setUint32(0, message.length, true)
      writeBuffer.set(message, packetHeaderBytes)
      return this.#writeDirectly(length)
    }
    const packet = Buffer.allocUnsafe(length)
    packet.writeUInt32LE(message.length)
    packet.set(message, packetHeaderBytes)
    if (isDue) return this.#writeToStream(packet)
    this.#unsentBytes += length
    if (this.#unsent.push(packet) === 1) systemClock.defer(this.#flush)
  }

  setPaused(isPaused: boolean): void {
    if (isPaused) this.#socket.pause()
    else this.#socket.resume()
  }

  setLimit(maxBytes: number): void {
    this.#decoder.limit = maxBytes
    this.#limit &&= maxBytes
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
    const fits = packets.length > 0 && this.#unsentBytes <= writeBuffer.length
    this.#unsent = []
    this.#unsentBytes = 0
    if (fits && this.#canBypassStream()) {
      let length = 0
      for (const packet of packets) {
        writeBuffer.set(packet, length)
        length += packet.length
      }
      return this.#writeDirectly(length)
    }
    if (!socket.writable) return
    if (packets.length > 1) socket.cork()
    for (const packet of packets) this.#writeToStream(packet)
    socket.uncork()
    // A write that the kernel takes whole is followed by no `drain` event.
    if (wasCongested && !this.isCongested) this.handler?.onDrain()
  }

  /** A stream's write makes a request object and a tick, even if the kernel takes all at once. */
  #canBypassStream(): boolean {
    const socket = this.#socket
    // The descriptor of a destroyed socket may belong to another file by now.
    if (!socket.writable || socket.connecting) return false
    this.#descriptor ??=
      hasDescriptors && !('encrypted' in socket) ? (socket._handle?.fd ?? -1) : -1
    this.#hasStreamed &&= socket.writableLength > 0
    return this.#descriptor >= 0 && !this.#hasStreamed
  }

  /** Sends the start of `writeBuffer`. The socket does not block. */
  #writeDirectly(length: number): void {
    let written = 0
    try {
      written = writeSync(this.#descriptor ?? -1, writeBuffer, 0, length)
    } catch {
      // The stream waits for room, or reports the failure.
    }
    if (written < length) this.#writeToStream(writeBuffer.slice(written, length))
  }

  #writeToStream(bytes: Uint8Array): void {
    this.#hasStreamed = true
    if (this.#socket.writable) this.#socket.write(bytes)
  }

  readonly #onEnd = (): void => {
    const { handler } = this
    this.handler = undefined
    handler?.onClose(this.#error)
    this.#socket.destroy()
  }
}

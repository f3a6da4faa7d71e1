/**
 * Packet framing over a socket, used first by the handshake and then by the link.
 *
 * A failed write does not stop reading. When the peer dies, its last packets are still in the local
 * kernel buffer, and the first symptom is often that a reply cannot be written. Node.js would then
 * destroy the socket and discard that data. Here only writing stops, and reading continues to the
 * end of the stream.
 */

import type { Socket } from 'node:net'
import { getSystemErrorName } from 'node:util'
import type { ClockPort, Timer } from '../ports/clock.js'
import { type Address, formatAddress, readIntoOneBuffer } from '../util/net.js'
import { PacketDecoder } from '../wire/packet.js'
import { type Connection, lingerMs, type PacketReceiver, teardownDelayMs } from './connection.js'

export type { PacketReceiver }

const readBufferBytes = 65_536
/** A TLS record takes up to two more cipher blocks than its data. */
const recordOverheadBytes = 32

export class PacketSocket implements Connection {
  readonly remote: Address
  receiver: PacketReceiver
  readonly #socket: Socket
  readonly #clock: ClockPort
  readonly #decoder: PacketDecoder
  #linger: Timer | undefined
  #chunkCount = 0
  /** An estimate of what the cipher has processed in both directions. */
  #usedBytes = 0
  #usageWatch: { readonly bytes: number; readonly notify: () => void } | undefined
  #closeReason = 'the connection was closed'
  #isClosed = false
  /** The socket may be destroyed without a delay. */
  #isFinishing = false
  #isTeardownDue = false
  #wantsOwnBuffer = false
  readonly #onBody = (body: Uint8Array): void => this.receiver.body(body)
  readonly #onData = (chunk: Buffer): void => this.#read(chunk)
  readonly #onDrain = (): void => void (this.#isClosed || this.receiver.drained())
  readonly #onError = (error: Error): void => this.#recordError(error)
  readonly #onEnd = (): void => this.#end('the remote end closed the connection')
  readonly #onClose = (): void => this.#closed()

  /** `limit` is the initial maximum length of a packet body, in bytes. */
  constructor(socket: Socket, limit: number, clock: ClockPort, receiver: PacketReceiver) {
    this.#socket = socket
    this.#clock = clock
    this.#decoder = new PacketDecoder(limit)
    this.receiver = receiver
    this.remote = { host: socket.remoteAddress ?? 'unknown', port: socket.remotePort ?? 0 }
    this.#keepReadingAfterFailedWrite()
    socket.on('data', this.#onData).on('drain', this.#onDrain).on('error', this.#onError)
    socket.on('end', this.#onEnd).on('close', this.#onClose)
  }

  /** `host:port` of the remote end. */
  get address(): string {
    return formatAddress(this.remote)
  }

  /** Sets the maximum body length, from the next packet on. */
  set limit(limit: number) {
    this.#decoder.limit = limit
  }

  get bufferedBytes(): number {
    return this.#socket.writableLength
  }

  get isInsidePacket(): boolean {
    return this.#decoder.bufferedBytes > 0
  }

  get willDrain(): boolean {
    return this.#socket.writableNeedDrain
  }

  write(bytes: Uint8Array): void {
    this.#socket.write(bytes)
    this.#count(bytes.length)
  }

  /** Calls `notify` once, in a later turn, after `bytes` more have been sent or received. */
  afterBytes(bytes: number, notify: () => void): void {
    this.#usageWatch = { bytes: this.#usedBytes + bytes, notify }
  }

  #count(bytes: number): void {
    const watch = this.#usageWatch
    this.#usedBytes += bytes + recordOverheadBytes
    if (watch === undefined || this.#usedBytes < watch.bytes) return
    this.#usageWatch = undefined
    this.#clock.nextTurn(() => this.#isClosed || watch.notify())
  }

  /** Two nested turns guarantee a poll phase in between, so the kernel buffer has been read. */
  whenQuiet(done: () => void): void {
    const chunkCount = this.#chunkCount
    this.#clock.nextTurn(() =>
      this.#clock.nextTurn(() => {
        if (this.#chunkCount === chunkCount) done()
        else this.whenQuiet(done)
      }),
    )
  }

  /**
   * Detaches and returns the socket, paused. Bytes after the last delivered body are lost, so the
   * remote end must not have sent any.
   */
  release(): Socket {
    const socket = this.#socket
    this.#stopDelivery()
    socket.pause()
    socket.off('data', this.#onData).off('drain', this.#onDrain).off('error', this.#onError)
    socket.off('end', this.#onEnd).off('close', this.#onClose)
    return socket
  }

  /**
   * From now on, the end of the connection is reported first, and the socket is destroyed a little
   * later, whether by this class or by Node.js after a read error.
   */
  deferTeardown(): void {
    const socket = this.#socket
    const destroy = socket.destroy.bind(socket)
    // Otherwise Node.js would answer the end of the input by closing the output.
    socket.allowHalfOpen = true
    socket.destroy = (error) => {
      if (this.#isFinishing) return destroy(error)
      if (error) this.#recordError(error)
      if (!this.#isTeardownDue) this.whenQuiet(() => this.#scheduleTeardown())
      this.#isTeardownDue = true
      this.#end(this.#closeReason)
      return socket
    }
    // The first system error builds a table of all their names.
    getSystemErrorName(-1)
  }

  /**
   * Node.js 26 may allocate 64 KiB for each TLS record, which causes several full garbage collections a
   * second. After this, the socket reads into one buffer, and cannot be released.
   */
  reuseReadBuffer(): void {
    this.#wantsOwnBuffer = true
  }

  completeTeardown(): void {
    if (!this.#isTeardownDue) return
    this.#isFinishing = true
    this.#linger?.clear()
    this.#socket.destroy()
  }

  finish(): void {
    if (this.#isClosed) return
    this.#stopDelivery()
    this.#isFinishing = true
    // Keep reading: closing with unread data would make the kernel drop data not yet sent.
    this.#socket.resume()
    this.#socket.end()
    this.#linger ??= this.#clock.setTimer(lingerMs, () => this.#socket.destroy())
  }

  destroy(): void {
    this.#stopDelivery()
    this.#socket.destroy()
  }

  #read(chunk: Buffer): void {
    this.#chunkCount++
    this.#count(chunk.length)
    const fault = this.#decoder.push(chunk, this.#onBody)
    if (fault !== undefined && !this.#isClosed) this.receiver.fault(fault)
    // Later data must not overtake what the stream still holds.
    if (!this.#wantsOwnBuffer || this.#isClosed || this.#socket.readableLength > 0) return
    this.#wantsOwnBuffer = false
    const buffer = Buffer.allocUnsafeSlow(readBufferBytes)
    readIntoOneBuffer(this.#socket, buffer, (length) => this.#read(buffer.subarray(0, length)))
  }

  #scheduleTeardown(): void {
    if (this.#isFinishing) return
    this.#linger?.clear()
    this.#linger = this.#clock.setTimer(teardownDelayMs, () => this.completeTeardown())
  }

  #recordError(error: Error): void {
    this.#closeReason = error.message
  }

  #closed(): void {
    this.#linger?.clear()
    this.#end(this.#closeReason)
  }

  #stopDelivery(): void {
    this.#isClosed = true
    this.#decoder.stop()
  }

  #end(reason: string): void {
    if (this.#isClosed) return
    this.destroy()
    this.receiver.ended(reason)
  }

  #keepReadingAfterFailedWrite(): void {
    const socket = this.#socket
    const write = socket._write.bind(socket)
    const writev = socket._writev?.bind(socket)
    type Done = (error?: Error | null) => void
    // A failed write is never completed. That blocks later writes and keeps the stream alive.
    const guard = (done: Done): Done => {
      return (error) => {
        if (error === undefined || error === null) done()
        else this.#onFailedWrite(error)
      }
    }
    socket._write = (chunk, encoding, done) => write(chunk, encoding, guard(done))
    if (writev !== undefined) socket._writev = (chunks, done) => writev(chunks, guard(done))
  }

  // After a failed write the kernel normally ends the read side too. If it does not, close the
  // socket here, but only once the buffered data is read: this process may have been stalled.
  #onFailedWrite(error: Error): void {
    this.#closeReason = error.message
    const endWhenQuiet = (): void => this.whenQuiet(() => this.#socket.destroy())
    this.#linger ??= this.#clock.setTimer(lingerMs, endWhenQuiet)
  }
}

/** Stops Node.js from reading `socket`. Returns its descriptor, or undefined if that fails. */
export function takeDescriptor(socket: Socket): number | undefined {
  const handle: unknown = Reflect.get(socket, '_handle')
  if (typeof handle !== 'object' || handle === null) return undefined
  const descriptor: unknown = Reflect.get(handle, 'fd')
  const readStop: unknown = Reflect.get(handle, 'readStop')
  if (typeof descriptor !== 'number' || descriptor < 0) return undefined
  if (typeof readStop !== 'function' || Reflect.apply(readStop, handle, []) !== 0) return undefined
  // Node.js would restart reading unless it believes that it is already reading.
  Reflect.set(handle, 'reading', true)
  return descriptor
}

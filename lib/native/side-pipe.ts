/**
 * Relays a region transfer between a side stream and the native transfer thread, through a socket
 * pair. Needed when the thread cannot use the connection directly, as with TLS.
 *
 * The relay has no buffer of its own: when one stream is full, it pauses the other.
 */

import { Socket } from 'node:net'
import type { SideStream } from '../ports/region.js'
import type { Binding } from './binding.js'

export class SidePipe {
  readonly #socket: Socket
  #isFlushed = false
  #onFlushed: () => void = () => {}

  /** `start` must duplicate the descriptor that it receives. Its exceptions propagate. */
  constructor(binding: Binding, side: SideStream, start: (descriptor: number) => void) {
    const [localFd = -1, threadFd = -1] = binding.socketPair()
    try {
      start(threadFd)
    } catch (error) {
      binding.closeSocket(localFd)
      throw error
    } finally {
      binding.closeSocket(threadFd)
    }
    const socket = new Socket({ fd: localFd, allowHalfOpen: true })
    this.#socket = socket
    socket.on('data', (bytes: Buffer) => {
      if (!side.write(bytes)) socket.pause()
    })
    socket.on('drain', () => side.resume())
    // The thread has closed its end and will write nothing more.
    socket.on('end', () => this.#markFlushed())
    // A failure of the thread is reported through the transfer phase.
    socket.on('error', () => {})
    socket.on('close', () => this.#markFlushed())
    side.open({
      data: (bytes) => {
        if (socket.destroyed) return
        // Copy, because `bytes` is valid only during this call.
        if (!socket.write(Uint8Array.prototype.slice.call(bytes))) side.pause()
      },
      drained: () => socket.resume(),
      ended: () => {
        if (!socket.destroyed) socket.end()
      },
    })
  }

  /** Calls `callback` once everything that the thread wrote has been relayed. */
  whenFlushed(callback: () => void): void {
    if (this.#isFlushed) return queueMicrotask(callback)
    this.#onFlushed = callback
  }

  close(): void {
    this.#onFlushed = () => {}
    this.#socket.destroy()
  }

  #markFlushed(): void {
    if (this.#isFlushed) return
    this.#isFlushed = true
    this.#onFlushed()
  }
}

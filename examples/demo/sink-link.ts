/**
 * A member's connection to the sink, and a model for implementing `deliver`.
 *
 * An output counts as delivered when the sink confirms it, not when it is written to the socket,
 * because buffered bytes are lost if the process dies. The standby connects in advance (`prepare`),
 * so the first output after a takeover does not wait for a handshake.
 *
 * There is no retry logic here. If the connection breaks, unconfirmed deliveries are rejected and
 * hotpair calls `deliver` again.
 */

import { connect, type Socket } from 'node:net'
import type { Output } from 'hotpair'
import { encodeEnvelope } from 'hotpair/receiver'
import { onLines } from './lines.js'
import type { Address } from './ports.js'

interface PendingDelivery {
  resolve(): void
  reject(error: Error): void
}

export class SinkLink {
  readonly #address: Address
  readonly #pending = new Map<string, PendingDelivery>()
  #opening: Promise<Socket> | undefined
  #socket: Socket | undefined

  constructor(address: Address) {
    this.#address = address
  }

  /** Returns the connection, opening it if necessary. */
  open(): Promise<Socket> {
    this.#opening ??= this.#connect()
    return this.#opening
  }

  /** Sends the output and waits for the sink's reply. */
  async deliver(output: Output, signal: AbortSignal): Promise<void> {
    // hotpair checks that this member may send just before it calls `deliver`. If already
    // connected, write without an `await`, so that the check is still valid.
    const socket = this.#socket ?? (await this.open())
    signal.throwIfAborted()
    const key = `${output.history} ${output.number} ${output.channel}`
    await new Promise<void>((resolve, reject) => {
      const abort = () => {
        this.#pending.delete(key)
        reject(signal.reason)
      }
      const removeListener = () => signal.removeEventListener('abort', abort)
      signal.addEventListener('abort', abort, { once: true })
      this.#pending.set(key, {
        resolve: () => {
          removeListener()
          resolve()
        },
        reject: (error) => {
          removeListener()
          reject(error)
        },
      })
      socket.write(encodeEnvelope(output))
    })
  }

  close(): void {
    this.#opening?.then((socket) => socket.destroy()).catch(() => {})
  }

  #connect(): Promise<Socket> {
    return new Promise((resolve, reject) => {
      const socket = connect({ ...this.#address, noDelay: true })
      socket.on('connect', () => {
        this.#socket = socket
        resolve(socket)
      })
      socket.on('error', reject)
      onLines(socket, (line) => this.#onReply(line))
      socket.on('close', () => {
        this.#opening = undefined
        this.#socket = undefined
        const error = new Error('the connection to the sink closed before the output was confirmed')
        reject(error)
        for (const pending of this.#pending.values()) pending.reject(error)
        this.#pending.clear()
      })
    })
  }

  #onReply(line: string): void {
    const end = line.indexOf(' ')
    const key = line.slice(end + 1)
    const pending = this.#pending.get(key)
    if (pending === undefined) return
    this.#pending.delete(key)
    if (line.startsWith('confirmed ')) pending.resolve()
    else pending.reject(new Error(`the sink refused output ${key}`))
  }
}
